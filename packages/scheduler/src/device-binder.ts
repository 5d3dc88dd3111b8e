import {
  equalJson,
  extendedClaimOwner,
  formatTime,
  isNotFound,
  keyOf,
  pods,
  resourceClaims,
  wellKnownFinalizers,
} from '@naru/api';
import { unlessGone, type Client, type EventRecorder } from '@naru/client';
import type { Clock, Logger } from '@naru/component';
import type { DeviceCache } from './cache/device-cache.ts';
import { ChangeWaiter } from './change-waiter.ts';
import { allocationOf, type Allocation } from './devices/allocation-result.ts';
import type { ExtendedClaim } from './devices/extended-resources.ts';
import { bindingStateOf, isReservedFor, type Claim } from './devices/pod-claims.ts';
import type { Diagnosis } from './framework/diagnosis.ts';
import type { NodeInfo } from './framework/node-info.ts';
import type { PodInfo } from './framework/pod-info.ts';
import { podClaimsOf, type ClaimRejection } from './plugins/dynamic-resources.ts';

/** How long a new claim may take to reach the informer, as upstream. */
const NEW_CLAIM_TIMEOUT_MS = 120_000;

/** The claims of an assumed pod. */
export interface AssumedDevices {
  readonly nodeName: string;
  /** Each claim, with its new allocation if it had none. `bind` replaces the placeholder of `extended` with the real claim. */
  readonly claims: readonly { claim: Claim; readonly allocation?: Allocation }[];
  readonly extended: ExtendedClaim | undefined;
  /** Whether a driver must report conditions before the pod can be bound. */
  readonly mayWait: boolean;
}

interface DeviceBinderOptions {
  readonly client: Client;
  readonly cache: DeviceCache;
  readonly recorder: EventRecorder;
  readonly clock: Clock;
  readonly uuid: () => string;
  readonly logger: Logger;
  /** Whether the pod still exists and the scheduler is still running. */
  readonly podExists: (pod: PodInfo) => boolean;
}

/** Allocates a pod's ResourceClaims and reserves them for it, before the pod itself is bound. */
export class DeviceBinder {
  readonly #options: DeviceBinderOptions;
  readonly #changes: ChangeWaiter;

  constructor(options: DeviceBinderOptions) {
    this.#options = options;
    this.#changes = new ChangeWaiter(options.clock);
    options.cache.onClaimChange(() => this.wake());
  }

  /** Makes the waiting bindings check their pods and claims now. */
  wake(): void {
    this.#changes.wake();
  }

  /** Picks devices on a node that has passed the filter, and counts them as used. Undefined if the pod has no claims. */
  assume(pod: PodInfo, node: NodeInfo): AssumedDevices | undefined {
    const { cache, clock, uuid } = this.#options;
    const state = podClaimsOf(pod, cache);
    if (state === undefined) return undefined;
    if (typeof state === 'string') throw new Error(state);
    const { outcome, extended } = state.allocate(node);
    if (typeof outcome === 'string') throw new Error('claim allocation not found for node');
    const [nodeName, allocationTimestamp] = [node.name, formatTime(clock.now())];
    const fresh = [...state.unallocated, ...(extended ? [extended.claim] : [])].map((claim, i) => ({
      claim,
      allocation: { ...allocationOf(claim, outcome[i] ?? [], { nodeName, uuid }), allocationTimestamp },
    }));
    for (const { claim, allocation } of fresh) cache.addInFlight(claim, allocation);
    const mayWait = [...fresh, ...state.allocated.map(({ status }) => status)].some((each) =>
      each?.allocation?.devices?.results?.some(({ bindingConditions }) => bindingConditions !== undefined),
    );
    return { nodeName, claims: [...fresh, ...state.allocated.map((claim) => ({ claim }))], extended, mayWait };
  }

  /** Writes the allocations and reservations, and waits for binding conditions. @throws Error on failure or timeout */
  async bind(pod: PodInfo, assumed: AssumedDevices, options: { readonly timeoutMs: number }): Promise<void> {
    const { cache, recorder } = this.#options;
    await this.#createExtendedClaim(pod, assumed);
    const reservedFor = [{ resource: 'pods', name: pod.name, uid: pod.pod.metadata.uid }];
    for (const { claim, allocation } of assumed.claims) {
      if (allocation === undefined) {
        if (isReservedFor(claim, pod.pod)) continue;
        const reserved = await this.#patch(claim, { status: { reservedFor } });
        // The claim may have been deallocated, and then allocated for another node.
        if (!equalJson(reserved.status?.allocation, claim.status?.allocation)) throw allocatedElsewhere(claim);
        continue;
      }
      const current = await this.#patch(claim, { metadata: { finalizers: [wellKnownFinalizers.claimProtection] } });
      if (current.status?.allocation !== undefined) throw allocatedElsewhere(claim);
      const { resourceVersion } = current.metadata;
      try {
        await this.#patch(claim, { metadata: { resourceVersion }, status: { allocation, reservedFor } });
      } catch (error) {
        await this.#reread(pod, claim);
        throw error;
      }
      cache.removeInFlight(claim, allocation);
    }
    if (!assumed.mayWait || this.#isReady(pod, assumed, options)) return;
    const message = `waiting for binding conditions for device on node ${assumed.nodeName}`;
    recorder.event(pod.pod, { type: 'Normal', reason: 'BindingConditionsPending', message });
    while (!this.#isReady(pod, assumed, options)) await this.#changes.wait();
  }

  /** Undoes a failed binding. Allocations that were written stay, for the pod's next attempt. */
  async forget(info: PodInfo, { claims }: AssumedDevices): Promise<void> {
    const { cache, logger, podExists } = this.#options;
    const { pod } = info;
    for (const { claim, allocation } of claims) if (allocation !== undefined) cache.removeInFlight(claim, allocation);
    // The controller removes the reservations of a deleted pod, and then deallocates.
    if (!podExists(info)) return;
    const status = { reservedFor: [{ $patch: 'delete', uid: pod.metadata.uid }] };
    for (const { claim } of claims) {
      const latest = this.#latest(claim);
      // The binding may have succeeded after all. If not, `discardExtendedClaims` cleans up.
      if (extendedClaimOwner(claim)?.uid === info.uid) continue;
      if (latest !== undefined && isReservedFor(latest, pod))
        await this.#patch(latest, { status }).catch((err: unknown) =>
          logger.warn({ claim: keyOf(claim), err }, 'failed to remove the reservation of a claim'),
        );
    }
  }

  /** Whether an earlier attempt to bind the pod has left a claim for its extended resources, which suits only one node. */
  hasExtendedClaim(info: PodInfo): boolean {
    return info.requests.scalars.size > 0 && this.#options.cache.extendedClaimsOf(info).length > 0;
  }

  /** Deletes those claims, unless the pod has changed: it may be bound by now. Its status cannot be cleared, only overwritten. */
  async discardExtendedClaims(info: PodInfo): Promise<void> {
    const { client, cache, logger } = this.#options;
    const { namespace, pod } = info;
    const claims = cache.extendedClaimsOf(info);
    const metadata = { '$deleteFromPrimitiveList/finalizers': [wellKnownFinalizers.claimProtection] };
    try {
      await this.#patchStatus(info, {}, pod.metadata.resourceVersion);
      for (const claim of claims) {
        const { name, uid } = claim.metadata;
        await unlessGone(this.#patch(claim, { metadata }));
        await unlessGone(client.delete(resourceClaims, name, { namespace, body: { preconditions: { uid } } }));
      }
    } catch (err) {
      logger.warn({ pod: keyOf(pod), err }, 'failed to delete the claim for extended resources');
    }
  }

  /** A claim that no other pod uses, and whose allocation has kept the pod off a node. */
  idleClaim({ pod }: PodInfo, { rejections }: Diagnosis): Claim | undefined {
    return rejections
      .values()
      .flatMap((each) => (each as Partial<ClaimRejection>).claims ?? [])
      .find(({ status }) => status?.reservedFor?.every(({ uid }) => uid === pod.metadata.uid) ?? true);
  }

  /** Removes the claim's allocation, unless the claim has changed. */
  async deallocate(claim: Claim): Promise<void> {
    const { resourceVersion } = claim.metadata;
    const status = { allocation: null, reservedFor: null, devices: null };
    await this.#patch(claim, { metadata: { resourceVersion }, status });
  }

  async #createExtendedClaim(pod: PodInfo, { claims, extended }: AssumedDevices): Promise<void> {
    const { client, cache, clock, podExists } = this.#options;
    const entry = claims.find(({ claim }) => claim === extended?.claim);
    if (extended === undefined || entry?.allocation === undefined) return;
    const { claim: placeholder, requestMappings } = extended;
    const { name: _name, uid: _uid, ...metadata } = placeholder.metadata;
    entry.claim = await client.create(resourceClaims, { ...placeholder, metadata }, { namespace: pod.namespace });
    cache.moveInFlight(placeholder, entry.claim, entry.allocation);
    await this.#patchStatus(pod, {
      extendedResourceClaimStatus: { requestMappings, resourceClaimName: entry.claim.metadata.name },
    });
    // The cache counts the written allocation only of a claim that the informer has.
    const deadlineMs = clock.monotonic() + NEW_CLAIM_TIMEOUT_MS;
    while (this.#latest(entry.claim) === undefined) {
      if (!podExists(pod) || clock.monotonic() >= deadlineMs)
        throw new Error(`claim ${keyOf(entry.claim)} was created, but has not appeared in the cache`);
      await this.#changes.wait();
    }
  }

  async #patchStatus({ name, namespace, uid }: PodInfo, status: object, resourceVersion?: string): Promise<void> {
    const patch = { metadata: { uid, resourceVersion }, status };
    await this.#options.client.patch(pods, name, 'strategic', patch, { namespace, subresource: 'status' });
  }

  /** A write that failed may have been applied, so its devices are not released until the claim has been read. */
  async #reread(pod: PodInfo, { metadata: { name } }: Claim): Promise<void> {
    const { client, cache, podExists } = this.#options;
    do {
      try {
        return cache.setWritten(await client.get(resourceClaims, name, { namespace: pod.namespace }));
      } catch (error) {
        if (isNotFound(error)) return;
      }
      await this.#changes.wait();
    } while (podExists(pod));
  }

  #latest({ metadata }: Claim): Claim | undefined {
    const latest = this.#options.cache.claim(metadata.namespace ?? '', metadata.name);
    return latest?.metadata.uid === metadata.uid ? latest : undefined;
  }

  /** @throws Error if the binding can no longer succeed */
  #isReady(pod: PodInfo, { claims }: AssumedDevices, { timeoutMs }: { readonly timeoutMs: number }): boolean {
    const { clock, podExists } = this.#options;
    if (!podExists(pod)) throw new Error('binding devices: pod does not exist any more');
    const states = claims.map(({ claim }) => {
      const latest = this.#latest(claim);
      if (latest === undefined || !isReservedFor(latest, pod.pod))
        throw new Error(`claim ${keyOf(claim)} is no longer reserved for the pod`);
      const state = bindingStateOf(latest, { nowMs: clock.now(), timeoutMs });
      if (state === 'failed') throw new Error(`claim ${claim.metadata.name} binding failed`);
      if (state === 'timed out') throw new Error('device binding timeout');
      return state;
    });
    return !states.includes('waiting');
  }

  async #patch(claim: Claim, patch: { readonly metadata?: object; readonly status?: object }): Promise<Claim> {
    const { client, cache } = this.#options;
    const { name, namespace = '', uid } = claim.metadata;
    const body = { ...patch, metadata: { ...patch.metadata, uid } };
    const subresource = patch.status && { subresource: 'status' };
    const written = await client.patch(resourceClaims, name, 'strategic', body, { namespace, ...subresource });
    cache.setWritten(written);
    return written;
  }
}

const allocatedElsewhere = (claim: Claim): Error =>
  new Error(`claim ${keyOf(claim)} got allocated elsewhere in the meantime`);
