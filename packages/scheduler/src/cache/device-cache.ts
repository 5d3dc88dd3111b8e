import {
  deviceClasses,
  deviceTaintRules,
  extendedClaimOwner,
  getOrInsert,
  keyOf,
  resourceClaims,
  resourceNamesOfClass,
  resourceSlices,
  type DeviceClass,
  type DeviceTaintRule,
  type Node,
  type ResourceClaim,
  type ResourceSlice,
  type Stored,
} from '@naru/api';
import type { Informer, InformerFactory } from '@naru/client';
import type { Clock, Logger } from '@naru/component';
import type { Allocation, DeviceResult } from '../devices/allocation-result.ts';
import type { Claim } from '../devices/pod-claims.ts';
import { comparePools, deviceId, newPool, poolId, selectsNode, type Pool, type PoolDevice } from '../devices/pool.ts';
import { DeviceSelectors, type SelectorResult } from '../devices/selectors.ts';
import type { DeviceSnapshot } from '../framework/plugin.ts';
import type { PodInfo } from '../framework/pod-info.ts';
import type { SchedulingQueue } from '../queue/scheduling-queue.ts';
import { isLater } from './volume-cache.ts';

const BY_POOL = 'pool';
/** Index of the slices by their node. Those that are not local to a node have the key ''. */
const BY_NODE = 'node';
/** Index of the classes by the extended resources that they provide. */
const BY_RESOURCE = 'resource';
/** Index of the claims for extended resources by their pod's UID. */
const BY_POD = 'pod';

const poolOf = ({ spec }: ResourceSlice): string => poolId(spec.driver, spec.pool.name);
const createdMs = ({ metadata }: DeviceClass): number => Date.parse(metadata.creationTimestamp ?? '');

/** The objects of dynamic resource allocation, overlaid with the scheduler's own allocations, and the consumers of each device. */
export class DeviceCache implements DeviceSnapshot {
  readonly #claims: Informer<ResourceClaim>;
  readonly #slices: Informer<ResourceSlice>;
  readonly #classes: Informer<DeviceClass>;
  readonly #taintRules: Informer<DeviceTaintRule>;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #pools = new Map<string, Pool | undefined>();
  /** The allocations that are being written, by the claim's UID. */
  readonly #inFlight = new Map<string, Allocation>();
  /** The claims that the scheduler has written, until the informer has caught up. */
  readonly #written = new Map<string, Claim>();
  /** The results that `#users` holds for each claim. */
  readonly #counted = new Map<string, readonly DeviceResult[]>();
  readonly #users = new Map<string, readonly DeviceResult[]>();
  readonly #listeners: ((claim: Claim, freesDevices: boolean) => void)[] = [];
  #poolsByNode = new WeakMap<Node, readonly Pool[]>();
  #selectors: DeviceSelectors | undefined;
  #hasStartedLoading = false;

  constructor(informers: InformerFactory, { clock, logger }: { readonly clock: Clock; readonly logger: Logger }) {
    this.#logger = logger;
    this.#clock = clock;
    this.#claims = informers.informer(resourceClaims, {
      indexers: { [BY_POD]: (claim) => [extendedClaimOwner(claim)?.uid ?? []].flat() },
    });
    this.#classes = informers.informer(deviceClasses, {
      indexers: { [BY_RESOURCE]: ({ metadata, spec }) => resourceNamesOfClass(metadata.name ?? '', spec) },
    });
    this.#taintRules = informers.informer(deviceTaintRules);
    this.#slices = informers.informer(resourceSlices, {
      indexers: { [BY_POOL]: (slice) => [poolOf(slice)], [BY_NODE]: ({ spec }) => [spec.nodeName ?? ''] },
    });
  }

  get isReady(): boolean {
    return this.#selectors !== undefined;
  }

  claim(namespace: string, name: string): Claim | undefined {
    return this.isReady ? this.#latest(namespace, name) : undefined;
  }

  /** The claims that were created for the pod's extended resources, and are not being deleted. */
  extendedClaimsOf({ uid, namespace }: PodInfo): readonly Claim[] {
    return this.#claims
      .byIndex(BY_POD, uid)
      .filter(({ metadata }) => metadata.namespace === namespace && metadata.deletionTimestamp === undefined);
  }

  isBeingAllocated(claim: Claim): boolean {
    return this.#inFlight.has(claim.metadata.uid);
  }

  deviceClass(name: string): DeviceClass | undefined {
    return this.#classes.get('', name);
  }

  /** Among several classes, the newest wins, and then the first by name. */
  providerOf(resourceName: string): Stored<DeviceClass> | undefined {
    return this.#classes
      .byIndex(BY_RESOURCE, resourceName)
      .toSorted((a, b) => createdMs(b) - createdMs(a) || (a.metadata.name < b.metadata.name ? -1 : 1))[0];
  }

  poolsOf(node: Node): readonly Pool[] {
    return getOrInsert(this.#poolsByNode, node, () => {
      const slices = [node.metadata.name ?? '', ''].flatMap((key) => this.#slices.byIndex(BY_NODE, key));
      return [...new Set(slices.map(poolOf))]
        .flatMap((id) => this.#pool(id) ?? [])
        .filter(({ reach }) => reach.some((each) => selectsNode(each, node)))
        .sort(comparePools);
    });
  }

  usersOf(id: string): readonly DeviceResult[] {
    return this.#users.get(id) ?? [];
  }

  evaluate(expression: string, device: PoolDevice): SelectorResult {
    if (this.#selectors === undefined) throw new Error('the device cache is not ready');
    return this.#selectors.evaluate(expression, device);
  }

  now(): number {
    return this.#clock.now();
  }

  /** Counts the devices as used while the allocation is being written. */
  addInFlight(claim: Claim, allocation: Allocation): void {
    this.#inFlight.set(claim.metadata.uid, allocation);
    this.#changed(claim);
  }

  /** Hands the devices of a placeholder to the claim that was created from it. They are never reported as free. */
  moveInFlight(placeholder: Claim, claim: Claim, allocation: Allocation): void {
    this.#inFlight.delete(placeholder.metadata.uid);
    this.#recount(placeholder);
    this.addInFlight(claim, allocation);
  }

  /** Does nothing if the claim has since been deallocated and assumed for another pod. */
  removeInFlight(claim: Claim, allocation: Allocation): void {
    if (this.#inFlight.get(claim.metadata.uid) !== allocation) return;
    this.#inFlight.delete(claim.metadata.uid);
    this.#changed(claim);
  }

  /** Uses the response to a write until the informer has caught up. */
  setWritten(claim: Claim): void {
    const latest = this.#latest(claim.metadata.namespace ?? '', claim.metadata.name);
    if (latest === undefined || !isLater(claim, latest)) return;
    this.#written.set(keyOf(claim), claim);
    this.#changed(claim);
  }

  onClaimChange(listener: (claim: Claim, freesDevices: boolean) => void): void {
    this.#listeners.push(listener);
  }

  /** Registers the informer handlers, and forwards the changes to the queue. */
  attach(queue: Pick<SchedulingQueue, 'moveOnEvent'>): void {
    this.onClaimChange((claim, freesDevices) =>
      queue.moveOnEvent({ kind: 'ResourceClaimChange', claim, freesDevices }),
    );
    const load = (): void => {
      if (this.#hasStartedLoading) return;
      this.#hasStartedLoading = true;
      this.#load().then(classChanged, (err: unknown) => this.#logger.error({ err }, 'cannot allocate devices'));
    };
    const classChanged = (): void => {
      load();
      queue.moveOnEvent({ kind: 'DeviceClassChange' });
    };
    const sliceChanged = (slice: ResourceSlice, old = slice): void => {
      for (const each of [slice, old]) this.#pools.delete(poolOf(each));
      this.#poolsByNode = new WeakMap();
      queue.moveOnEvent({ kind: 'ResourceSliceChange' });
    };
    const ruleChanged = (rule: DeviceTaintRule, old?: DeviceTaintRule): void => {
      if (rule.metadata.generation === old?.metadata.generation) return;
      this.#pools.clear();
      this.#poolsByNode = new WeakMap();
      queue.moveOnEvent({ kind: 'ResourceSliceChange' });
    };
    const claimChanged = (claim: Claim, old = claim): void => {
      load();
      const key = keyOf(claim);
      const written = this.#written.get(key);
      const cached = this.#claims.get(claim.metadata.namespace ?? '', claim.metadata.name);
      if (written !== undefined && (cached === undefined || !isLater(written, cached))) this.#written.delete(key);
      if (old.metadata.uid !== claim.metadata.uid) this.#changed(old);
      this.#changed(claim);
    };
    this.#classes.addHandlers({ added: classChanged, updated: classChanged, deleted: classChanged });
    this.#slices.addHandlers({ added: sliceChanged, updated: sliceChanged, deleted: sliceChanged });
    this.#taintRules.addHandlers({ added: ruleChanged, updated: ruleChanged, deleted: ruleChanged });
    this.#claims.addHandlers({ added: claimChanged, updated: claimChanged, deleted: claimChanged });
  }

  /** Runs when the first claim or class appears, so that a cluster without any does not pay for loading CEL. */
  async #load(): Promise<void> {
    const informers = [this.#claims, this.#slices, this.#classes, this.#taintRules];
    const [cel] = await Promise.all([import('@naru/cel'), ...informers.map(async (each) => await each.synced())]);
    this.#selectors = new DeviceSelectors(cel);
  }

  #latest(namespace: string, name: string): Claim | undefined {
    const cached = this.#claims.get(namespace, name);
    return cached && (this.#written.get(keyOf(cached)) ?? cached);
  }

  #pool(id: string): Pool | undefined {
    if (!this.#pools.has(id)) this.#pools.set(id, newPool(this.#slices.byIndex(BY_POOL, id), this.#taintRules.list()));
    return this.#pools.get(id);
  }

  #changed(claim: Claim): void {
    const freesDevices = this.#recount(claim);
    for (const listener of this.#listeners) listener(claim, freesDevices);
  }

  /** Recounts the devices of a claim, and returns whether it has freed any. */
  #recount(claim: Claim): boolean {
    const { uid, namespace = '', name } = claim.metadata;
    const latest = this.#latest(namespace, name);
    const stored = latest?.metadata.uid === uid ? latest.status?.allocation : undefined;
    const results = (stored ?? this.#inFlight.get(uid))?.devices?.results?.filter((each) => each.adminAccess !== true);
    const before = this.#counted.get(uid) ?? [];
    for (const result of before) {
      const others = this.usersOf(deviceId(result)).filter((each) => each !== result);
      if (others.length > 0) this.#users.set(deviceId(result), others);
      else this.#users.delete(deviceId(result));
    }
    for (const result of results ?? []) this.#users.set(deviceId(result), [...this.usersOf(deviceId(result)), result]);
    if (results === undefined) this.#counted.delete(uid);
    else this.#counted.set(uid, results);
    const idOf = (result: DeviceResult): string => `${deviceId(result)} ${result.shareID ?? ''}`;
    return !new Set(before.map(idOf)).isSubsetOf(new Set(results?.map(idOf)));
  }
}
