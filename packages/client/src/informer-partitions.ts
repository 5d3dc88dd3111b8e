import { keyOf, type KubeObject, type Stored } from '@naru/api';
import type { Logger } from '@naru/component';
import type { Informer, InformerHandlers } from './informer.ts';

/**
 * Splits an informer by an index with one value per object, so that one watch serves many consumers that would each have a field
 * selector. An event costs the same however many partitions there are.
 */
export class InformerPartitions<T extends KubeObject> {
  readonly #informer: Informer<T>;
  readonly #members: (partition: string) => readonly Stored<T>[];
  readonly #partitionOf: (object: Stored<T>) => string;
  readonly #logger: Logger;
  readonly #handlers = new Map<string, Set<InformerHandlers<T>>>();

  /** @param members the cached objects for which `partitionOf` returns a value */
  constructor(
    informer: Informer<T>,
    {
      partitionOf,
      members,
      logger,
    }: {
      readonly partitionOf: (object: Stored<T>) => string;
      readonly members: (partition: string) => readonly Stored<T>[];
      readonly logger: Logger;
    },
  ) {
    this.#informer = informer;
    this.#members = members;
    this.#partitionOf = partitionOf;
    this.#logger = logger;
    const notify = (object: Stored<T>, call: (handlers: InformerHandlers<T>) => void): void => {
      for (const handlers of this.#handlers.get(partitionOf(object)) ?? []) this.#guarded(object, () => call(handlers));
    };
    const added = (object: Stored<T>): void => notify(object, (each) => each.added?.(object));
    const deleted = (object: Stored<T>): void => notify(object, (each) => each.deleted?.(object));
    informer.addHandlers({
      added,
      deleted,
      listed: () => {
        for (const all of this.#handlers.values()) for (const { listed } of all) listed?.();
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
    const informer = this.#informer;
    const own: InformerHandlers<T>[] = [];
    const isMember = (object: Stored<T>): boolean => this.#partitionOf(object) === partition;
    const list = (namespace = ''): readonly Stored<T>[] =>
      this.#members(partition).filter(({ metadata }) => namespace === '' || metadata.namespace === namespace);
    return {
      resource: informer.resource,
      get hasSynced() {
        return informer.hasSynced;
      },
      hasObserved: (written) => informer.hasObserved(written),
      get(namespace, name) {
        const object = informer.get(namespace, name);
        return object !== undefined && isMember(object) ? object : undefined;
      },
      list,
      byIndex: (index, key) => informer.byIndex(index, key).filter(isMember),
      addHandlers: (handlers) => {
        own.push(handlers);
        this.#handlers.set(partition, (this.#handlers.get(partition) ?? new Set()).add(handlers));
        for (const object of list()) this.#guarded(object, () => handlers.added?.(object));
      },
      start: () => undefined,
      synced: async (options) => await informer.synced(options),
      [Symbol.asyncDispose]: async () => {
        const all = this.#handlers.get(partition);
        for (const handlers of own) all?.delete(handlers);
        if (all?.size === 0) this.#handlers.delete(partition);
      },
    };
  }

  /** One handler's failure must not keep the event from the others. */
  #guarded(object: Stored<T>, call: () => void): void {
    try {
      call();
    } catch (error) {
      const fields = { resource: this.#informer.resource.resource, key: keyOf(object), err: error };
      this.#logger.error(fields, 'failed to process an object');
    }
  }
}
