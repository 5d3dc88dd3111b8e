/** metav1.Time and metav1.MicroTime: RFC 3339 in UTC, with seconds or microseconds. */
import { canonicalTime } from './time-patterns.ts';

/** The last result of `formatTime`. A write formats the same second several times, and `toISOString` is slow. */
const formatted = { second: Number.NaN, text: '' };

/** Formats epoch milliseconds as a metav1.Time (`2006-01-02T15:04:05Z`), truncated to seconds. */
export function formatTime(ms: number): string {
  const second = Math.floor(Math.trunc(ms) / 1000);
  if (second !== formatted.second) {
    formatted.text = `${new Date(ms).toISOString().slice(0, 19)}Z`;
    formatted.second = second;
  }
  return formatted.text;
}

/** Formats epoch milliseconds as a metav1.MicroTime (`2006-01-02T15:04:05.000000Z`). */
export function formatMicroTime(ms: number): string {
  const micros = Math.floor((ms - Math.floor(ms)) * 1000);
  return `${new Date(Math.floor(ms)).toISOString().slice(0, 23)}${String(micros).padStart(3, '0')}Z`;
}

const rfc3339 = /^(\d{4})-(\d{2})-(\d{2})T(\d{2}):(\d{2}):(\d{2})(?:[.,](\d+))?(Z|[+-]\d{2}:\d{2})$/u;

/** Parses an RFC 3339 time into epoch milliseconds. Returns NaN if it is missing or invalid. */
export function parseTime(text: string | undefined): number {
  if (text === undefined) return Number.NaN;
  if (canonicalTime.test(text)) return Date.parse(text);
  const match = rfc3339.exec(text);
  if (match === null) return Number.NaN;
  const [, year, month, day, , , , fraction = ''] = match;
  const lastDay = new Date(Date.UTC(Number(year), Number(month), 0)).getUTCDate();
  if (Number(day) > lastDay) return Number.NaN;
  const ms = Date.parse(text.replace(/[.,]\d+/u, ''));
  return ms + Math.trunc(Number(`0.${fraction}0`) * 1e6) / 1000;
}

/** Normalizes an RFC 3339 time to the stored form of metav1.Time (UTC, seconds). Returns undefined if it is invalid. */
export function canonicalTimeOf(text: string): string | undefined {
  if (canonicalTime.test(text)) return text;
  const ms = parseTime(text);
  return Number.isNaN(ms) ? undefined : formatTime(ms);
}

/** Normalizes an RFC 3339 time to the stored form of metav1.MicroTime (UTC, microseconds). Returns undefined if it is invalid. */
export function canonicalMicroTimeOf(text: string): string | undefined {
  const ms = parseTime(text);
  if (Number.isNaN(ms)) return undefined;
  const fraction = /[.,](\d+)/u.exec(text)?.[1] ?? '';
  return `${formatTime(ms).slice(0, -1)}.${fraction.slice(0, 6).padEnd(6, '0')}Z`;
}
