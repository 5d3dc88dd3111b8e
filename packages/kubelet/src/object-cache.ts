import { configMaps, secrets, type ConfigMap, type KubeObject, type Resource, type Secret } from '@naru/api';
import { SharedInformer, unlessGone, type Client, type Informer } from '@naru/client';
import type { Clock, Logger } from '@naru/component';

/** Returns an informer of one object, by `NAMESPACE/NAME`, from a watch on all objects of the resource. */
export type SharedObjects = <T extends KubeObject>(resource: Resource<T>, key: string) => Informer<T>;

interface ObjectCacheOptions {
  /** Replaces the watch per object. */
  readonly shared?: SharedObjects | undefined;
  readonly client: Client;
  readonly clock: Clock;
  readonly random: () => number;
  readonly logger: Logger;
  /** Called when a ConfigMap or Secret that these pods refer to changes. */
  readonly onChange: (podUids: readonly string[]) => void;
}

interface Watched {
  readonly informer: Informer<KubeObject>;
  readonly podUids: Set<string>;
  /** The resourceVersions that GETs returned before the watch had synced; undefined for a missing object. */
  readonly fetched: Set<string | undefined>;
}

/**
 * Caches the ConfigMaps and Secrets that the node's pods refer to (upstream's watch-based manager). Each object has its own watch
 * while a pod needs it, because a node is not authorized to read any others.
 */
export class ObjectCache implements AsyncDisposable {
  readonly #options: ObjectCacheOptions;
  readonly #watched = new Map<string, Watched>();
  readonly #stop = new AbortController();

  constructor(options: ObjectCacheOptions) {
    this.#options = options;
  }

  async configMap(pod: PodReference, name: string, signal?: AbortSignal): Promise<ConfigMap | undefined> {
    return await this.#get(configMaps, pod, name, signal);
  }

  async secret(pod: PodReference, name: string, signal?: AbortSignal): Promise<Secret | undefined> {
    return await this.#get(secrets, pod, name, signal);
  }

  /** Drops a pod's references, and stops the watches that no other pod needs. */
  async release(podUid: string): Promise<void> {
    const unused: AsyncDisposable[] = [];
    for (const [key, { informer, podUids }] of this.#watched) {
      if (!podUids.delete(podUid) || podUids.size > 0) continue;
      this.#watched.delete(key);
      unused.push(informer);
    }
    await Promise.all(unused.map(async (each) => await each[Symbol.asyncDispose]()));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('the object cache is disposed'));
    await Promise.all([...this.#watched.values()].map(async ({ informer }) => await informer[Symbol.asyncDispose]()));
  }

  async #get<T extends KubeObject>(
    resource: Resource<T>,
    pod: PodReference,
    name: string,
    signal?: AbortSignal,
  ): Promise<T | undefined> {
    const watched = this.#watch(resource, pod, name);
    watched.podUids.add(pod.uid);
    const { informer, fetched } = watched;
    const cached = (): T | undefined => informer.get(pod.namespace, name) as T | undefined;
    // A shared watch may be behind that of the pods, and so lack an object that was created before the pod.
    if (informer.hasSynced && (this.#options.shared === undefined || cached() !== undefined)) return cached();
    // Until the watch has synced, a GET avoids waiting and surfaces the server's error.
    const options = { namespace: pod.namespace, ...(signal === undefined ? {} : { signal }) };
    const found = await unlessGone(this.#options.client.get(resource, name, options));
    fetched.add(found?.metadata.resourceVersion);
    return found ?? cached();
  }

  #watch<T extends KubeObject>(resource: Resource<T>, pod: PodReference, name: string): Watched {
    const key = `${resource.resource}/${pod.namespace}/${name}`;
    const known = this.#watched.get(key);
    if (known !== undefined) return known;
    const { shared, client, clock, random, logger } = this.#options;
    const informer =
      shared?.(resource, `${pod.namespace}/${name}`) ??
      new SharedInformer(
        resource,
        { namespace: pod.namespace, fieldSelector: `metadata.name=${name}` },
        { client, clock, random, logger },
      );
    const watched: Watched = { informer, podUids: new Set(), fetched: new Set() };
    const changed = (): void => {
      if (informer.hasSynced) this.#options.onChange([...watched.podUids]);
    };
    const added = ({ metadata }: KubeObject): void => {
      // The first list is a change too, if the object was created or updated after a GET.
      const isNews = informer.hasSynced || [...watched.fetched].some((each) => each !== metadata.resourceVersion);
      if (isNews) this.#options.onChange([...watched.podUids]);
    };
    informer.addHandlers({ added, updated: changed, deleted: changed });
    informer.start(this.#stop.signal);
    this.#watched.set(key, watched);
    return watched;
  }
}

interface PodReference {
  readonly namespace: string;
  readonly uid: string;
}
