import assert from 'node:assert/strict';
import t from '@naru/testkit/tap';
import { propertyRuns } from '@naru/testkit/scale';
import { cronJobs, formatTime, jobs, parseCronSchedule, type CronJob, type Job, type Stored } from '@naru/api';
import fc from 'fast-check';
import { listAll } from '@naru/client';
import { CronJobController } from '../src/cronjob/cron-job-controller.ts';
import { planCronJob, type CronJobPlan } from '../src/cronjob/plan.ts';
import { Running } from './running.ts';

const NOW_MS = Date.UTC(2026, 0, 1, 12);

await t.test('the CronJob plan', async (t) => {
  const cronJob = (
    spec: Partial<NonNullable<CronJob['spec']>> = {},
    status: CronJob['status'] = {},
  ): Stored<CronJob> => ({
    apiVersion: 'batch/v1',
    kind: 'CronJob',
    metadata: { name: 'c', namespace: 'default', uid: 'c', creationTimestamp: '2026-01-01T11:58:30Z' },
    spec: { schedule: '* * * * *', jobTemplate: {}, successfulJobsHistoryLimit: 1, failedJobsHistoryLimit: 1, ...spec },
    ...(status === undefined ? {} : { status }),
  });
  const plan = (cron: Stored<CronJob>, jobs: readonly Stored<Job>[] = []): CronJobPlan =>
    planCronJob({ cronJob: cron, schedule: parseCronSchedule(cron.spec?.schedule ?? '', 'UTC'), jobs, nowMs: NOW_MS });
  const job = (name: string, end?: 'Complete' | 'Failed', startTime = '2026-01-01T11:00:00Z'): Stored<Job> => ({
    apiVersion: 'batch/v1',
    kind: 'Job',
    metadata: { name, uid: name },
    status: {
      startTime,
      ...(end === undefined ? {} : { completionTime: startTime, conditions: [{ type: end, status: 'True' }] }),
    },
  });

  await t.test('creates one Job for the most recent scheduled time', (t) => {
    const due = plan(cronJob());
    t.match(due, {
      create: { metadata: { name: `c-${NOW_MS / 60_000}`, ownerReferences: [{ kind: 'CronJob', uid: 'c' }] } },
      status: { lastScheduleTime: '2026-01-01T12:00:00Z' },
    });
    t.equal(due.requeueAfterMs, 60_100);
    t.equal(plan(cronJob({}, { lastScheduleTime: '2026-01-01T12:00:00Z' })).create, undefined);
    t.equal(plan(cronJob({ suspend: true })).create, undefined);
    t.end();
  });

  await t.test('follows concurrencyPolicy while the previous Job runs', (t) => {
    const running = { active: [{ uid: 'r', name: 'r' }], lastScheduleTime: '2026-01-01T11:59:00Z' };
    t.not(plan(cronJob({}, running), [job('r')]).create, undefined);
    const forbid = plan(cronJob({ concurrencyPolicy: 'Forbid' }, running), [job('r')]);
    t.equal(forbid.create, undefined);
    t.match(forbid.events, [{ reason: 'JobAlreadyActive' }]);
    const replace = plan(cronJob({ concurrencyPolicy: 'Replace' }, running), [job('r')]);
    t.not(replace.create, undefined);
    t.same(
      replace.remove.map(({ metadata }) => metadata.name),
      ['r'],
    );
    t.end();
  });

  await t.test('skips runs past startingDeadlineSeconds, and reports too many missed times', (t) => {
    const late = plan(
      cronJob({ schedule: '0 11 * * *', startingDeadlineSeconds: 600 }, { lastScheduleTime: '2025-12-31T11:00:00Z' }),
    );
    t.equal(late.create, undefined);
    const missed = plan(cronJob({}, { lastScheduleTime: '2025-12-01T00:00:00Z' }));
    t.match(missed, {
      create: { metadata: { name: `c-${NOW_MS / 60_000}` } },
      events: [{ reason: 'TooManyMissedTimes' }],
    });
    t.end();
  });

  await t.test('removes finished Jobs from the active list, and applies the history limits', (t) => {
    const status = {
      active: [
        { uid: 'b', name: 'b' },
        { uid: 'gone', name: 'gone' },
      ],
      lastScheduleTime: '2026-01-01T12:00:00Z',
    };
    const ended = plan(cronJob({}, status), [
      job('a', 'Complete', '2026-01-01T10:00:00Z'),
      job('b', 'Complete'),
      job('f', 'Failed'),
    ]);
    t.match(ended.events, [{ reason: 'SawCompletedJob' }, { reason: 'MissingJob' }]);
    t.same(
      ended.remove.map(({ metadata }) => metadata.name),
      ['a'],
    );
    t.same(ended.status, { lastScheduleTime: '2026-01-01T12:00:00Z', lastSuccessfulTime: '2026-01-01T11:00:00Z' });
    t.end();
  });

  await t.test('keeps the phase of an @every schedule across missed runs', async (t) => {
    const { status, requeueAfterMs } = plan(
      cronJob({ schedule: '@every 7m' }, { lastScheduleTime: '2026-01-01T11:00:10Z' }),
    );
    t.same([status.lastScheduleTime, requeueAfterMs], ['2026-01-01T11:56:10Z', 190_100]);
  });

  await t.test('creates one Job after days of downtime', (t) => {
    const stopped = cronJob({ schedule: '0/5 * * * *' }, { lastScheduleTime: '2025-12-28T00:00:00Z' });
    const caughtUp = plan(stopped);
    t.match(caughtUp, { status: { lastScheduleTime: '2026-01-01T12:00:00Z' } });
    t.equal(plan({ ...stopped, status: caughtUp.status }).create, undefined);
    t.end();
  });
});

await t.test('a changed schedule starts nothing for a time that has passed', async (t) => {
  await using running = await Running.start((context) => [new CronJobController(context)]);
  const { client, clock } = running;
  await client.create(cronJobs, {
    apiVersion: 'batch/v1',
    kind: 'CronJob',
    metadata: { name: 'c', namespace: 'default', creationTimestamp: formatTime(clock.now()) },
    spec: { schedule: '0 12 * * *', jobTemplate: {} },
  });
  await clock.advance(30 * 60_000);
  await client.patch(cronJobs, 'c', 'merge', { spec: { schedule: '15 * * * *' } }, { namespace: 'default' });
  const started = async (): Promise<number> => (await listAll(client, jobs, { namespace: 'default' })).items.length;
  await clock.advance(40 * 60_000);
  t.equal(await started(), 0);
  await clock.advance(6 * 60_000);
  t.equal(await started(), 1);
});

await t.test('a CronJob that missed more than 100 start times gets a warning, and still starts its Job', async (t) => {
  const creationTimestamp = '2026-01-01T00:00:00Z';
  const schedule = '* * * * *';
  const cronJob: Stored<CronJob> = {
    apiVersion: 'batch/v1',
    kind: 'CronJob',
    metadata: { name: 'c', uid: 'c', creationTimestamp },
    spec: { schedule, jobTemplate: {} },
  };
  for (const [minutes, reasons] of [
    [100, []],
    [101, ['TooManyMissedTimes']],
  ] as const) {
    const nowMs = Date.parse(creationTimestamp) + minutes * 60_000;
    const { events, create } = planCronJob({ cronJob, schedule: parseCronSchedule(schedule, 'UTC'), jobs: [], nowMs });
    t.same(
      events.map(({ reason }) => reason),
      reasons,
      `events after ${minutes} minutes`,
    );
    t.equal(create?.metadata.name, `c-${nowMs / 60_000}`, 'the Job is for the most recent start time');
  }
});

await t.test('after any gap, only the last run that a minute-by-minute model finds is started', async (t) => {
  const MINUTE_MS = 60_000;
  const SPAN_MINUTES = 4 * 24 * 60;
  // Each span but the first has a daylight saving change. Lord Howe's is of 30 minutes, and Santiago's skips midnight.
  const spans = Object.entries({
    'Asia/Kathmandu': '2026-12-30',
    'Europe/Berlin': '2026-03-28',
    'America/New_York': '2026-10-30',
    'Australia/Lord_Howe': '2026-04-02',
    'America/Santiago': '2026-09-04',
  }).map(([timeZone, date]) => {
    const format = new Intl.DateTimeFormat('sv', { timeZone, dateStyle: 'short', timeStyle: 'short' });
    const minutes = Array.from({ length: SPAN_MINUTES }, (_, i) => {
      const ms = Date.parse(date) + i * MINUTE_MS;
      return { ms, wall: new Date(`${format.format(ms)}Z`) };
    });
    return { timeZone, startMs: Date.parse(date), minutes, [fc.toStringMethod]: () => timeZone };
  });
  const field = (min: number, max: number, wildcardWeight: number) => {
    const value = fc.integer({ min, max });
    const range = fc.tuple(value, value, fc.constantFrom(1, 2, 5)).map(([a, b, step]) => {
      const [low, high] = [Math.min(a, b), Math.max(a, b)];
      return { text: `${low}-${high}/${step}`, has: (n: number) => low <= n && n <= high && (n - low) % step === 0 };
    });
    const list = fc
      .array(value, { minLength: 1, maxLength: 3 })
      .map((values) => ({ text: values.join(), has: (n: number) => values.includes(n) }));
    return fc.oneof({ weight: wildcardWeight, arbitrary: fc.constant({ text: '*', has: () => true }) }, range, list);
  };
  const second = fc.noBias(fc.nat(SPAN_MINUTES * 60 - 1));
  const property = fc.property(
    fc.constantFrom(...spans),
    fc.tuple(field(0, 59, 1), field(0, 23, 1), field(1, 31, 5), field(1, 12, 10), field(0, 6, 5)),
    fc.tuple(second, second),
    fc.oneof(fc.constant(undefined), second),
    ({ timeZone, startMs, minutes }, fields, gap, startingDeadlineSeconds) => {
      const [minute, hour, day, month, weekday] = fields;
      const [sinceMs, nowMs] = [startMs + Math.min(...gap) * 1000, startMs + Math.max(...gap) * 1000];
      const runs = minutes.filter(({ wall }) => {
        const days = [day.has(wall.getUTCDate()), weekday.has(wall.getUTCDay())];
        const isDay = day.text === '*' || weekday.text === '*' ? days.every(Boolean) : days.some(Boolean);
        return (
          isDay && month.has(wall.getUTCMonth() + 1) && hour.has(wall.getUTCHours()) && minute.has(wall.getUTCMinutes())
        );
      });
      const earliestMs = Math.max(sinceMs, nowMs - (startingDeadlineSeconds ?? Infinity) * 1000);
      const due = runs.findLast(({ ms }) => earliestMs < ms && ms <= nowMs);
      const next = runs.find(({ ms }) => ms > nowMs);

      const text = fields.map((each) => each.text).join(' ');
      const cronJob: Stored<CronJob> = {
        apiVersion: 'batch/v1',
        kind: 'CronJob',
        metadata: { name: 'c', uid: 'c', creationTimestamp: formatTime(sinceMs) },
        spec: {
          schedule: text,
          jobTemplate: {},
          ...(startingDeadlineSeconds !== undefined && { startingDeadlineSeconds }),
        },
      };
      const observed = { cronJob, schedule: parseCronSchedule(text, timeZone), jobs: [], nowMs };
      const { create, status, requeueAfterMs } = planCronJob(observed);
      assert.equal(create?.metadata.name, due && `c-${due.ms / MINUTE_MS}`);
      if (next !== undefined) assert.equal(requeueAfterMs, next.ms - nowMs + 100);
      assert.equal(planCronJob({ ...observed, cronJob: { ...cronJob, status } }).create, undefined);
    },
  );
  t.doesNotThrow(() => fc.assert(property, propertyRuns(200)));
});
