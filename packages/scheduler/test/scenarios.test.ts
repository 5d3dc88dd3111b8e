// Requeueing, preemption, volume limits and ResourceClaims against the real API server, as system:kube-scheduler.
import { resourceClaims } from '@naru/api';
import { testEnvironment } from '@naru/testkit';
import t from 'tap';
import { start } from '../src/server.ts';
import { unelected } from './cluster.ts';
import { client, server } from './control-plane.ts';
import { ScenarioCluster } from './scenario-cluster.ts';
import { scenarios } from './scenarios.ts';

const startScheduler = async () =>
  await start({ api: { server, bearerToken: 'scheduler' }, config: unelected }, testEnvironment());
await ScenarioCluster.prepare(client);

for (const [name, run] of Object.entries(scenarios))
  await t.test(name, async (t) => {
    await using cluster = new ScenarioCluster(client, startScheduler);
    await run(cluster, t);
  });

await t.test('a pod stays Pending, with an event, until its ResourceClaim is allocated', async (t) => {
  await using cluster = new ScenarioCluster(client, startScheduler);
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
