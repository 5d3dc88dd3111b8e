/** Upstream's delays for replacing failed pods. A kubelet that rejects one pod will probably reject the next. */
const BACKOFF_MS = 1000;
const BACKOFF_MS_MAX = 900_000;

/** Exponential backoff for replacing failed daemon pods, keyed by DaemonSet and node. */
export class FailedPodsBackoff {
  readonly #entries = new Map<string, { readonly atMs: number; readonly delayMs: number }>();

  leftMs(key: string, nowMs: number): number {
    const entry = this.#entries.get(key);
    return entry === undefined ? 0 : Math.max(0, entry.atMs + entry.delayMs - nowMs);
  }

  /** Records the replacement of a failed pod, which doubles the next delay. */
  replaced(key: string, nowMs: number): void {
    // Reset the backoff of keys without a recent failure.
    for (const [each, { atMs }] of this.#entries) if (nowMs - atMs > 2 * BACKOFF_MS_MAX) this.#entries.delete(each);
    const before = this.#entries.get(key);
    const delayMs = before === undefined ? BACKOFF_MS : Math.min(BACKOFF_MS_MAX, before.delayMs * 2);
    this.#entries.set(key, { atMs: nowMs, delayMs });
  }
}
