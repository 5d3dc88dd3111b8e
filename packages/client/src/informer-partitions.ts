import { keyOf, type KubeObject, type Resource, type Stored } from '@naru/api';
import type { Logger } from '@naru/component';
import type { Informer, InformerHandlers } from './informer.ts';

/** What the partitions of one informer share. */
interface Source<T extends KubeObject> {
  readonly informer: Informer<T>;
  readonly partitionOf: (object: Stored<T>) => string;
  /** The cached objects for which `partitionOf` returns a value. */
  readonly members: (partition: string) => readonly Stored<T>[];
  readonly logger: Logger;
  readonly handlers: Map<string, Set<InformerHandlers<T>>>;
}

/**
 * Splits an informer by an index with one value per object, so that one watch serves many consumers that would each have a field
 * selector. An event costs the same however many partitions there are.
 */
export class InformerPartitions<T extends KubeObject> {
  readonly #source: Source<T>;

  constructor(informer: Informer<T>, options: Pick<Source<T>, 'partitionOf' | 'members' | 'logger'>) {
    const { partitionOf } = options;
    const source: Source<T> = { ...options, informer, handlers: new Map() };
    this.#source = source;
    const notify = (object: Stored<T>, call: (handlers: InformerHandlers<T>) => void): void => {
      for (const handlers of source.handlers.get(partitionOf(object)) ?? [])
        guarded(source, object, () => call(handlers));
    };
    const added = (object: Stored<T>): void => notify(object, (each) => each.added?.(object));
    const deleted = (object: Stored<T>): void => notify(object, (each) => each.deleted?.(object));
    informer.addHandlers({
      added,
      deleted,
      listed: () => {
        for (const all of source.handlers.values()) for (const { listed } of all) listed?.();
      },
      updated(object, old) {
        if (partitionOf(object) === partitionOf(old)) return notify(object, (each) => each.updated?.(object, old));
        deleted(old);
        added(object);
      },
    });
  }

  /** Partitions by `NAMESPACE/NAME`, or by the name of a cluster-scoped object. */
  static byKey<T extends KubeObject>(informer: Informer<T>, logger: Logger): InformerPartitions<T> {
    const members = (key: string): readonly Stored<T>[] => {
      const [name = '', namespace = ''] = key.split('/').toReversed();
      const object = informer.get(namespace, name);
      return object === undefined ? [] : [object];
    };
    return new InformerPartitions(informer, { partitionOf: keyOf, members, logger });
  }

  /** An informer of one partition. Disposal removes its handlers; starting and stopping the watch is up to its owner. */
  partition(partition: string): Informer<T> {
    return new Partition(this.#source, partition);
  }
}

/** A class instead of closures, because hollow nodes have one for each ConfigMap and Secret that their pods mount. */
class Partition<T extends KubeObject> implements Informer<T> {
  readonly resource: Resource<T>;
  readonly #source: Source<T>;
  readonly #name: string;
  #own: readonly InformerHandlers<T>[] = [];

  constructor(source: Source<T>, name: string) {
    this.resource = source.informer.resource;
    this.#source = source;
    this.#name = name;
  }

  get hasSynced(): boolean {
    return this.#source.informer.hasSynced;
  }

  hasObserved(written: Stored<T>): boolean {
    return this.#source.informer.hasObserved(written);
  }

  get(namespace: string, name: string): Stored<T> | undefined {
    const object = this.#source.informer.get(namespace, name);
    return object !== undefined && this.#has(object) ? object : undefined;
  }

  list(namespace = ''): readonly Stored<T>[] {
    return this.#source
      .members(this.#name)
      .filter(({ metadata }) => namespace === '' || metadata.namespace === namespace);
  }

  byIndex(index: string, key: string): readonly Stored<T>[] {
    return this.#source.informer.byIndex(index, key).filter((object) => this.#has(object));
  }

  addHandlers(handlers: InformerHandlers<T>): void {
    const source = this.#source;
    this.#own = this.#own.concat(handlers);
    source.handlers.set(this.#name, (source.handlers.get(this.#name) ?? new Set()).add(handlers));
    for (const object of this.list()) guarded(source, object, () => handlers.added?.(object));
  }

  start(): void {}

  async synced(options?: { readonly signal?: AbortSignal }): Promise<void> {
    await this.#source.informer.synced(options);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const all = this.#source.handlers.get(this.#name);
    for (const handlers of this.#own) all?.delete(handlers);
    if (all?.size === 0) this.#source.handlers.delete(this.#name);
  }

  #has(object: Stored<T>): boolean {
    return this.#source.partitionOf(object) === this.#name;
  }
}

/** One handler's failure must not keep the event from the others. */
function guarded<T extends KubeObject>({ informer, logger }: Source<T>, object: Stored<T>, call: () => void): void {
  try {
    call();
  } catch (error) {
    logger.error(
      { resource: informer.resource.resource, key: keyOf(object), err: error },
      'failed to process an object',
    );
  }
}
