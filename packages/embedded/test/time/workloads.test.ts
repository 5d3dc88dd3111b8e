import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { cronJobs, deployments, events, findCondition, jobs, namespaces, pods } from '@naru/api';
import { SharedInformerFactory } from '@naru/client';
import { silentLogger, systemClock } from '@naru/component';
import { eventually } from '@naru/testkit';
import { inDefault, jobOf, podOf, startTimed, workloadOf } from './timed-cluster.ts';

const HOUR_MS = 3_600_000;

await t.test('a CronJob runs at each scheduled time, in order, and keeps its history limit', async (t) => {
  const { cluster, client, create, list, align } = await startTimed(t);
  const secondsOf = await align(4 * HOUR_MS);
  await using informers = new SharedInformerFactory({ client, clock: systemClock, logger: silentLogger() });
  const created: number[] = [];
  informers.informer(jobs).addHandlers({ added: (job) => created.push(secondsOf(job.metadata.creationTimestamp)) });
  informers.start(new AbortController().signal);
  const spec = { schedule: '0 */4 * * *', timeZone: 'UTC', successfulJobsHistoryLimit: 2, jobTemplate: jobOf() };
  await create('CronJob', 'periodic', { spec });

  await cluster.advance('1d1m');
  t.same(
    created,
    Array.from({ length: 6 }, (_each, i) => (i + 1) * 4 * 3600),
  );
  t.same(
    (await list(jobs)).map(({ status }) => [secondsOf(status?.startTime) / 3600, status?.succeeded]),
    [
      [20, 1],
      [24, 1],
    ],
  );
  t.equal((await list(pods)).length, 2);
  t.equal(secondsOf((await list(cronJobs))[0]?.status?.lastScheduleTime), 24 * 3600);
});

await t.test('deadlines and TTLs pass at their exact time', slow, async (t) => {
  const { cluster, client, create, list, align } = await startTimed(t);

  await t.test('a Job fails at activeDeadlineSeconds, and is deleted after ttlSecondsAfterFinished', async (t) => {
    await align();
    await create(
      'Job',
      'slow',
      jobOf({ activeDeadlineSeconds: 600, ttlSecondsAfterFinished: 60 }, { 'runs-for': '1h' }),
    );
    await cluster.advance('599s');
    t.match(await list(jobs), [{ status: { active: 1 } }]);
    await cluster.advance('1s');
    t.equal(findCondition((await list(jobs))[0]?.status?.conditions, 'Failed')?.reason, 'DeadlineExceeded');
    await cluster.advance('59s');
    t.equal((await list(jobs)).length, 1);
    await cluster.advance('1s');
    t.same([await list(jobs), await list(pods)], [[], []]);
  });

  await t.test('an Event lasts an hour, plus up to a minute for a shared lease', slow, async (t) => {
    const involvedObject = { kind: 'Pod', name: 'any', ...inDefault };
    const exists = async (): Promise<boolean> => (await list(events)).some(({ metadata }) => metadata.name === 'note');
    for (const round of ['first', 'after the first lease has expired']) {
      await create('Event', 'note', { involvedObject });
      await cluster.advance('59m59s');
      t.ok(await exists(), round);
      await cluster.advance('62s');
      t.notOk(await exists(), round);
    }
  });

  await t.test('replicas become available after minReadySeconds', async (t) => {
    await align();
    await create('Deployment', 'careful', workloadOf({ replicas: 2, minReadySeconds: 120 }));
    await cluster.advance('119s');
    t.match(await list(deployments), [{ status: { readyReplicas: 2, availableReplicas: undefined } }]);
    await cluster.advance('2s');
    t.match(await list(deployments), [{ status: { availableReplicas: 2 } }]);
    await client.delete(deployments, 'careful', inDefault);
  });

  await t.test('a rollout fails at progressDeadlineSeconds', slow, async (t) => {
    await create('Deployment', 'stuck', workloadOf({ progressDeadlineSeconds: 300 }, podOf({}, { ready: 'false' })));
    const reason = async (): Promise<string | undefined> =>
      findCondition((await list(deployments))[0]?.status?.conditions, 'Progressing')?.reason;
    await cluster.advance('299s');
    t.equal(await reason(), 'ReplicaSetUpdated');
    await cluster.advance('3s');
    t.equal(await reason(), 'ProgressDeadlineExceeded');
  });

  await t.test('CrashLoopBackOff doubles from 10 s to 5 min', async (t) => {
    const secondsOf = await align();
    await create('Pod', 'crashing', podOf({}, { 'exit-code': '1' }, 'crashing'));
    const status = async () => (await client.get(pods, 'crashing', inDefault)).status?.containerStatuses?.[0];
    await cluster.advance('20m');
    // Each run takes a second. The first restart is immediate.
    const starts = [0, 10, 20, 40, 80, 160, 300, 300].reduce((sum, backoff) => sum + 1 + backoff, 0);
    t.match(await status(), { restartCount: 8, state: { waiting: { reason: 'CrashLoopBackOff' } } });
    t.equal(secondsOf((await status())?.lastState?.terminated?.startedAt), starts);
  });
});

await t.test('with frozen time, retries happen without settle or advance', slow, async (t) => {
  const { cluster, client, create, list } = await startTimed(t);
  const frozenMs = cluster.now();
  // The ReplicaSet controller fails to create pods until the ServiceAccount exists, and no event tells it of that.
  await create('Deployment', 'web', workloadOf({}, podOf({ serviceAccountName: 'late' })));
  await eventually(async () => (await list(events)).some(({ reason }) => reason === 'FailedCreate'));
  t.equal(
    await cluster.time.advanceToNextTimer(
      { timeoutMs: 60_000, movedMs: 30_000, guessedMs: 0 },
      new AbortController().signal,
    ),
    false,
    'advanceToNextTimer ignores retry timers',
  );
  await create('ServiceAccount', 'late');
  await eventually(async () => (await list(deployments))[0]?.status?.availableReplicas === 1);

  await create('Namespace', 'doomed');
  await cluster.settle();
  await create('Pod', 'one', { ...podOf({ nodeName: 'node-1' }), metadata: { namespace: 'doomed' } });
  await client.delete(namespaces, 'doomed');
  await eventually(async () => (await list(namespaces)).every(({ metadata }) => metadata.name !== 'doomed'));
  t.equal(cluster.now(), frozenMs);
});

await t.test('with frozen time, a seed repeats the names, UIDs and nodes of pods', slow, async (t) => {
  const rollOut = async (seed: number): Promise<string[]> => {
    const { cluster, client, create, list } = await startTimed(t, { nodes: 3, seed });
    await create('Deployment', 'web', workloadOf({ replicas: 10 }));
    await cluster.settle();
    const template = { metadata: { annotations: { version: '2' } } };
    await client.patch(deployments, 'web', 'merge', { spec: { template } }, inDefault);
    await cluster.settle();
    return (await list(pods)).map(({ metadata, spec }) => `${metadata.name} ${metadata.uid} ${spec?.nodeName}`);
  };
  const first = await rollOut(1);
  t.equal(first.length, 10);
  t.match(first[0], / [\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12} /u);
  t.same(await rollOut(1), first);
  t.same(
    (await rollOut(2)).filter((pod) => first.includes(pod)),
    [],
  );
});
