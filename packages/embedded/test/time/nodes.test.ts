import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { deployments, events, findCondition, namespaces, nodes, pods } from '@naru/api';
import { inDefault, podOf, startTimed, workloadOf } from './timed-cluster.ts';

await t.test('a failed node becomes NotReady and loses its pods on time, within one long advance', async (t) => {
  const { cluster, client, create, list, align, recordStops } = await startTimed(t, { nodes: 2 });
  await create('Deployment', 'web', workloadOf({ replicas: 4 }));
  await cluster.advance('1h');
  const secondsOf = await align();
  await cluster.stopNode('node-2');
  const stops = recordStops();
  await cluster.advance('1d');
  t.ok(stops.length < 80, `a day with a node down takes ${stops.length} stops`);

  const { spec, status } = await client.get(nodes, 'node-2');
  const ready = findCondition(status?.conditions, 'Ready');
  const notReadyAt = secondsOf(ready?.lastTransitionTime);
  t.equal(ready?.status, 'Unknown');
  t.ok(notReadyAt >= 30 && notReadyAt <= 55, `NotReady after ${notReadyAt} s`);
  const taintedAt = secondsOf(spec?.taints?.find(({ effect }) => effect === 'NoExecute')?.timeAdded);
  t.ok(taintedAt >= notReadyAt && taintedAt <= notReadyAt + 5, `tainted after ${taintedAt} s`);
  const all = await list(pods);
  const evicted = all.filter((pod) => pod.spec?.nodeName === 'node-2');
  t.same(
    evicted.map((pod) => secondsOf(findCondition(pod.status?.conditions, 'DisruptionTarget')?.lastTransitionTime)),
    [taintedAt + 300, taintedAt + 300],
  );
  t.equal(all.filter(({ metadata }) => secondsOf(metadata.creationTimestamp) === taintedAt + 300).length, 2);
  t.match(await list(deployments), [{ status: { availableReplicas: 4 } }]);

  await cluster.startNode('node-2');
  await cluster.settle();
  const recovered = await client.get(nodes, 'node-2');
  t.equal(findCondition(recovered.status?.conditions, 'Ready')?.status, 'True');
  t.same(recovered.spec?.taints ?? [], []);
  t.equal((await list(pods)).length, 4, 'the kubelet has removed the evicted pods');
});

await t.test('a kubelet records an event only when it changes the Ready condition', slow, async (t) => {
  const { cluster, list } = await startTimed(t);
  const recorded = async (): Promise<Record<string, number>> => {
    await cluster.settle();
    const own = (await list(events)).filter(({ source }) => source?.component === 'kubelet');
    const countOf = (wanted: string): number =>
      own.filter(({ reason }) => reason === wanted).reduce((sum, { count = 1 }) => sum + count, 0);
    return { ready: countOf('NodeReady'), notReady: countOf('NodeNotReady') };
  };
  const { ready = 0, notReady } = await recorded();
  t.equal(notReady, 0, 'a new node has never been Ready');
  await cluster.stopNode('node-1');
  await cluster.advance('2m');
  await cluster.startNode('node-1');
  t.equal((await recorded())['ready'], ready + 1);
});

await t.test('nodes that start together report an unchanged status at different times', slow, async (t) => {
  const { cluster, list } = await startTimed(t, { nodes: 8 });
  const reports = new Map<string, Set<number>>();
  for (let minute = 0; minute <= 14; minute++) {
    for (const { metadata, status } of await list(nodes)) {
      const reportedAt = Date.parse(status?.conditions?.[0]?.lastHeartbeatTime ?? '') / 60_000;
      reports.set(metadata.name, (reports.get(metadata.name) ?? new Set<number>()).add(reportedAt));
    }
    // A report that falls due is written at the end of the advance.
    await cluster.advance('61s');
  }
  const firstPeriods = [...reports.values()].map(([a = 0, b = 0]) => Math.round(b - a));
  const secondPeriods = [...reports.values()].map(([, b = 0, c = 0]) => Math.round(c - b));
  t.ok(Math.min(...firstPeriods) >= 3 && Math.max(...firstPeriods) <= 8, 'within half a period', { firstPeriods });
  t.ok(new Set(firstPeriods).size > 2, 'spread out', { firstPeriods });
  t.strictSame([...new Set(secondPeriods)], [5], 'and then every five minutes');
});

await t.test('monitors run on time for objects that no kubelet serves', slow, async (t) => {
  const { cluster, client, create, list, align } = await startTimed(t);
  await cluster.advance('1h');
  const secondsOf = await align();
  await create('Node', 'silent');
  await cluster.advance('1h');
  const { status } = await client.get(nodes, 'silent');
  const unknownAt = secondsOf(findCondition(status?.conditions, 'Ready')?.lastTransitionTime);
  t.ok(unknownAt >= 60 && unknownAt <= 65, `Unknown after ${unknownAt} s`);

  await create('Pod', 'orphan', podOf({ nodeName: 'missing' }));
  await cluster.advance('90s');
  t.same(await list(pods), [], 'the pod garbage collector has waited out its quarantine');
});

for (const time of ['frozen', 'flowing'] as const)
  await t.test(`nodes stay Ready and keep their pods across long advances, with ${time} time`, slow, async (t) => {
    const { cluster, create, list } = await startTimed(t, { nodes: 3, time });
    await create('Deployment', 'web', workloadOf({ replicas: 6 }));
    await cluster.settle();
    const state = async (): Promise<unknown> => [
      (await list(nodes)).map(({ status }) => findCondition(status?.conditions, 'Ready')?.lastTransitionTime),
      (await list(pods)).map(({ metadata }) => [metadata.uid, metadata.resourceVersion]),
    ];
    const before = await state();
    for (const duration of ['39s', '41s', '51s', '6m', '3h', '400d']) {
      await Promise.all([cluster.advance(duration), cluster.settle()]);
      t.same(await state(), before, duration);
      const reported = (await list(events)).filter(({ source }) => source?.component === 'node-controller');
      t.notOk(reported.some(({ reason }) => reason === 'NodeNotReady'));
    }
  });

// If this fails, a timer repeats in an idle cluster. Give it the kind `periodic`, or replace it with an event.
await t.test(
  'advancing an idle cluster by a day takes a single stop, with any kind of waiting workload',
  slow,
  async (t) => {
    const { cluster, client, create, recordStops } = await startTimed(t, { nodes: 2 });
    const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
    const projected = { sources: [{ serviceAccountToken: { path: 'token', expirationSeconds: 600 } }] };
    const probed = {
      name: 'main',
      image: 'app',
      livenessProbe: { tcpSocket: { port: 80 } },
      volumeMounts: [{ name: 'token', mountPath: '/token' }],
    };
    const unset = { name: 'main', image: 'app', envFrom: [{ secretRef: { name: 'missing' } }] };
    const web = podOf({ containers: [probed], volumes: [{ name: 'token', projected }] });
    await create('Deployment', 'web', workloadOf({ replicas: 10 }, web));
    await create('DaemonSet', 'agent', workloadOf({}, podOf({}, {}, 'agent')));
    await create('StatefulSet', 'db', workloadOf({ serviceName: 'db' }, podOf({}, {}, 'db')));
    await create('Service', 'web', { spec: { type: 'LoadBalancer', selector: { app: 'app' }, ports: [{ port: 80 }] } });
    await create('PodDisruptionBudget', 'web', {
      spec: { minAvailable: 1, selector: { matchLabels: { app: 'app' } } },
    });
    const scaleTargetRef = { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web' };
    await create('HorizontalPodAutoscaler', 'web', { spec: { scaleTargetRef, maxReplicas: 20 } });
    await create('ResourceQuota', 'pods', { spec: { hard: { pods: '100' } } });
    await cluster.settle();
    await create('PersistentVolumeClaim', 'unbound', { spec: { ...claim, storageClassName: 'missing' } });
    await create('Pod', 'unschedulable', podOf({ nodeSelector: { missing: 'label' } }, {}, 'other'));
    await create(
      'Pod',
      'no-volume',
      podOf(
        {
          containers: [{ name: 'main', image: 'app', volumeMounts: [{ name: 'v', mountPath: '/v' }] }],
          volumes: [{ name: 'v', secret: { secretName: 'missing' } }],
        },
        {},
        'other',
      ),
    );
    await create('Pod', 'no-variables', podOf({ containers: [unset] }, {}, 'other'));
    await create('Namespace', 'stuck');
    await create('ConfigMap', 'held', { metadata: { namespace: 'stuck', finalizers: ['example.com/hold'] } });
    await client.delete(namespaces, 'stuck');
    await cluster.advance('3h');

    const stops = recordStops();
    await cluster.advance('1d');
    t.same(stops, [cluster.now()]);
    t.equal((await client.get(deployments, 'web', inDefault)).status?.availableReplicas, 10);
  },
);
