import {
  deviceTaintRules,
  findCondition,
  formatTime,
  keyOf,
  namespaceOf,
  pods,
  resourceClaims,
  resourceSlices,
  ruleSelectsDevice,
  setCondition,
  type DeviceTaintRule,
  type Model,
  type Pod,
  type ResourceClaim,
  type ResourceSlice,
  type Stored,
} from '@naru/api';
import { getByKey, type ReconcileResult } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { evictPod } from '../node-lifecycle/evict-pod.ts';
import { tolerationSeconds } from '../node-lifecycle/plan/taints.ts';
import { updateStatus } from '../writes.ts';
import { podConsumersOf } from './plan.ts';
import { evictionCondition } from './taint-rule-status.ts';

/** Indexes claims by the pools of their devices, and slices by their pool. */
const BY_POOL = 'device-pool';
/** Indexes claims by the UIDs of their consumers. */
const BY_CONSUMER = 'consumer';
const cause = {
  reason: 'DeletionByDeviceTaintManager',
  message: 'Device Taint manager: deleting due to NoExecute taint',
};

/** The delay with which a rule's status follows its pods, so that many evictions cause one write. */
const RULE_STATUS_MS = 1000;

type Result = Model<'V1DeviceRequestAllocationResult'>;
type Rule = Stored<DeviceTaintRule>;

/** When the device's toleration of the taint expires; Infinity if it never does. */
function evictionTimeMs(taint: Model<'V1DeviceTaint'>, { tolerations = [] }: Result): number {
  // Unlike for a node's taint, all matching tolerations count: one without a limit, or else the shortest.
  const limits = tolerations.flatMap((each) => tolerationSeconds([taint], [each]) ?? []);
  if (limits.includes(Infinity)) return Infinity;
  const seconds = limits.length === 0 ? 0 : Math.min(...limits);
  return seconds === 0 ? 0 : (Date.parse(taint.timeAdded ?? '') || 0) + seconds * 1000;
}

const resultsOf = ({ status }: ResourceClaim) => status?.allocation?.devices?.results ?? [];
const evicts = (rule: Rule, claim: ResourceClaim, effect = rule.spec.taint.effect): boolean =>
  resultsOf(claim).some(
    (result) => ruleSelectsDevice(rule, result) && evictionTimeMs({ ...rule.spec.taint, effect }, result) < Infinity,
  );
const poolOf = ({ spec }: ResourceSlice): string => `${spec.driver}/${spec.pool.name}`;

/**
 * Deletes the pods that use a device whose NoExecute taint their claim does not tolerate, or no longer tolerates. The taint comes
 * from a ResourceSlice or a DeviceTaintRule. A key is that of a claim.
 */
export class DeviceTaintEvictionController extends KeyedLoop {
  readonly #pods = this.context.informers.informer(pods);
  readonly #claims = this.context.informers.informer(resourceClaims, {
    indexers: {
      [BY_POOL]: (claim) => [...new Set(resultsOf(claim).map(({ driver, pool }) => `${driver}/${pool}`))],
      [BY_CONSUMER]: (claim) => podConsumersOf(claim).map(({ uid }) => uid),
    },
  });
  readonly #slices = this.context.informers.informer(resourceSlices, {
    indexers: { [BY_POOL]: (slice) => [poolOf(slice)] },
  });
  readonly #rules = this.context.informers.informer(deviceTaintRules);
  readonly #recorder = this.context.recorder('device-taint-eviction-controller');
  /** Writes the rules' statuses. A key is the name of a rule. */
  readonly #ruleStatuses = this.addQueue(
    { name: 'device-taint-rule-status' },
    async (name, signal) => await this.#report(name, signal),
  );
  /** The UIDs of the pods that each rule has evicted in this leadership term, by the rule's UID. */
  readonly #evicted = new Map<string, Set<string>>();

  constructor(context: ControllerContext) {
    super(context, { name: 'device-taint-eviction-controller' });
    const enqueue = (claims: readonly ResourceClaim[]): void => {
      for (const claim of claims) this.queue.add(keyOf(claim));
    };
    const claimChanged = (claim: ResourceClaim, old = claim): void => {
      enqueue([claim]);
      this.#reportSoon(old);
    };
    const ruleChanged = (rule: Rule, old?: Rule): void => {
      this.#ruleStatuses.queue.add(rule.metadata.name);
      if (rule.metadata.generation !== old?.metadata.generation)
        enqueue(this.#claims.list().filter((claim) => evicts(rule, claim)));
    };
    const sliceChanged = (slice: ResourceSlice): void => enqueue(this.#claims.byIndex(BY_POOL, poolOf(slice)));
    const podChanged = (pod: Stored<Pod>, old?: Pod): void => {
      if (
        pod.spec?.nodeName !== old?.spec?.nodeName ||
        pod.metadata.deletionTimestamp !== old?.metadata.deletionTimestamp
      )
        enqueue(this.#claims.byIndex(BY_CONSUMER, pod.metadata.uid));
    };
    this.#claims.addHandlers({ added: claimChanged, updated: claimChanged, deleted: claimChanged });
    this.#rules.addHandlers({
      added: ruleChanged,
      updated: ruleChanged,
      deleted: ({ metadata }) => void this.#evicted.delete(metadata.uid),
    });
    this.#slices.addHandlers({ added: sliceChanged, updated: sliceChanged });
    this.#pods.addHandlers({ added: podChanged, updated: podChanged });
  }

  protected async reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult | void> {
    const claim = getByKey(this.#claims, key);
    if (claim === undefined) return;
    this.#reportSoon(claim);
    const times = resultsOf(claim).flatMap((result) =>
      this.#taintsOf(result).map((taint) => evictionTimeMs(taint, result)),
    );
    const leftMs = Math.min(...times) - this.context.clock.now();
    if (leftMs > 0) return leftMs === Infinity ? undefined : { requeueAfterMs: leftMs };
    for (const pod of this.#podsOf(claim)) {
      const message = 'Marking for deletion';
      this.#recorder.event(pod, { type: 'Normal', reason: 'DeviceTaintManagerEviction', message });
      for (const { metadata } of this.#rules.list().filter((rule) => evicts(rule, claim)))
        this.#evicted.set(metadata.uid, (this.#evicted.get(metadata.uid) ?? new Set<string>()).add(pod.metadata.uid));
      await evictPod(this.context, pod, cause, signal);
    }
  }

  /** The claim's pods that are scheduled and not yet deleted. */
  #podsOf(claim: ResourceClaim): readonly Stored<Pod>[] {
    return podConsumersOf(claim).flatMap(({ name, uid }) => {
      const pod = this.#pods.get(namespaceOf(claim), name);
      const isThere = pod?.metadata.uid === uid && pod.metadata.deletionTimestamp === undefined;
      return isThere && pod.spec?.nodeName !== undefined ? pod : [];
    });
  }

  /** The devices of the pool's latest generation. */
  #devicesOf(pool: string): readonly Model<'V1Device'>[] {
    const specs = this.#slices.byIndex(BY_POOL, pool).map(({ spec }) => spec);
    const generation = specs.reduce((latest, spec) => Math.max(latest, spec.pool.generation), 0);
    return specs.filter((spec) => spec.pool.generation === generation).flatMap(({ devices = [] }) => devices);
  }

  #taintsOf(result: Result): readonly Model<'V1DeviceTaint'>[] {
    const device = this.#devicesOf(`${result.driver}/${result.pool}`).find(({ name }) => name === result.device);
    const rules = this.#rules.list().filter((rule) => ruleSelectsDevice(rule, result));
    return [...(device?.taints ?? []), ...rules.map(({ spec }) => spec.taint)];
  }

  #reportSoon(claim: ResourceClaim): void {
    for (const rule of this.#rules.list())
      if (evicts(rule, claim)) this.#ruleStatuses.queue.addAfter(rule.metadata.name, RULE_STATUS_MS, 'retry');
  }

  async #report(name: string, signal: AbortSignal): Promise<void> {
    const { client, clock } = this.context;
    const rule = this.#rules.get('', name);
    if (rule === undefined) return;
    const known = findCondition(rule.status?.conditions, 'EvictionInProgress');
    // As upstream, a trial with the effect None is reported once.
    if (
      rule.spec.taint.effect === 'None' &&
      known !== undefined &&
      known.observedGeneration === rule.metadata.generation
    )
      return;
    const claims = this.#claims.list();
    const pools = new Map(this.#slices.list().map((slice) => [poolOf(slice), slice.spec]));
    const published = [...pools].flatMap(([id, { driver, pool }]) =>
      this.#devicesOf(id).map((device) => ({ driver, pool: pool.name, device: device.name })),
    );
    const pending = claims.filter((claim) => evicts(rule, claim, 'NoExecute')).flatMap((claim) => this.#podsOf(claim));
    const condition = evictionCondition(rule, {
      pending: [...new Set(pending)].map(namespaceOf),
      evicted: this.#evicted.get(rule.metadata.uid)?.size ?? 0,
      publishedDevices: published.filter((each) => ruleSelectsDevice(rule, each)).length,
      allocatedDevices: claims.flatMap(resultsOf).filter((each) => ruleSelectsDevice(rule, each)).length,
    });
    const now = formatTime(clock.now());
    const conditions = setCondition(rule.status?.conditions, { ...condition, lastTransitionTime: now }, now);
    if (conditions === rule.status?.conditions) return;
    await updateStatus(client, deviceTaintRules, { ...rule, status: { conditions: [...conditions] } }, signal);
  }
}
