/** Conversions and comparisons from cel-go's standard library that cel-js lacks. */
import type { Environment } from '@marcbachmann/cel-js';
import { Duration } from '@marcbachmann/cel-js/evaluator';

const NANOS_PER_SECOND = 1_000_000_000n;
const nanosOf = (duration: Duration): bigint => duration.seconds * NANOS_PER_SECOND + BigInt(duration.nanos);

/** Formats a timestamp as RFC 3339, without trailing zeros in the fractional seconds. */
const timeText = (time: Date): string => time.toISOString().replace(/\.?0*Z$/u, 'Z');

function secondsText(duration: Duration): string {
  const nanos = nanosOf(duration);
  const [sign, amount] = nanos < 0n ? ['-', -nanos] : ['', nanos];
  const fraction = String(amount % NANOS_PER_SECOND)
    .padStart(9, '0')
    .replace(/0+$/u, '');
  return `${sign}${amount / NANOS_PER_SECOND}${fraction === '' ? '' : `.${fraction}`}s`;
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
    .registerFunction(
      `duration(int): ${span}`,
      (nanos: bigint) => new Duration(nanos / NANOS_PER_SECOND, Number(nanos % NANOS_PER_SECOND)),
    );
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
