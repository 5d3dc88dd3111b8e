import { parseCronSchedule, type CronJob, type Stored } from '@naru/api';
import t from '@naru/testkit/tap';
import { planCronJob } from '../../src/cronjob/plan.ts';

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
