import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import {
  apiServices,
  deployments,
  findCondition,
  formatMicroTime,
  horizontalPodAutoscalers,
  jobs,
  leases,
  nodes,
  pods,
  resourceQuotas,
} from '@naru/api';
import { eventually, selfSignedCertificate } from '@naru/testkit';
import { inDefault, podOf, startTimed, workloadOf } from './timed-cluster.ts';

await t.test('a long advance does not delay periodic work that has something to do', slow, async (t) => {
  const { cluster, client, create, align } = await startTimed(t);
  t.beforeEach(async () => await cluster.advance('10m'));
  const scaleTargetRef = { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web' };
  const autoscaler = async () => await client.get(horizontalPodAutoscalers, 'web', inDefault);

  await t.test('a kubelet makes new capacity allocatable before the deadline of a Job', async (t) => {
    const device = { 'example.com/gpu': '1' };
    await client.patch(nodes, 'node-1', 'merge', { status: { capacity: device } }, { subresource: 'status' });
    const containers = [{ name: 'main', image: 'app', resources: { limits: device } }];
    const template = podOf({ restartPolicy: 'Never', containers }, {}, 'job');
    await create('Job', 'train', { spec: { template, activeDeadlineSeconds: 600 } });
    await cluster.advance('1h');
    t.equal((await client.get(jobs, 'train', inDefault)).status?.conditions?.at(-1)?.type, 'Complete');
  });

  await t.test('an autoscaler restores its minimum', async (t) => {
    await create('Deployment', 'web', workloadOf({ replicas: 2 }));
    await create('HorizontalPodAutoscaler', 'web', { spec: { scaleTargetRef, minReplicas: 2, maxReplicas: 4 } });
    await cluster.advance('1m');
    const secondsOf = await align();
    await client.patch(deployments, 'web', 'merge', { spec: { replicas: 1 } }, inDefault);
    await cluster.advance('1h');
    const scaledAt = secondsOf((await autoscaler()).status?.lastScaleTime);
    t.ok(scaledAt <= 15, `after ${scaledAt} s`);
  });

  await t.test('a quota stops counting a pod that outlasts its grace period', async (t) => {
    await create('Namespace', 'limited');
    await create('ResourceQuota', 'pods', { metadata: { namespace: 'limited' }, spec: { hard: { pods: '1' } } });
    await cluster.settle();
    const spec = { nodeName: 'node-1', terminationGracePeriodSeconds: 600 };
    await cluster.stopNode('node-1');
    await create('Pod', 'stuck', { ...podOf(spec), metadata: { namespace: 'limited' } });
    await client.delete(pods, 'stuck', { namespace: 'limited' });
    const secondsOf = await align();
    await cluster.advance('1h');
    const { metadata, status } = await client.get(resourceQuotas, 'pods', { namespace: 'limited' });
    t.same(status?.used, { pods: '0' });
    const updatedAt = Math.max(...(metadata.managedFields ?? []).map(({ time }) => secondsOf(time)));
    t.ok(updatedAt >= 1199 && updatedAt <= 1500, `after ${updatedAt} s`);
    await cluster.startNode('node-1');
  });

  await t.test('the scheduler retries an unschedulable pod after a change that did not requeue it', async (t) => {
    await create('Pod', 'picky', podOf({ nodeSelector: { missing: 'label' } }, {}, 'picky'));
    await cluster.advance('10m');
    const secondsOf = await align();
    await client.patch(nodes, 'node-1', 'merge', { spec: { unschedulable: true } });
    await cluster.advance('1h');
    const { metadata, status } = await client.get(pods, 'picky', inDefault);
    t.match(findCondition(status?.conditions, 'PodScheduled')?.message, /were unschedulable/u);
    const updatedAt = Math.max(...(metadata.managedFields ?? []).map(({ time }) => secondsOf(time)));
    t.ok(updatedAt <= 330, `after ${updatedAt} s`);
    await client.patch(nodes, 'node-1', 'merge', { spec: { unschedulable: false } });
    await client.delete(pods, 'picky', inDefault);
  });

  await t.test('the node monitor notices when a test stops renewing the Lease of its own Node', async (t) => {
    const inLeases = { namespace: 'kube-node-lease' };
    await create('Node', 'own', { status: { conditions: [{ type: 'Ready', status: 'True' }] } });
    await create('Lease', 'own', { metadata: inLeases });
    for (let round = 0; round < 6; round++) {
      await cluster.advance('30s');
      await client.patch(leases, 'own', 'merge', { spec: { renewTime: formatMicroTime(cluster.now()) } }, inLeases);
    }
    const secondsOf = await align();
    await cluster.advance('1h');
    const { status } = await client.get(nodes, 'own');
    const unknownAt = secondsOf(findCondition(status?.conditions, 'Ready')?.lastTransitionTime);
    t.ok(unknownAt >= 30 && unknownAt <= 55, `Unknown after ${unknownAt} s`);
    await client.delete(nodes, 'own');
  });

  await t.test('an autoscaler sees the first value of a metric, although no object has changed', async (t) => {
    const items: object[] = [];
    const { cert, key } = await selfSignedCertificate('metrics');
    const server = createServer({ cert, key }, (_request, response) => {
      response.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify({ resources: [], items }));
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    t.teardown(() => server.close().closeAllConnections());
    const [group, version] = ['external.metrics.k8s.io', 'v1beta1'];
    const service = { name: 'metrics', ...inDefault, port: (server.address() as AddressInfo).port };
    await create('Service', 'metrics', { spec: { type: 'ExternalName', externalName: '127.0.0.1' } });
    await create('APIService', `${version}.${group}`, {
      spec: { group, version, service, insecureSkipTLSVerify: true, groupPriorityMinimum: 100, versionPriority: 100 },
    });
    await eventually(async () => {
      const { status } = await client.get(apiServices, `${version}.${group}`);
      return findCondition(status?.conditions, 'Available')?.status === 'True';
    });
    const external = { metric: { name: 'queue' }, target: { type: 'AverageValue', averageValue: '1' } };
    const spec = { metrics: [{ type: 'External', external }] };
    await client.patch(horizontalPodAutoscalers, 'web', 'merge', { spec }, inDefault);
    await cluster.advance('1m');
    const secondsOf = await align();
    items.push({ value: '4' });
    await cluster.advance('2m');
    const { status } = await autoscaler();
    t.equal(status?.desiredReplicas, 4);
    t.ok(secondsOf(status?.lastScaleTime) <= 15, `after ${secondsOf(status?.lastScaleTime)} s`);
  });
});
