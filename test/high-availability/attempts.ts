/** The requests of a probe, and the outages that they show. */

export type Target =
  | { readonly kind: 'http'; readonly url: string }
  | { readonly kind: 'dns'; readonly server: string; readonly name: string; readonly address: string }
  /** `write` creates ConfigMaps. `secret` creates Secrets, and reads all of them. */
  | {
      readonly kind: 'write' | 'secret';
      readonly kubeconfig: string;
      readonly context: string;
      readonly namespace: string;
    };

export interface Attempt {
  readonly target: string;
  readonly startMs: number;
  readonly endMs: number;
  readonly ok: boolean;
  /** The error, the response, or the name of the created object. */
  readonly result: string;
}

/** A monotonic time that all processes share. */
export const nowMs = (): number => Number(process.hrtime.bigint() / 1_000_000n);

/** The longest time without a success between `sinceMs` and now. */
export function longestGapMs(attempts: readonly Attempt[], sinceMs: number): number {
  const successes = attempts.filter(({ ok, endMs }) => ok && endMs > sinceMs).map(({ endMs }) => endMs);
  const times = [sinceMs, ...successes, nowMs()];
  return Math.max(...times.slice(1).map((each, i) => each - (times[i] ?? each)));
}

/** The time from `sinceMs` until the first success of a later request; Infinity without one. */
export function firstSuccessMs(attempts: readonly Attempt[], sinceMs: number): number {
  return (attempts.find(({ ok, startMs }) => ok && startMs > sinceMs)?.endMs ?? Infinity) - sinceMs;
}

/** The time from `sinceMs` until the first success that no failed request follows; Infinity without one. */
export function lastingSuccessMs(attempts: readonly Attempt[], sinceMs: number): number {
  const lastFailureMs = Math.max(sinceMs, ...attempts.filter(({ ok }) => !ok).map(({ startMs }) => startMs));
  return lastFailureMs - sinceMs + firstSuccessMs(attempts, lastFailureMs);
}

/** The successes that have arrived since the last failure, of requests that were sent after `sinceMs`. */
export function streakOf(attempts: readonly Attempt[], sinceMs = 0): readonly Attempt[] {
  return attempts.slice(attempts.findLastIndex(({ ok }) => !ok) + 1).filter(({ startMs }) => startMs > sinceMs);
}

/** One line for each target and error, with the times of its first and last request after `sinceMs`. */
export function describeFailures(attempts: readonly Attempt[], sinceMs: number): readonly string[] {
  const failures = attempts.filter(({ ok, startMs }) => !ok && startMs >= sinceMs);
  return Array.from(
    Map.groupBy(failures, ({ target, result }) => `${target}: ${result}`),
    ([text, group]) => {
      const times = group.map(({ startMs }) => startMs - sinceMs);
      return `${text} (${group.length} times, from ${Math.min(...times)} to ${Math.max(...times)} ms)`;
    },
  );
}
