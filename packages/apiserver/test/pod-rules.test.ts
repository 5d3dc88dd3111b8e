/** Pod validation through the API: rules across fields, status updates, features of 1.36, and pods that were stored earlier. */
import { setPodSpecDefaults, type Pod } from '@naru/api';
import t, { containing } from '@naru/testkit/tap';
import { ApiFixture, etcdClientOf, startVirtualStore, type Answer } from './api-fixture.ts';
import { podCases, podUpdateCases } from './strategies/pod-cases-data.ts';

await using store = await startVirtualStore();
await using api = await ApiFixture.start(store);

const pods = '/api/v1/namespaces/default/pods';
const container = { name: 'c', image: 'i:1' };
const podOf = ({ text }: Answer): Pod => JSON.parse(text) as Pod;

const create = async (name: string, spec: object, metadata: object = {}, query = ''): Promise<Answer> =>
  await api.request('POST', pods + query, {
    body: { metadata: { name, ...metadata }, spec: { containers: [container], ...spec } },
  });

const patch = async (path: string, body: object): Promise<Answer> =>
  await api.request('PATCH', `${pods}/${path}`, { type: 'application/merge-patch+json', body });

/** The field of the first validation error; undefined if the write succeeded. */
function errorOf({ status, text }: Answer): string | undefined {
  if (status < 300) return undefined;
  return (JSON.parse(text) as { details?: { causes?: { field: string }[] } }).details?.causes?.[0]?.field ?? text;
}

await t.test('a new pod is checked against the rules that span several fields', async (t) => {
  for (const { name, spec, metadata, error } of podCases)
    t.equal(errorOf(await create('x', spec, metadata, '?dryRun=All')), error, name);
});

await t.test('updates of a pod and its subresources are checked', async (t) => {
  for (const [i, each] of podUpdateCases.entries()) {
    const name = `update-${i}`;
    t.equal(errorOf(await create(name, each.spec)), undefined);
    if (each.status !== undefined) t.equal(errorOf(await patch(`${name}/status`, { status: each.status })), undefined);
    const path = each.subresource === '' ? name : `${name}/${each.subresource}`;
    t.equal(errorOf(await patch(path, each.patch)), each.error, each.name);
  }
});

await t.test('label keys are merged into the selectors once, when the pod is created', async (t) => {
  const term = { topologyKey: 'zone', labelSelector: {}, matchLabelKeys: ['hash', 'absent'] };
  const spec = {
    affinity: {
      podAffinity: {
        preferredDuringSchedulingIgnoredDuringExecution: [
          { weight: 1, podAffinityTerm: { ...term, mismatchLabelKeys: ['tenant'] } },
        ],
      },
    },
    topologySpreadConstraints: [{ ...term, maxSkew: 1, whenUnsatisfiable: 'DoNotSchedule' }],
  };
  await create('keys', spec, { labels: { hash: '1', tenant: 'a' } });
  const stored = podOf(await patch('keys', { metadata: { labels: { hash: '2' } } })).spec;
  const hash = { key: 'hash', operator: 'In', values: ['1'] };
  t.same(stored?.topologySpreadConstraints?.[0]?.labelSelector, { matchExpressions: [hash] });
  t.same(
    stored?.affinity?.podAffinity?.preferredDuringSchedulingIgnoredDuringExecution?.[0]?.podAffinityTerm.labelSelector,
    {
      matchExpressions: [hash, { key: 'tenant', operator: 'NotIn', values: ['a'] }],
    },
  );
});

await t.test(
  'a pod with a RestartAllContainers rule is created, and its finished containers may run again',
  async (t) => {
    const rule = { action: 'RestartAllContainers', exitCodes: { operator: 'In', values: [42] } };
    const containers = [container, { ...container, name: 'd', restartPolicy: 'Never', restartPolicyRules: [rule] }];
    t.equal(errorOf(await create('restart-all', { restartPolicy: 'Never', containers })), undefined);
    for (const state of [{ terminated: { exitCode: 0 } }, { running: {} }])
      t.equal(
        errorOf(await patch('restart-all/status', { status: { containerStatuses: [{ name: 'c', state }] } })),
        undefined,
      );
  },
);

await t.test('a bound pod cannot be nominated for a node', async (t) => {
  await create('bound', { nodeName: 'n' });
  t.equal(errorOf(await patch('bound/status', { status: { nominatedNodeName: 'm' } })), 'status.nominatedNodeName');
});

await t.test('pod-level resources and init containers can be resized', async (t) => {
  const init = (cpu: string): object[] => [{ ...container, name: 'i', resources: { requests: { cpu } } }];
  await create('resized', { initContainers: init('1'), resources: { requests: { cpu: '2' }, limits: { cpu: '4' } } });
  const resize = async (spec: object): Promise<string | undefined> => errorOf(await patch('resized/resize', { spec }));
  t.equal(await resize({ resources: { requests: { cpu: '3' } } }), undefined);
  t.equal(await resize({ initContainers: init('3') }), undefined);
  t.equal(await resize({ initContainers: init('4') }), 'spec.resources.requests[cpu]');
  t.equal(await resize({ resources: { limits: null } }), 'spec.resources.limits');
  t.match(podOf(await api.request('GET', `${pods}/resized`)).spec, {
    initContainers: init('3'),
    resources: { requests: { cpu: '3' } },
  });
});

await t.test("a pod gets its node's zone and region labels when it is bound", async (t) => {
  const topology = { 'topology.kubernetes.io/zone': 'a', 'topology.kubernetes.io/region': 'r' };
  await api.request('POST', '/api/v1/nodes', {
    body: { metadata: { name: 'zoned', labels: { ...topology, other: 'x' } } },
  });
  await api.request('GET', '/api/v1/nodes');
  t.same(podOf(await create('placed', { nodeName: 'zoned' })).metadata.labels, topology);
  await create('scheduled', {}, { labels: { app: 'a', 'topology.kubernetes.io/zone': 'wrong' } });
  const binding = { metadata: { name: 'scheduled' }, target: { kind: 'Node', name: 'zoned' } };
  await api.request('POST', `${pods}/scheduled/binding`, { body: binding });
  t.same(podOf(await api.request('GET', `${pods}/scheduled`)).metadata.labels, { app: 'a', ...topology });
});

await t.test('the field of a disabled feature is dropped with a warning, unless it is enabled or in use', async (t) => {
  const spec = { containers: [{ ...container, lifecycle: { stopSignal: 'SIGINT' } }] };
  const signalOf = (answer: Answer): unknown => podOf(answer).spec?.containers[0]?.lifecycle?.stopSignal;
  t.equal(signalOf(await create('kept', spec)), 'SIGINT', 'stop signals are enabled by default');
  await using disabled = await ApiFixture.start(store, { enabledGates: [] });
  const dropped = await disabled.request('POST', pods, { body: { metadata: { name: 'dropped' }, spec } });
  t.equal(podOf(dropped).spec?.containers[0]?.lifecycle, undefined);
  t.match(dropped.headers.get('warning'), containing('spec.containers[0].lifecycle.stopSignal: has no effect'));
  const stored = podOf(await disabled.request('GET', `${pods}/kept`));
  const body = { ...stored, metadata: { ...stored.metadata, labels: { a: 'b' } } };
  t.equal(signalOf(await disabled.request('PUT', `${pods}/kept`, { body })), 'SIGINT');
});

await t.test('a stored pod that breaks newer rules can be read, updated and deleted', async (t) => {
  const spec = {
    containers: [{ ...container, resources: { requests: { cpu: '1' } }, securityContext: { procMount: 'Unmasked' } }],
    securityContext: { sysctls: [{ name: 'x-', value: '1' }] },
  };
  setPodSpecDefaults(spec, { isPod: true });
  const pod = {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'old', namespace: 'default', uid: 'u', generation: 1, finalizers: ['example.com/f'] },
    // Today's defaults would add a CPU request.
    spec: { ...spec, resources: { limits: { memory: '1Gi' }, requests: { memory: '1Gi' } } },
    status: { phase: 'Running', podIP: 'any text', qosClass: 'Burstable' },
  };
  await using etcd = etcdClientOf(store);
  await etcd.put({ key: Buffer.from('/registry/pods/default/old'), value: Buffer.from(JSON.stringify(pod)) });
  t.equal(podOf(await api.request('GET', `${pods}/old`)).status?.podIP, 'any text');
  t.equal(errorOf(await patch('old/status', { status: { phase: 'Failed' } })), undefined);
  t.equal(
    errorOf(await patch('old/ephemeralcontainers', { spec: { ephemeralContainers: [{ ...container, name: 'd' }] } })),
    undefined,
  );
  t.equal(errorOf(await patch('old', { metadata: { finalizers: null } })), undefined);
  t.equal(errorOf(await api.request('DELETE', `${pods}/old`)), undefined);
  t.equal((await api.request('GET', `${pods}/old`)).status, 404);
});

await t.test('the keys of fieldsV1 are sorted at every level, and numbers by value', async (t) => {
  const ports = [{ containerPort: 443 }, { containerPort: 80 }];
  const containers = [{ name: 'z', image: 'i', ports }, container];
  const applied = await api.request('PATCH', `${pods}/sorted?fieldManager=a`, {
    type: 'application/apply-patch+yaml',
    body: {
      apiVersion: 'v1',
      kind: 'Pod',
      spec: { containers },
      metadata: { name: 'sorted', labels: { b: '', a: '' } },
    },
  });
  const port = (number: number): object => ({
    [`k:{"containerPort":${number},"protocol":"TCP"}`]: { '.': {}, 'f:containerPort': {} },
  });
  const fields = {
    'f:metadata': { 'f:labels': { 'f:a': {}, 'f:b': {} } },
    'f:spec': {
      'f:containers': {
        'k:{"name":"c"}': { '.': {}, 'f:image': {}, 'f:name': {} },
        'k:{"name":"z"}': { '.': {}, 'f:image': {}, 'f:name': {}, 'f:ports': { ...port(80), ...port(443) } },
      },
    },
  };
  t.match(applied.text, containing(JSON.stringify(fields)));
  await patch('sorted', { metadata: { labels: { d: '' } } });
  await patch('sorted', { metadata: { labels: { c: '' } } });
  t.match((await api.request('GET', `${pods}/sorted`)).text, containing('"f:labels":{"f:c":{},"f:d":{}}'));
});

await t.test(
  'a pod can be resized although its kubelet reports no resources for a container without any',
  async (t) => {
    const containers = (cpu: string): object[] => [
      container,
      { name: 'd', image: 'i', resources: { requests: { cpu } } },
    ];
    await create('unsized', { containers: containers('1') });
    const running = { name: 'c', image: 'i', imageID: '', ready: true, restartCount: 0, state: { running: {} } };
    t.equal(errorOf(await patch('unsized/status', { status: { containerStatuses: [running] } })), undefined);
    t.equal(errorOf(await patch('unsized/resize', { spec: { containers: containers('2') } })), undefined);
  },
);

await t.test('a status update that omits observedGeneration keeps it', async (t) => {
  await create('observed', {});
  const status = (observedGeneration: number | null): object => ({
    status: { observedGeneration, conditions: [{ type: 'Ready', status: 'True', observedGeneration }] },
  });
  await patch('observed/status', status(1));
  t.match(podOf(await patch('observed/status', status(null))), status(1));
});
