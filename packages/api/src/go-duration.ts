/** Go's duration grammar. This is an entry point, so that flags can use it without loading the API. */
export const durationPattern = /^(?:0|[+-]?(?:(?:\d+(?:\.\d*)?|\.\d+)(?:ns|us|µs|ms|s|m|h))+)$/u;

const unitsMs: Readonly<Record<string, number>> = {
  ns: 1e-6,
  us: 1e-3,
  µs: 1e-3,
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
};

/** Parses a duration such as `-1h30m`. Returns undefined if it is invalid. */
export function parseGoDurationMs(text: string): number | undefined {
  if (!durationPattern.test(text)) return undefined;
  let ms = 0;
  for (const [, amount, unit = ''] of text.matchAll(/([\d.]+)([a-zµ]*)/gu)) ms += Number(amount) * (unitsMs[unit] ?? 0);
  return text.startsWith('-') ? -ms : ms;
}

/** Formats a non-negative duration as Go does, truncated to milliseconds: `250ms`, `1.5s`, `5m0s`. */
export function formatGoDuration(durationMs: number): string {
  const ms = Math.trunc(durationMs);
  if (ms > 0 && ms < 1000) return `${ms}ms`;
  const minutes = Math.floor(ms / 60_000);
  const hours = Math.floor(minutes / 60);
  return `${hours > 0 ? `${hours}h` : ''}${minutes > 0 ? `${minutes % 60}m` : ''}${(ms % 60_000) / 1000}s`;
}
