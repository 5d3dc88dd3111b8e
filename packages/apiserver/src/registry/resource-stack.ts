/** The layers below HTTP: the store, the watch caches, and a registry for each resource. */
import { configMaps, events, eventsEvents, secrets, type KubeObject, type Resource } from '@naru/api';
import { clusterTime, type Clock, type Logger } from '@naru/component';
import type { EtcdClient } from '@naru/etcd-client';
import { AdmissionChain } from './admission-chain.ts';
import type { AdmissionPlugin } from './admission.ts';
import { HistoryLimit } from '../cache/history-limit.ts';
import { LargeObjectFile } from '../cache/large-object-file.ts';
import { StoreFeed } from '../cache/store-feed.ts';
import { WatchCache } from '../cache/watch-cache.ts';
import { ParsedCaches } from './parsed-caches.ts';
import { GenericRegistry, type GenericRegistryOptions } from './generic-registry.ts';
import { builtInEquivalents } from './kind-versions.ts';
import type { ObjectObserver } from '../cache/object-observer.ts';
import { MemoryBudget } from './memory-budget.ts';
import type { StorageHooks } from './storage-hooks.ts';
import { strategyFor } from './strategies/strategies.ts';
import type { ResourceRegistration } from './strategy.ts';
import { compact } from '../storage/compactor.ts';
import { EventLeases } from '../storage/event-leases.ts';
import { resourcePrefix } from '../storage/keys.ts';
import type { ObjectStore } from '../storage/object-store.ts';
import { WriteGate } from '../storage/write-gate.ts';
import { tableFor } from './tables/tables.ts';

/** Where the watch caches keep large Secrets and ConfigMaps, and how many bytes of them are exempt from the memory budget. */
export interface LargeObjectOptions {
  readonly dir: string;
  readonly bytesMax: number;
}

interface ResourceStackOptions {
  readonly client: EtcdClient;
  readonly store: ObjectStore;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly random: () => number;
  readonly uuid: () => string;
  readonly eventTtlMs: number;
  /** Default: no budget. */
  readonly memoryBudgetBytes?: number | undefined;
  readonly largeObjects?: LargeObjectOptions | undefined;
  /** Whether the store may be compacted to keep its history in proportion to the memory budget. */
  readonly mayCompact?: boolean;
  readonly enabledGates?: GenericRegistryOptions['enabledGates'];
  readonly etcdPrefix: string;
  readonly registrations: readonly ResourceRegistration[];
  readonly hooksOf: (resource: Resource) => StorageHooks | undefined;
  readonly admission: readonly AdmissionPlugin[];
  readonly observers: readonly ObjectObserver[];
}

/** Fields on which watchers are indexed, because many clients each watch a single value, as kubelets do with `spec.nodeName`. */
const triggerFieldsByResource: Readonly<Record<string, readonly string[]>> = { pods: ['spec.nodeName'] };

export function triggerFieldsOf({ group, resource }: Resource): readonly string[] {
  return group === '' ? (triggerFieldsByResource[resource] ?? []) : [];
}

export class ResourceStack {
  readonly store: ObjectStore;
  readonly feed: StoreFeed;
  readonly caches: ParsedCaches;
  readonly admission: AdmissionChain;
  readonly budget: MemoryBudget | undefined;
  readonly writes = new WriteGate();
  readonly #registries = new Map<Resource, GenericRegistry>();
  readonly #custom = new Set<GenericRegistry>();
  readonly #options: ResourceStackOptions;
  readonly #largeObjects: LargeObjectFile | undefined;

  constructor(options: ResourceStackOptions) {
    this.#options = options;
    const { client, clock, logger, random, etcdPrefix, memoryBudgetBytes, largeObjects, mayCompact = false } = options;
    this.store = options.store;
    let historyLimit: HistoryLimit | undefined;
    if (memoryBudgetBytes !== undefined) {
      this.budget = new MemoryBudget(memoryBudgetBytes, { diskBytesMax: largeObjects?.bytesMax });
      const compactStore = async (revision: number): Promise<void> => await compact(client, revision);
      historyLimit = new HistoryLimit({ memoryBudgetBytes, compact: mayCompact ? compactStore : undefined, logger });
    }
    this.feed = new StoreFeed({ client, store: this.store, clock, logger, random, etcdPrefix, historyLimit });
    this.#largeObjects =
      largeObjects && new LargeObjectFile({ dir: largeObjects.dir, logger, onDamage: () => this.feed.rebuild() });
    const leases = new EventLeases(client, () => clusterTime(clock).monotonic());
    const eventTtlSeconds = Math.ceil(options.eventTtlMs / 1000);
    const byPrefix = new Map<string, WatchCache>();
    this.caches = new ParsedCaches(byPrefix, { store: this.store, etcdPrefix, clock });
    this.admission = new AdmissionChain(options.admission, this.caches);
    for (const registration of options.registrations) {
      const { resource, strategy } = registration;
      const prefix = resourcePrefix(resource, etcdPrefix);
      let cache = byPrefix.get(prefix);
      if (cache === undefined) {
        cache = new WatchCache({
          prefix,
          selectableFields: strategy.selectableFields ?? {},
          triggerFields: triggerFieldsOf(resource),
          largeObjects: resource === secrets || resource === configMaps ? this.#largeObjects : undefined,
          onChange: observersOf(resource, options.observers),
        });
        byPrefix.set(prefix, cache);
        this.feed.add(cache);
      }
      const expires = resource === events || resource === eventsEvents;
      const withLease: GenericRegistryOptions['withLease'] = expires
        ? async (write) => await leases.withLease(eventTtlSeconds, write)
        : undefined;
      this.#registries.set(
        resource,
        this.newRegistry(registration, cache, { withLease, equivalents: builtInEquivalents(resource) }),
      );
    }
    this.budget?.count(this.registries());
  }

  registryOf(resource: Resource): GenericRegistry | undefined {
    return this.#registries.get(resource);
  }

  *registries(): Generator<GenericRegistry> {
    yield* this.#registries.values();
    yield* this.#custom;
  }

  /** Creates a registry on a watch cache that other registries may share. */
  newRegistry(
    registration: ResourceRegistration,
    cache: WatchCache,
    own: Pick<GenericRegistryOptions, 'hooks' | 'withLease' | 'storageVersion' | 'equivalents' | 'versions'>,
  ): GenericRegistry {
    const { hooksOf, enabledGates, random, uuid } = this.#options;
    return new GenericRegistry({
      registration,
      hooks: hooksOf(registration.resource),
      cache,
      store: this.store,
      admission: this.admission,
      budget: this.budget,
      enabledGates,
      random,
      uuid,
      ...own,
    });
  }

  /** Replaces the registries of a custom resource after its CRD has changed. */
  replaceCustom(before: readonly GenericRegistry[], now: readonly GenericRegistry[]): void {
    for (const registry of before) this.#custom.delete(registry);
    for (const registry of now) this.#custom.add(registry);
    this.budget?.count(this.registries());
  }

  /** Keeps the watch caches up to date until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    await this.feed.run(signal);
    this.#largeObjects?.[Symbol.dispose]();
  }
}

function observersOf(
  resource: Resource,
  observers: readonly ObjectObserver[],
): ConstructorParameters<typeof WatchCache>[0]['onChange'] {
  const interested = observers.filter((observer) =>
    observer.resources.some((each) => each.group === resource.group && each.resource === resource.resource),
  );
  if (interested.length === 0) return undefined;
  return (type, object) => {
    for (const observer of interested) observer.observe({ type, resource, object });
  };
}

/** The strategy and table of a resource, falling back to the generic ones. */
export function registrationFor<T extends KubeObject>(resource: Resource<T>): ResourceRegistration<T> {
  return { resource, strategy: strategyFor(resource), table: tableFor(resource) };
}
