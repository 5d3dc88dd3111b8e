/** Watches the objects that the page draws, through the API server. */
import {
  daemonSets,
  deployments,
  endpointSlices,
  events,
  ingresses,
  keyOf,
  leases,
  namespaceOf,
  nodes,
  pods,
  replicaSets,
  serviceKeyOf,
  services,
  statefulSets,
  type CoreEvent,
  type EndpointSlice,
  type Ingress,
  type KubeList,
  type KubeObject,
  type Resource,
  type Service,
  type Stored,
} from '@naru/api';
import {
  RestClient,
  SharedInformer,
  type ListOptions,
  type RestClientOptions,
  type WatchEvent,
  type WatchOptions,
} from '@naru/client';
import { silentLogger, type Clock, type Environment } from '@naru/component';
import { pathsOf, type ServiceLookup } from './model/ingress-routes.ts';
import type { ObservedWrite } from './model/pod-histories.ts';
import type { LeaseView } from './protocol.ts';

/** Watches are short, so that one on a paused API server is soon replaced. Resuming a watch is cheap. */
const WATCH_SECONDS = 5;
const WATCH_GRACE_MS = 1_000;
const REQUEST_TIMEOUT_MS = 5_000;
/** Caps the informers' backoff, so that the page is current soon after an outage. */
const RETRY_MS_MAX = 500;

const unindexed: readonly Resource[] = [nodes, pods, deployments, replicaSets, statefulSets, daemonSets];

/** A client that reports whether the latest list or watch of each resource has failed. */
class MonitoredClient extends RestClient {
  readonly errors = new Map<Resource, string>();

  override async list<T extends KubeObject>(
    resource: Resource<T>,
    options?: ListOptions,
  ): Promise<KubeList<Stored<T>>> {
    try {
      const list = await super.list(resource, options);
      this.errors.delete(resource);
      return list;
    } catch (error) {
      this.errors.set(resource, (error as Error).message);
      throw error;
    }
  }

  override async *watch<T extends KubeObject>(
    resource: Resource<T>,
    options?: WatchOptions,
  ): AsyncGenerator<WatchEvent<T>> {
    // After an error, a watch of one second confirms the recovery even if the resource does not change.
    const timeoutSeconds = this.errors.has(resource) ? 1 : WATCH_SECONDS;
    try {
      for await (const event of super.watch(resource, { ...options, timeoutSeconds })) {
        this.errors.delete(resource);
        yield event;
      }
      this.errors.delete(resource);
    } catch (error) {
      this.errors.set(resource, (error as Error).message);
      throw error;
    }
  }
}

export interface WatcherOptions {
  readonly api: RestClientOptions;
  /** Called for each change. `isInitial` marks the objects of the first list, whose creation was not observed. */
  readonly onChange: (write: ObservedWrite, options: { readonly isInitial: boolean }) => void;
}

export class ObjectWatcher implements AsyncDisposable {
  readonly #client: MonitoredClient;
  readonly #objects = new Map<string, Stored>();
  readonly #events: SharedInformer<CoreEvent>;
  readonly #services: SharedInformer<Service>;
  readonly #slices: SharedInformer<EndpointSlice>;
  readonly #ingresses: SharedInformer<Ingress>;
  readonly #leases;
  readonly #informers: AsyncDisposable[] = [];

  constructor({ api, onChange }: WatcherOptions, { clock, random, signal }: Environment) {
    this.#client = new MonitoredClient({ ...api, requestTimeoutMs: REQUEST_TIMEOUT_MS, watchGraceMs: WATCH_GRACE_MS });
    const impatient: Clock = {
      now: () => clock.now(),
      monotonic: () => clock.monotonic(),
      after: (ms, fn) => clock.after(ms, fn),
      sleep: async (ms, options) => await clock.sleep(Math.min(ms, RETRY_MS_MAX), options),
    };
    // Outages are expected here, and the page reports them.
    const dependencies = { client: this.#client, clock: impatient, random, logger: silentLogger() };
    const start = <T extends KubeObject>(informer: SharedInformer<T>): SharedInformer<T> => {
      this.#informers.push(informer);
      informer.start(signal);
      return informer;
    };
    const report = <T extends KubeObject>(informer: SharedInformer<T>): SharedInformer<T> => {
      const changed = (before: Stored<T> | undefined, after: Stored<T> | undefined): void => {
        if (before !== undefined) this.#objects.delete(before.metadata.uid);
        if (after !== undefined && informer.resource !== (events as Resource))
          this.#objects.set(after.metadata.uid, after);
        onChange({ before, after, atMs: clock.now() }, { isInitial: !informer.hasSynced });
      };
      informer.addHandlers({
        added: (object) => changed(undefined, object),
        updated: (object, old) => {
          // A relist reports an object that was deleted and created again as one update.
          const isSame = object.metadata.uid === old.metadata.uid;
          if (!isSame) changed(old, undefined);
          changed(isSame ? old : undefined, object);
        },
        deleted: (object) => changed(object, undefined),
      });
      return start(informer);
    };
    for (const resource of unindexed) report(new SharedInformer(resource, {}, dependencies));
    this.#services = report(new SharedInformer(services, {}, dependencies));
    const ofSlices = { service: (slice: EndpointSlice) => [serviceKeyOf(slice)] };
    this.#slices = report(new SharedInformer(endpointSlices, { indexers: ofSlices }, dependencies));
    const ofIngresses = {
      service: (ingress: Ingress) => pathsOf(ingress).map(({ service }) => `${namespaceOf(ingress)}/${service}`),
    };
    this.#ingresses = report(new SharedInformer(ingresses, { indexers: ofIngresses }, dependencies));
    const indexers = {
      object: ({ involvedObject: { uid, kind, name } }: CoreEvent) => [kind === 'Node' ? `Node/${name}` : (uid ?? '')],
    };
    this.#events = report(new SharedInformer(events, { indexers }, dependencies));
    this.#leases = ['controller-manager', 'scheduler'].map((role) => {
      const selection = { namespace: 'kube-system', fieldSelector: `metadata.name=kube-${role}` };
      return { role, informer: start(new SharedInformer(leases, selection, dependencies)) };
    });
  }

  /** The error of a list or watch that is failing. */
  get error(): string | undefined {
    const [first] = this.#client.errors.values();
    return first;
  }

  get leases(): LeaseView[] {
    return this.#leases.flatMap(({ role, informer }) =>
      informer.list().map(({ spec }) => ({
        role,
        holder: spec?.holderIdentity ?? '',
        renewedMs: Date.parse(String(spec?.renewTime)) || 0,
        durationMs: (spec?.leaseDurationSeconds ?? 0) * 1000,
      })),
    );
  }

  get(uid: string): Stored | undefined {
    return this.#objects.get(uid);
  }

  readonly findService: ServiceLookup = (namespace, name) => ({
    service: this.#services.get(namespace, name),
    slices: this.#slices.byIndex('service', `${namespace}/${name}`),
  });

  /** The Ingresses whose routes depend on a Service or an EndpointSlice. */
  ingressesUsing(object: Stored | undefined): readonly Stored<Ingress>[] {
    if (object?.kind === 'Service') return this.#ingresses.byIndex('service', keyOf(object));
    if (object?.kind !== 'EndpointSlice') return [];
    return this.#ingresses.byIndex('service', serviceKeyOf(object as Stored<EndpointSlice>));
  }

  /** The kubelet refers to its Node by name. */
  eventsOf({ kind, metadata }: Stored): readonly Stored<CoreEvent>[] {
    return this.#events.byIndex('object', kind === 'Node' ? `Node/${metadata.name}` : metadata.uid);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#informers.map(async (each) => await each[Symbol.asyncDispose]()));
    await this.#client[Symbol.asyncDispose]();
  }
}
