import { parseDuration, UsageError } from '@naru/component';

const DAY_MS = 86_400_000;

/**
 * Converts milliseconds, or a Go duration that may begin with days, such as `1d12h`, to whole milliseconds.
 * @throws UsageError if it is invalid or negative.
 */
export function durationMs(duration: unknown): number {
  const ms = typeof duration === 'string' ? parseWithDays(duration) : duration;
  if (typeof ms === 'number' && Number.isFinite(ms) && ms >= 0) return Math.round(ms);
  const shown = typeof duration === 'string' ? JSON.stringify(duration) : String(duration);
  throw new UsageError(
    `invalid duration ${shown}: use milliseconds or a string such as "90s", "1h30m" or "2d"; it must not be negative`,
  );
}

function parseWithDays(text: string): number | undefined {
  const [, days, rest = ''] = /^(\d+(?:\.\d+)?)d(\d.*)?$/u.exec(text) ?? [];
  if (days === undefined) return parseDuration(text);
  const restMs = rest === '' ? 0 : parseDuration(rest);
  return restMs === undefined ? undefined : Number(days) * DAY_MS + restMs;
}
