import { BoundedMap } from '@naru/api';
import { identityKey, type Identity } from './plan/identity.ts';

/** Cache capacity. When many owners are deleted at once, each must stay until its dependents leave the queue. */
const ABSENT_MAX = 10_000;

/**
 * LRU cache of owners confirmed absent. Entries never go stale, because UIDs are not reused. The key is the full identity: a
 * reference with a wrong name, kind or namespace is dangling even though an object with its UID exists.
 */
export class AbsentOwners {
  readonly #keys = new BoundedMap<string, true>(ABSENT_MAX);

  add(identity: Identity): void {
    this.#keys.set(identityKey(identity), true);
  }

  has(identity: Identity): boolean {
    const key = identityKey(identity);
    if (!this.#keys.has(key)) return false;
    this.#keys.set(key, true);
    return true;
  }
}
