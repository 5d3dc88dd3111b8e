import { jobs, keyOf, splitKey, type Job } from '@naru/api';
import { unlessGone, type ReconcileResult } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { ttlLeftMs } from './plan.ts';

/** Deletes finished Jobs once their `ttlSecondsAfterFinished` has elapsed. */
export class TtlAfterFinishedController extends KeyedLoop {
  readonly #jobs = this.context.informers.informer(jobs);

  constructor(context: ControllerContext) {
    super(context, { name: 'ttl_jobs_to_delete', workers: context.options.concurrentSyncs.ttlAfterFinished });
    const enqueue = (job: Job): void => {
      if (ttlLeftMs(job, 0) !== undefined) this.queue.add(keyOf(job));
    };
    this.#jobs.addHandlers({ added: enqueue, updated: enqueue });
  }

  protected async reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult> {
    const { client, clock } = this.context;
    const { namespace, name } = splitKey(key);
    const cached = this.#jobs.get(namespace, name);
    const leftMs = cached === undefined ? undefined : ttlLeftMs(cached, clock.now());
    if (leftMs === undefined) return {};
    if (leftMs > 0) return { requeueAfterMs: leftMs };
    // Recheck against the live object, since the TTL may have been changed.
    const live = await unlessGone(client.get(jobs, name, { namespace, signal }));
    const left = live && ttlLeftMs(live, clock.now());
    if (live === undefined || left === undefined) return {};
    if (left > 0) return { requeueAfterMs: left };
    const body = { propagationPolicy: 'Foreground', preconditions: { uid: live.metadata.uid } };
    await unlessGone(client.delete(jobs, name, { namespace, signal, body }));
    return {};
  }
}
