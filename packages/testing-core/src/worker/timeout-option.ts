import { parseGoDurationMs } from '@naru/api';
import type { Rule } from '../option-rules.ts';

/** As in `kubectl wait`. */
const DEFAULT_TIMEOUT_MS = 30_000;
/** The longest delay of a Node timer. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1;

const millisecondsOf = (value: unknown): unknown => (typeof value === 'string' ? parseGoDurationMs(value) : value);

/** The milliseconds of an option that has passed `timeoutRule`. */
export const timeoutMsOf = (value: number | string = DEFAULT_TIMEOUT_MS): number => millisecondsOf(value) as number;

export const timeoutRule: Rule = {
  expected: "a positive number of milliseconds or a duration such as '10s', of at most 24 days",
  accepts: (value) => {
    const ms = millisecondsOf(value);
    return typeof ms === 'number' && ms > 0 && ms <= TIMEOUT_MS_MAX;
  },
};
