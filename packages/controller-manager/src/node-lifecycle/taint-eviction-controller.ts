import { equalJson, keyOf, nodes, pods, splitKey, type Node, type Pod, type Stored } from '@naru/api';
import type { EventRecorder, Informer } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { evictPod } from './evict-pod.ts';
import { tolerationSeconds } from './plan/taints.ts';

const BY_NODE = 'node';

/** Deletes pods that do not tolerate their node's NoExecute taints, or whose tolerationSeconds have expired. */
export class TaintEvictionController extends KeyedLoop {
  readonly #nodes: Informer<Node>;
  readonly #pods: Informer<Pod>;
  readonly #recorder: EventRecorder;
  /** Monotonic time at which each pod's toleration period started, by pod UID. */
  readonly #since = new Map<string, number>();

  constructor(context: ControllerContext) {
    super(context, { name: 'noexec_taint_pod', workers: 8 });
    this.#recorder = context.recorder('taint-eviction-controller');
    this.#nodes = context.informers.informer(nodes);
    this.#pods = context.informers.informer(pods, { indexers: { [BY_NODE]: ({ spec }) => [spec?.nodeName ?? ''] } });
    const { queue } = this;
    this.#nodes.addHandlers({
      added: (node) => this.#nodeChanged(node),
      updated: (node, old) => {
        if (!equalJson(node.spec?.taints, old.spec?.taints)) this.#nodeChanged(node);
      },
    });
    this.#pods.addHandlers({
      added: (pod) => this.#podChanged(pod),
      updated: (pod, old) => {
        const moved = pod.spec?.nodeName !== old.spec?.nodeName;
        if (moved || !equalJson(pod.spec?.tolerations, old.spec?.tolerations)) this.#podChanged(pod);
      },
      deleted: (pod) => {
        if (this.#since.delete(pod.metadata.uid)) queue.forget(keyOf(pod));
      },
    });
  }

  #nodeChanged({ metadata }: Stored<Node>): void {
    for (const pod of this.#pods.byIndex(BY_NODE, metadata.name)) this.queue.add(keyOf(pod));
  }

  #podChanged(pod: Stored<Pod>): void {
    const node = this.#nodes.get('', pod.spec?.nodeName ?? '');
    const tainted = node?.spec?.taints?.some(({ effect }) => effect === 'NoExecute') === true;
    if (tainted || this.#since.has(pod.metadata.uid)) this.queue.add(keyOf(pod));
  }

  protected async reconcile(key: string, signal: AbortSignal): Promise<{ requeueAfterMs?: number }> {
    const { clock } = this.context;
    const { namespace, name } = splitKey(key);
    const pod = this.#pods.get(namespace, name);
    const node = this.#nodes.get('', pod?.spec?.nodeName ?? '');
    if (pod === undefined || node === undefined) return {};
    const { uid, deletionTimestamp } = pod.metadata;
    // Terminal pods are evicted too; only pods that are already being deleted are skipped.
    if (deletionTimestamp !== undefined) return {};
    const seconds = tolerationSeconds(node.spec?.taints, pod.spec?.tolerations);
    const since = this.#since.get(uid);
    if (seconds === undefined) {
      if (this.#since.delete(uid)) {
        const message = `Cancelling deletion of Pod ${key}`;
        this.#recorder.event(pod, { type: 'Normal', reason: 'TaintManagerEviction', message });
      }
      return {};
    }
    const nowMs = clock.monotonic();
    if (since === undefined) this.#since.set(uid, nowMs);
    const leftMs = (since ?? nowMs) + seconds * 1000 - nowMs;
    if (leftMs > 0) return { requeueAfterMs: leftMs };
    const message = `Marking for deletion Pod ${key}`;
    this.#recorder.event(pod, { type: 'Normal', reason: 'TaintManagerEviction', message });
    const cause = { reason: 'DeletionByTaintManager', message: 'Taint manager: deleting due to NoExecute taint' };
    await evictPod(this.context, pod, cause, signal);
    this.#since.delete(uid);
    return {};
  }
}
