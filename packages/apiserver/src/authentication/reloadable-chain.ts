interface Generation<T> {
  readonly members: readonly T[];
  /** The number of calls that are using these members. */
  calls: number;
}

/**
 * The authenticators or authorizers of a configuration file that can be reloaded. Replaced members are disposed of, if they are
 * disposable, once the calls that started with them have finished.
 */
export class ReloadableChain<T extends object> {
  #current: Generation<T> = { members: [], calls: 0 };

  /** For synchronous use only; after an await, the members may have been disposed of. */
  get members(): readonly T[] {
    return this.#current.members;
  }

  /** Takes ownership of `members`. A disposable member must not be passed twice. */
  replace(members: readonly T[]): void {
    const replaced = this.#current;
    this.#current = { members, calls: 0 };
    this.#disposeIfUnused(replaced);
  }

  async run<R>(call: (members: readonly T[]) => Promise<R>): Promise<R> {
    const generation = this.#current;
    generation.calls++;
    try {
      return await call(generation.members);
    } finally {
      generation.calls--;
      this.#disposeIfUnused(generation);
    }
  }

  #disposeIfUnused(generation: Generation<T>): void {
    if (generation === this.#current || generation.calls > 0) return;
    // A failure to close idle connections must not fail the request or the reload that came last.
    for (const member of generation.members)
      (member as Partial<AsyncDisposable>)[Symbol.asyncDispose]?.().then(undefined, () => undefined);
  }
}
