import { formatTime, keyOf, pods, splitKey, type Pod } from '@naru/api';
import { unlessGone, type ReconcileResult } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { staleConditionLeftMs } from './plan.ts';

/** Resets the DisruptionTarget condition of a pod whose eviction or preemption did not go on to delete it. */
export class StaleConditionCleaner extends KeyedLoop {
  readonly #pods = this.context.informers.informer(pods);

  constructor(context: ControllerContext) {
    super(context, { name: 'stale_pod_disruption' });
    const changed = (pod: Pod): void => {
      if (staleConditionLeftMs(pod, context.clock.now()) !== undefined) this.queue.add(keyOf(pod));
    };
    this.#pods.addHandlers({ added: changed, updated: changed });
  }

  protected override async reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult> {
    const { client, clock } = this.context;
    const { namespace, name } = splitKey(key);
    const pod = this.#pods.get(namespace, name);
    if (pod === undefined) return {};
    const leftMs = staleConditionLeftMs(pod, clock.now());
    if (leftMs !== 0) return { requeueAfterMs: leftMs };
    const { resourceVersion, generation } = pod.metadata;
    const condition = {
      type: 'DisruptionTarget',
      status: 'False',
      reason: null,
      message: null,
      observedGeneration: generation,
      lastTransitionTime: formatTime(clock.now()),
    };
    const patch = { metadata: { resourceVersion }, status: { conditions: [condition] } };
    await unlessGone(client.patch(pods, name, 'strategic', patch, { namespace, subresource: 'status', signal }));
    return {};
  }
}
