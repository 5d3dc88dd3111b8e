/** A polyfill of AsyncDisposableStack for bundles that run on Node before 24, which has only `Symbol.asyncDispose`. */
class OrderedDisposal implements AsyncDisposable {
  #disposers: (() => unknown)[] = [];
  #disposed = false;

  get disposed(): boolean {
    return this.#disposed;
  }

  use<T extends AsyncDisposable | Disposable | null | undefined>(value: T): T {
    if (value === null || value === undefined) return value;
    const dispose = Symbol.asyncDispose in value ? value[Symbol.asyncDispose] : value[Symbol.dispose];
    if (typeof dispose !== 'function') throw new TypeError('the value is not disposable');
    this.defer(() => dispose.call(value));
    return value;
  }

  adopt<T>(value: T, dispose: (value: T) => unknown): T {
    this.defer(() => dispose(value));
    return value;
  }

  defer(dispose: () => unknown): void {
    if (this.#disposed) throw new ReferenceError('the stack is already disposed');
    this.#disposers.push(dispose);
  }

  move(): OrderedDisposal {
    const moved = new OrderedDisposal();
    for (const each of this.#disposers) moved.defer(each);
    this.#disposers = [];
    this.#disposed = true;
    return moved;
  }

  async disposeAsync(): Promise<void> {
    if (this.#disposed) return;
    this.#disposed = true;
    await disposeFrom(this.#disposers, 0);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.disposeAsync();
  }
}

/** Calls all disposers in reverse order, and combines their errors as `await using` does. */
async function disposeFrom(disposers: readonly (() => unknown)[], index: number): Promise<void> {
  const dispose = disposers[index];
  if (dispose === undefined) return;
  await using _outer = {
    async [Symbol.asyncDispose]() {
      await dispose();
    },
  };
  await disposeFrom(disposers, index + 1);
}

/** The same for DisposableStack. */
class SyncDisposal implements Disposable {
  #disposers: (() => void)[] = [];
  #disposed = false;

  get disposed(): boolean {
    return this.#disposed;
  }

  use<T extends Disposable | null | undefined>(value: T): T {
    if (value !== null && value !== undefined) this.defer(value[Symbol.dispose].bind(value));
    return value;
  }

  adopt<T>(value: T, dispose: (value: T) => void): T {
    this.defer(() => dispose(value));
    return value;
  }

  defer(dispose: () => void): void {
    if (this.#disposed) throw new ReferenceError('the stack is already disposed');
    this.#disposers.push(dispose);
  }

  move(): SyncDisposal {
    const moved = new SyncDisposal();
    moved.#disposers = this.#disposers.splice(0);
    this.#disposed = true;
    return moved;
  }

  dispose(): void {
    this.#disposed = true;
    const dispose = this.#disposers.shift();
    if (dispose === undefined) return;
    // Runs after the later disposers, even if one of them throws.
    using _first = { [Symbol.dispose]: () => dispose() };
    this.dispose();
  }

  [Symbol.dispose](): void {
    this.dispose();
  }
}

export const DisposableStack = globalThis.DisposableStack ?? SyncDisposal;
export const AsyncDisposableStack = globalThis.AsyncDisposableStack ?? OrderedDisposal;
/** Exported for tests. */
export { OrderedDisposal, SyncDisposal };
