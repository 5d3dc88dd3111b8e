import { resourceQuotas, type ResourceQuota, type Stored } from '@naru/api';
import type { StoredObjects } from '../cache/stored-objects.ts';

/** Adds one request's usage to a quota's status. Throws if the quota does not allow the request. */
type Charge = (quota: Stored<ResourceQuota>) => Stored<ResourceQuota>;

interface Entry {
  readonly charge: Charge;
  readonly done: PromiseWithResolvers<boolean>;
}

/** Maximum number of charges batched into one quota update. */
const BATCH_MAX = 256;

/**
 * Batches quota charges. Each quota has at most one update in flight, and charges that arrive meanwhile go into the next one.
 * Concurrent updates by other API servers are detected by the store's compare-and-swap.
 */
export class QuotaLedger {
  readonly #pending = new Map<string, Entry[]>();

  /**
   * Resolves to true once the charge is stored, or to false if the quota was deleted. Rejects with the error that `charge`
   * throws.
   */
  async charge(store: StoredObjects, namespace: string, name: string, charge: Charge): Promise<boolean> {
    const key = `${namespace}/${name}`;
    const entry: Entry = { charge, done: Promise.withResolvers() };
    const waiting = this.#pending.get(key);
    if (waiting !== undefined) {
      waiting.push(entry);
      return await entry.done.promise;
    }
    const queue = [entry];
    this.#pending.set(key, queue);
    void this.#work(store, { namespace, name }, queue);
    return await entry.done.promise;
  }

  async #work(
    store: StoredObjects,
    where: { readonly namespace: string; readonly name: string },
    queue: Entry[],
  ): Promise<void> {
    while (queue.length > 0) {
      const batch = queue.splice(0, BATCH_MAX);
      let refusals = new Map<Entry, unknown>();
      try {
        const written = await store.guaranteedUpdate(resourceQuotas, where, (quota) => {
          refusals = new Map();
          let next = quota;
          for (const entry of batch) {
            try {
              next = entry.charge(next);
            } catch (error) {
              refusals.set(entry, error);
            }
          }
          // Throwing makes guaranteedUpdate retry with a fresh read, in case the rejections came from a stale cache.
          if (refusals.size > 0 && next === quota) throw new AllRefused();
          return next;
        });
        for (const entry of batch) settle(entry, refusals, written !== undefined);
      } catch (error) {
        for (const entry of batch)
          if (error instanceof AllRefused) settle(entry, refusals, true);
          else entry.done.reject(error);
      }
    }
    this.#pending.delete(`${where.namespace}/${where.name}`);
  }
}

class AllRefused extends Error {}

function settle(entry: Entry, refusals: ReadonlyMap<Entry, unknown>, value: boolean): void {
  if (refusals.has(entry)) entry.done.reject(refusals.get(entry));
  else entry.done.resolve(value);
}
