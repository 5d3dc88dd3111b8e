import type { KubeObject, Resource } from '@naru/api';
import type { InformerFactory, InformerOptions } from './informer.ts';
import { InformerScope } from './informer-scope.ts';
import { SharedInformer, type SharedInformerDependencies } from './shared-informer.ts';

/**
 * Shares one informer among all callers with the same resource, namespace and selectors. Later callers can add indexes, but only
 * the first caller's `transform` is used.
 */
export class SharedInformerFactory implements InformerFactory {
  readonly #dependencies: SharedInformerDependencies;
  readonly #informers = new Map<string, SharedInformer<KubeObject>>();

  constructor(dependencies: SharedInformerDependencies) {
    this.#dependencies = dependencies;
  }

  informer<T extends KubeObject>(resource: Resource<T>, options: InformerOptions<T> = {}): SharedInformer<T> {
    const key = informerKey(resource, options);
    const known = this.#informers.get(key) as SharedInformer<T> | undefined;
    if (known !== undefined) {
      for (const [name, values] of Object.entries(options.indexers ?? {})) known.addIndex(name, values);
      return known;
    }
    const informer = new SharedInformer(resource, options, this.#dependencies);
    this.#informers.set(key, informer as unknown as SharedInformer<KubeObject>);
    return informer;
  }

  find<T extends KubeObject>(resource: Resource<T>): SharedInformer<T> | undefined {
    return this.#informers.get(informerKey(resource, {})) as SharedInformer<T> | undefined;
  }

  /** A view whose handlers are removed on its disposal, while the informers keep running. */
  scope(): InformerFactory {
    return new InformerScope(this);
  }

  start(signal: AbortSignal): void {
    for (const informer of this.#informers.values()) informer.start(signal);
  }

  async synced(options: { readonly signal?: AbortSignal } = {}): Promise<void> {
    await Promise.all([...this.#informers.values()].map(async (informer) => await informer.synced(options)));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#informers.values()].map(async (informer) => await informer[Symbol.asyncDispose]()));
  }
}

function informerKey<T extends KubeObject>(
  { group, version, resource }: Resource<T>,
  { namespace = '', labelSelector = '', fieldSelector = '', metadataOnly = false }: InformerOptions<T>,
): string {
  return JSON.stringify([group, version, resource, namespace, labelSelector, fieldSelector, metadataOnly]);
}
