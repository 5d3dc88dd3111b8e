// A copy of a container node's Node, as cluster-autoscaler's kwok provider creates it, becomes a hollow node.
import type { Test } from '@naru/testkit/tap';
import { runProgram as run, type ProcessCluster } from '@naru/testkit';
import { apply, container, field, SLOWNESS } from '../container-cluster.ts';

export async function testAutoscaledNodes(t: Test, cluster: ProcessCluster): Promise<void> {
  const routesTo = async (cidr: string): Promise<string> => (await run('ip', ['route', 'show', cidr])).stdout;
  const podCIDR = await field(cluster, 'node/node-2', '.spec.podCIDR');
  const addresses: unknown = JSON.parse(await field(cluster, 'node/node-2', '.status.addresses'));
  const original = await routesTo(podCIDR);
  const metadata = { name: 'copy', annotations: { 'kwok.x-k8s.io/node': 'fake' } };
  const input = JSON.stringify({ apiVersion: 'v1', kind: 'Node', metadata, spec: { podCIDR }, status: { addresses } });
  const { stderr } = await cluster.kubectlResult(['create', '-f', '-'], { input });
  t.match(stderr, /^Warning: spec\.podCIDRs: \S+ is ignored, .* node "node-2"$/mu);
  await apply(cluster, {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'hollow' },
    spec: { nodeName: 'copy', containers: [container('main', 'sleep 1000')] },
  });
  await cluster.kubectl('wait', '--for=condition=Ready', 'node/copy', 'pod/hollow', `--timeout=${60 * SLOWNESS}s`);
  t.equal(await cluster.kubectl('get', '--raw=/api/v1/nodes/copy/proxy/healthz'), 'ok');
  t.equal(await routesTo(await field(cluster, 'node/copy', '.spec.podCIDR')), '', 'hollow pods have no route');
  t.equal(await routesTo(podCIDR), original);
  await cluster.kubectl('delete', 'pod/hollow');
  await cluster.kubectl('delete', 'node/copy');
}
