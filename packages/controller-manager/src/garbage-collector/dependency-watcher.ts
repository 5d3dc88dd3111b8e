import {
  apiServices,
  builtInResources,
  customResourceDefinitions,
  parseApiVersion,
  type KubeObject,
  type Resource,
  type Stored,
} from '@naru/api';
import { SharedInformer, unlessGone, type Informer } from '@naru/client';
import { realTime } from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';
import { discover } from '../discovery.ts';

/** Delay before rediscovery after a CRD or APIService change, to batch changes that arrive together. */
const REDISCOVER_DELAY_MS = 1000;
const REDISCOVER_RETRY_MS = 30_000;
/** How long the garbage collector waits for resources that cannot be discovered or listed, as upstream does at its start. */
export const SYNC_TIMEOUT_MS = 30_000;

/** Resources that are never watched. Events are numerous and expire without garbage collection. */
const ignored: ReadonlySet<string> = new Set(['/events', 'events.k8s.io/events']);

interface DependencyHandlers {
  observed(resource: Resource, object: Stored): void;
  removed(resource: Resource, object: Stored): void;
  /** The resource is no longer watched. Its objects that were not observed again in another version may or may not exist. */
  unwatched(resource: Resource): void;
}

/**
 * Watches every deletable resource that discovery lists. Reuses other controllers' informers where they exist, and otherwise
 * caches only metadata.
 */
export class DependencyWatcher implements AsyncDisposable {
  readonly #context: ControllerContext;
  readonly #handlers: DependencyHandlers;
  /** Discovered resources by `group/kind`. Removed ones stay, because references to their objects may remain. */
  readonly #byKind = new Map<string, Resource>();
  readonly #own = new Map<string, SharedInformer<KubeObject>>();
  readonly #shared = new Map<string, Informer<KubeObject>>();
  readonly #definitions: Informer<KubeObject>;
  readonly #deletedDefinitions = new Set<string>();
  #signal: AbortSignal | undefined;
  #scheduled: { readonly atMs: number; readonly cancel: () => void } | undefined;
  #definitionChanges = 0;
  /** The value of `#definitionChanges` at the start of the last discovery that found all built-in and custom resources. */
  #discoveredChanges: number | undefined;
  #discoveriesStarted = 0;
  #lastDiscoveryApplied = 0;
  /** When the wait for an incomplete graph ends, in monotonic real time. */
  #syncDeadlineMs = 0;

  constructor(context: ControllerContext, handlers: DependencyHandlers) {
    this.#context = context;
    this.#handlers = handlers;
    this.#definitions = context.informers.informer(customResourceDefinitions, { metadataOnly: true });
    // Before `start` this does nothing, so the objects that are already cached cause no second discovery.
    const rediscover = (): void => this.#scheduleDiscovery(REDISCOVER_DELAY_MS);
    context.informers
      .informer(apiServices, { metadataOnly: true, transform: metadataOnly })
      .addHandlers({ added: rediscover, updated: rediscover, deleted: rediscover });
    const changed = (): void => {
      if (this.#isComplete()) this.#resetSyncDeadline();
      this.#definitionChanges++;
      rediscover();
    };
    this.#definitions.addHandlers({ added: changed, updated: changed, deleted: changed });
    this.#definitions.addHandlers({ deleted: ({ metadata }) => this.#deletedDefinitions.add(metadata.name) });
  }

  /** Runs discovery and starts the informers. */
  async start(signal: AbortSignal): Promise<void> {
    this.#signal = signal;
    this.#resetSyncDeadline();
    await this.#discover(signal);
  }

  /** Resolves when the informers of all watched resources have synced. */
  async synced(signal: AbortSignal): Promise<void> {
    // Ignore rejections: an informer rejects if it is disposed because its resource was removed.
    const informers = [...this.#own.values(), ...this.#shared.values()];
    await Promise.allSettled(informers.map(async (informer) => await informer.synced({ signal })));
    signal.throwIfAborted();
  }

  /** Whether the graph may lack objects, and became incomplete less than `SYNC_TIMEOUT_MS` ago. */
  get isSyncing(): boolean {
    return realTime(this.#context.clock).monotonic() < this.#syncDeadlineMs && !this.#isComplete();
  }

  #resetSyncDeadline(): void {
    this.#syncDeadlineMs = realTime(this.#context.clock).monotonic() + SYNC_TIMEOUT_MS;
  }

  /** Whether all built-in and custom resources are watched and synced. An extension API server that is down is not waited for. */
  #isComplete(): boolean {
    const informers = [...this.#own.values(), ...this.#shared.values()];
    return this.#discoveredChanges === this.#definitionChanges && informers.every(({ hasSynced }) => hasSynced);
  }

  /** The resource for an owner reference's group and kind. The version is ignored. */
  resourceOf(apiVersion: string, kind: string): Resource | undefined {
    return this.#byKind.get(`${parseApiVersion(apiVersion).group}/${kind}`);
  }

  /** Whether the resource had a CRD that no longer exists, so that none of its objects do. */
  async isDeleted({ group, resource }: Resource, signal: AbortSignal): Promise<boolean> {
    const name = `${resource}.${group}`;
    if (!this.#deletedDefinitions.has(name)) return false;
    return (await unlessGone(this.#context.client.get(customResourceDefinitions, name, { signal }))) === undefined;
  }

  /** Schedules rediscovery, for when a kind is unknown or not served at its discovered version. */
  refresh(): void {
    this.#scheduleDiscovery(REDISCOVER_RETRY_MS);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#scheduled?.cancel();
    await Promise.all([...this.#own.values()].map(async (each) => await each[Symbol.asyncDispose]()));
  }

  #scheduleDiscovery(delayMs: number): void {
    const signal = this.#signal;
    const { clock } = this.#context;
    const atMs = clock.monotonic() + delayMs;
    if (signal === undefined || signal.aborted || (this.#scheduled?.atMs ?? Infinity) <= atMs) return;
    this.#scheduled?.cancel();
    const rediscover = (): void => {
      this.#scheduled = undefined;
      this.#discover(signal).catch((error: unknown) => {
        if (signal.aborted) return;
        this.#context.logger.warn({ err: error }, 'discovery failed');
        this.#retryDiscovery();
      });
    };
    const kind = delayMs < REDISCOVER_RETRY_MS ? 'retry' : 'periodic';
    this.#scheduled = { atMs, cancel: clock.after(delayMs, rediscover, { kind }) };
  }

  #retryDiscovery(): void {
    this.#scheduleDiscovery(this.isSyncing ? REDISCOVER_DELAY_MS : REDISCOVER_RETRY_MS);
  }

  async #discover(signal: AbortSignal): Promise<void> {
    const changes = this.#definitionChanges;
    const sequence = ++this.#discoveriesStarted;
    const { resources, failures, failedGroups } = await discover(this.#context.client, { signal });
    // A slow discovery must not undo the result of a later one.
    if (sequence < this.#lastDiscoveryApplied) return;
    this.#lastDiscoveryApplied = sequence;
    if (this.#isComplete()) this.#resetSyncDeadline();
    const wanted = new Map<string, Resource>();
    for (const resource of resources) {
      const name = `${resource.group}/${resource.resource}`;
      this.#byKind.set(`${resource.group}/${resource.kind}`, resource);
      const deletable = ['delete', 'list', 'watch'].every((verb) =>
        (resource.verbs as readonly string[]).includes(verb),
      );
      if (deletable && !ignored.has(name)) wanted.set(name, resource);
    }
    // Retire the informers of removed and changed resources. Those of a group whose discovery failed may only appear to be missing.
    const retired = [...this.#own].filter(([name, { resource }]) => {
      const served = wanted.get(name);
      return served === undefined ? !failedGroups.has(resource.group) : !isServedAlike(served, resource);
    });
    for (const [name] of retired) this.#own.delete(name);
    for (const [name, resource] of wanted) {
      if (this.#own.has(name) || this.#shared.has(name)) continue;
      const shared = this.#context.informers.find(resource) ?? this.#builtInInformer(resource, signal);
      if (shared !== undefined) {
        this.#shared.set(name, shared);
        this.#watch(resource, shared);
        continue;
      }
      const informer = new SharedInformer<KubeObject>(
        resource,
        { metadataOnly: true, transform: metadataOnly },
        {
          client: this.#context.client,
          clock: this.#context.clock,
          logger: this.#context.logger,
          onUnserved: () => this.#scheduleDiscovery(REDISCOVER_DELAY_MS),
          consistentStart: true,
        },
      );
      this.#own.set(name, informer);
      this.#watch(resource, informer);
      informer.start(signal);
    }
    // A CRD's name is PLURAL.GROUP.
    const customGroups = this.#definitions.list().map(({ metadata: { name } }) => name.slice(name.indexOf('.') + 1));
    if (![...builtInResources.map(({ group }) => group), ...customGroups].some((group) => failedGroups.has(group)))
      this.#discoveredChanges = Math.max(this.#discoveredChanges ?? 0, changes);
    if (failures.length > 0) {
      this.#context.logger.warn({ failures }, 'failed to discover some API groups');
      this.#retryDiscovery();
    }
    await Promise.all(retired.map(async ([name, informer]) => await this.#retire(informer, this.#own.get(name))));
  }

  /** Stops an informer. Its objects stay in the graph until its successor has listed, so that they keep blocking their owners. */
  async #retire(informer: Informer<KubeObject>, successor: Informer<KubeObject> | undefined): Promise<void> {
    await informer[Symbol.asyncDispose]();
    const unwatched = (): void => this.#handlers.unwatched(informer.resource);
    if (successor === undefined) unwatched();
    else successor.synced().then(unwatched, unwatched);
  }

  /** A built-in resource is never removed, so its informer can be a shared one, which outlives a suspension. */
  #builtInInformer(resource: Resource, signal: AbortSignal): Informer<KubeObject> | undefined {
    if (!hasBuiltInName(resource)) return undefined;
    const informer = this.#context.informers.informer(resource, { metadataOnly: true, transform: metadataOnly });
    informer.start(signal);
    return informer;
  }

  #watch(resource: Resource, informer: Informer<KubeObject>): void {
    informer.addHandlers({
      added: (object) => this.#handlers.observed(resource, object),
      updated: (object) => this.#handlers.observed(resource, object),
      deleted: (object) => this.#handlers.removed(resource, object),
    });
  }
}

/** Kind and scope can differ if a CRD was deleted and created again between two discoveries. */
function isServedAlike(a: Resource, b: Resource): boolean {
  return a.version === b.version && a.kind === b.kind && a.namespaced === b.namespaced;
}

/** Strips an object to the metadata that the dependency graph needs. */
function metadataOnly({ apiVersion, kind, metadata }: Stored): Stored {
  const { name, namespace, uid, resourceVersion, ownerReferences, finalizers, deletionTimestamp } = metadata;
  return {
    apiVersion,
    kind,
    metadata: {
      name,
      ...(namespace === undefined ? {} : { namespace }),
      uid,
      ...(resourceVersion === undefined ? {} : { resourceVersion }),
      ...(ownerReferences === undefined ? {} : { ownerReferences }),
      ...(finalizers === undefined ? {} : { finalizers }),
      ...(deletionTimestamp === undefined ? {} : { deletionTimestamp }),
    },
  };
}

export function hasBuiltInName({ group, resource }: Resource): boolean {
  return builtInResources.some((each) => each.group === group && each.resource === resource);
}
