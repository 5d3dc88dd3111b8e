import { formatGoDuration } from '@naru/api';

/** Upstream's CrashLoopBackOff delays: 10 s, doubling up to 5 minutes. */
const BACKOFF_BASE_MS = 10_000;
const BACKOFF_MAX_MS = 300_000;

interface Entry {
  readonly backoffMs: number;
  readonly updatedAt: number;
}

/**
 * Exponential backoff for container restarts and image pulls, by key. It resets after a container has run for twice the maximum
 * delay. Pure: the time is an argument.
 */
export class CrashLoopBackoff {
  readonly #entries = new Map<string, Entry>();

  /** The current backoff after a failure at `endedAt`, and when it expires; undefined if a retry is allowed now. */
  check(key: string, endedAt: number, now: number): { readonly backoffMs: number; readonly until: number } | undefined {
    const entry = this.#entries.get(key);
    if (entry === undefined || this.#isExpired(entry, endedAt)) return undefined;
    const until = endedAt + entry.backoffMs;
    return now < until ? { backoffMs: entry.backoffMs, until } : undefined;
  }

  /** Records an attempt after a failure at `endedAt`, which doubles the next delay. */
  next(key: string, endedAt: number, now: number): void {
    const entry = this.#entries.get(key);
    const backoffMs =
      entry === undefined || this.#isExpired(entry, endedAt)
        ? BACKOFF_BASE_MS
        : Math.min(BACKOFF_MAX_MS, entry.backoffMs * 2);
    this.#entries.set(key, { backoffMs, updatedAt: now });
  }

  /** Continues a backoff of `backoffMs` that followed an attempt at `attemptedAt`. */
  resume(key: string, backoffMs: number, attemptedAt: number): void {
    this.#entries.set(key, { backoffMs, updatedAt: attemptedAt });
  }

  /** Deletes the entries whose key starts with `prefix`, such as a pod's uid. */
  forget(prefix: string): void {
    for (const key of this.#entries.keys()) if (key.startsWith(prefix)) this.#entries.delete(key);
  }

  #isExpired(entry: Entry, at: number): boolean {
    return at - entry.updatedAt > BACKOFF_MAX_MS * 2;
  }
}

/** Formats a delay in whole seconds as a Go duration: `10s`, `1m20s`, `5m0s`. */
export function formatSeconds(ms: number): string {
  return formatGoDuration(Math.round(ms / 1000) * 1000);
}

/** The delay in milliseconds that a CrashLoopBackOff message names; undefined for any other message. */
export function backoffInMessage(message: string): number | undefined {
  const [, minutes = '0', seconds] = /^back-off (?:(\d+)m)?(\d+)s /u.exec(message) ?? [];
  return seconds === undefined ? undefined : (Number(minutes) * 60 + Number(seconds)) * 1000;
}
