// Requeueing, preemption, volume limits and ResourceClaims against the real API server, as system:kube-scheduler.
import assert from 'node:assert/strict';
import { resourceClaims } from '@naru/api';
import { RestClient } from '@naru/client';
import { testEnvironment } from '@naru/testkit';
import t from 'tap';
import { startComponents } from '../../packages/embedded/src/cluster-components.ts';
import { OperationQueue } from '../../packages/embedded/src/operation-queue.ts';
import { ClusterTime } from '../../packages/embedded/src/time/cluster-time.ts';
import { ScenarioCluster, type Wait } from '../../packages/scheduler/test/scenario-cluster.ts';
import { scenarios } from '../../packages/scheduler/test/scenarios.ts';

// The parts of an embedded cluster, because each scenario creates its objects before the scheduler starts.
const environment = testEnvironment();
using time = new ClusterTime({ time: 'frozen', seed: 1 }, environment, new OperationQueue());
await using components = await startComponents({ nodes: 0, controllers: [], time }, environment);
await using client = new RestClient(components.api);
await time.start(() => false);
await components.scheduler.stop();
await ScenarioCluster.prepare(client);

async function startScheduler(): Promise<AsyncDisposable> {
  await components.scheduler.start();
  return { [Symbol.asyncDispose]: async () => await components.scheduler.stop() };
}

/** Checks once, after twice the longest backoff: a preemptor backs off both before and after the eviction. */
const wait: Wait = async <T>(check: () => Promise<T>) => {
  await time.advance('20s');
  const value = await check();
  assert.notEqual(value, false);
  return value as Exclude<T, false>;
};

for (const [name, run] of Object.entries(scenarios))
  await t.test(name, async (t) => {
    await using cluster = new ScenarioCluster(client, startScheduler, wait);
    await run(cluster, t);
  });

await t.test('a pod stays Pending, with an event, until its ResourceClaim is allocated', async (t) => {
  await using cluster = new ScenarioCluster(client, startScheduler, wait);
  await cluster.addNode({ name: 'a', allocatable: { cpu: '64' } });
  await cluster.addNode({ name: 'b' });
  await cluster.addPod('named', { spec: { resourceClaims: [{ name: 'g', resourceClaimName: 'gpu' }] } });
  await cluster.addPod('templated', { spec: { resourceClaims: [{ name: 'g', resourceClaimTemplateName: 'gpu' }] } });
  await cluster.startScheduler();
  t.match(await cluster.failureEvent('named'), '0/2 nodes are available: could not find ResourceClaim "default/gpu".');
  t.match(await cluster.failureEvent('templated'), 'pod "default/templated": ResourceClaim not created yet');
  const requests = [{ name: 'gpu', exactly: { deviceClassName: 'gpu' } }];
  await cluster.create(resourceClaims, 'gpu', { spec: { devices: { requests } } });
  await cluster.until('named', ({ status }) => status?.conditions?.[0]?.message?.includes('is not allocated') ?? false);
  const allocation = {
    devices: { results: [{ request: 'gpu', driver: 'd.example.com', pool: 'b', device: 'gpu-0' }] },
    nodeSelector: { nodeSelectorTerms: [{ matchFields: [{ key: 'metadata.name', operator: 'In', values: ['b'] }] }] },
  };
  await cluster.patch(resourceClaims, 'gpu', { status: { allocation } }, 'status');
  t.equal(await cluster.nodeOf('named'), 'b');
  t.equal((await cluster.pod('templated')).spec?.nodeName, undefined);
});
