import { splitKey, type KubeObject, type Resource, type Stored } from '@naru/api';
import { SharedInformer, type SharedInformerDependencies } from '@naru/client';
import { timeoutSignal } from '@naru/component';

/** How long a request waits for the first list of an object. */
const SYNC_MS_MAX = 2000;

/** Watches single objects by their keys, NAMESPACE/NAME, so that no other object of the kind is cached. */
export class NamedObjects<T extends KubeObject> implements AsyncDisposable {
  readonly #resource: Resource<T>;
  readonly #dependencies: SharedInformerDependencies;
  readonly #informers = new Map<string, SharedInformer<T>>();
  readonly #listeners: (() => void)[] = [];
  readonly #stop = new AbortController();

  constructor(resource: Resource<T>, dependencies: SharedInformerDependencies) {
    this.#resource = resource;
    this.#dependencies = dependencies;
  }

  /** Registers a listener for the first list and each change of a watched object. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Watches exactly these objects. */
  watch(keys: readonly string[]): void {
    const wanted = new Set(keys);
    for (const [key, informer] of this.#informers) {
      if (wanted.has(key)) continue;
      this.#informers.delete(key);
      void informer[Symbol.asyncDispose]();
    }
    const changed = (): void => {
      for (const listener of this.#listeners) listener();
    };
    for (const key of wanted) {
      if (this.#informers.has(key) || this.#stop.signal.aborted) continue;
      const { namespace, name } = splitKey(key);
      const options = { namespace, fieldSelector: `metadata.name=${name}` };
      const informer = new SharedInformer(this.#resource, options, this.#dependencies);
      this.#informers.set(key, informer);
      informer.addHandlers({ added: changed, updated: changed, deleted: changed });
      informer.start(this.#stop.signal);
      informer.synced().then(changed, () => undefined);
    }
  }

  hasSynced(key: string): boolean {
    return this.#informers.get(key)?.hasSynced === true;
  }

  /** Waits briefly for the first list of an object. Never rejects. */
  async synced(key: string): Promise<void> {
    const informer = this.#informers.get(key);
    if (informer?.hasSynced === false)
      await informer.synced({ signal: timeoutSignal(SYNC_MS_MAX) }).catch(() => undefined);
  }

  get(key: string): Stored<T> | undefined {
    const { namespace, name } = splitKey(key);
    return this.#informers.get(key)?.get(namespace, name);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('the watches are disposed'));
    await Promise.all([...this.#informers.values()].map(async (each) => await each[Symbol.asyncDispose]()));
  }
}
