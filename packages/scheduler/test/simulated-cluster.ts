// Loaded here so that the scheduler's own import takes no real time.
import '@naru/cel';
import { Registry } from 'prom-client';
import {
  applyMergePatch,
  keyOf,
  newNotFound,
  persistentVolumeClaims,
  persistentVolumes,
  pods,
  resourceClaims,
  type Binding,
  type JsonObject,
  type KubeObject,
  type PersistentVolume,
  type Pod,
  type Resource,
  type ResourceClaim,
  type Stored,
} from '@naru/api';
import type { Client, EventRecorder, InformerFactory, InformerHandlers, InformerOptions } from '@naru/client';
import { silentLogger } from '@naru/component';
import { settle, VirtualClock } from '@naru/testkit';
import { assemble } from '../src/assemble.ts';
import type { SchedulerConfig } from '../src/config/config.ts';

type Item = Stored;

/** An informer over objects in memory, whose handlers run synchronously. */
class MemoryInformer {
  readonly #objects: Map<string, Item>;
  readonly #handlers: InformerHandlers<KubeObject>[] = [];
  indexers: InformerOptions<KubeObject>['indexers'];

  constructor(objects: readonly Item[] = []) {
    this.#objects = new Map(objects.map((each) => [keyOf(each), each]));
  }

  get(namespace: string, name: string): Item | undefined {
    return this.#objects.get(namespace === '' ? name : `${namespace}/${name}`);
  }

  list(): readonly Item[] {
    return [...this.#objects.values()];
  }

  byIndex(index: string, key: string): readonly Item[] {
    return this.list().filter((each) => this.indexers?.[index]?.(each).includes(key));
  }

  async synced(): Promise<void> {}

  addHandlers(handlers: InformerHandlers<KubeObject>): void {
    this.#handlers.push(handlers);
    for (const each of this.list()) handlers.added?.(each);
  }

  set(object: Item): void {
    const old = this.#objects.get(keyOf(object));
    this.#objects.set(keyOf(object), object);
    for (const { added, updated } of this.#handlers)
      if (old === undefined) added?.(object);
      else updated?.(object, old);
  }

  delete(object: Item): void {
    this.#objects.delete(keyOf(object));
    for (const { deleted } of this.#handlers) deleted?.(object);
  }
}

/** The whole scheduler on a virtual clock, with objects in memory instead of an API server. All objects are in one namespace. */
export class SimulatedCluster {
  readonly #config: SchedulerConfig;
  readonly clock = new VirtualClock();
  readonly #informers = new Map<Resource, MemoryInformer>();
  #revision = 0;
  /** Whether the scheduler's next binding, volume update or eviction fails. */
  failsNextWrite = false;
  /** Delays that failure by this many writes. */
  writesBeforeFailure = 0;
  random = (): number => 0;

  constructor(config: SchedulerConfig, backoffMs = 1) {
    this.#config = { ...config, podInitialBackoffMs: backoffMs, podMaxBackoffMs: backoffMs };
  }

  get<T extends KubeObject>(resource: Resource<T>, name: string): Stored<T> | undefined {
    return this.#informer(resource).get(resource.namespaced ? 'default' : '', name) as Stored<T> | undefined;
  }

  list(resource: Resource): readonly Item[] {
    return this.#informer(resource).list();
  }

  pendingPods(): readonly string[] {
    const all = this.#informer(pods).list() as readonly Stored<Pod>[];
    return all.filter(({ spec }) => spec?.nodeName === undefined).map(({ metadata }) => metadata.name);
  }

  /** Creates an object, or applies a merge patch to it. */
  write(resource: Resource, name: string, patch: object): Item {
    const resourceVersion = String(++this.#revision);
    const scope = resource.namespaced ? { namespace: 'default' } : {};
    const old = this.get(resource, name) ?? { metadata: { name, uid: `uid-${resourceVersion}`, ...scope } };
    const patched = applyMergePatch(old as unknown as JsonObject, patch) as unknown as Item;
    const object = { ...patched, metadata: { ...patched.metadata, resourceVersion } };
    this.#informer(resource).set(object);
    return object;
  }

  delete(resource: Resource, name: string): void {
    const object = this.get(resource, name);
    if (object !== undefined) this.#informer(resource).delete(object);
  }

  startScheduler(cleanup: AsyncDisposableStack): void {
    const { scheduler } = this.#assemble((resource) => this.#informer(resource), cleanup);
    const stop = new AbortController();
    const running = scheduler.run(stop.signal);
    cleanup.defer(async () => {
      stop.abort();
      await this.settle();
      await running;
    });
  }

  /** Lets backoffs and volume polls expire. A history must stay shorter than the five-minute retry. */
  async settle(): Promise<void> {
    for (const ms of [10, 10, 1000]) await this.clock.advance(ms);
  }

  /** The pending pods that fit, according to a scheduler that has just listed all objects. */
  async schedulablePods(): Promise<readonly string[]> {
    await using cleanup = new AsyncDisposableStack();
    const copies = new Map([...this.#informers].map(([resource, each]) => [resource, new MemoryInformer(each.list())]));
    const { state, queue, frameworks } = this.#assemble(
      (resource) => copies.get(resource) ?? new MemoryInformer(),
      cleanup,
    );
    // The device cache loads in the background.
    await settle();
    const names: string[] = [];
    for (let queued = queue.pop(); queued !== undefined; queued = queue.pop()) {
      const { info } = queued;
      const framework = frameworks.get(info.pod.spec?.schedulerName ?? '');
      if (!info.terminating && framework?.schedule(info, state.cache).kind === 'fits') names.push(info.name);
    }
    return names;
  }

  #informer(resource: Resource): MemoryInformer {
    const informer = this.#informers.get(resource) ?? new MemoryInformer();
    this.#informers.set(resource, informer);
    return informer;
  }

  #assemble(informerOf: (resource: Resource) => MemoryInformer, cleanup: AsyncDisposableStack) {
    const informers = {
      informer(resource: Resource, { indexers }: InformerOptions<KubeObject> = {}) {
        const informer = informerOf(resource);
        informer.indexers ??= indexers;
        return informer;
      },
    } as unknown as InformerFactory;
    const parts = {
      config: this.#config,
      client: this.#client(),
      informers,
      deviceInformers: informers,
      recorder: { event: () => undefined } as unknown as EventRecorder,
      registry: new Registry(),
      clock: this.clock,
      random: () => this.random(),
      uuid: () => `share-${++this.#revision}`,
      logger: silentLogger(),
    };
    return assemble(parts, cleanup);
  }

  /** The requests that the scheduler makes. Evicted pods terminate gracefully, and claims are bound at once. */
  #client(): Client {
    const mayFail = (): void => {
      if (!this.failsNextWrite || this.writesBeforeFailure-- > 0) return;
      this.failsNextWrite = false;
      throw new Error('injected failure');
    };
    const request = async (resource: Resource, name: string, patch: object): Promise<Item> => {
      await Promise.resolve();
      if (this.get(resource, name) === undefined) throw newNotFound(resource, name);
      if (!('status' in patch && resource === pods)) mayFail();
      return this.write(resource, name, patch);
    };
    return {
      get: async (resource: Resource, name: string) =>
        await (this.get(resource, name)
          ? Promise.resolve(this.get(resource, name))
          : Promise.reject(newNotFound(resource, name))),
      // A failed create has lost its response.
      create: async (resource: Resource, object: KubeObject) => {
        await Promise.resolve();
        const created = this.write(resource, `${object.metadata.generateName ?? ''}${this.#revision}`, object);
        mayFail();
        return created;
      },
      createSubresource: async (_resource: Resource, name: string, _subresource: string, { target }: Binding) =>
        await request(pods, name, { spec: { nodeName: target.name } }),
      patch: async (resource: Resource, name: string, _type: string, patch: ResourceClaim) => {
        const [consumer] = resource === resourceClaims ? (patch.status?.reservedFor ?? []) : [];
        if (consumer === undefined) return await request(resource, name, patch);
        const others = this.get(resourceClaims, name)?.status?.reservedFor?.filter(({ uid }) => uid !== consumer.uid);
        const reservedFor = [...(others ?? []), ...('$patch' in consumer ? [] : [consumer])];
        return await request(resource, name, { status: { ...patch.status, reservedFor } });
      },
      delete: async (resource: Resource, name: string) =>
        resource === resourceClaims
          ? this.delete(resource, name)
          : await request(pods, name, { metadata: { deletionTimestamp: '2026-01-01T00:00:00Z' } }),
      update: async (resource: Resource, object: Item) => {
        const { name } = object.metadata;
        const updated = await request(resource, name, object);
        const claimName = resource === persistentVolumes ? (object as PersistentVolume).spec?.claimRef?.name : name;
        const volumeName = resource === persistentVolumes ? name : `provisioned-${name}`;
        this.write(persistentVolumes, volumeName, { spec: { claimRef: { namespace: 'default', name: claimName } } });
        this.write(persistentVolumeClaims, claimName ?? '', {
          metadata: { annotations: { 'pv.kubernetes.io/bind-completed': 'yes' } },
          spec: { volumeName },
        });
        return updated;
      },
    } as unknown as Client;
  }
}
