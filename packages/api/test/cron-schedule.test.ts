import fc from 'fast-check';
import t from '@naru/testkit/tap';
import { propertyRuns } from '@naru/testkit/scale';
import { parseDuration } from '@naru/component';
import { CronScheduleError, parseCronSchedule } from '../src/cron-schedule.ts';

function times(text: string, from: string, count: number, timeZone = 'UTC'): string[] {
  const schedule = parseCronSchedule(text, timeZone);
  const found: string[] = [];
  let at = Date.parse(from);
  for (let i = 0; i < count; i++) {
    at = schedule.next(at) ?? Number.NaN;
    found.push(Number.isNaN(at) ? 'never' : new Date(at).toISOString().replace(':00.000Z', ''));
  }
  return found;
}

await t.test('schedules accept ranges, steps, names and macros', (t) => {
  const from = '2026-01-01T12:00:00Z';
  for (const [text, ...expected] of [
    ['*/15 * * * *', '2026-01-01T12:15', '2026-01-01T12:30'],
    ['0/5 * * * *', '2026-01-01T12:05', '2026-01-01T12:10'],
    [
      '5/15 * * * *',
      '2026-01-01T12:05',
      '2026-01-01T12:20',
      '2026-01-01T12:35',
      '2026-01-01T12:50',
      '2026-01-01T13:05',
    ],
    ['*/90 * * * *', '2026-01-01T13:00', '2026-01-01T14:00'],
    ['30 6-16/4 * * 1-5', '2026-01-01T14:30', '2026-01-02T06:30'],
    ['0 9 * * MON', '2026-01-05T09:00'],
    ['0 0 1 jul ?', '2026-07-01T00:00', '2027-07-01T00:00'],
    ['0 0 13 * 5', '2026-01-02T00:00', '2026-01-09T00:00', '2026-01-13T00:00'],
    ['0 0 */10 * 0', '2026-01-04T00:00', '2026-01-11T00:00'],
    ['0 0 29 2 *', '2028-02-29T00:00'],
    ['0 0 30 2 *', 'never'],
    ['@daily', '2026-01-02T00:00'],
    ['@weekly', '2026-01-04T00:00'],
    ['@every 90m', '2026-01-01T13:30', '2026-01-01T15:00'],
    ['@every 1h30m10s', '2026-01-01T13:30:10.000Z'],
  ] as const)
    t.same(times(text, from, expected.length), expected, text);
  t.end();
});

await t.test('schedules follow daylight saving time transitions', (t) => {
  const zone = 'America/New_York';
  t.same(
    times('30 2 * * *', '2026-03-07T08:00:00Z', 1, zone),
    ['2026-03-09T06:30'],
    'a nonexistent local time is skipped',
  );
  t.same(
    times('30 1 * * *', '2026-11-01T00:00:00Z', 3, zone),
    ['2026-11-01T05:30', '2026-11-01T06:30', '2026-11-02T06:30'],
    'a repeated local time is due twice',
  );
  t.same(
    times('0 0 * * *', '2026-09-05T12:00:00Z', 1, 'America/Santiago'),
    ['2026-09-07T03:00'],
    'a day without midnight',
  );
  t.same(times('15 2 * * *', '2026-10-03T00:00:00Z', 2, 'Australia/Lord_Howe'), [
    '2026-10-04T15:15',
    '2026-10-05T15:15',
  ]);
  t.end();
});

await t.test('the next time is the first that matches, in any zone', (t) => {
  const schedules = ['7 * * * *', '30 */5 * * *', '0 3 * * 0', '45 23 28-31 * *', '20 1,2 1 3,10,11 *'];
  const zones = ['UTC', 'Europe/Berlin', 'America/St_Johns', 'Australia/Lord_Howe', 'Asia/Kathmandu'];
  const anyMs = fc.integer({ min: Date.UTC(2026, 0, 1), max: Date.UTC(2027, 0, 1) });
  fc.assert(
    fc.property(fc.constantFrom(...schedules), fc.constantFrom(...zones), anyMs, (text, zone, ms) => {
      const schedule = parseCronSchedule(text, zone);
      const next = schedule.next(ms) ?? Number.NaN;
      // Any start time in between gives the same result.
      const between = ms + Math.floor((next - ms) / 2);
      return next > ms && schedule.next(between) === next && schedule.next(next - 1) === next;
    }),
    propertyRuns(200),
  );
  t.end();
});

await t.test("an invalid schedule is rejected with upstream's message", (t) => {
  for (const [text, message] of [
    ['', 'empty spec string'],
    ['* * * *', 'expected exactly 5 fields, found 4: [* * * *]'],
    ['@often', 'unrecognized descriptor: @often'],
    ['@every soon', 'failed to parse duration @every soon: time: invalid duration "soon"'],
    ['60 * * * *', 'end of range (60) above maximum (59): 60'],
    ['* * 0 * *', 'beginning of range (0) below minimum (1): 0'],
    ['5-1 * * * *', 'beginning of range (5) beyond end of range (1): 5-1'],
    ['*/0 * * * *', 'step of range should be a positive number: */0'],
    ['1-2-3 * * * *', 'too many hyphens: 1-2-3'],
    ['*/1/2 * * * *', 'too many slashes: */1/2'],
    ['x * * * *', 'failed to parse int from x: strconv.Atoi: parsing "x": invalid syntax'],
  ] as const)
    t.throws(() => parseCronSchedule(text), new CronScheduleError(message), text);
  t.throws(() => parseCronSchedule('* * * * *', 'Nowhere/City'), { message: 'unknown time zone Nowhere/City' });
  t.end();
});

await t.test('@every accepts the same Go durations as flags do, with a minimum of one second', (t) => {
  for (const text of ['0', '1', '', '.5h', '1.h', '.h', '+2m', '-2m', '1h2m3.5s', '2500ms', '3000000µs', '1d', '1 s']) {
    const ms = parseDuration(text);
    const next = (): number | undefined => parseCronSchedule(`@every ${text}`).next(0);
    if (ms === undefined) t.throws(next, CronScheduleError, text);
    else t.equal(next(), Math.max(1000, ms - (ms % 1000)), text);
  }
  t.end();
});
