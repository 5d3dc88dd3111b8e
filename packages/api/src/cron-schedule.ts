/**
 * Parses CronJob schedules with the grammar of upstream's cron library:
 *
 *     MINUTE HOUR DAY-OF-MONTH MONTH DAY-OF-WEEK     each: RANGE[,RANGE…]
 *     RANGE = (* | ? | N | N-N)[/STEP]               N/STEP runs from N to the field's maximum
 *     @yearly @annually @monthly @weekly @daily @midnight @hourly, @every DURATION
 */
import { parseGoDurationMs } from './go-duration.ts';

/** An invalid schedule. The message matches upstream's. */
export class CronScheduleError extends Error {
  override readonly name = 'CronScheduleError';
}

export interface CronSchedule {
  /** The first time after `ms` at which the schedule is due; undefined when there is none within five years. */
  next(ms: number): number | undefined;
  /** The last time up to `untilMs` that repeated calls of `next` reach from `dueMs`, a time at which the schedule is due. */
  last(dueMs: number, untilMs: number): number;
}

interface Field {
  readonly min: number;
  readonly max: number;
  readonly names?: readonly string[];
}

/** The values that one schedule field matches. */
interface Values {
  readonly values: ReadonlySet<number>;
  /** Whether the field is a wildcard (`*` or `?`). */
  readonly any: boolean;
}

const months = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];
const days = ['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat'];
const minutes: Field = { min: 0, max: 59 };
const hours: Field = { min: 0, max: 23 };
const daysOfMonth: Field = { min: 1, max: 31 };
const monthsOfYear: Field = { min: 1, max: 12, names: months };
const daysOfWeek: Field = { min: 0, max: 6, names: days };

const macros: Readonly<Record<string, string>> = {
  '@yearly': '0 0 1 1 *',
  '@annually': '0 0 1 1 *',
  '@monthly': '0 0 1 * *',
  '@weekly': '0 0 * * 0',
  '@daily': '0 0 * * *',
  '@midnight': '0 0 * * *',
  '@hourly': '0 * * * *',
};

const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;
const DAY_MS = 86_400_000;
const YEARS_MAX = 5;

/**
 * Parses a schedule. `timeZone` is a tz database name and defaults to the process's local time zone.
 * @throws CronScheduleError
 */
export function parseCronSchedule(text: string, timeZone?: string): CronSchedule {
  if (text === '') throw new CronScheduleError('empty spec string');
  if (text.startsWith('@every ')) return everySchedule(text);
  const expression = text.startsWith('@') ? macros[text] : text;
  if (expression === undefined) throw new CronScheduleError(`unrecognized descriptor: ${text}`);
  const parts = expression.split(/\s+/u).filter((part) => part !== '');
  const [minute, hour, dayOfMonth, month, dayOfWeek] = parts;
  if (
    parts.length !== 5 ||
    minute === undefined ||
    hour === undefined ||
    dayOfMonth === undefined ||
    month === undefined ||
    dayOfWeek === undefined
  )
    throw new CronScheduleError(`expected exactly 5 fields, found ${parts.length}: [${parts.join(' ')}]`);
  return new WallClockSchedule(
    {
      minute: parseField(minute, minutes),
      hour: parseField(hour, hours),
      dayOfMonth: parseField(dayOfMonth, daysOfMonth),
      month: parseField(month, monthsOfYear),
      dayOfWeek: parseField(dayOfWeek, daysOfWeek),
    },
    wallClock(timeZone),
  );
}

/** Parses `@every DURATION`. The interval counts from the time passed to `next`, truncated to whole seconds. */
function everySchedule(text: string): CronSchedule {
  const duration = text.slice('@every '.length);
  const ms = parseGoDurationMs(duration);
  if (ms === undefined)
    throw new CronScheduleError(`failed to parse duration ${text}: time: invalid duration ${JSON.stringify(duration)}`);
  const delayMs = Math.max(1000, Math.floor(ms / 1000) * 1000);
  return {
    next: (from) => Math.floor(from / 1000) * 1000 + delayMs,
    last: (dueMs, untilMs) => untilMs - ((untilMs - dueMs) % delayMs),
  };
}

function parseField(text: string, field: Field): Values {
  const values = new Set<number>();
  let any = false;
  for (const range of text.split(',')) {
    const [span = '', stepText, ...more] = range.split('/');
    if (more.length > 0) throw new CronScheduleError(`too many slashes: ${range}`);
    const [lowText = '', highText, ...rest] = span.split('-');
    if (rest.length > 0) throw new CronScheduleError(`too many hyphens: ${range}`);
    const open = span === '*' || span === '?';
    const low = open ? field.min : numberOf(lowText, field);
    const end = open || stepText !== undefined ? field.max : low;
    const high = highText === undefined ? end : numberOf(highText, field);
    const step = stepText === undefined ? 1 : numberOf(stepText, { min: 0, max: 0 });
    if (low < field.min)
      throw new CronScheduleError(`beginning of range (${low}) below minimum (${field.min}): ${range}`);
    if (high > field.max) throw new CronScheduleError(`end of range (${high}) above maximum (${field.max}): ${range}`);
    if (low > high) throw new CronScheduleError(`beginning of range (${low}) beyond end of range (${high}): ${range}`);
    if (step === 0) throw new CronScheduleError(`step of range should be a positive number: ${range}`);
    any ||= open && step === 1;
    for (let value = low; value <= high; value += step) values.add(value);
  }
  return { values, any };
}

function numberOf(text: string, { min, names }: Field): number {
  const index = names?.indexOf(text.toLowerCase()) ?? -1;
  if (index !== -1) return index + min;
  if (/^\d+$/u.test(text)) return Number(text);
  throw new CronScheduleError(
    `failed to parse int from ${text}: strconv.Atoi: parsing ${JSON.stringify(text)}: invalid syntax`,
  );
}

/** A wall-clock time in the schedule's time zone. */
interface WallTime {
  readonly year: number;
  readonly month: number;
  readonly day: number;
  readonly hour: number;
  readonly minute: number;
}

function wallClock(timeZone: string | undefined): (ms: number) => WallTime {
  if (timeZone === undefined)
    return (ms) => {
      const date = new Date(ms);
      return {
        year: date.getFullYear(),
        month: date.getMonth() + 1,
        day: date.getDate(),
        hour: date.getHours(),
        minute: date.getMinutes(),
      };
    };
  let format: Intl.DateTimeFormat;
  try {
    format = new Intl.DateTimeFormat('en-US', {
      timeZone,
      hourCycle: 'h23',
      year: 'numeric',
      month: 'numeric',
      day: 'numeric',
      hour: 'numeric',
      minute: 'numeric',
    });
  } catch (error) {
    throw new CronScheduleError(`unknown time zone ${timeZone}`, { cause: error });
  }
  return (ms) => {
    const [month = 0, day = 0, year = 0, hour = 0, minute = 0] = (format.format(ms).match(/\d+/gu) ?? []).map(Number);
    return { year, month, day, hour, minute };
  };
}

/**
 * A schedule that matches wall-clock times. Across a daylight saving change, a skipped time does not fire and a repeated time
 * fires twice.
 */
class WallClockSchedule implements CronSchedule {
  readonly #fields: Readonly<Record<'minute' | 'hour' | 'dayOfMonth' | 'month' | 'dayOfWeek', Values>>;
  readonly #wallTime: (ms: number) => WallTime;

  constructor(
    fields: Readonly<Record<'minute' | 'hour' | 'dayOfMonth' | 'month' | 'dayOfWeek', Values>>,
    wallTime: (ms: number) => WallTime,
  ) {
    this.#fields = fields;
    this.#wallTime = wallTime;
  }

  next(ms: number): number | undefined {
    const { month, hour, minute } = this.#fields;
    const lastYear = this.#wallTime(ms).year + YEARS_MAX;
    let at = Math.floor(ms / MINUTE_MS) * MINUTE_MS + MINUTE_MS;
    for (;;) {
      const wall = this.#wallTime(at);
      if (wall.year > lastYear) return undefined;
      // Hours and days vary in length around daylight saving changes, so each jump stops short of the next candidate.
      if (!month.values.has(wall.month) && wall.day < 27) at += (27 - wall.day) * DAY_MS;
      else if (!month.values.has(wall.month) || !this.#matchesDay(wall))
        at += wall.hour < 21 ? (21 - wall.hour) * HOUR_MS : (60 - wall.minute) * MINUTE_MS;
      else if (!hour.values.has(wall.hour)) at += (wall.minute < 30 ? 30 - wall.minute : 60 - wall.minute) * MINUTE_MS;
      else if (!minute.values.has(wall.minute)) at += MINUTE_MS;
      else return at;
    }
  }

  /** A binary search, because the intervals can be uneven and the missed times can number millions. */
  last(dueMs: number, untilMs: number): number {
    let [low, high] = [dueMs, untilMs];
    while (high - low >= MINUTE_MS) {
      const middle = Math.floor((low + high) / 2);
      const next = this.next(middle) ?? Infinity;
      if (next <= high) low = next;
      else high = middle;
    }
    return low;
  }

  /** If both day of month and day of week are restricted, matching either one is enough. */
  #matchesDay({ year, month, day }: WallTime): boolean {
    const { dayOfMonth, dayOfWeek } = this.#fields;
    const byMonth = dayOfMonth.values.has(day);
    const byWeek = dayOfWeek.values.has(new Date(Date.UTC(year, month - 1, day)).getUTCDay());
    return dayOfMonth.any || dayOfWeek.any ? byMonth && byWeek : byMonth || byWeek;
  }
}
