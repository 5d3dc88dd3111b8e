/** A simple token expires this long after its last use, as in etcd. */
export const AUTH_TOKEN_TTL_MS_DEFAULT = 300_000;
/** Maximum number of expired tokens that are purged each time a token is issued. */
const PURGE_MAX = 16;

interface Holder {
  readonly user: string;
  readonly deadlineMs: number;
}

/**
 * etcd's simple tokens. Each member records a token when it applies the Authenticate command, and drops it after a period without
 * use. Tokens are not in snapshots and are lost on restart. The caller supplies the time.
 */
export class SimpleTokens {
  readonly #ttlMs: number;
  /** Tokens in least recently used order. */
  readonly #holders = new Map<string, Holder>();

  constructor(ttlMs: number) {
    this.#ttlMs = ttlMs;
  }

  assign(token: string, user: string, nowMs: number): void {
    this.#purge(nowMs);
    this.#holders.set(token, { user, deadlineMs: nowMs + this.#ttlMs });
  }

  /** Returns the token's user and resets its TTL; undefined if the token is unknown or expired. */
  use(token: string, nowMs: number): string | undefined {
    const holder = this.#holders.get(token);
    if (holder === undefined) return undefined;
    this.#holders.delete(token);
    if (holder.deadlineMs <= nowMs) return undefined;
    this.#holders.set(token, { user: holder.user, deadlineMs: nowMs + this.#ttlMs });
    return holder.user;
  }

  /** Invalidates all tokens of a user. */
  revoke(user: string): void {
    for (const [token, holder] of this.#holders) if (holder.user === user) this.#holders.delete(token);
  }

  clear(): void {
    this.#holders.clear();
  }

  #purge(nowMs: number): void {
    let seen = 0;
    for (const [token, holder] of this.#holders) {
      if (holder.deadlineMs > nowMs || ++seen > PURGE_MAX) return;
      this.#holders.delete(token);
    }
  }
}
