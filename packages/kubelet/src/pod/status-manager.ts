import { isNotFound, isTerminalPhase, namespaceOf, pods, type Pod, type PodStatus, type Stored } from '@naru/api';
import { unlessGone, type Client } from '@naru/client';
import { backoffMs, messageOf, type Clock, type Logger } from '@naru/component';
import { statusPatch } from '../plan/pod-status.ts';

/** The maximum number of concurrent PATCH requests. */
const CONCURRENCY_MAX = 16;
const backoff = { baseMs: 200, maxMs: 10_000, jitter: 0.2 };
/**
 * How long a status waits whose only news is `observedGeneration`. The new spec usually causes a real change soon. An immediate write
 * would also conflict with the next update of the client that has just changed the pod.
 */
const GENERATION_DELAY_MS = 500;

interface Entry {
  /** The pod in the API; undefined for a static pod that has no mirror pod. */
  pod: Stored<Pod> | undefined;
  desired: PodStatus | undefined;
  /** The last known status in the API. */
  known: PodStatus;
  knownVersion: number;
  failures: number;
  sending: boolean;
  generationDelay?: 'running' | 'over' | undefined;
  /** Whether the pod was deleted from the API, so that no status can be written. */
  gone: boolean;
  waiters: (() => void)[];
}

interface StatusManagerOptions {
  readonly client: Client;
  /** Whether the pod still has prepared ResourceClaims. Its terminal phase would let the control plane reallocate their devices. */
  readonly holdsDevices?: (podUid: string) => boolean;
  readonly clock: Clock;
  readonly random: () => number;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

function newEntry(of: Pick<Entry, 'pod' | 'known' | 'knownVersion'>): Entry {
  return { ...of, desired: undefined, failures: 0, sending: false, gone: false, waiters: [] };
}

function withoutGenerations({ observedGeneration: _own, conditions = [], ...status }: PodStatus): PodStatus {
  return { ...status, conditions: conditions.map(({ observedGeneration: _each, ...condition }) => condition) };
}

/** A status with the phase, reason and message of an earlier one. */
function withPhaseOf({ phase = 'Pending', reason, message }: PodStatus, status: PodStatus = {}): PodStatus {
  const { reason: _reason, message: _message, ...rest } = status;
  return { ...rest, phase, ...(reason === undefined ? {} : { reason }), ...(message === undefined ? {} : { message }) };
}

const versionOf = (pod: Stored<Pod>): number => Number(pod.metadata.resourceVersion ?? 0);

/**
 * Writes pod statuses to the API server. A PATCH contains only the changed fields, and updates that arrive during one are
 * coalesced. A status is sent again after a failure, and when the watch shows a different one.
 */
export class StatusManager {
  readonly #options: StatusManagerOptions;
  readonly #entries = new Map<string, Entry>();
  readonly #queue = new Set<string>();
  #sending = 0;
  #scheduled = false;

  constructor(options: StatusManagerOptions) {
    this.#options = options;
    options.signal.addEventListener('abort', () => {
      for (const { waiters } of this.#entries.values()) for (const wake of waiters.splice(0)) wake();
    });
  }

  /** The latest status that was set; the API may not have it yet. */
  get(podUid: string): PodStatus | undefined {
    return this.#entries.get(podUid)?.desired;
  }

  set(pod: Stored<Pod>, status: PodStatus): void {
    const entry = this.#entry(pod);
    entry.desired = status;
    this.#enqueue(pod.metadata.uid);
  }

  /** Compares the pod's status with the API's again, after `holdsDevices` has changed. */
  resend(podUid: string): void {
    this.#enqueue(podUid);
  }

  /** Records a pod from the watch, and rewrites its status if that differs from the desired one. */
  observe(pod: Stored<Pod>, uid = pod.metadata.uid): void {
    const entry = this.#entries.get(uid);
    if (entry === undefined) return;
    entry.pod = pod;
    if (versionOf(pod) < entry.knownVersion) return;
    // For the same version, this frees the copy from the PATCH response.
    entry.known = pod.status ?? {};
    if (versionOf(pod) === entry.knownVersion) return;
    entry.knownVersion = versionOf(pod);
    // A terminal phase is final, also if a controller has set it. A mirror pod's phase says nothing about its static pod.
    if (uid === pod.metadata.uid && isTerminalPhase(entry.known.phase) && entry.desired?.phase !== entry.known.phase)
      entry.desired &&= withPhaseOf(entry.known, entry.desired);
    this.#enqueue(uid);
  }

  /** Sets the mirror pod that receives a static pod's status; undefined if there is none. */
  mirror(podUid: string, mirror: Stored<Pod> | undefined): void {
    const entry = this.#entries.get(podUid);
    if (mirror !== undefined && entry?.pod?.metadata.uid === mirror.metadata.uid) {
      this.observe(mirror, podUid);
      return;
    }
    const known = mirror?.status ?? {};
    const knownVersion = mirror === undefined ? 0 : versionOf(mirror);
    if (entry === undefined) this.#entries.set(podUid, newEntry({ pod: mirror, known, knownVersion }));
    else Object.assign(entry, { pod: mirror, known, knownVersion, gone: false });
    this.#enqueue(podUid);
  }

  /** Resolves when the API has the latest status, when the pod is deleted, or when the signal aborts. */
  async flushed(podUid: string): Promise<void> {
    const entry = this.#entries.get(podUid);
    if (entry === undefined || this.#options.signal.aborted) return;
    if (!entry.sending && !this.#queue.has(podUid) && entry.failures === 0) return;
    await new Promise<void>((resolve) => entry.waiters.push(resolve));
  }

  /** Completes the deletion of a pod that has terminated. */
  async deletePod(pod: Stored<Pod>): Promise<void> {
    const { client, signal } = this.#options;
    const { name, uid, finalizers = [], deletionGracePeriodSeconds } = pod.metadata;
    // Only a finalizer keeps the pod in the API, so another DELETE would change nothing.
    if (finalizers.length > 0 && deletionGracePeriodSeconds === 0) return;
    const body = { gracePeriodSeconds: 0, preconditions: { uid } };
    await unlessGone(client.delete(pods, name, { namespace: namespaceOf(pod), signal, body }));
  }

  forget(podUid: string): void {
    const entry = this.#entries.get(podUid);
    if (entry === undefined) return;
    entry.gone = true;
    this.#entries.delete(podUid);
    this.#queue.delete(podUid);
    for (const wake of entry.waiters.splice(0)) wake();
  }

  #entry(pod: Stored<Pod>): Entry {
    const uid = pod.metadata.uid;
    let entry = this.#entries.get(uid);
    if (entry === undefined) {
      entry = newEntry({ pod, known: pod.status ?? {}, knownVersion: versionOf(pod) });
      this.#entries.set(uid, entry);
    }
    return entry;
  }

  #enqueue(uid: string): void {
    this.#queue.add(uid);
    if (this.#scheduled) return;
    this.#scheduled = true;
    // Deferred, so that changes within one event loop turn become one PATCH.
    setImmediate(() => {
      this.#scheduled = false;
      this.#dispatch();
    });
  }

  #dispatch(): void {
    for (const uid of this.#queue) {
      if (this.#sending >= CONCURRENCY_MAX || this.#options.signal.aborted) return;
      const entry = this.#entries.get(uid);
      if (entry?.sending === true) continue;
      this.#queue.delete(uid);
      if (entry === undefined) continue;
      entry.sending = true;
      this.#sending++;
      void this.#send(uid, entry).finally(() => {
        entry.sending = false;
        this.#sending--;
        const isDone = !this.#queue.has(uid) && entry.failures === 0;
        if (isDone || entry.gone) for (const wake of entry.waiters.splice(0)) wake();
        if (this.#queue.size > 0) this.#dispatch();
      });
    }
  }

  #awaitsGenerationDelay(uid: string, entry: Entry): boolean {
    const { pod, known, desired, generationDelay } = entry;
    const isNewGeneration =
      pod !== undefined && desired !== undefined && desired.observedGeneration !== known.observedGeneration;
    if (
      !isNewGeneration ||
      generationDelay === 'over' ||
      statusPatch(pod, withoutGenerations(known), withoutGenerations(desired)) !== undefined
    ) {
      entry.generationDelay = undefined;
      return false;
    }
    entry.generationDelay = 'running';
    const end = (): void => {
      if (entry.generationDelay === 'running') entry.generationDelay = 'over';
      this.#enqueue(uid);
    };
    if (generationDelay === undefined) this.#options.clock.after(GENERATION_DELAY_MS, end, { kind: 'retry' });
    return true;
  }

  async #send(uid: string, entry: Entry): Promise<void> {
    const { client, clock, random, logger, signal } = this.#options;
    const { pod, known } = entry;
    const isHeld = isTerminalPhase(entry.desired?.phase) && this.#options.holdsDevices?.(uid) === true;
    const desired = isHeld ? withPhaseOf(known, entry.desired) : entry.desired;
    const patch =
      desired === undefined || pod === undefined || entry.gone ? undefined : statusPatch(pod, known, desired);
    if (pod === undefined || patch === undefined) {
      entry.failures = 0;
      return;
    }
    if (this.#awaitsGenerationDelay(uid, entry)) return;
    const { name } = pod.metadata;
    const namespace = namespaceOf(pod);
    try {
      const result = await client.patch(pods, name, 'strategic', patch, { namespace, subresource: 'status', signal });
      entry.failures = 0;
      if (versionOf(result) > entry.knownVersion) {
        entry.known = result.status ?? {};
        entry.knownVersion = versionOf(result);
      }
    } catch (error) {
      if (signal.aborted) return;
      if (isNotFound(error)) {
        entry.gone = true;
        entry.failures = 0;
        return;
      }
      entry.failures++;
      const delay = backoffMs(entry.failures, { ...backoff, random });
      logger.warn(
        { pod: `${namespace}/${name}`, err: messageOf(error), delay },
        'failed to update pod status, retrying',
      );
      clock.after(delay, () => this.#enqueue(uid), { kind: 'retry' });
    }
  }
}
