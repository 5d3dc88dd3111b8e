import { identityKey, type Identity } from './plan/identity.ts';

/** Cache capacity. When many owners are deleted at once, each must stay until its dependents leave the queue. */
const ABSENT_MAX = 10_000;

/**
 * LRU cache of owners confirmed absent. Entries never go stale, because UIDs are not reused. The key is the full identity: a
 * reference with a wrong name, kind or namespace is dangling even though an object with its UID exists.
 */
export class AbsentOwners {
  readonly #keys = new Set<string>();

  add(identity: Identity): void {
    this.#add(identityKey(identity));
  }

  has(identity: Identity): boolean {
    const key = identityKey(identity);
    if (!this.#keys.has(key)) return false;
    this.#add(key);
    return true;
  }

  #add(key: string): void {
    this.#keys.delete(key);
    this.#keys.add(key);
    if (this.#keys.size <= ABSENT_MAX) return;
    for (const oldest of this.#keys) {
      this.#keys.delete(oldest);
      return;
    }
  }
}
