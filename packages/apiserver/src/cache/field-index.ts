import type { CachedObject } from './cached-object.ts';

/** The keys of a cache's objects by the value of one selectable field, such as spec.nodeName. */
export class FieldIndex {
  readonly #field: string;
  readonly #keys = new Map<string, Set<string>>();

  constructor(field: string) {
    this.#field = field;
  }

  /** Records a change. `before` is undefined for a new object, and `after` for a deleted one. */
  update(before: CachedObject | undefined, after: CachedObject | undefined): void {
    const from = before?.fields[this.#field];
    const to = after?.fields[this.#field];
    if (from === to) return;
    if (before !== undefined && from !== undefined) {
      const keys = this.#keys.get(from);
      keys?.delete(before.key);
      if (keys?.size === 0) this.#keys.delete(from);
    }
    if (after !== undefined && to !== undefined)
      this.#keys.set(to, (this.#keys.get(to) ?? new Set<string>()).add(after.key));
  }

  /** The keys with this value, in no order. */
  keysOf(value: string): ReadonlySet<string> {
    return this.#keys.get(value) ?? new Set();
  }
}
