// Extended resources that a DeviceClass provides: the scheduler, quota, the controllers and a hollow node together.
import type { Pod, ResourceClaim, ResourceQuota } from '@naru/api';
import { startCluster } from 'naru';
import t, { containing } from '@naru/testkit/tap';

const apiVersion = 'resource.k8s.io/v1';
const gpu = 'example.com/gpu';
const implicit = 'deviceclass.resource.kubernetes.io/gpu';
const quotaNames = [`requests.${gpu}`, `requests.${implicit}`, 'gpu.deviceclass.resource.k8s.io/devices'];

const deviceClass = (spec: object) => ({ apiVersion, kind: 'DeviceClass', metadata: { name: 'gpu' }, spec });
const slice = (fields: object = {}) => ({
  apiVersion,
  kind: 'ResourceSlice',
  metadata: { name: 'gpus' },
  spec: {
    driver: 'gpu.example.com',
    allNodes: true,
    pool: { name: 'gpus', resourceSliceCount: 1 },
    devices: ['a', 'b', 'c', 'd'].map((name) => ({ name, ...fields })),
  },
});
const container = (name: string, count: number, resource = gpu) => ({
  name,
  image: 'app',
  resources: { limits: { [resource]: String(count) } },
});
const pod = (name: string, spec: object) => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name },
  spec: { restartPolicy: 'Never', ...spec },
});
const claim = (name: string, count: number, metadata: object = {}) => ({
  apiVersion,
  kind: 'ResourceClaim',
  metadata: { name, ...metadata },
  spec: { devices: { requests: [{ name: 'r', exactly: { deviceClassName: 'gpu', count } }] } },
});

// A node reports 0 after its device plugin was removed.
await using cluster = await startCluster({ time: 'frozen', nodeGroups: [{ count: 1, capacity: { [gpu]: '0' } }] });
await cluster.apply([
  deviceClass({ extendedResourceName: gpu }),
  slice(),
  {
    apiVersion: 'v1',
    kind: 'ResourceQuota',
    metadata: { name: 'q' },
    spec: { hard: Object.fromEntries(quotaNames.map((name) => [name, '4'])) },
  },
]);
await cluster.settle();
const initial = await cluster.snapshot();
t.afterEach(async () => await cluster.restore(initial));

async function used(): Promise<string> {
  await cluster.advance('15s');
  const { status } = await cluster.get<ResourceQuota>('ResourceQuota/q');
  return quotaNames.map((name) => status?.used?.[name]).join(' ');
}

await t.test('pods run by either name of the resource, are charged once, and release their claims', async (t) => {
  await cluster.apply([
    pod('p', { containers: [container('c', 3)] }),
    pod('q', { containers: [container('c', 1, implicit)] }),
  ]);
  t.equal(await used(), '4 4 4');
  const running = { status: { phase: 'Running', extendedResourceClaimStatus: { resourceClaimName: String } } };
  t.match(await cluster.list('Pod'), [running, running]);
  await cluster.failPod('Pod/p');
  t.equal(await used(), '1 1 1');
  await cluster.delete('Pod/q');
  t.equal(await used(), '0 0 0');
  t.same(await cluster.list('ResourceClaim'), []);
});

await t.test('init containers reuse the devices of later containers, and share the rest', async (t) => {
  const initContainers = [
    container('first', 1),
    { ...container('sidecar', 1), restartPolicy: 'Always' },
    container('second', 2),
    container('third', 3),
  ];
  await cluster.apply(pod('p', { initContainers, containers: [container('main', 1)] }));
  t.equal(await used(), '4 4 4');
  const [{ spec } = {}] = await cluster.list<ResourceClaim>('ResourceClaim');
  t.same(
    spec?.devices?.requests?.map(({ name, exactly }) => [name, exactly?.count]),
    [
      ['container-1-request-0', 1],
      ['container-3-request-0', 2],
      ['container-4-request-0', 1],
    ],
  );
  const { requestMappings = [] } = (await cluster.get<Pod>('Pod/p')).status?.extendedResourceClaimStatus ?? {};
  t.same(
    requestMappings.map(({ containerName, requestName }) => `${containerName} ${requestName.split('-')[1]}`),
    ['sidecar 1', 'main 4', 'first 1', 'second 4', 'second 3', 'third 4', 'third 3'],
  );
});

await t.test(
  'an ordinary claim counts against the extended resource for as long as its class provides it',
  async (t) => {
    await cluster.apply(claim('c', 4));
    await t.rejects(cluster.apply(pod('p', { containers: [container('c', 1)] })), {
      message: containing('exceeded quota'),
    });
    await cluster.apply(deviceClass({ extendedResourceName: 'example.com/other' }));
    t.equal(await used(), '0 4 4');
  },
);

await t.test("a pod's charge covers only one claim", async (t) => {
  await cluster.apply(pod('p', { schedulerName: 'other', containers: [container('c', 2)] }));
  const { uid } = (await cluster.get<Pod>('Pod/p')).metadata;
  const metadata = {
    annotations: { 'resource.kubernetes.io/extended-resource-claim': 'true' },
    ownerReferences: [{ apiVersion: 'v1', kind: 'Pod', name: 'p', uid, controller: true }],
  };
  await cluster.apply(claim('first', 2, metadata));
  t.equal(await used(), '2 2 2');
  await cluster.apply(claim('second', 2, metadata));
  t.equal(await used(), '4 4 4');
});

await t.test('a NoExecute taint on the device evicts the pod', async (t) => {
  await cluster.apply(pod('p', { containers: [container('c', 1)] }));
  t.equal(await used(), '1 1 1');
  await cluster.apply(slice({ taints: [{ key: 'broken', effect: 'NoExecute' }] }));
  t.equal(await used(), '0 0 0');
});

await t.test('refused bindings leave no claim behind that would use up the quota', async (t) => {
  const policy = { apiVersion: 'admissionregistration.k8s.io/v1', metadata: { name: 'no' } };
  const resourceRules = [{ apiGroups: [''], apiVersions: ['v1'], operations: ['CREATE'], resources: ['pods/binding'] }];
  await cluster.apply([
    {
      ...policy,
      kind: 'ValidatingAdmissionPolicy',
      spec: { matchConstraints: { resourceRules }, validations: [{ expression: 'false' }] },
    },
    { ...policy, kind: 'ValidatingAdmissionPolicyBinding', spec: { policyName: 'no', validationActions: ['Deny'] } },
  ]);
  await cluster.settle();
  await cluster.apply(pod('p', { containers: [container('c', 4)] }));
  await cluster.advance('5s');
  t.match((await cluster.get<Pod>('Pod/p')).status?.conditions, [{ reason: 'SchedulerError' }]);
  await cluster.delete('ValidatingAdmissionPolicyBinding/no');
  await cluster.advance('15s');
  t.equal(await used(), '4 4 4');
  t.equal((await cluster.get<Pod>('Pod/p')).status?.phase, 'Running');
});
