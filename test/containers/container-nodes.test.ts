// Container nodes: containerd behind CRI, each node in its own network namespace. All subjects share one cluster of two nodes, and
// each starts with an empty `default` namespace.
import t, { type Test } from '@naru/testkit/tap';
import { eventually, type ProcessCluster } from '@naru/testkit';
import { copyAndMove } from '../e2e/moved-data-dir.ts';
import { BUSYBOX_IMAGE } from './busybox-image.ts';
import { startContainerCluster } from './container-cluster.ts';
import { testApiEndpoints } from './subjects/api-endpoints.ts';
import { testAutoscaledNodes } from './subjects/autoscaled-nodes.ts';
import { testAutoscaling } from './subjects/autoscaling.ts';
import { testDevices } from './subjects/devices.ts';
import { testImages } from './subjects/images.ts';
import { testIngress } from './subjects/ingress.ts';
import { testKubeletMetrics } from './subjects/kubelet-metrics.ts';
import { testLandingExample } from './subjects/landing.ts';
import { testNetworkPolicies } from './subjects/network-policies.ts';
import { testPods } from './subjects/pods.ts';
import { testServices } from './subjects/services.ts';
import { testShutdown } from './subjects/shutdown.ts';
import { testTopology } from './subjects/topology.ts';

const subjects: Readonly<Record<string, (t: Test, cluster: ProcessCluster) => Promise<void>>> = {
  images: testImages,
  pods: testPods,
  'kubelet metrics': testKubeletMetrics,
  'dynamic resource allocation': testDevices,
  Services: testServices,
  'network topology': testTopology,
  'examples/landing.yaml': testLandingExample,
  ingress: testIngress,
  NetworkPolicies: testNetworkPolicies,
  autoscaling: testAutoscaling,
  'autoscaled nodes': testAutoscaledNodes,
  'the kubernetes Service': testApiEndpoints,
};

const cluster = await startContainerCluster(t, { flags: ['--apiservers=2', '--node-group=count=0'] });

async function emptyDefaultNamespace(): Promise<void> {
  const owners = 'hpa,deployments,replicasets,statefulsets,jobs';
  await cluster.kubectl(
    'delete',
    `${owners},ingresses,networkpolicies,services`,
    '--field-selector=metadata.name!=kubernetes',
  );
  // A controller may replace a pod before it sees that the owner is gone.
  await eventually(async () => {
    await cluster.kubectl('delete', 'pods', '--all', '--now');
    return (await cluster.kubectl('get', 'pods', '--output=name')) === '';
  });
  await cluster.kubectl('delete', 'persistentvolumeclaims', '--all');
}

for (const [name, subject] of Object.entries(subjects))
  await t.test(name, async (t) => {
    t.teardown(emptyDefaultNamespace);
    await subject(t, cluster);
  });

await t.test('naru down restores the host, and reports a busy mount', async (t) => await testShutdown(t, cluster));

await t.test('the data directory can be copied and moved', async (t) => {
  await cluster.up();
  await emptyDefaultNamespace();
  await cluster.kubectl('cordon', 'node-2');
  await copyAndMove(t, cluster, BUSYBOX_IMAGE);
});
