import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { loadKubeconfig, RestClient } from '@naru/client';
import { startCluster } from '@naru/naru';
import { refusedWorkloads } from '../src/nodes/process/refused-workloads.ts';
import { describeCompose } from '../src/places/compose/compose-cluster.ts';
import { flagValue } from '../src/spec/process-spec.ts';

const podSpec = (image: string, fields: object = { command: ['true'] }): object => ({
  containers: [{ name: 'main', image, ...fields }],
});
const object = (apiVersion: string, kind: string, name: string, spec: object): object => ({
  apiVersion,
  kind,
  metadata: { name },
  spec,
});
const replicated = (kind: string, name: string, spec: object, replicas = 2): object =>
  object('apps/v1', kind, name, {
    replicas,
    selector: { matchLabels: { name } },
    template: { metadata: { labels: { name } }, spec },
  });

await t.test('each workload with a refused command is listed once, also if it has no pods', slow, async (t) => {
  await using cluster = await startCluster();
  const template = { spec: { ...podSpec('alpine'), restartPolicy: 'Never' } };
  const hooked = podSpec('naru.dev/hello:1', { lifecycle: { preStop: { exec: { command: ['true'] } } } });
  const initContainers = [{ name: 'init', image: 'alpine', command: ['true'] }];
  for (const each of [
    replicated('Deployment', 'web', podSpec('busybox:1')),
    replicated('Deployment', 'fixed', podSpec('busybox:1'), 0),
    replicated('StatefulSet', 'db', { ...podSpec('host'), initContainers }, 0),
    object('batch/v1', 'CronJob', 'yearly', {
      schedule: '0 0 1 1 *',
      suspend: true,
      jobTemplate: { spec: { template } },
    }),
    object('v1', 'Pod', 'hooked', hooked),
    object('v1', 'Pod', 'allowed', podSpec('host')),
    object('v1', 'Pod', 'without-command', podSpec('nginx', {})),
  ])
    await cluster.apply(JSON.stringify(each));
  await cluster.settle();
  await cluster.apply(JSON.stringify(replicated('Deployment', 'fixed', podSpec('host'), 0)));
  await cluster.settle();
  await using client = new RestClient(await loadKubeconfig(cluster.kubeconfigPath));
  t.same(await refusedWorkloads(client, []), [
    'default: cronjob/yearly (alpine)',
    'default: deployment/web (busybox:1)',
    'default: pod/hooked (naru.dev/hello:1)',
    'default: statefulset/db (alpine)',
  ]);
  t.same(await refusedWorkloads(client, ['alpine', 'naru.dev/hello']), ['default: deployment/web (busybox:1)']);
  t.same(await refusedWorkloads(client, ['*']), []);
});

await t.test("NARU_HOST_IMAGES reaches the kubelets of Compose's process nodes", (t) => {
  const env = { NARU_HOST_IMAGES: 'busybox alpine:3' };
  const { processes } = describeCompose({ dataDir: '/naru', nodes: 'processes', address: '127.0.0.1', env });
  t.same(
    processes.filter(({ role }) => role === 'kubelet').map(({ args }) => flagValue(args, 'host-images')),
    ['busybox,alpine:3', 'busybox,alpine:3'],
  );
  t.end();
});
