// The whole scheduler against an in-process API server, on a virtual clock: binding, failures, preemption and leader election.
import { leases, pods, type Pod, type Stored } from '@naru/api';
import { EventRecorder } from '@naru/client';
import { silentLogger } from '@naru/component';
import { settle } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { defaultConfig } from '../src/config/config.ts';
import { PodStatusWriter } from '../src/pod-status-writer.ts';
import { newCluster } from './cluster.ts';

const { podInitialBackoffMs, podMaxBackoffMs, leaderElection } = defaultConfig();

await t.test('existing and new pods are bound, each with an event', async (t) => {
  await using cluster = newCluster();
  await cluster.createNode({ name: 'a' });
  await cluster.createPod({ name: 'waiting' });
  await cluster.createPod({ name: 'foreign', spec: { schedulerName: 'other' } });
  await cluster.scheduler();
  await settle();
  t.equal(await cluster.nodeOf('waiting'), 'a');
  await cluster.createPod({ name: 'coming' });
  await settle();
  t.equal(await cluster.nodeOf('coming'), 'a');
  t.same((await cluster.messages('Scheduled')).toSorted(), [
    'Successfully assigned default/coming to a',
    'Successfully assigned default/waiting to a',
  ]);
  t.equal(await cluster.nodeOf('foreign'), undefined);
});

await t.test('a burst does not overcommit a node, and the remaining pods are marked unschedulable', async (t) => {
  await using cluster = newCluster();
  for (const name of ['a', 'b']) await cluster.createNode({ name, allocatable: { cpu: '1' } });
  await cluster.scheduler();
  await settle();
  const names = Array.from({ length: 24 }, (_, i) => `p${i}`);
  await Promise.all(names.map(async (name) => await cluster.createPod({ name, requests: { cpu: '100m' } })));
  await cluster.clock.advance(podMaxBackoffMs);
  t.equal(cluster.bindings.length, 20);
  t.equal(cluster.bindings.filter(({ node }) => node === 'a').length, 10);
  const left = names.filter((name) => !cluster.bindings.some(({ pod }) => pod === name));
  t.equal(left.length, 4);
  const message =
    '0/2 nodes are available: 2 Insufficient cpu. preemption: 0/2 nodes are available: 2 No preemption victims found for incoming pod.';
  for (const name of left)
    t.match((await cluster.pod(name)).status?.conditions, [
      { type: 'PodScheduled', status: 'False', reason: 'Unschedulable', message },
    ]);
  t.same(await cluster.messages('FailedScheduling'), [message, message, message, message]);
});

await t.test('an unschedulable pod is bound when a pod is deleted or a node is added', async (t) => {
  await using cluster = newCluster();
  await cluster.createNode({ name: 'small', allocatable: { cpu: '1' } });
  await cluster.scheduler();
  await cluster.createPod({ name: 'first', requests: { cpu: '1' } });
  await settle();
  await cluster.createPod({ name: 'second', requests: { cpu: '1' } });
  await cluster.createPod({ name: 'big', requests: { cpu: '3' } });
  await settle();
  t.equal((await cluster.messages('FailedScheduling')).length, 2);
  await cluster.client.delete(pods, 'first', { namespace: 'default' });
  await cluster.clock.advance(podMaxBackoffMs);
  t.equal(await cluster.nodeOf('second'), 'small');
  await cluster.createNode({ name: 'large' });
  await cluster.clock.advance(podMaxBackoffMs);
  t.equal(await cluster.nodeOf('big'), 'large');
});

await t.test('a failed binding is retried, unless another scheduler has bound the pod', async (t) => {
  await using cluster = newCluster();
  await cluster.createNode({ name: 'a', allocatable: { cpu: '1' } });
  let refused = 0;
  cluster.onBinding = (request, response) => {
    if (request.path.includes('/unlucky/') && refused++ < 2) {
      response.writeHead(500, { 'content-type': 'application/json' });
      response.end(
        '{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"InternalError","code":500,"message":"no"}',
      );
      return true;
    }
    if (!request.path.includes('/taken/')) return false;
    refused++;
    void cluster.client
      .patch(pods, 'taken', 'merge', { spec: { nodeName: 'other' } }, { namespace: 'default' })
      .then(() => {
        response.writeHead(409, { 'content-type': 'application/json' });
        response.end(
          '{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"Conflict","code":409,"message":"pod taken is already assigned to node \\"other\\""}',
        );
      });
    return true;
  };
  await cluster.scheduler();
  await cluster.createPod({ name: 'unlucky', requests: { cpu: '1' } });
  await cluster.clock.advance(podMaxBackoffMs);
  t.equal(await cluster.nodeOf('unlucky'), 'a');
  t.equal(refused, 3);
  t.equal(cluster.bindings.length, 1);
  await cluster.client.delete(pods, 'unlucky', { namespace: 'default' });
  await cluster.createPod({ name: 'taken', requests: { cpu: '1' } });
  await cluster.clock.advance(podMaxBackoffMs);
  t.equal(await cluster.nodeOf('taken'), 'other');
  await cluster.createPod({ name: 'next', requests: { cpu: '1' } });
  await settle();
  t.equal(await cluster.nodeOf('next'), 'a', 'the assumed pod is forgotten');
  t.equal(refused, 4, 'the conflict is not retried');
});

await t.test('a pod with a higher priority preempts another and is bound to its node', async (t) => {
  await using cluster = newCluster();
  await cluster.createNode({ name: 'a', allocatable: { cpu: '1' } });
  await cluster.scheduler();
  await cluster.createPod({ name: 'low', priority: 1, requests: { cpu: '1' } });
  await settle();
  await cluster.createPod({ name: 'high', priority: 100, requests: { cpu: '1' } });
  await cluster.clock.advance(podInitialBackoffMs);
  t.equal(await cluster.nodeOf('high'), 'a');
  await t.rejects(cluster.pod('low'), { code: 404 });
  t.match(await cluster.messages('Preempted'), [/^Preempted by pod \S+ on node a$/u]);
});

await t.test('only the leader schedules, and the other scheduler takes over when it stops', async (t) => {
  await using cluster = newCluster();
  await cluster.createNode({ name: 'a' });
  const first = await cluster.scheduler(defaultConfig());
  await cluster.createPod({ name: 'one' });
  await settle();
  await cluster.scheduler(defaultConfig());
  await cluster.createPod({ name: 'two' });
  await settle();
  await first[Symbol.asyncDispose]();
  await cluster.createPod({ name: 'three' });
  await cluster.clock.advance(2 * leaderElection.retryPeriodMs);
  t.same(
    cluster.bindings.map(({ pod }) => pod),
    ['one', 'two', 'three'],
    'each was bound once',
  );
});

await t.test('a scheduler that loses its Lease stops scheduling, and resumes under the same identity', async (t) => {
  await using cluster = newCluster();
  await cluster.createNode({ name: 'a' });
  const { failed } = await cluster.scheduler(defaultConfig());
  let end = '';
  failed?.catch((error: unknown) => (end = String(error)));
  await settle();
  const holder = async (): Promise<unknown> =>
    (await cluster.client.get(leases, 'kube-scheduler', { namespace: 'kube-system' })).spec?.holderIdentity;
  const before = await holder();
  const { reactor } = cluster.server;
  cluster.server.reactor = (request, response) =>
    request.path.includes('/leases')
      ? response.writeHead(500).end('{}').writableEnded
      : reactor?.(request, response) === true;
  await cluster.clock.advance(2 * leaderElection.leaseDurationMs);
  await cluster.createPod({ name: 'p' });
  await settle();
  t.equal(await cluster.nodeOf('p'), undefined);
  cluster.server.reactor = reactor;
  await cluster.clock.advance(2 * leaderElection.retryPeriodMs);
  t.equal(await cluster.nodeOf('p'), 'a');
  t.equal(await holder(), before);
  t.equal(end, '');
});

await t.test(
  'PodScheduled=False is written after a concurrent update, but not after a concurrent binding',
  async (t) => {
    await using cluster = newCluster();
    const { client, clock } = cluster;
    const stale = [await cluster.createPod({ name: 'bound' }), await cluster.createPod({ name: 'updated' })];
    await cluster.bind('bound', 'a');
    await client.patch(pods, 'updated', 'merge', { metadata: { labels: { a: 'b' } } }, { namespace: 'default' });
    const logger = silentLogger();
    await using recorder = new EventRecorder({ client, component: 'test', clock, logger });
    await using writer = new PodStatusWriter({ client, recorder, clock, logger, onEvictionFailed: () => undefined });
    for (const pod of stale) writer.setUnscheduled(pod as Stored<Pod>, { reason: 'Unschedulable', message: 'full' });
    await settle();
    t.equal((await cluster.pod('bound')).status?.conditions, undefined);
    t.match((await cluster.pod('updated')).status?.conditions, [{ message: 'full' }]);
  },
);
