// Hollow pods in a whole cluster. Time is frozen, so what follows `settle()` needed no timer.
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import {
  configMaps,
  events,
  jobs,
  persistentVolumeClaims,
  persistentVolumes,
  pods,
  secrets,
  type Container,
  type Pod,
  type PodSpec,
  type Volume,
} from '@naru/api';
import { RestClient } from '@naru/client';
import { testEnvironment } from '@naru/testkit';
import { start } from '../src/index.ts';

await using cluster = await start({ nodes: 1, time: 'frozen' }, testEnvironment());
await using client = new RestClient(cluster.api);
const namespace = 'default';
const main = { name: 'main', image: 'app:1' };

const mounting = (source: Omit<Volume, 'name'>): PodSpec => ({
  volumes: [{ name: 'v', ...source }],
  containers: [{ ...main, volumeMounts: [{ name: 'v', mountPath: '/v' }] }],
});

async function create(name: string, spec: Partial<PodSpec> = {}, annotations: Record<string, string> = {}) {
  const metadata = { name, namespace, annotations };
  await client.create(pods, { apiVersion: 'v1', kind: 'Pod', metadata, spec: { containers: [main], ...spec } });
}

async function settled(name: string) {
  await cluster.settle();
  return await client.get(pods, name, { namespace });
}

/** Deletes a pod and returns its last state. Nothing advances or settles the cluster meanwhile, as when kubectl waits. */
async function deleteAndWatch(name: string): Promise<Pod | undefined> {
  const { resourceVersion = '' } = (await client.get(pods, name, { namespace })).metadata;
  await client.delete(pods, name, { namespace });
  const fieldSelector = `metadata.name=${name}`;
  for await (const { type, object } of client.watch(pods, { namespace, resourceVersion, fieldSelector }))
    if (type === 'DELETED') return object;
  return undefined;
}

async function annotate(name: string, annotations: Record<string, string | null>) {
  await client.patch(pods, name, 'merge', { metadata: { annotations } }, { namespace });
  return await settled(name);
}

async function eventsOf(name: string): Promise<string[]> {
  const { items } = await client.list(events, { namespace, fieldSelector: `involvedObject.name=${name}` });
  return items.filter(({ source }) => source?.component === 'kubelet').map((e) => `${e.reason}: ${e.message}`);
}

const containerOf = (pod: Pod) => pod.status?.containerStatuses?.[0];
const isReady = (pod: Pod) => pod.status?.conditions?.find(({ type }) => type === 'Ready')?.status === 'True';

async function createObjects(name: string, data: Record<string, string>): Promise<void> {
  const metadata = { name, namespace };
  await client.create(configMaps, { apiVersion: 'v1', kind: 'ConfigMap', metadata, data });
  await client.create(secrets, { apiVersion: 'v1', kind: 'Secret', metadata, stringData: data });
}

t.afterEach(async () => {
  for (const { metadata } of (await client.list(pods, { namespace })).items)
    await client.delete(pods, metadata.name, { namespace });
  await cluster.settle();
});

await t.test(
  'a pod waits for the ConfigMaps, Secrets and keys that it refers to, unless they are optional',
  async (t) => {
    type Case = readonly [spec: Partial<PodSpec>, reason: string, message: string, event: string];
    const volume = (source: Omit<Volume, 'name'>, problem: string): Case => [
      mounting(source),
      'ContainerCreating',
      '',
      `FailedMount: MountVolume.SetUp failed for volume "v" : ${problem}`,
    ];
    const env = (fields: Partial<Container>, problem: string): Case => [
      { containers: [{ ...main, ...fields }] },
      'CreateContainerConfigError',
      problem,
      `Failed: Error: ${problem}`,
    ];
    const cases = (optional: boolean): Case[] => {
      const [absent, key] = [
        { name: 'absent', optional },
        { name: 'empty', key: 'k', optional },
      ];
      const item = { name: 'empty', items: [{ key: 'k', path: 'k' }], optional };
      return [
        volume({ secret: { secretName: 'absent', optional } }, 'secret "absent" not found'),
        volume({ configMap: absent }, 'configmap "absent" not found'),
        volume({ configMap: item }, 'configmap references non-existent config key: k'),
        volume({ projected: { sources: [{ configMap: absent }] } }, 'configmap "absent" not found'),
        volume({ projected: { sources: [{ secret: item }] } }, 'references non-existent secret key: k'),
        env({ envFrom: [{ secretRef: absent }] }, 'secret "absent" not found'),
        env({ envFrom: [{ configMapRef: absent }] }, 'configmap "absent" not found'),
        env({ env: [{ name: 'A', valueFrom: { secretKeyRef: key } }] }, "couldn't find key k in Secret default/empty"),
        env(
          { env: [{ name: 'A', valueFrom: { configMapKeyRef: key } }] },
          "couldn't find key k in ConfigMap default/empty",
        ),
      ];
    };
    await createObjects('empty', {});
    for (const [i, [spec]] of cases(false).entries()) await create(`required-${i}`, spec);
    for (const [i, [spec]] of cases(true).entries()) await create(`optional-${i}`, spec);
    for (const [i, [, reason, message, event]] of cases(false).entries()) {
      const pod = await settled(`required-${i}`);
      const waiting = containerOf(pod)?.state?.waiting;
      t.same(
        [pod.status?.phase, isReady(pod), waiting?.reason, waiting?.message ?? ''],
        ['Pending', false, reason, message],
      );
      t.same(await eventsOf(`required-${i}`), [event]);
      t.ok(isReady(await settled(`optional-${i}`)), `optional: ${event}`);
      t.same(await eventsOf(`optional-${i}`), []);
    }

    await createObjects('absent', {});
    await client.patch(configMaps, 'empty', 'merge', { data: { k: 'v' } }, { namespace });
    await client.patch(secrets, 'empty', 'merge', { stringData: { k: 'v' } }, { namespace });
    for (const i of cases(false).keys()) t.ok(isReady(await settled(`required-${i}`)), `case ${i} starts`);

    await client.delete(secrets, 'absent', { namespace });
    t.ok(isReady(await settled('required-0')), 'a running pod outlives its Secret');
  },
);

await t.test('a pod does not wait for volumes that no container mounts', async (t) => {
  const volumes = [
    { name: 'secret', secret: { secretName: 'never' } },
    { name: 'claim', persistentVolumeClaim: { claimName: 'never' } },
  ];
  await create('unused', { nodeName: 'node-1', volumes });
  t.equal((await settled('unused')).status?.phase, 'Running');
});

await t.test('a pod that bypasses the scheduler waits for its claim to be bound', async (t) => {
  await create('claims', {
    nodeName: 'node-1',
    ...mounting({ persistentVolumeClaim: { claimName: 'data' } }),
  });
  t.equal(containerOf(await settled('claims'))?.state?.waiting?.reason, 'ContainerCreating');
  t.match(await eventsOf('claims'), [/^FailedMount: .*error processing PVC default\/data: failed to fetch PVC/u]);
  const [size, common] = [{ storage: '1Gi' }, { accessModes: ['ReadWriteOnce'], storageClassName: '' }];
  await client.create(persistentVolumeClaims, {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name: 'data', namespace },
    spec: { ...common, resources: { requests: size } },
  });
  await cluster.advance('3s');
  t.match((await eventsOf('claims')).at(-1), /PVC is not bound$/u);
  await client.create(persistentVolumes, {
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name: 'data' },
    spec: { ...common, capacity: size, hostPath: { path: '/data' } },
  });
  await cluster.advance('3s');
  t.ok(isReady(await settled('claims')));
});

await t.test('a pod starts once its generic ephemeral volume is provisioned', async (t) => {
  const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
  await create('scratch', mounting({ ephemeral: { volumeClaimTemplate: { spec } } }));
  t.ok(isReady(await settled('scratch')));
  t.same(await eventsOf('scratch'), []);
});

await t.test('containers that a real node refuses do not start', async (t) => {
  await create('root', { securityContext: { runAsNonRoot: true, runAsUser: 0 } });
  await create('non-root', { securityContext: { runAsNonRoot: true } });
  await create('misnamed', { containers: [{ ...main, image: 'App:1' }] });
  await create('unpullable', { containers: [{ ...main, image: 'registry.invalid/app:1' }] });
  const waitingOf = async (name: string) => containerOf(await settled(name))?.state?.waiting;
  t.match(await waitingOf('root'), { reason: 'CreateContainerConfigError', message: /breaks non-root policy/u });
  t.ok(isReady(await settled('non-root')));
  t.match(await waitingOf('misnamed'), { reason: 'InvalidImageName' });
  t.match(await waitingOf('unpullable'), { reason: 'ImagePullBackOff', message: /registry\.invalid: no such host/u });
  await client.patch(pods, 'unpullable', 'strategic', { spec: { containers: [main] } }, { namespace });
  t.ok(isReady(await settled('unpullable')));
});

await t.test('an init container or a sidecar that cannot run blocks the other containers', async (t) => {
  const init = { name: 'init', image: 'app:1' };
  const envFrom = [{ secretRef: { name: 'later' } }];
  await create('sidecar', { initContainers: [{ ...init, restartPolicy: 'Always', envFrom }] });
  await create('init', { initContainers: [init], restartPolicy: 'Never' }, { 'exit.hollow.naru.dev/init': '2' });
  t.match((await settled('sidecar')).status, {
    initContainerStatuses: [{ state: { waiting: { reason: 'CreateContainerConfigError' } } }],
    containerStatuses: [{ state: { waiting: { reason: 'PodInitializing' } } }],
  });
  t.match((await settled('init')).status, {
    phase: 'Failed',
    initContainerStatuses: [{ state: { terminated: { exitCode: 2 } } }],
  });
  await createObjects('later', {});
  t.ok(isReady(await settled('sidecar')));
});

await t.test('readiness follows readiness gates and the annotation', async (t) => {
  await create('gated', { readinessGates: [{ conditionType: 'example.com/open' }] });
  t.notOk(isReady(await settled('gated')));
  for (const status of ['True', 'False', 'True']) {
    const patch = { status: { conditions: [{ type: 'example.com/open', status }] } };
    await client.patch(pods, 'gated', 'strategic', patch, { namespace, subresource: 'status' });
    t.equal(isReady(await settled('gated')), status === 'True');
  }
  t.notOk(isReady(await annotate('gated', { 'hollow.naru.dev/ready': 'false' })));
  t.ok(isReady(await annotate('gated', { 'hollow.naru.dev/ready': null })));
  t.notOk(isReady(await annotate('gated', { 'hollow.naru.dev/ready-after': '1h' })));
  t.ok(isReady(await annotate('gated', { 'hollow.naru.dev/ready-after': '0s' })));
});

await t.test('activeDeadlineSeconds fails a pod, even one that never started', async (t) => {
  await create('runs', { activeDeadlineSeconds: 20 });
  await create('waits', { activeDeadlineSeconds: 20, ...mounting({ secret: { secretName: 'never' } }) });
  await cluster.advance('18s');
  t.ok(isReady(await settled('runs')));
  await cluster.advance('2s');
  for (const name of ['runs', 'waits'])
    t.match((await settled(name)).status, { phase: 'Failed', reason: 'DeadlineExceeded' });
});

await t.test('annotations end the containers of a running pod, and invalid ones are reported', async (t) => {
  await create('done', { restartPolicy: 'Never' });
  await cluster.settle();
  for (const [name, value] of [
    ['exit.hollow.naru.dev/main', '256'],
    ['exit.hollow.naru.dev/main', '{"exitCode":1,"signal":9}'],
    ['exit.hollow.naru.dev/other', '1'],
    ['hollow.naru.dev/ready', 'no'],
  ] as const) {
    t.ok(isReady(await annotate('done', { [name]: value })));
    await annotate('done', { [name]: null });
  }
  t.equal((await eventsOf('done')).filter((each) => each.startsWith('InvalidAnnotation: ')).length, 4);
  t.equal((await annotate('done', { 'hollow.naru.dev/runs-for': '0s' })).status?.phase, 'Succeeded');
});

await t.test('a deleted pod reaches a terminal phase before it is removed', slow, async (t) => {
  await create('server');
  await create('stuck', mounting({ secret: { secretName: 'never' } }));
  await cluster.settle();
  for (const [name, phase] of Object.entries({ server: 'Succeeded', stuck: 'Failed' }))
    t.equal((await deleteAndWatch(name))?.status?.phase, phase);
});

await t.test('a deleted pod outlives the requests that kubectl sends after the deletion', slow, async (t) => {
  await create('slow');
  await cluster.settle();
  const startedMs = performance.now();
  await deleteAndWatch('slow');
  t.ok(performance.now() - startedMs >= 200);
});

await t.test('a Job replaces a deleted pod, which has failed', async (t) => {
  const template = {
    metadata: { annotations: { 'hollow.naru.dev/runs-for': '10h' } },
    spec: { restartPolicy: 'Never', containers: [main] },
  };
  const spec = { podReplacementPolicy: 'Failed', template };
  await client.create(jobs, { apiVersion: 'batch/v1', kind: 'Job', metadata: { name: 'job', namespace }, spec });
  await cluster.settle();
  const [first] = (await client.list(pods, { namespace })).items;
  await client.delete(pods, first?.metadata.name ?? '', { namespace });
  await cluster.advance('15s');
  t.match((await client.get(jobs, 'job', { namespace })).status, { failed: 1, active: 1, terminating: 0 });
  await client.delete(jobs, 'job', { namespace, body: { propagationPolicy: 'Background' } });
  await cluster.settle();
});

await t.test('a restarted kubelet adopts pods in every state without a write', slow, async (t) => {
  const crash = JSON.stringify({ exitCode: 137, reason: 'OOMKilled', message: 'no memory', restartCount: 0 });
  const initContainers = [
    { name: 'init', image: 'app:1' },
    { name: 'sidecar', image: 'app:1', restartPolicy: 'Always' },
  ];
  await create('running', { initContainers });
  await create('restarted', {}, { 'exit.hollow.naru.dev/main': crash });
  await create('looping', {}, { 'exit.hollow.naru.dev/main': '1' });
  await create('init-looping', { initContainers }, { 'exit.hollow.naru.dev/init': '1' });
  await create('failed', { initContainers, restartPolicy: 'Never' }, { 'exit.hollow.naru.dev/main': crash });
  await create('unready', {}, { 'hollow.naru.dev/ready': 'false' });
  await create('unmounted', mounting({ secret: { secretName: 'never' } }));
  await create('unmounted-host', { hostNetwork: true, ...mounting({ secret: { secretName: 'never' } }) });
  await create('unconfigured', { containers: [{ ...main, envFrom: [{ secretRef: { name: 'never' } }] }] });
  await create('held');
  await client.patch(pods, 'held', 'merge', { metadata: { finalizers: ['example.com/hold'] } }, { namespace });
  await cluster.settle();
  await client.delete(pods, 'held', { namespace });
  await cluster.advance('15s');
  t.match(containerOf(await settled('looping')), {
    restartCount: 2,
    state: { waiting: { reason: 'CrashLoopBackOff', message: /^back-off 20s/u } },
  });
  const before = (await client.list(pods, { namespace })).items;
  await cluster.stopNode('node-1');
  await cluster.startNode('node-1');
  await cluster.settle();
  t.strictSame((await client.list(pods, { namespace })).items, before);

  await create('new');
  await cluster.advance('15s');
  t.match(containerOf(await settled('looping')), {
    restartCount: 3,
    state: { waiting: { message: /^back-off 40s/u } },
  });
  const { podIP } = (await settled('new')).status ?? {};
  const others = before.filter(({ status }) => status?.phase !== 'Failed' && status?.phase !== 'Succeeded');
  t.ok(podIP !== undefined && others.every(({ status }) => status?.podIP !== podIP));
  await client.patch(pods, 'held', 'merge', { metadata: { finalizers: null } }, { namespace });
});
