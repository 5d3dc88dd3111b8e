/**
 * A Map with a maximum size. When it is full, a new key evicts the key that was set the longest ago. `get` does not change that
 * order, so an LRU cache sets a key again when it reads it.
 */
export class BoundedMap<K, V> extends Map<K, V> {
  readonly #sizeMax: number;
  readonly #onEvict: ((value: V) => void) | undefined;

  /** @param onEvict called for each evicted value, but not for one that is replaced or deleted */
  constructor(sizeMax: number, onEvict?: (value: V) => void) {
    super();
    this.#sizeMax = sizeMax;
    this.#onEvict = onEvict;
  }

  override set(key: K, value: V): this {
    this.delete(key);
    super.set(key, value);
    if (this.size <= this.#sizeMax) return this;
    for (const [oldest, evicted] of this) {
      this.delete(oldest);
      this.#onEvict?.(evicted);
      break;
    }
    return this;
  }
}
