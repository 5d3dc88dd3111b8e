/** Exponential backoff: `baseMs * factor^failures`, capped at `maxMs`, plus random jitter. */
export interface BackoffOptions {
  readonly baseMs: number;
  readonly maxMs: number;
  /** Default 2. */
  readonly factor?: number;
  /** The maximum random extra delay, as a fraction (0 to 1) of the delay. Default 0. */
  readonly jitter?: number;
  /** Default Math.random. */
  readonly random?: () => number;
}

/** The delay before a retry. `failures` is 0 for the first retry, and counts consecutive failures after that. */
export function backoffMs(failures: number, options: BackoffOptions): number {
  const delay = Math.min(options.maxMs, options.baseMs * (options.factor ?? 2) ** failures);
  return delay + delay * (options.jitter ?? 0) * (options.random ?? Math.random)();
}
