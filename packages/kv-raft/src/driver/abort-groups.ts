/**
 * Cancels items when their AbortSignal fires, using one listener per signal. Many items share a signal, and EventTarget scans all
 * its listeners on every add and remove, so one listener per item would take quadratic time.
 */
export class AbortGroups<T> {
  readonly #onAbort: (item: T) => void;
  readonly #groups = new Map<AbortSignal, { readonly items: Set<T>; readonly listener: () => void }>();

  constructor(onAbort: (item: T) => void) {
    this.#onAbort = onAbort;
  }

  add(signal: AbortSignal, item: T): void {
    let group = this.#groups.get(signal);
    if (group === undefined) {
      const items = new Set<T>();
      const listener = (): void => {
        this.#groups.delete(signal);
        for (const each of items) this.#onAbort(each);
      };
      signal.addEventListener('abort', listener, { once: true });
      this.#groups.set(signal, (group = { items, listener }));
    }
    group.items.add(item);
  }

  delete(signal: AbortSignal, item: T): void {
    const group = this.#groups.get(signal);
    if (group?.items.delete(item) !== true || group.items.size > 0) return;
    signal.removeEventListener('abort', group.listener);
    this.#groups.delete(signal);
  }
}
