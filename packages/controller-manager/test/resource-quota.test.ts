import {
  configMaps,
  newQuantity,
  persistentVolumeClaims,
  pods,
  resourceClaims,
  resourceQuotas,
  type Amounts,
  type ResourceQuota,
} from '@naru/api';
import { settle } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { countedKinds, lowers, planStatus } from '../src/resourcequota/plan.ts';
import { ResourceQuotaController } from '../src/resourcequota/resource-quota-controller.ts';
import { Running } from './running.ts';

const quota = (hard: Record<string, string>, status?: ResourceQuota['status']): ResourceQuota => ({
  apiVersion: 'v1',
  kind: 'ResourceQuota',
  metadata: { name: 'q', namespace: 'default' },
  spec: { hard },
  ...(status === undefined ? {} : { status }),
});

await t.test("a quota's status has the usage of the kinds that it tracks", (t) => {
  t.same(countedKinds(quota({ 'limits.cpu': '1', 'count/deployments.apps': '2', secrets: '3', 'count/pods': '1' })), [
    { group: '', resource: 'pods' },
    { group: 'apps', resource: 'deployments' },
    { group: '', resource: 'secrets' },
  ]);
  const usage: Amounts = new Map([['pods', newQuantity(1)]]);
  const wanted = { hard: { pods: '2', secrets: '1k' }, used: { pods: '1', secrets: '0' } };
  t.same(planStatus(quota({ pods: '2', secrets: '1k' }), usage), wanted);
  const same = { hard: { pods: '2', secrets: '1000' }, used: { pods: '1', secrets: '0' } };
  t.equal(planStatus(quota({ pods: '2', secrets: '1k' }, same), usage), undefined, 'equal amounts are no change');
  t.equal(lowers(quota({}, { used: { pods: '2' } }), wanted), true);
  t.equal(lowers(quota({}, { used: { pods: '1' } }), wanted), false);
  t.end();
});

await t.test('usage is calculated for a new quota, and released when objects are deleted', async (t) => {
  await using running = await Running.start((context) => [new ResourceQuotaController(context)]);
  const { client } = running;
  const pod = (name: string) => ({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace: 'default' },
    spec: { containers: [{ name: 'c', resources: { requests: { cpu: '500m' } } }] },
  });
  await client.create(pods, pod('a'));
  await client.create(pods, pod('b'));
  await client.create(configMaps, {
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: 'm', namespace: 'default' },
  });
  await client.create(resourceQuotas, quota({ pods: '5', 'requests.cpu': '2', 'count/configmaps': '3' }));
  const used = async (): Promise<unknown> => {
    await settle();
    return (await client.get(resourceQuotas, 'q', { namespace: 'default' })).status?.used;
  };
  t.same(await used(), { pods: '2', 'requests.cpu': '1', 'count/configmaps': '1' });
  await client.delete(pods, 'a', { namespace: 'default' });
  t.same(await used(), { pods: '1', 'requests.cpu': '500m', 'count/configmaps': '1' });
});

await t.test('an update that leaves a scope or completes a resize releases quota at once', async (t) => {
  await using running = await Running.start((context) => [new ResourceQuotaController(context)]);
  const { client } = running;
  const namespace = 'default';
  const metadata = { name: 'a', namespace };
  const scoped = async (name: string, spec: NonNullable<ResourceQuota['spec']>): Promise<unknown> =>
    await client.create(resourceQuotas, { ...quota({}), metadata: { name, namespace }, spec });
  const used = async (name: string): Promise<unknown> => {
    await settle();
    return (await client.get(resourceQuotas, name, { namespace })).status?.used;
  };

  const matchExpressions = [{ scopeName: 'VolumeAttributesClass', operator: 'In', values: ['gold'] }];
  const claim = await client.create(persistentVolumeClaims, {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata,
    spec: { volumeAttributesClassName: 'silver' },
  });
  const modifying = await client.update(
    persistentVolumeClaims,
    { ...claim, status: { currentVolumeAttributesClassName: 'gold' } },
    { subresource: 'status' },
  );
  await scoped('gold', { hard: { persistentvolumeclaims: '1' }, scopeSelector: { matchExpressions } });
  t.same(await used('gold'), { persistentvolumeclaims: '1' });
  const status = { currentVolumeAttributesClassName: 'silver' };
  await client.update(persistentVolumeClaims, { ...modifying, status }, { subresource: 'status' });
  t.same(await used('gold'), { persistentvolumeclaims: '0' });

  const resources = (cpu: string) => ({ requests: { cpu }, limits: { cpu } });
  const spec = { containers: [{ name: 'c', resources: resources('1') }] };
  let pod = await client.create(pods, { apiVersion: 'v1', kind: 'Pod', metadata, spec });
  const report = async (cpu: string): Promise<void> => {
    const container = { name: 'c', image: '', imageID: '', ready: true, restartCount: 0, resources: resources(cpu) };
    pod = await client.update(pods, { ...pod, status: { containerStatuses: [container] } }, { subresource: 'status' });
  };
  await report('2');
  await scoped('lasting', { hard: { 'requests.cpu': '9', 'limits.cpu': '9' }, scopes: ['NotTerminating'] });
  t.same(await used('lasting'), { 'requests.cpu': '2', 'limits.cpu': '2' });
  await report('1');
  t.same(await used('lasting'), { 'requests.cpu': '1', 'limits.cpu': '1' });
  await client.update(pods, { ...pod, spec: { ...spec, activeDeadlineSeconds: 5 } });
  t.same(await used('lasting'), { 'requests.cpu': '0', 'limits.cpu': '0' });
});

await t.test('the devices that ResourceClaims request are counted by class', async (t) => {
  await using running = await Running.start((context) => [new ResourceQuotaController(context)]);
  const { client } = running;
  const gpus = 'gpu.deviceclass.resource.k8s.io/devices';
  const requests = [
    { name: 'a', exactly: { deviceClassName: 'gpu', allocationMode: 'All' } },
    { name: 'b', firstAvailable: [2, 3].map((count) => ({ name: `s${count}`, deviceClassName: 'gpu', count })) },
    { name: 'c', exactly: { deviceClassName: 'other', count: 7 } },
  ];
  await client.create(resourceClaims, {
    apiVersion: 'resource.k8s.io/v1',
    kind: 'ResourceClaim',
    metadata: { name: 'a', namespace: 'default' },
    spec: { devices: { requests } },
  });
  await client.create(resourceQuotas, quota({ [gpus]: '99' }));
  const used = async (): Promise<unknown> => {
    await settle();
    return (await client.get(resourceQuotas, 'q', { namespace: 'default' })).status?.used;
  };
  t.same(await used(), { [gpus]: '35' });
  await client.delete(resourceClaims, 'a', { namespace: 'default' });
  t.same(await used(), { [gpus]: '0' });
});
