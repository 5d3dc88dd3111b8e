import { attempt, equalJson, isAlreadyExists, isConflict, isNotFound, leases, type Lease } from '@naru/api';
import type { Clock, Logger, Registry } from '@naru/component';
import type { Client } from './client.ts';
import { Controller, type ReconcileResult } from './controller.ts';
import type { Informer, InformerFactory } from './informer.ts';
import { unlessGone } from './unless-gone.ts';

const ANNOTATION_PREFIX = 'instance.naru.dev/';
const HEARTBEAT_INTERVAL_MS = 1500;
const HEARTBEAT_TIMEOUT_MS = 3000;
const RETRY_MS = 500;
/** An instance is removed once it has been silent for this long, counting only time in which the API answered promptly. */
const SILENCE_MS_MAX = 7000;
/** Timeout of the first registration, which must also succeed while the API is too slow for heartbeats. */
const REGISTER_TIMEOUT_MS = 15_000;
const LEAVE_TIMEOUT_MS = 2000;

/** A running process of a component. */
export interface Instance<T> {
  /** Unique to the process. */
  readonly id: string;
  readonly address: string;
  /** Higher than the rank of every instance that was registered when this one started. */
  readonly rank: number;
  /** The details that the instance publishes to its peers. */
  readonly details: T;
}

export interface InstanceRegistryOptions<T> {
  readonly client: Client;
  readonly informers: InformerFactory;
  /** The Lease that the instances share. */
  readonly lease: { readonly namespace: string; readonly name: string };
  readonly id: string;
  readonly address: string;
  readonly details: () => T;
  /** Instances whose details fail this check are ignored. */
  readonly isDetails: (value: unknown) => value is T;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Receives the work queue's metrics. */
  readonly registry?: Registry | undefined;
}

/**
 * Tracks the live instances of a component. Each has an annotation on one Lease, and rewrites it as a heartbeat while there are others.
 *
 * The response to a heartbeat shows whose annotation has not changed. No clocks are compared, and an instance removes another only
 * after its own heartbeats have succeeded, so an API outage removes none and the last one always stays.
 */
export class InstanceRegistry<T> implements AsyncDisposable {
  readonly #options: InstanceRegistryOptions<T>;
  readonly #informer: Informer<Lease>;
  readonly #controller: Controller;
  readonly #listeners: (() => void)[] = [];
  #instances: readonly Instance<T>[] = [];
  /** Undefined until this instance has registered. */
  #rank: number | undefined;
  #heartbeats = 0;
  #lastHeartbeatMs = 0;
  /** The last value of each other instance's annotation, and for how long it has had it. */
  #silences = new Map<string, { readonly value: string; readonly ms: number }>();
  #isFailing = false;

  constructor(options: InstanceRegistryOptions<T>) {
    this.#options = options;
    const { informers, lease, clock, logger } = options;
    this.#controller = new Controller({
      name: `${lease.name}-instances`,
      clock,
      logger,
      registry: options.registry,
      reconcile: async (_key, { signal }) => await this.#reconcile(signal),
    });
    const { namespace, name } = lease;
    this.#informer = informers.informer(leases, { namespace, fieldSelector: `metadata.name=${name}` });
    const changed = (): void => {
      if (!equalJson(this.#decode(this.#informer.get(namespace, name)), this.#instances)) this.requeue();
    };
    this.#informer.addHandlers({ added: changed, updated: changed, deleted: changed });
  }

  get id(): string {
    return this.#options.id;
  }

  get address(): string {
    return this.#options.address;
  }

  /** The newest instance at each address, oldest first. Empty until this one has registered. */
  get active(): readonly Instance<T>[] {
    const newest = new Map(this.#instances.map((each) => [each.address, each]));
    return this.#instances.filter((each) => newest.get(each.address) === each);
  }

  /** Whether this instance is registered, and no newer one has taken over its address. */
  get isActive(): boolean {
    return this.active.some(({ id }) => id === this.id);
  }

  /** The other instances at this address, according to the informer. Unlike `active`, it is known before `start`. */
  get predecessors(): readonly Instance<T>[] {
    const { namespace, name } = this.#options.lease;
    return this.#decode(this.#informer.get(namespace, name)).filter(
      ({ id, address }) => address === this.address && id !== this.id,
    );
  }

  /** Calls `listener` when an instance comes, goes or changes its details. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Registers this instance. Call it once the instance can serve. */
  start(signal: AbortSignal): void {
    this.requeue();
    this.#controller.start(signal);
  }

  /** Call when the details may have changed. */
  requeue(): void {
    this.#controller.queue.add('all');
  }

  /** The addresses that are registered now, read from the API. */
  async readAddresses(signal: AbortSignal): Promise<ReadonlySet<string>> {
    return new Set(this.#decode(await this.#read(signal)).map(({ address }) => address));
  }

  /** Stops the heartbeats and deregisters. @returns whether other instances remain; false if the API is unreachable */
  async leave(): Promise<boolean> {
    await this.#controller[Symbol.asyncDispose]();
    this.#instances = [];
    if (this.#heartbeats === 0) return false;
    try {
      const lease = await this.#annotate(
        { [ANNOTATION_PREFIX + this.id]: null },
        AbortSignal.timeout(LEAVE_TIMEOUT_MS),
      );
      return this.#decode(lease).length > 0;
    } catch (err) {
      this.#options.logger.warn({ err }, 'failed to deregister this instance');
      return false;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#controller[Symbol.asyncDispose]();
  }

  async #reconcile(stop: AbortSignal): Promise<ReconcileResult> {
    const { clock, logger } = this.#options;
    const startedMs = clock.monotonic();
    const timeoutMs = this.#rank === undefined ? REGISTER_TIMEOUT_MS : HEARTBEAT_TIMEOUT_MS;
    const signal = AbortSignal.any([stop, AbortSignal.timeout(timeoutMs)]);
    try {
      const lease = await (this.#rank === undefined ? this.#register(signal) : this.#beat(this.#rank, {}, signal));
      this.#isFailing = false;
      this.#observe(lease);
      // If the API is slow for this instance, it may be too slow for the others.
      const isPrompt = clock.monotonic() - startedMs <= HEARTBEAT_INTERVAL_MS;
      this.#measureSilences(lease, isPrompt ? Math.min(startedMs - this.#lastHeartbeatMs, HEARTBEAT_INTERVAL_MS) : 0);
      this.#lastHeartbeatMs = startedMs;
      await this.#removeSilent(lease, signal);
    } catch (err) {
      const isRoutine = stop.aborted || isConflict(err) || isAlreadyExists(err);
      logger[isRoutine || this.#isFailing ? 'debug' : 'warn']({ err }, 'failed to update the lease, retrying');
      this.#isFailing ||= !isRoutine;
      return { requeueAfterMs: RETRY_MS, requeueKind: 'retry' };
    }
    if (this.#silences.size === 0) return {};
    return { requeueAfterMs: startedMs + HEARTBEAT_INTERVAL_MS - clock.monotonic(), requeueKind: 'heartbeat' };
  }

  /** Also removes the earlier instances at this address, so that a crash loop leaves no trail. One that still runs comes back. */
  async #register(signal: AbortSignal): Promise<Lease> {
    const known = this.#decode(await this.#read(signal));
    const rank = Math.max(0, ...known.map((each) => each.rank)) + 1;
    const former = known.filter(({ address }) => address === this.address);
    const removals = Object.fromEntries(former.map(({ id }) => [ANNOTATION_PREFIX + id, null]));
    const lease = await this.#beat(rank, removals, signal);
    this.#rank = rank;
    return lease;
  }

  async #beat(rank: number, removals: Readonly<Record<string, null>>, signal: AbortSignal): Promise<Lease> {
    const { client, lease, id, address, details } = this.#options;
    const value = JSON.stringify({ address, rank, details: details(), heartbeat: ++this.#heartbeats });
    const annotations = { [ANNOTATION_PREFIX + id]: value };
    try {
      return await this.#annotate({ ...removals, ...annotations }, signal);
    } catch (error) {
      if (!isNotFound(error)) throw error;
      const created: Lease = {
        apiVersion: 'coordination.k8s.io/v1',
        kind: 'Lease',
        metadata: { ...lease, annotations },
      };
      return await client.create(leases, created, { namespace: lease.namespace, signal });
    }
  }

  #measureSilences(lease: Lease, elapsedMs: number): void {
    const before = this.#silences;
    this.#silences = new Map();
    for (const [key, value] of annotationsOf(lease)) {
      if (key === ANNOTATION_PREFIX + this.id) continue;
      const known = before.get(key);
      this.#silences.set(key, { value, ms: known?.value === value ? known.ms + elapsedMs : 0 });
    }
  }

  async #removeSilent({ metadata: { resourceVersion } }: Lease, signal: AbortSignal): Promise<void> {
    const silent = [...this.#silences].filter(([, { ms }]) => ms >= SILENCE_MS_MAX);
    if (silent.length === 0) return;
    // The resourceVersion makes the removal fail if a heartbeat has arrived since.
    const lease = await this.#annotate(Object.fromEntries(silent.map(([key]) => [key, null])), signal, resourceVersion);
    this.#observe(lease);
    this.#measureSilences(lease, 0);
  }

  #observe(lease: Lease): void {
    const instances = this.#decode(lease);
    if (equalJson(instances, this.#instances)) return;
    this.#instances = instances;
    this.#options.logger.info({ addresses: instances.map(({ address }) => address) }, 'instances changed');
    for (const listener of this.#listeners) listener();
  }

  async #read(signal: AbortSignal): Promise<Lease | undefined> {
    const { namespace, name } = this.#options.lease;
    return await unlessGone(this.#options.client.get(leases, name, { namespace, signal }));
  }

  async #annotate(
    annotations: Readonly<Record<string, string | null>>,
    signal: AbortSignal,
    resourceVersion?: string,
  ): Promise<Lease> {
    const { namespace, name } = this.#options.lease;
    const patch = { metadata: { annotations, resourceVersion } };
    return await this.#options.client.patch(leases, name, 'merge', patch, { namespace, signal });
  }

  /** The valid instances of a Lease, oldest first. */
  #decode(lease: Lease | undefined): Instance<T>[] {
    return annotationsOf(lease)
      .flatMap(([key, value]) => {
        const { address, rank, details } = parseFields(value);
        const isValid = typeof address === 'string' && typeof rank === 'number' && this.#options.isDetails(details);
        return isValid ? [{ id: key.slice(ANNOTATION_PREFIX.length), address, rank, details }] : [];
      })
      .toSorted((a, b) => a.rank - b.rank || (a.id < b.id ? -1 : 1));
  }
}

const annotationsOf = (lease: Lease | undefined): (readonly [string, string])[] =>
  Object.entries(lease?.metadata.annotations ?? {}).filter(([key]) => key.startsWith(ANNOTATION_PREFIX));

function parseFields(json: string): Readonly<Record<string, unknown>> {
  return attempt(() => ({ ...(JSON.parse(json) as object) })) ?? {};
}
