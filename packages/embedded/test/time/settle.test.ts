import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { configMaps, deployments, jobs, statefulSets } from '@naru/api';
import { systemClock, type Clock } from '@naru/component';
import { eventually, testEnvironment } from '@naru/testkit';
import { durationMs } from '../../src/time/cluster-time.ts';
import { inDefault, jobOf, podOf, startTimed, workloadOf } from './timed-cluster.ts';

await t.test('durations are parsed, and invalid ones are refused', async (t) => {
  const valid = { '0': 0, '250ms': 250, '1h30m': 5_400_000, '2d': 172_800_000, '0.5d1s': 43_201_000 };
  for (const [text, ms] of Object.entries(valid)) t.equal(durationMs(text), ms, text);
  t.equal(durationMs(1.6), 2);
  for (const invalid of [
    '',
    '5',
    '-1s',
    '-1d',
    '1d-1h',
    '1h1d',
    '1w',
    ' 1s',
    -1,
    Number.NaN,
    Infinity,
    null,
    undefined,
  ])
    t.throws(() => durationMs(invalid), /invalid duration/u, String(invalid));
});

await t.test('invalid options are refused', async (t) => {
  await t.rejects(startTimed(t, { time: 'fast' as 'frozen' }), /time must be "flowing" or "frozen"/u);
  await t.rejects(startTimed(t, { seed: 0.5 }), /seed must be an integer/u);
});

await t.test('settle and advance', async (t) => {
  // A timeout of this length expires only when the test calls `expire`.
  const timeout = 123_456_789;
  let expire = (): void => {};
  const after: Clock['after'] = (ms, fn) => {
    if (ms !== timeout) return systemClock.after(ms, fn);
    expire = fn;
    return () => {};
  };
  const environment = testEnvironment({ clock: { ...systemClock, after } });
  const { cluster, client, create, list } = await startTimed(t, {}, environment);

  await t.test('settle finishes a rollout and batched updates without moving time', async (t) => {
    const startMs = cluster.now();
    await create('Deployment', 'web', workloadOf({ replicas: 12 }));
    await create('Job', 'once', jobOf());
    await cluster.settle();
    t.match(await list(deployments), [{ status: { availableReplicas: 12 } }]);
    t.match(await list(jobs), [{ status: { active: 1, ready: 1 } }]);
    t.equal(cluster.now(), startMs);
  });

  await t.test('settle waits for volumes, which kubelets provision over real sockets', async (t) => {
    const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
    const volumeClaimTemplates = [{ metadata: { name: 'data' }, spec: claim }];
    await create('StatefulSet', 'db', workloadOf({ replicas: 3, volumeClaimTemplates }, podOf({}, {}, 'db')));
    await cluster.settle();
    t.match(await list(statefulSets), [{ status: { readyReplicas: 3 } }]);
  });

  await t.test('concurrent advances add up, and a refused one does not move time', async (t) => {
    const startMs = cluster.now();
    const ends = await Promise.all(
      ['1h', 500, '0'].map(async (duration) => await cluster.advance(duration).then(() => cluster.now() - startMs)),
    );
    t.same(ends, [3_600_000, 3_600_500, 3_600_500]);
    await t.rejects(cluster.advance('-1h'), /must not be negative/u);
    await t.rejects(cluster.advance('3000000d'), /beyond the year 9998/u);
    t.equal(cluster.now() - startMs, 3_600_500);
  });

  await t.test('the timeout names the object that keeps changing', slow, async (t) => {
    await create('ConfigMap', 'restless');
    const error = /did not settle within 123456789 ms.*\n {2}patch configmaps default\/restless \(/u;
    for (const wait of [
      async () => await cluster.settle({ timeout }),
      async () => await cluster.advance('1h', { timeout }),
    ]) {
      const rejected = t.rejects(wait(), error);
      for (let i = 0; i < 10; i++)
        await client.patch(configMaps, 'restless', 'merge', { data: { i: String(i) } }, inDefault);
      expire();
      await rejected;
    }
    await cluster.settle();
  });

  await t.test('a participant that never becomes idle fails at the timeout', slow, async (t) => {
    const [asked, never] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    using _ = cluster.time.attach({
      async idle() {
        asked.resolve();
        await never.promise;
      },
      nextTimer: async () => 0,
      advanceTo: async () => {},
    });
    const rejected = t.rejects(cluster.settle({ timeout }), /an attached program is not idle/u);
    await asked.promise;
    expire();
    await rejected;
  });

  await t.test('two clusters in one thread settle at the same time', slow, async (t) => {
    const other = await startTimed(t);
    await other.create('Deployment', 'web', workloadOf({ replicas: 5 }));
    await Promise.all([cluster.advance('1h'), other.cluster.advance('1h')]);
    t.match(await other.list(deployments), [{ status: { availableReplicas: 5 } }]);
  });
});

await t.test('flowing time passes by itself, also after an advance', slow, async (t) => {
  const { cluster, create, list } = await startTimed(t, { time: 'flowing' });
  await create('Job', 'long', jobOf({}, { 'runs-for': '1h' }));
  await cluster.advance('59m59.5s');
  await eventually(async () => (await list(jobs))[0]?.status?.succeeded === 1);
  t.ok(cluster.now() > Date.now() + 59 * 60_000);
});

await t.test('stopping the cluster ends an advance', slow, async (t) => {
  const { cluster, create } = await startTimed(t);
  await create('CronJob', 'often', { spec: { schedule: '* * * * *', jobTemplate: jobOf() } });
  const startMs = cluster.now();
  const advanced = Promise.withResolvers<void>();
  cluster.time.onChange(({ nowMs }) => {
    if (nowMs > startMs + 120_000) advanced.resolve();
  });
  const rejected = t.rejects(cluster.advance('1000d'), /the cluster has stopped/u);
  await advanced.promise;
  await cluster[Symbol.asyncDispose]();
  await rejected;
  await t.rejects(cluster.settle(), /the cluster has stopped/u);
});
