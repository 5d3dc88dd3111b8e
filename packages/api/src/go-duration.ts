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
