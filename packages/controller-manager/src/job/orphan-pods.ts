import {
  apiVersionOf,
  controllerOf,
  hasFinalizer,
  isBeingDeleted,
  isInvalid,
  isNotFound,
  jobs,
  keyOf,
  namespaceOf,
  pods,
  type Job,
  type Pod,
  type Stored,
} from '@naru/api';
import { getByKey, ignoreErrors, type Informer, type Lister } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { externalManagerOf, isFinished, TRACKING_FINALIZER } from './plan.ts';

/** The backoff of the Job controller's queues after a failed sync, such as on an exceeded quota (upstream's values). */
export const retryBackoff = { baseDelayMs: 1000, maxDelayMs: 60_000 } as const;

/**
 * Removes the tracking finalizer from pods whose Job is deleted, is finished or has released them. No Job counts these pods, so
 * the finalizer would block their deletion forever.
 */
export class OrphanPods extends KeyedLoop {
  readonly #jobs: Lister<Job>;
  readonly #pods: Informer<Pod>;

  constructor(context: ControllerContext, jobs: Lister<Job>, informer: Informer<Pod>) {
    super(context, { name: 'job_orphan_pod', backoff: retryBackoff });
    this.#jobs = jobs;
    this.#pods = informer;
    // A new pod can be observed before its Job. If the Job is really gone, the garbage collector deletes or orphans the pod.
    const changed = (pod: Stored<Pod>): void => {
      if (isBeingDeleted(pod) || controllerOf(pod) === undefined) this.check(pod);
    };
    informer.addHandlers({ added: changed, updated: changed });
  }

  /** Enqueues the pod if it is an orphan. Call this when its Job finishes or is deleted. */
  check(pod: Stored<Pod>): void {
    if (this.#isOrphan(pod)) this.queue.add(keyOf(pod));
  }

  protected override async reconcile(key: string, signal: AbortSignal): Promise<void> {
    const pod = getByKey(this.#pods, key);
    if (pod !== undefined && this.#isOrphan(pod)) await removeTrackingFinalizer(this.context, pod, signal);
  }

  #isOrphan(pod: Stored<Pod>): boolean {
    if (!hasFinalizer(pod, TRACKING_FINALIZER)) return false;
    const reference = controllerOf(pod);
    if (reference === undefined) return true;
    if (reference.kind !== jobs.kind || reference.apiVersion !== apiVersionOf(jobs)) return false;
    const job = this.#jobs.get(namespaceOf(pod), reference.name);
    if (job?.metadata.uid !== reference.uid || job === undefined) return true;
    return isFinished(job) && externalManagerOf(job) === undefined;
  }
}

export async function removeTrackingFinalizer(
  { client }: ControllerContext,
  { metadata: { name, namespace, uid } }: Stored<Pod>,
  signal: AbortSignal,
): Promise<void> {
  const patch = { metadata: { uid, '$deleteFromPrimitiveList/finalizers': [TRACKING_FINALIZER] } };
  // Invalid means a UID mismatch: the pod was replaced by another of the same name.
  await ignoreErrors(client.patch(pods, name, 'strategic', patch, { namespace, signal }), isNotFound, isInvalid);
}
