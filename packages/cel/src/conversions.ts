/** Conversions and comparisons from cel-go's standard library that cel-js lacks. */
import type { Environment } from '@marcbachmann/cel-js';
import { Duration } from '@marcbachmann/cel-js/evaluator';
import { parseGoDurationMs } from '@naru/api';
import { ownConversions } from './cel-ast.ts';

const NANOS_PER_SECOND = 1_000_000_000n;
const nanosOf = (duration: Duration): bigint => duration.seconds * NANOS_PER_SECOND + BigInt(duration.nanos);

/** Formats a timestamp as RFC 3339, without trailing zeros in the fractional seconds. */
const timeText = (time: Date): string => time.toISOString().replace(/\.?0{0,3}Z$/u, 'Z');

function secondsText(duration: Duration): string {
  const nanos = nanosOf(duration);
  const [sign, amount] = nanos < 0n ? ['-', -nanos] : ['', nanos];
  const fraction = String(amount % NANOS_PER_SECOND)
    .padStart(9, '0')
    .replace(/0{1,9}$/u, '');
  return `${sign}${amount / NANOS_PER_SECOND}${fraction === '' ? '' : `.${fraction}`}s`;
}

const durationOf = (nanos: bigint): Duration =>
  new Duration(nanos / NANOS_PER_SECOND, Number(nanos % NANOS_PER_SECOND));

function parseDuration(text: string): Duration {
  const ms = parseGoDurationMs(text);
  if (ms === undefined || !Number.isFinite(ms)) throw new Error(`invalid duration: ${JSON.stringify(text)}`);
  const whole = Math.trunc(ms);
  return durationOf(BigInt(whole) * 1_000_000n + BigInt(Math.round((ms - whole) * 1e6)));
}

/** The length of the shortest RFC 3339 timestamp. */
const TIME_LENGTH_MIN = 20;

/** @throws Error unless the time is in CEL's range, the years 1 to 9999. */
function checkedTime(ms: number, given: unknown): Date {
  if (ms >= -62_135_596_800_000 && ms <= 253_402_300_799_999) return new Date(ms);
  throw new Error(`invalid timestamp: ${JSON.stringify(String(given))}`);
}

export function registerConversions(environment: Environment): void {
  const [time, span] = ['google.protobuf.Timestamp', 'google.protobuf.Duration'];
  environment
    .registerFunction('int(uint): int', (value: { valueOf(): bigint }) => value.valueOf())
    .registerFunction(`int(${time}): int`, (value: Date) => BigInt(Math.floor(value.getTime() / 1000)))
    .registerFunction(`int(${span}): int`, nanosOf)
    .registerFunction(`string(${time}): string`, timeText)
    .registerFunction(`string(${span}): string`, secondsText)
    .registerFunction(`timestamp(${time}): ${time}`, (value: Date) => value)
    .registerFunction(`duration(${span}): ${span}`, (value: Duration) => value)
    .registerFunction(`duration(int): ${span}`, durationOf);
  const [toDuration, toTimestamp] = [ownConversions.get('duration'), ownConversions.get('timestamp')];
  environment
    .registerFunction(`${toDuration}(string): ${span}`, parseDuration)
    .registerFunction(`${toDuration}(int): ${span}`, durationOf)
    .registerFunction(`${toDuration}(${span}): ${span}`, (value: Duration) => value)
    .registerFunction(`${toTimestamp}(string): ${time}`, (text: string) =>
      checkedTime(text.length < TIME_LENGTH_MIN ? Number.NaN : Date.parse(text), text),
    )
    .registerFunction(`${toTimestamp}(int): ${time}`, (seconds: bigint) => checkedTime(Number(seconds) * 1000, seconds))
    .registerFunction(`${toTimestamp}(${time}): ${time}`, (value: Date) => value);
  const order = (test: (difference: number) => boolean) => (a: Uint8Array, b: Uint8Array) => test(Buffer.compare(a, b));
  environment
    .registerOperator(
      'bytes < bytes',
      order((difference) => difference < 0),
    )
    .registerOperator(
      'bytes <= bytes',
      order((difference) => difference <= 0),
    )
    .registerOperator(
      'bytes > bytes',
      order((difference) => difference > 0),
    )
    .registerOperator(
      'bytes >= bytes',
      order((difference) => difference >= 0),
    );
}
