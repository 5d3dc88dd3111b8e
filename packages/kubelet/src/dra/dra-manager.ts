import { existsSync, readFileSync } from 'node:fs';
import {
  isControlledBy,
  namespaceOf,
  resolveResourceClaim,
  resourceClaims,
  type Container,
  type Pod,
  type Stored,
} from '@naru/api';
import type { Client } from '@naru/client';
import { messageOf, writeDurablySync, type Clock, type Logger } from '@naru/component';
import type { ClaimReference, DraDrivers, DraMethod, PreparedDevice } from './dra-drivers.ts';

const ORPHAN_RETRY_MS = 10_000;

/** A claim that its drivers may have prepared. */
interface ClaimInfo extends ClaimReference {
  readonly drivers: readonly string[];
  /** Invariant: not empty. The last pod stays until the claim is unprepared. */
  podUids: readonly string[];
  /** Undefined until all drivers have prepared the claim. */
  devices?: readonly PreparedDevice[] | undefined;
}

interface DraManagerOptions {
  /** The checkpoint. */
  readonly file: string;
  readonly drivers: Pick<DraDrivers, 'require' | 'call'>;
  readonly client: Pick<Client, 'get'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

const keyOf = ({ namespace, name }: Omit<ClaimReference, 'uid'>): string => `${namespace}/${name}`;

/** @throws Error if the text is not a checkpoint */
function parseCheckpoint(text: string): readonly ClaimInfo[] {
  const claims = JSON.parse(text) as readonly ClaimInfo[];
  const isValid = ({ namespace, name, uid, drivers, podUids }: ClaimInfo): boolean =>
    [namespace, name, uid, ...drivers, ...podUids].every((each) => typeof each === 'string');
  if (!claims.every(isValid)) throw new Error('unexpected content');
  return claims;
}

/** The name of the ResourceClaim behind an entry of `spec.resourceClaims`; undefined if the entry needs none. */
function claimNameOf(pod: Pod, entry: string): string | undefined {
  const resolved = resolveResourceClaim(
    pod,
    pod.spec?.resourceClaims?.find(({ name }) => name === entry) ?? { name: entry },
  );
  if (resolved === undefined)
    throw new Error(`pod "${namespaceOf(pod)}/${pod.metadata.name}": ResourceClaim not created yet`);
  return resolved.resourceClaimName;
}

/** The pod's claims. The scheduler adds one for the extended resources that a DeviceClass provides. */
function claimsOf(pod: Pod): readonly { readonly name: string | undefined; readonly isGenerated: boolean }[] {
  const own = (pod.spec?.resourceClaims ?? []).map(({ name, resourceClaimName }) => ({
    name: claimNameOf(pod, name),
    isGenerated: resourceClaimName === undefined,
  }));
  return [...own, { name: pod.status?.extendedResourceClaimStatus?.resourceClaimName, isGenerated: false }];
}

/** The claims that a container uses, each with one of its requests or with '' for all of them. */
function requestsOf(pod: Pod, container: Container): readonly (readonly [claim: string | undefined, string])[] {
  const { resourceClaimName, requestMappings = [] } = pod.status?.extendedResourceClaimStatus ?? {};
  const extended = requestMappings.filter(({ containerName }) => containerName === container.name);
  return [
    ...(container.resources?.claims ?? []).map(({ name, request = '' }) => [claimNameOf(pod, name), request] as const),
    ...extended.map(({ requestName }) => [resourceClaimName, requestName] as const),
  ];
}

/** A driver may name a device's request as `request/subrequest`, while a container can only name the request. */
const serves = ({ requestNames }: PreparedDevice, request: string): boolean =>
  request === '' || requestNames.length === 0 || requestNames.some((name) => name.split('/')[0] === request);

/** Has DRA drivers prepare the ResourceClaims of the node's pods, and unprepare them after their last pod (kubelet/cm/dra). */
export class DraManager {
  readonly #options: DraManagerOptions;
  /** By namespace and name. */
  readonly #claims = new Map<string, ClaimInfo>();
  /** Not in the checkpoint: a reboot may have undone the preparation, so the next kubelet repeats it for a new sandbox. */
  readonly #prepared = new WeakSet<ClaimInfo>();
  /** The last operation on each claim that has one in progress. */
  readonly #operations = new Map<string, Promise<unknown>>();

  constructor(options: DraManagerOptions) {
    this.#options = options;
    const { file, logger } = options;
    if (!existsSync(file)) return;
    try {
      for (const claim of parseCheckpoint(readFileSync(file, 'utf8'))) this.#claims.set(keyOf(claim), claim);
    } catch (error) {
      logger.error(
        { path: file, err: messageOf(error) },
        'DRA checkpoint is damaged and ignored; claims that were prepared earlier may not be unprepared',
      );
    }
  }

  /** Prepares all of the pod's claims. @throws Error with upstream's message */
  async prepare(pod: Stored<Pod>): Promise<void> {
    // Nothing is recorded before every claim has been checked, so that a pod whose driver is missing can be deleted.
    const wanted = new Map<string, ClaimInfo>();
    for (const { name, isGenerated } of claimsOf(pod)) {
      if (name === undefined) continue;
      const claim = await this.#fetch(pod, name, { isGenerated });
      wanted.set(keyOf(claim), claim);
    }
    if (wanted.size === 0) return;
    await this.#inTurn([...wanted.keys()], async () => {
      const claims = [...wanted].map(([key, claim]) => {
        const known = this.#claims.get(key) ?? claim;
        if (known.uid === claim.uid) return known;
        throw new Error(
          `old ResourceClaim with same name ${claim.name} and different UID ${known.uid} still exists (previous pod force-deleted?!)`,
        );
      });
      for (const claim of claims) {
        claim.podUids = [...new Set([...claim.podUids, pod.metadata.uid])];
        this.#claims.set(keyOf(claim), claim);
      }
      // Saved before the calls, because a failed or interrupted one may have prepared some devices.
      this.#save();
      const unprepared = claims.filter((claim) => !this.#prepared.has(claim));
      const results = await this.#callDrivers('NodePrepareResources', unprepared);
      for (const claim of unprepared) {
        claim.devices = results.flatMap((devices) => devices.get(claim.uid) ?? []);
        this.#prepared.add(claim);
      }
      this.#save();
    });
  }

  /** The CDI devices of the claims and requests that a container names. */
  async cdiDevices(pod: Stored<Pod>, container: Container): Promise<readonly { readonly name: string }[]> {
    const ids: string[] = [];
    for (const [name, request] of requestsOf(pod, container)) {
      if (name === undefined) continue;
      const devices = (): ClaimInfo['devices'] =>
        this.#of(pod.metadata.uid).find((each) => each.name === name)?.devices;
      // The sandbox is older than the checkpoint.
      if (devices() === undefined) await this.prepare(pod);
      for (const device of devices() ?? []) if (serves(device, request)) ids.push(...device.cdiDeviceIds);
    }
    return [...new Set(ids)].map((name) => ({ name }));
  }

  /** Whether `unprepare` has work to do for the pod. */
  isUsedBy(podUid: string): boolean {
    return this.#of(podUid).length > 0;
  }

  /** Releases the claims of a pod whose containers have stopped, and unprepares those that no other pod uses. */
  async unprepare(podUid: string): Promise<void> {
    await this.#inTurn(this.#of(podUid).map(keyOf), async () => {
      const claims = this.#of(podUid);
      const unused = claims.filter(({ podUids }) => podUids.length === 1);
      for (const claim of unused) this.#prepared.delete(claim);
      await this.#callDrivers('NodeUnprepareResources', unused);
      for (const claim of claims) claim.podUids = claim.podUids.filter((uid) => uid !== podUid);
      for (const claim of unused) this.#claims.delete(keyOf(claim));
      this.#save();
    });
  }

  /** Releases the claims of pods that have no worker, retrying in the background. */
  removeOrphans(hasWorker: (podUid: string) => boolean): void {
    const { clock, logger, signal } = this.#options;
    const release = (uid: string): void =>
      void this.unprepare(uid).catch((error: unknown) => {
        if (signal.aborted) return;
        logger.warn({ pod: uid, err: messageOf(error) }, 'failed to unprepare the claims of an orphaned pod, retrying');
        clock.after(ORPHAN_RETRY_MS, () => release(uid), { kind: 'retry' });
      });
    for (const uid of new Set([...this.#claims.values()].flatMap(({ podUids }) => podUids)))
      if (!hasWorker(uid)) release(uid);
  }

  #of(podUid: string): readonly ClaimInfo[] {
    return [...this.#claims.values()].filter(({ podUids }) => podUids.includes(podUid));
  }

  /** Reads a claim, and checks that the pod may use it and that its drivers are registered. */
  async #fetch(pod: Stored<Pod>, name: string, { isGenerated }: { readonly isGenerated: boolean }): Promise<ClaimInfo> {
    const { client, drivers, signal } = this.#options;
    const namespace = namespaceOf(pod);
    const { name: podName, uid: podUid } = pod.metadata;
    const claim = await client.get(resourceClaims, name, { namespace, signal }).catch((error: unknown) => {
      throw new Error(`fetch ResourceClaim ${name}: ${messageOf(error)}`);
    });
    const { uid } = claim.metadata;
    const { reservedFor = [], allocation } = claim.status ?? {};
    if (isGenerated && !isControlledBy(claim, pod))
      throw new Error(
        `ResourceClaim ${namespace}/${name} was not created for Pod ${namespace}/${podName} (Pod is not owner)`,
      );
    if (!reservedFor.some((consumer) => consumer.uid === podUid))
      throw new Error(`pod ${podName} (${podUid}) is not allowed to use ResourceClaim ${name} (${uid})`);
    const names = [...new Set(allocation?.devices?.results?.map(({ driver }) => driver))];
    for (const driver of names) drivers.require(driver);
    return { namespace, name, uid, drivers: names, podUids: [podUid] };
  }

  /** Makes one call per driver, and stops at the first failure. */
  async #callDrivers(method: DraMethod, claims: readonly ClaimInfo[]) {
    const results = [];
    for (const driver of new Set(claims.flatMap(({ drivers }) => drivers))) {
      const batch = claims.filter(({ drivers }) => drivers.includes(driver));
      results.push(await this.#options.drivers.call(driver, method, batch));
    }
    return results;
  }

  /** Runs an operation after the earlier ones on any of its claims, since pods that share a claim have separate workers. */
  async #inTurn(keys: readonly string[], operation: () => Promise<void>): Promise<void> {
    const done = Promise.allSettled(keys.flatMap((key) => this.#operations.get(key) ?? [])).then(operation);
    for (const key of keys) this.#operations.set(key, done);
    await done.finally(() => {
      for (const key of keys) if (this.#operations.get(key) === done) this.#operations.delete(key);
    });
  }

  #save(): void {
    const text = JSON.stringify([...this.#claims.values()]);
    writeDurablySync(this.#options.file, text, { mode: 0o600 });
  }
}
