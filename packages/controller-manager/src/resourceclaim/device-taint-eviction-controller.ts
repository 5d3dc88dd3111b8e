import {
  keyOf,
  pods,
  resourceClaims,
  resourceSlices,
  splitKey,
  type Pod,
  type ResourceClaim,
  type ResourceSlice,
  type Stored,
} from '@naru/api';
import type { EventRecorder, Informer, ReconcileResult } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { evictPod } from '../node-lifecycle/evict-pod.ts';
import { tolerationSeconds } from '../node-lifecycle/plan/taints.ts';
import { podConsumersOf } from './plan.ts';

/** Indexes claims by the pools of their devices, and slices by their pool. */
const BY_POOL = 'device-pool';
/** Indexes claims by the UIDs of their consumers. */
const BY_CONSUMER = 'consumer';
const cause = {
  reason: 'DeletionByDeviceTaintManager',
  message: 'Device Taint manager: deleting due to NoExecute taint',
};

const resultsOf = ({ status }: ResourceClaim) => status?.allocation?.devices?.results ?? [];
const poolOf = ({ spec }: ResourceSlice): string => `${spec.driver}/${spec.pool.name}`;

/** Deletes the pods that use a device whose NoExecute taint their claim does not tolerate, or no longer tolerates. */
export class DeviceTaintEvictionController extends KeyedLoop {
  readonly #pods: Informer<Pod>;
  readonly #claims: Informer<ResourceClaim>;
  readonly #slices: Informer<ResourceSlice>;
  readonly #recorder: EventRecorder;

  constructor(context: ControllerContext) {
    super(context, { name: 'device-taint-eviction-controller' });
    const { informers } = context;
    this.#recorder = context.recorder('device-taint-eviction-controller');
    this.#pods = informers.informer(pods);
    this.#slices = informers.informer(resourceSlices, { indexers: { [BY_POOL]: (slice) => [poolOf(slice)] } });
    this.#claims = informers.informer(resourceClaims, {
      indexers: {
        [BY_POOL]: (claim) => [...new Set(resultsOf(claim).map(({ driver, pool }) => `${driver}/${pool}`))],
        [BY_CONSUMER]: (claim) => podConsumersOf(claim).map(({ uid }) => uid),
      },
    });
    const enqueue = (claims: readonly ResourceClaim[]): void => {
      for (const claim of claims) this.queue.add(keyOf(claim));
    };
    const claimChanged = (claim: ResourceClaim): void => enqueue([claim]);
    const sliceChanged = (slice: ResourceSlice): void => enqueue(this.#claims.byIndex(BY_POOL, poolOf(slice)));
    const podChanged = (pod: Stored<Pod>, old?: Pod): void => {
      if (pod.spec?.nodeName !== old?.spec?.nodeName) enqueue(this.#claims.byIndex(BY_CONSUMER, pod.metadata.uid));
    };
    this.#claims.addHandlers({ added: claimChanged, updated: claimChanged });
    this.#slices.addHandlers({ added: sliceChanged, updated: sliceChanged });
    this.#pods.addHandlers({ added: podChanged, updated: podChanged });
  }

  protected async reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult | void> {
    const { namespace, name } = splitKey(key);
    const claim = this.#claims.get(namespace, name);
    if (claim === undefined) return;
    const leftMs = this.#evictionTimeMs(claim) - this.context.clock.now();
    if (leftMs > 0) return leftMs === Infinity ? undefined : { requeueAfterMs: leftMs };
    for (const consumer of podConsumersOf(claim)) {
      const pod = this.#pods.get(namespace, consumer.name);
      if (pod?.metadata.uid !== consumer.uid || pod.spec?.nodeName === undefined) continue;
      if (pod.metadata.deletionTimestamp !== undefined) continue;
      const message = 'Marking for deletion';
      this.#recorder.event(pod, { type: 'Normal', reason: 'DeviceTaintManagerEviction', message });
      await evictPod(this.context, pod, cause, signal);
    }
  }

  /** When the first toleration of the claim expires; Infinity if none does. */
  #evictionTimeMs(claim: ResourceClaim): number {
    const times = resultsOf(claim).flatMap(({ driver, pool, device, tolerations }) => {
      const specs = this.#slices.byIndex(BY_POOL, `${driver}/${pool}`).map(({ spec }) => spec);
      const generation = specs.reduce((latest, spec) => Math.max(latest, spec.pool.generation), 0);
      return specs
        .filter((spec) => spec.pool.generation === generation)
        .flatMap(({ devices }) => devices?.find(({ name }) => name === device)?.taints ?? [])
        .map((taint) => {
          const seconds = tolerationSeconds([taint], tolerations) ?? Infinity;
          return seconds === 0 ? 0 : (Date.parse(taint.timeAdded ?? '') || 0) + seconds * 1000;
        });
    });
    return Math.min(...times);
  }
}
