/**
 * Finds devices for a pod's claims on one node. Like upstream's allocator, it is a depth-first search that takes the first
 * solution in the order of claims, requests, subrequests, pools and devices.
 */
import { findUntoleratedTaint, getOrInsert, keyOf, type DeviceClass, type Node, type ResourceClaim } from '@naru/api';
import type { DeviceSnapshot } from '../framework/plugin.ts';
import type { Choice } from './allocation-result.ts';
import { consumptionOf, hasCapacityFor, lookUp, type Amounts } from './capacity.ts';
import { selectsNode, type Pool, type PoolDevice } from './pool.ts';
import { appliesTo, requestsOf, type Alternative } from './requests.ts';

export const CLAIM_DEVICES_MAX = 32;
/**
 * The search blocks the event loop, so it is limited by steps instead of upstream's ten seconds per node. Each node has a few
 * steps of its own, and may use half of what is left of the scheduling attempt's reserve. A step takes about a microsecond.
 * Backtracking has a separate reserve, so that difficult nodes cannot use up the steps of a node that fits at once.
 */
const NODE_STEPS = 1000;
const RESERVE_STEPS = 2_000_000;
/** The cost of skipping a device, or of looking up a selector's cached verdict. */
const LOOKUP_STEPS = 0.1;

/** The choices for each claim, or why there are none. */
export type Outcome = readonly (readonly Choice[])[] | 'unavailable' | 'timeout';

/** A device that an alternative selects. If a selector failed, the search fails once it reaches the device. */
interface Candidate extends Choice {
  readonly error: Error | undefined;
  readonly isTainted: boolean;
  /** The device's value for each constraint of the claim: null if the constraint does not apply, undefined if it has none. */
  readonly values: readonly (string | null | undefined)[];
}

interface Option {
  readonly alternative: Alternative;
  readonly candidates: readonly Candidate[];
  readonly count: number;
}

interface Claim {
  readonly object: ResourceClaim;
  readonly chosen: Candidate[];
}

class OutOfSteps extends Error {}

/** The steps of one scheduling attempt, for one phase of the search. */
class Budget {
  #reserve = RESERVE_STEPS;
  #nodeSteps = 0;

  startNode(): void {
    this.#reserve /= 2;
    this.#nodeSteps = NODE_STEPS + this.#reserve;
  }

  /** Returns the steps that the node has not used to the reserve. */
  endNode(): void {
    this.#reserve += Math.min(this.#reserve, Math.max(0, this.#nodeSteps));
  }

  spend(steps: number): void {
    this.#nodeSteps -= steps;
    if (this.#nodeSteps < 0) throw new OutOfSteps();
  }
}

type Budgets = Readonly<Record<'firstFit' | 'backtracking', Budget>>;

/** Allocates a pod's claims on one node after another, within the budgets of one scheduling attempt. */
export class Allocator {
  readonly #snapshot: DeviceSnapshot;
  /** By the claims and the parts of pools that a node can reach, because nodes with the same devices have the same outcome. */
  readonly #outcomes = new Map<string, Outcome>();
  readonly #budgets: Budgets = { firstFit: new Budget(), backtracking: new Budget() };

  constructor(snapshot: DeviceSnapshot) {
    this.#snapshot = snapshot;
  }

  /**
   * The claims' device classes must exist.
   * @throws Error if a claim or a class is at fault, so that no node can help
   */
  allocate(node: Node, claims: readonly ResourceClaim[]): Outcome {
    if (claims.length === 0) return [];
    const pools = this.#snapshot.poolsOf(node);
    const key = [
      claims.map(({ metadata }) => metadata.uid),
      pools.map(({ id, reach }) => `${id} ${reach.map((each) => selectsNode(each, node)).join()}`),
    ].join();
    return getOrInsert(this.#outcomes, key, () => this.#search(node, pools, claims));
  }

  #search(node: Node, pools: readonly Pool[], claims: readonly ResourceClaim[]): Outcome {
    const budgets = Object.values(this.#budgets);
    for (const each of budgets) each.startNode();
    try {
      return new Search(node, pools, this.#snapshot, this.#budgets).run(claims) ?? 'unavailable';
    } catch (error) {
      if (error instanceof OutOfSteps) return 'timeout';
      throw error;
    } finally {
      for (const each of budgets) each.endNode();
    }
  }
}

class Search {
  readonly #budgets: Budgets;
  #phase: keyof Budgets = 'firstFit';
  readonly #snapshot: DeviceSnapshot;
  readonly #pools: readonly Pool[];
  readonly #devices: readonly PoolDevice[];
  readonly #requests: { readonly claim: Claim; readonly options: readonly Option[] }[] = [];
  /** The choices so far, of all claims. */
  readonly #taken = new Map<PoolDevice, Candidate[]>();
  readonly #freeCounters = new Map<Pool, Map<string, bigint>>();
  #kinds: ReadonlyMap<PoolDevice, string> | undefined;

  constructor(node: Node, pools: readonly Pool[], snapshot: DeviceSnapshot, budgets: Budgets) {
    this.#budgets = budgets;
    this.#snapshot = snapshot;
    this.#pools = pools;
    this.#devices = pools
      .filter(({ problem }) => problem === undefined)
      .flatMap(({ devices }) => devices.filter(({ nodes }) => selectsNode(nodes, node)));
  }

  run(objects: readonly ResourceClaim[]): readonly (readonly Choice[])[] | undefined {
    const claims = objects.map((object): Claim => ({ object, chosen: [] }));
    for (const claim of claims) {
      let fewest = 0;
      for (const alternatives of requestsOf(claim.object)) {
        const options = alternatives.map((each) => this.#optionOf(claim.object, each));
        this.#requests.push({ claim, options });
        fewest += Math.min(...options.map(({ count }) => count));
      }
      if (fewest > CLAIM_DEVICES_MAX)
        throw new Error(
          `claim ${keyOf(claim.object)}: number of requested devices ${fewest} exceeds the claim limit of ${CLAIM_DEVICES_MAX}`,
        );
    }
    return this.#satisfy(0) ? claims.map(({ chosen }) => chosen) : undefined;
  }

  #spend(steps: number): void {
    this.#budgets[this.#phase].spend(steps);
  }

  #optionOf(claim: ResourceClaim, alternative: Alternative): Option {
    this.#spend(this.#devices.length * LOOKUP_STEPS);
    const candidates = this.#devices.flatMap((target) => this.#candidateOf(claim, alternative, target) ?? []);
    if (alternative.allocationMode !== 'All') return { alternative, candidates, count: alternative.count ?? 1 };
    const unusable = this.#pools.find(({ problem }) => problem !== undefined);
    if (unusable !== undefined)
      throw new Error(
        `claim ${keyOf(claim)}, request ${alternative.name}: asks for all devices, but resource pool ${unusable.id} is currently ${unusable.problem ?? ''}`,
      );
    for (const { error } of candidates) if (error !== undefined) throw error;
    return { alternative, candidates, count: candidates.length };
  }

  #candidateOf(claim: ResourceClaim, alternative: Alternative, target: PoolDevice): Candidate | undefined {
    const { device, pool } = target;
    const deviceClass = this.#snapshot.deviceClass(alternative.deviceClassName) as DeviceClass;
    let verdict = this.#matches(`class ${alternative.deviceClassName}`, deviceClass.spec, target);
    if (verdict === true) verdict = this.#matches(`claim ${keyOf(claim)}`, alternative, target);
    if (verdict === false) return undefined;
    const isShared = device.allowMultipleAllocations === true;
    const consumed = isShared || alternative.capacity ? consumptionOf(alternative.capacity?.requests, target) : {};
    if (consumed === undefined) return undefined;
    const { constraints = [] } = claim.spec.devices ?? {};
    this.#spend(1 + constraints.length + Object.keys(consumed).length);
    const values = constraints.map(({ requests, matchAttribute, distinctAttribute }) =>
      appliesTo(requests, alternative)
        ? (JSON.stringify(lookUp(device.attributes, matchAttribute ?? distinctAttribute ?? '', pool.driver)) as
            | string
            | undefined)
        : null,
    );
    return {
      target,
      alternative,
      deviceClass,
      share: isShared ? consumed : undefined,
      error: verdict === true ? undefined : verdict,
      isTainted: findUntoleratedTaint(target.taints, alternative.tolerations) !== undefined,
      values,
    };
  }

  #matches(owner: string, { selectors = [] }: DeviceClass['spec'], target: PoolDevice): boolean | Error {
    for (const [i, { cel }] of selectors.entries()) {
      const { verdict, cost } = this.#snapshot.evaluate(cel?.expression ?? '', target);
      this.#spend(Math.max(cost, LOOKUP_STEPS));
      if (verdict instanceof Error)
        return new Error(`${owner}: selector #${i} on device ${target.id}: CEL runtime error: ${verdict.message}`);
      if (!verdict) return false;
    }
    return true;
  }

  /** Satisfies the request at `index` and all later ones. After a failure, the choices are as they were. */
  #satisfy(index: number): boolean {
    const request = this.#requests[index];
    if (request === undefined) return true;
    const { claim, options } = request;
    return options.some(({ alternative, candidates, count }) => {
      if (count === 0 || claim.chosen.length + count > CLAIM_DEVICES_MAX) return false;
      this.#spend(candidates.length);
      if (alternative.allocationMode === 'All') return this.#takeAll(index, claim, candidates);
      return this.#choose({ index, claim, free: candidates.filter((each) => this.#isFree(each, claim)) }, 0, count);
    });
  }

  /** Takes all the candidates, and then satisfies the later requests. */
  #takeAll(index: number, claim: Claim, [candidate, ...rest]: readonly Candidate[]): boolean {
    if (candidate === undefined) return this.#satisfy(index + 1);
    if (!this.#isFree(candidate, claim) || !this.#isUsable(candidate)) return false;
    if (!this.#meetsConstraints(candidate, claim))
      throw new Error(
        `claim ${keyOf(claim.object)}, request ${candidate.alternative.name}: cannot add device ${candidate.target.id} because a claim constraint would not be satisfied`,
      );
    this.#take(candidate, claim);
    if (this.#takeAll(index, claim, rest)) return true;
    this.#undo(candidate, claim);
    return false;
  }

  /** Chooses `count` more devices from `free`, beginning at `start`, and then satisfies the later requests. */
  #choose(request: { index: number; claim: Claim; free: readonly Candidate[] }, start: number, count: number): boolean {
    const { index, claim, free } = request;
    if (count === 0) return this.#satisfy(index + 1);
    let failedKinds: Set<string | undefined> | undefined;
    for (let i = start; i < free.length; i++) {
      this.#spend(1);
      const candidate = free[i] as Candidate;
      if (candidate.error !== undefined) throw candidate.error;
      if (free.length - i < count) continue;
      if (failedKinds?.has(this.#kindOf(candidate.target)) === true) continue;
      if (!this.#isUsable(candidate) || !this.#meetsConstraints(candidate, claim)) continue;
      this.#take(candidate, claim);
      if (this.#choose(request, i + 1, count - 1)) return true;
      this.#undo(candidate, claim);
      (failedKinds ??= new Set()).add(this.#kindOf(candidate.target));
    }
    return false;
  }

  /**
   * Devices of one kind are interchangeable for all requests, so if the search fails with one, it fails with the others too.
   * Without this, asking for one device more than a node has would try every permutation.
   */
  #kindOf(target: PoolDevice): string {
    if (this.#kinds === undefined) {
      const kinds = new Map(
        this.#devices.map((each) => {
          const { allowMultipleAllocations: isShared, capacity } = each.device;
          const uses = this.#snapshot.usersOf(each.id).map(({ consumedCapacity = {} }) => consumedCapacity);
          return [each, JSON.stringify(isShared === true ? [uses, capacity] : uses.length)];
        }),
      );
      for (const [i, { candidates }] of this.#requests.flatMap(({ options }) => options).entries())
        for (const { target, error, isTainted, values, share } of candidates)
          kinds.set(
            target,
            (kinds.get(target) ?? '') + JSON.stringify([i, error === undefined, isTainted, values, share]),
          );
      const firstOfKind = new Map([...kinds].map(([{ id }, kind]) => [kind, id]));
      this.#kinds = new Map([...kinds].map(([each, kind]) => [each, `like ${firstOfKind.get(kind) ?? ''}`]));
    }
    const isPlain = target.counters.size === 0 && this.#takersOf(target).length === 0;
    return isPlain ? (this.#kinds.get(target) ?? '') : target.id;
  }

  #takersOf(target: PoolDevice): readonly Candidate[] {
    return this.#taken.get(target) ?? [];
  }

  /** Whether other allocations leave the device available. Those with admin access ignore other claims. */
  #isFree({ target, alternative, share }: Candidate, claim: Claim): boolean {
    if (alternative.adminAccess === true)
      return share !== undefined || !claim.chosen.some((each) => each.target === target);
    const users = this.#snapshot.usersOf(target.id);
    if (share !== undefined) return users.every(({ shareID }) => shareID !== undefined);
    return users.length === 0 && this.#takersOf(target).length === 0;
  }

  #isUsable(candidate: Candidate): boolean {
    return !candidate.isTainted && this.#hasCapacity(candidate) && this.#hasCounters(candidate);
  }

  #hasCapacity({ target, share }: Candidate): boolean {
    if (share === undefined) return true;
    const shares: Amounts[] = [
      share,
      ...this.#snapshot.usersOf(target.id).map(({ consumedCapacity = {} }) => consumedCapacity),
      ...this.#takersOf(target).map((each) => each.share ?? {}),
    ];
    this.#spend(shares.length * Object.keys(share).length);
    return hasCapacityFor(shares, target);
  }

  /** Whether one more allocation of the device would consume its counters. A shared device consumes them only once. */
  #needsCounters(target: PoolDevice): boolean {
    if (target.counters.size === 0) return false;
    const uses = this.#takersOf(target).length + this.#snapshot.usersOf(target.id).length;
    return uses === 0 || target.device.allowMultipleAllocations !== true;
  }

  #hasCounters({ target }: Candidate): boolean {
    if (!this.#needsCounters(target)) return true;
    const free = this.#freeCountersOf(target.pool);
    return target.counters.entries().every(([name, amount]) => amount <= (free.get(name) ?? 0n));
  }

  #freeCountersOf(pool: Pool): Map<string, bigint> {
    let free = this.#freeCounters.get(pool);
    if (free !== undefined) return free;
    this.#freeCounters.set(pool, (free = new Map(pool.counters)));
    for (const target of pool.devices) if (this.#snapshot.usersOf(target.id).length > 0) this.#count(target, -1n);
    return free;
  }

  #count({ pool, counters }: PoolDevice, sign: bigint): void {
    const free = this.#freeCountersOf(pool);
    for (const [name, amount] of counters) free.set(name, (free.get(name) ?? 0n) + sign * amount);
  }

  #meetsConstraints({ values }: Candidate, { object, chosen }: Claim): boolean {
    return values.every((value, i) => {
      if (value === null || value === undefined) return value === null;
      const mustMatch = object.spec.devices?.constraints?.[i]?.matchAttribute !== undefined;
      return chosen.every((other) => other.values[i] === null || (other.values[i] === value) === mustMatch);
    });
  }

  #take(candidate: Candidate, claim: Claim): void {
    const { target } = candidate;
    if (this.#needsCounters(target)) this.#count(target, -1n);
    this.#taken.set(target, [...this.#takersOf(target), candidate]);
    claim.chosen.push(candidate);
  }

  #undo({ target }: Candidate, claim: Claim): void {
    this.#phase = 'backtracking';
    claim.chosen.pop();
    this.#taken.get(target)?.pop();
    if (this.#needsCounters(target)) this.#count(target, 1n);
  }
}
