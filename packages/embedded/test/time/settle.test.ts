import t from 'tap';
import { configMaps, deployments, jobs, statefulSets } from '@naru/api';
import { eventually } from '@naru/testkit';
import { durationMs } from '../../src/time/duration.ts';
import { inDefault, jobOf, podOf, startTimed, workloadOf } from './timed-cluster.ts';

await t.test('durations', async (t) => {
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
  const { cluster, client, create, list } = await startTimed(t);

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

  await t.test('the timeout names the object that keeps changing', async (t) => {
    await create('ConfigMap', 'restless');
    const stop = new AbortController();
    const writing = (async () => {
      for (let i = 0; !stop.signal.aborted; i++)
        await client.patch(configMaps, 'restless', 'merge', { data: { i: String(i) } }, inDefault);
    })();
    const error = /did not settle within 1000 ms.*\n {2}patch configmaps default\/restless \(/u;
    await t.rejects(cluster.settle({ timeout: '1s' }), error);
    await t.rejects(cluster.advance('1h', { timeout: 1000 }), error);
    stop.abort();
    await writing;
    await cluster.settle();
  });

  await t.test('a participant that never becomes idle fails at the timeout', async (t) => {
    const never = Promise.withResolvers<void>().promise;
    using _ = cluster.time.attach({
      idle: async () => await never,
      nextTimer: async () => 0,
      advanceTo: async () => {},
    });
    await t.rejects(cluster.settle({ timeout: 200 }), /an attached program is not idle/u);
  });

  await t.test('two clusters in one thread settle at the same time', async (t) => {
    const other = await startTimed(t);
    await other.create('Deployment', 'web', workloadOf({ replicas: 5 }));
    await Promise.all([cluster.advance('1h'), other.cluster.advance('1h')]);
    t.match(await other.list(deployments), [{ status: { availableReplicas: 5 } }]);
  });
});

await t.test('flowing time passes by itself, also after an advance', async (t) => {
  const { cluster, create, list } = await startTimed(t, { time: 'flowing' });
  await create('Job', 'long', jobOf({}, { 'runs-for': '1h' }));
  await cluster.advance('59m59.5s');
  await eventually(async () => (await list(jobs))[0]?.status?.succeeded === 1);
  t.ok(cluster.now() > Date.now() + 59 * 60_000);
});

await t.test('stopping the cluster ends an advance', async (t) => {
  const { cluster, create, recordStops } = await startTimed(t);
  await create('CronJob', 'often', { spec: { schedule: '* * * * *', jobTemplate: jobOf() } });
  const stops = recordStops();
  const rejected = t.rejects(cluster.advance('1000d'), /the cluster has stopped/u);
  await eventually(() => stops.length > 5);
  await cluster[Symbol.asyncDispose]();
  await rejected;
  await t.rejects(cluster.settle(), /the cluster has stopped/u);
});
