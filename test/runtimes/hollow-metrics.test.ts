// The usage that annotations set on hollow pods, through metrics-server to kubectl and the autoscaler.
import t from '@naru/testkit/tap';
import { eventually, ProcessCluster } from '@naru/testkit';

await using cluster = await ProcessCluster.start({
  flags: [
    '--kv=1',
    '--apiservers=1',
    '--nodes=1',
    '--runtime=hollow',
    '--extra-config=metrics-server.metric-resolution=2s',
    '--extra-config=controller-manager.horizontal-pod-autoscaler-sync-period=2s',
  ],
});

await t.test('hollow.naru.dev/cpu drives kubectl top and an autoscaler', async (t) => {
  await cluster.kubectl('create', 'deployment', 'site', '--image=site');
  const resources = { requests: { cpu: '50m' } };
  const template = {
    metadata: { annotations: { 'hollow.naru.dev/cpu': '100m' } },
    spec: { containers: [{ name: 'site', resources }] },
  };
  await cluster.kubectl('patch', 'deployment', 'site', '--patch', JSON.stringify({ spec: { template } }));
  await cluster.kubectl('rollout', 'status', 'deployment/site', '--timeout=60s');
  await cluster.kubectl('autoscale', 'deployment', 'site', '--max=3', '--cpu-percent=70');
  await eventually(
    async () => {
      const replicas = await cluster.kubectl('get', 'deployment', 'site', '-o', 'jsonpath={.spec.replicas}');
      if (replicas !== '3') throw new Error(await cluster.kubectl('describe', 'hpa', 'site'));
    },
    { deadlineMs: 120_000 },
  );
  t.match(await cluster.kubectl('top', 'pods'), /site-\S+ +100m +1Mi/u);
});
