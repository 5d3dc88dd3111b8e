import {
  builtInResources,
  deviceClasses,
  quotaEvaluator,
  type GroupResource,
  type KubeObject,
  type Resource,
} from '@naru/api';
import { SharedInformer, type Informer } from '@naru/client';
import { realTime } from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';
import { discover } from '../discovery.ts';

/** How long a worker waits for an informer. Without a limit, resources that cannot be listed could occupy all workers. */
export const SYNC_TIMEOUT_MS = 10_000;

interface CountedObjectsHandlers {
  updated(resource: GroupResource, object: KubeObject, old: KubeObject): void;
  deleted(resource: GroupResource, object: KubeObject): void;
  /** The resource's version is no longer served, so its objects must be counted again. */
  unserved(resource: GroupResource): void;
  deviceClassChanged(): void;
}

const keyOf = ({ group, resource }: GroupResource): string => `${group}/${resource}`;

/** Informers for the resources that quotas count. Each is started when a quota first needs it, and again if its version stops being served. */
export class CountedObjects implements AsyncDisposable {
  readonly #context: ControllerContext;
  readonly #handlers: CountedObjectsHandlers;
  readonly #informers = new Map<string, Informer<KubeObject>>();
  readonly #own = new Set<SharedInformer<KubeObject>>();
  #classes: Informer<KubeObject> | undefined;

  constructor(context: ControllerContext, handlers: CountedObjectsHandlers) {
    this.#context = context;
    this.#handlers = handlers;
  }

  /** Lists a resource's objects in a namespace. Returns none if the resource is not served. @throws Error if they are unknown */
  async list(kind: GroupResource, namespace: string, signal: AbortSignal): Promise<readonly KubeObject[]> {
    const informer = await this.#informerOf(kind, signal);
    if (informer === undefined) return [];
    await this.#synced(informer, signal);
    return informer.list(namespace);
  }

  /** The DeviceClasses, which say which extended resources a ResourceClaim uses. @throws Error if they are unknown */
  async listDeviceClasses(signal: AbortSignal): Promise<readonly KubeObject[]> {
    if (this.#classes === undefined) {
      const changed = (): void => this.#handlers.deviceClassChanged();
      this.#classes = this.#newInformer(deviceClasses, signal);
      this.#classes.addHandlers({ added: changed, updated: changed, deleted: changed });
    }
    await this.#synced(this.#classes, signal);
    return this.#classes.list();
  }

  async #synced(informer: Informer<KubeObject>, signal: AbortSignal): Promise<void> {
    if (informer.hasSynced) return;
    const late = new AbortController();
    const cancel = realTime(this.#context.clock).after(SYNC_TIMEOUT_MS, () =>
      late.abort(new Error(`the cache of ${informer.resource.resource} has not synced`)),
    );
    await informer.synced({ signal: AbortSignal.any([signal, late.signal]) }).finally(cancel);
  }

  async #informerOf(kind: GroupResource, signal: AbortSignal): Promise<Informer<KubeObject> | undefined> {
    const key = keyOf(kind);
    const known = this.#informers.get(key);
    if (known !== undefined) return known;
    const resource = await this.#resourceOf(kind, signal);
    if (resource?.namespaced !== true || !resource.verbs.includes('watch')) return undefined;
    // A concurrent reconcile may have created the informer during the await.
    const made =
      this.#informers.get(key) ?? this.#context.informers.find(resource) ?? this.#newInformer(resource, signal);
    if (!this.#informers.has(key)) {
      this.#informers.set(key, made);
      made.addHandlers({
        updated: (object, old) => this.#handlers.updated(kind, object, old),
        deleted: (object) => this.#handlers.deleted(kind, object),
      });
    }
    return made;
  }

  #newInformer(resource: Resource, signal: AbortSignal): Informer<KubeObject> {
    const { client, clock, logger } = this.#context;
    const metadataOnly = resource !== deviceClasses && quotaEvaluator(resource).countsOnly === true;
    // A built-in resource has no other version to move to.
    const onUnserved = (): void => {
      if (!builtInResources.includes(resource)) void this.#discard(informer);
    };
    const informer = new SharedInformer<KubeObject>(
      resource,
      { metadataOnly },
      { client, clock, logger, onUnserved, consistentStart: true },
    );
    this.#own.add(informer);
    informer.start(signal);
    return informer;
  }

  /** Drops an informer, so that the next count discovers its resource again. */
  async #discard(informer: SharedInformer<KubeObject>): Promise<void> {
    this.#informers.delete(keyOf(informer.resource));
    // Before the first sync, the waiting reconciles fail and are retried with backoff.
    if (informer.hasSynced) this.#handlers.unserved(informer.resource);
    await informer[Symbol.asyncDispose]();
    this.#own.delete(informer);
  }

  async #resourceOf(kind: GroupResource, signal: AbortSignal): Promise<Resource | undefined> {
    const isIt = (each: GroupResource): boolean => each.group === kind.group && each.resource === kind.resource;
    const builtIn = builtInResources.find(isIt);
    if (builtIn !== undefined) return builtIn;
    const { resources, failedGroups } = await discover(this.#context.client, { signal });
    const found = resources.find(isIt);
    if (found === undefined && failedGroups.has(kind.group))
      throw new Error(`failed to discover the API group ${kind.group}`);
    return found;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#own].map(async (informer) => await informer[Symbol.asyncDispose]()));
  }
}
