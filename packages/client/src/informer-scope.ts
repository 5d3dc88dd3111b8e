import type { KubeObject, Resource } from '@naru/api';
import type { Informer, InformerFactory, InformerHandlers, InformerOptions } from './informer.ts';
import type { SharedInformer } from './shared-informer.ts';

interface SharedInformers {
  informer<T extends KubeObject>(resource: Resource<T>, options: InformerOptions<T>): SharedInformer<T>;
  find<T extends KubeObject>(resource: Resource<T>): SharedInformer<T> | undefined;
}

/**
 * A view of a factory's informers for consumers that end before the informers do. Disposal removes the handlers that were added
 * through the view; the informers run until their factory is disposed.
 *
 * Handlers are not called before `start`, even if the caches are full, so a constructor can add them as with a new factory.
 */
export class InformerScope implements InformerFactory {
  readonly #shared: SharedInformers;
  readonly #used = new Set<Pick<Informer<KubeObject>, 'start' | 'synced'>>();
  readonly #removals = new DisposableStack();
  /** Adds the handlers that wait for `start`; undefined afterwards. */
  #deferred: (() => void)[] | undefined = [];

  constructor(shared: SharedInformers) {
    this.#shared = shared;
  }

  informer<T extends KubeObject>(resource: Resource<T>, options: InformerOptions<T> = {}): Informer<T> {
    return this.#viewOf(this.#shared.informer(resource, options));
  }

  find<T extends KubeObject>(resource: Resource<T>): Informer<T> | undefined {
    const informer = this.#shared.find(resource);
    return informer && this.#viewOf(informer);
  }

  /** Calls the handlers for the cached objects, and starts the informers that are not running yet. */
  start(): void {
    const deferred = this.#deferred ?? [];
    this.#deferred = undefined;
    for (const add of deferred) add();
    for (const informer of this.#used) startUntilDisposed(informer);
  }

  async synced(options: { readonly signal?: AbortSignal } = {}): Promise<void> {
    await Promise.all([...this.#used].map(async (informer) => await informer.synced(options)));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#removals.dispose();
  }

  #viewOf<T extends KubeObject>(informer: SharedInformer<T>): Informer<T> {
    this.#used.add(informer);
    return {
      resource: informer.resource,
      get hasSynced() {
        return informer.hasSynced;
      },
      hasObserved: (written) => informer.hasObserved(written),
      get: (namespace, name) => informer.get(namespace, name),
      list: (namespace) => informer.list(namespace),
      byIndex: (index, key) => informer.byIndex(index, key),
      addHandlers: (handlers) => this.#addHandlers(informer, handlers),
      start: () => startUntilDisposed(informer),
      synced: async (options) => await informer.synced(options),
      [Symbol.asyncDispose]: async () => {},
    };
  }

  #addHandlers<T extends KubeObject>(informer: SharedInformer<T>, handlers: InformerHandlers<T>): void {
    const add = (): void => {
      if (this.#removals.disposed) return;
      informer.addHandlers(handlers);
      this.#removals.defer(() => informer.removeHandlers(handlers));
    };
    if (this.#deferred === undefined) add();
    else this.#deferred.push(add);
  }
}

function startUntilDisposed(informer: Pick<Informer<KubeObject>, 'start'>): void {
  informer.start(new AbortController().signal);
}
