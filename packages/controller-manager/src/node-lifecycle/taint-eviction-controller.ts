import { equalJson, keyOf, nodes, pods, type Node, type Pod, type Stored } from '@naru/api';
import { getByKey } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { evictPod } from './evict-pod.ts';
import { noExecuteTaints, tolerationSeconds } from './plan/taints.ts';

const BY_NODE = 'node';

/** Deletes pods that do not tolerate their node's NoExecute taints, or whose tolerationSeconds have expired. */
export class TaintEvictionController extends KeyedLoop {
  readonly #nodes = this.context.informers.informer(nodes);
  readonly #pods = this.context.informers.informer(pods, {
    indexers: { [BY_NODE]: ({ spec }) => [spec?.nodeName ?? ''] },
  });
  readonly #recorder = this.context.recorder('taint-eviction-controller');
  /** When each pod's toleration expires, in monotonic time, by pod UID. As upstream, other tolerationSeconds do not move it. */
  readonly #deadlines = new Map<string, number>();

  constructor(context: ControllerContext) {
    super(context, { name: 'noexec_taint_pod', workers: 8 });
    this.#nodes.addHandlers({
      added: (node) => this.#nodeChanged(node),
      updated: (node, old) => {
        if (!equalJson(noExecuteTaints(node.spec?.taints), noExecuteTaints(old.spec?.taints))) this.#nodeChanged(node);
      },
    });
    this.#pods.addHandlers({
      added: (pod) => this.#podChanged(pod),
      updated: (pod, old) => {
        const moved = pod.spec?.nodeName !== old.spec?.nodeName;
        if (moved || !equalJson(pod.spec?.tolerations, old.spec?.tolerations)) this.#podChanged(pod);
      },
      deleted: (pod) => this.#cancel(pod),
    });
  }

  #nodeChanged({ metadata }: Stored<Node>): void {
    for (const pod of this.#pods.byIndex(BY_NODE, metadata.name)) this.queue.add(keyOf(pod));
  }

  #podChanged(pod: Stored<Pod>): void {
    const node = this.#nodes.get('', pod.spec?.nodeName ?? '');
    if (noExecuteTaints(node?.spec?.taints).length > 0) this.queue.add(keyOf(pod));
  }

  #cancel(pod: Stored<Pod>): void {
    if (this.#deadlines.delete(pod.metadata.uid)) this.#record(pod, 'Cancelling deletion of');
  }

  #record(pod: Stored<Pod>, action: string): void {
    const message = `${action} Pod ${keyOf(pod)}`;
    this.#recorder.event(pod, { type: 'Normal', reason: 'TaintManagerEviction', message });
  }

  /** Terminated and terminating pods are evicted too, which gives them the DisruptionTarget condition. */
  protected async reconcile(key: string, signal: AbortSignal): Promise<{ requeueAfterMs?: number }> {
    const pod = getByKey(this.#pods, key);
    if (pod === undefined) return {};
    const { uid } = pod.metadata;
    const nowMs = this.context.clock.monotonic();
    const node = this.#nodes.get('', pod.spec?.nodeName ?? '');
    // The deletion of a node does not cancel a scheduled eviction.
    if (node === undefined && !this.#deadlines.has(uid)) return {};
    const seconds = node === undefined ? 0 : tolerationSeconds(node.spec?.taints, pod.spec?.tolerations);
    if (seconds === undefined || seconds === Infinity) this.#cancel(pod);
    if (seconds === Infinity) return {};
    const deadlineMs = this.#deadlines.get(uid) ?? nowMs + (seconds ?? 0) * 1000;
    if (deadlineMs > nowMs) {
      this.#deadlines.set(uid, deadlineMs);
      return { requeueAfterMs: deadlineMs - nowMs };
    }
    this.#deadlines.delete(uid);
    this.#record(pod, 'Marking for deletion');
    const cause = { reason: 'DeletionByTaintManager', message: 'Taint manager: deleting due to NoExecute taint' };
    try {
      await evictPod(this.context, pod, cause, signal);
    } catch (error) {
      // The retry must not start another toleration period.
      if (getByKey(this.#pods, key)?.metadata.uid === uid) this.#deadlines.set(uid, deadlineMs);
      throw error;
    }
    return {};
  }
}
