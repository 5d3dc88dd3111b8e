/** The ingress, cluster-dns and metrics-server may write only their own objects. */
import { addonNames, services } from '@naru/api';
import t from '@naru/testkit/tap';
import { addonRestriction } from '../src/admission/addon-restriction.ts';
import { admit, cluster } from './admission-fixture.ts';
import { ApiFixture, startVirtualStore } from './api-fixture.ts';

await using store = await startVirtualStore();
await using api = await ApiFixture.start(store);

const servicesIn = (namespace: string): string => `/api/v1/namespaces/${namespace}/services`;
const slices = (namespace: string): string => `/apis/discovery.k8s.io/v1/namespaces/${namespace}/endpointslices`;
const [own, other] = [slices('kube-system'), slices('default')];
const ENDPOINTS = '/api/v1/namespaces/default/endpoints';
const LEASES = '/apis/coordination.k8s.io/v1/namespaces/kube-system/leases';
const API_SERVICES = '/apis/apiregistration.k8s.io/v1/apiservices';
const CLASSES = '/apis/networking.k8s.io/v1/ingressclasses';

const ofGateway = [
  { apiVersion: 'gateway.networking.k8s.io/v1', kind: 'Gateway', name: 'g', uid: '1', controller: true },
];
const service = (name: string, ownerReferences: object[] = [], spec: object = {}): object => ({
  metadata: { name, ownerReferences },
  spec: { ports: [{ port: 80 }], ...spec },
});
const slice = (name: string, serviceName?: string, managedBy?: string): object => ({
  metadata: {
    name,
    labels: { 'kubernetes.io/service-name': serviceName, 'endpointslice.kubernetes.io/managed-by': managedBy },
  },
  addressType: 'IPv4',
  endpoints: [],
});
const apiService = (version: string, group: string): object => ({
  metadata: { name: `${version}.${group}` },
  spec: { group, version, groupPriorityMinimum: 100, versionPriority: 100 },
});
const [DNS, GATEWAY] = ['cluster-dns.naru.dev', 'gateway.naru.dev'];

const existing: readonly (readonly [string, object])[] = [
  [servicesIn('default'), service('web')],
  [servicesIn('default'), service('g-naru', ofGateway)],
  [servicesIn('default'), service('g-istio', ofGateway)],
  [servicesIn('default'), service('app-naru')],
  [other, slice('web', 'web')],
  [other, slice('orphan', 'gone-naru', GATEWAY)],
  [own, slice('foreign', 'kube-dns', 'endpointslice-controller.k8s.io')],
  [own, slice('dns', 'kube-dns', DNS)],
  [own, slice('unlabeled')],
];
for (const [path, body] of existing) await api.request('POST', path, { body });

type Write = readonly [isAllowed: boolean, method: string, path: string, body?: object];
const writes: Readonly<Record<string, readonly Write[]>> = {
  'system:ingress': [
    [true, 'POST', servicesIn('kube-system'), service('naru-ingress')],
    [true, 'POST', servicesIn('default'), service('h-naru-0a1b2c3d', ofGateway)],
    [true, 'PUT', `${servicesIn('default')}/g-naru`, service('g-naru', ofGateway)],
    [true, 'DELETE', `${servicesIn('default')}/g-naru`],
    [true, 'POST', other, slice('new', 'g-naru', GATEWAY)],
    [true, 'DELETE', `${other}/orphan`],
    [true, 'POST', own, slice('new', 'naru-ingress-lb', 'ingress.naru.dev')],
    [false, 'POST', other, slice('new', 'naru-ingress-lb', 'ingress.naru.dev')],
    [false, 'POST', servicesIn('kube-system'), service('naru-ingress-lb')],
    [true, 'POST', ENDPOINTS, { metadata: { name: 'g-naru' } }],
    [false, 'POST', ENDPOINTS, { metadata: { name: 'web' } }],
    [false, 'PUT', `${ENDPOINTS}/app-naru`, { metadata: { name: 'app-naru' } }],
    [true, 'POST', CLASSES, { metadata: { name: 'a' }, spec: { controller: 'naru.dev/ingress' } }],
    [false, 'POST', CLASSES, { metadata: { name: 'a' }, spec: { controller: 'example.com/other' } }],
    [false, 'DELETE', `${servicesIn('default')}/web`],
    [false, 'DELETE', `${servicesIn('default')}/g-istio`],
    [false, 'PUT', `${servicesIn('default')}/app-naru`, service('app-naru', ofGateway)],
    [false, 'POST', servicesIn('kube-system'), service('kube-dns', ofGateway)],
    [false, 'POST', servicesIn('default'), service('h-naru', ofGateway, { externalIPs: ['192.0.2.1'] })],
    [false, 'PUT', `${other}/web`, slice('web', 'g-naru', GATEWAY)],
    [false, 'POST', other, slice('new', 'web', GATEWAY)],
    [false, 'POST', other, slice('new', 'app-naru', GATEWAY)],
    [false, 'POST', other, slice('new', 'g-naru', 'endpointslice-controller.k8s.io')],
    [false, 'POST', servicesIn('default'), service('naru-ingress')],
    [false, 'DELETE', `${own}/dns`],
    [false, 'POST', LEASES, { metadata: { name: 'kube-scheduler' } }],
  ],
  'system:cluster-dns': [
    [true, 'POST', servicesIn('kube-system'), service('kube-dns')],
    [true, 'POST', LEASES, { metadata: { name: 'kube-dns' } }],
    [true, 'PUT', `${own}/unlabeled`, slice('unlabeled', 'kube-dns', DNS)],
    [true, 'PUT', `${own}/dns`, slice('dns', 'kube-dns', DNS)],
    [true, 'DELETE', `${own}/dns`],
    [false, 'DELETE', `${own}/foreign`],
    [false, 'PUT', `${own}/foreign`, slice('foreign', 'kube-dns', DNS)],
    [false, 'POST', own, slice('new', 'metrics-server', DNS)],
    [false, 'POST', servicesIn('kube-system'), service('webhook')],
    [false, 'POST', servicesIn('kube-system'), service('h-naru', ofGateway)],
  ],
  'system:metrics-server': [
    [true, 'POST', API_SERVICES, apiService('v1beta1', 'metrics.k8s.io')],
    [true, 'POST', servicesIn('kube-system'), service('metrics-server')],
    [false, 'POST', API_SERVICES, apiService('v9', 'apps')],
    [false, 'POST', servicesIn('kube-system'), service('kube-dns')],
  ],
};

for (const [user, list] of Object.entries(writes))
  await t.test(`${user} may write only its own objects`, async (t) => {
    for (const [isAllowed, method, path, body] of list) {
      const answer = await api.request(method, `${path}?dryRun=All`, { body, headers: { 'impersonate-user': user } });
      t.match(
        answer.status < 300 ? 'allowed' : answer.body.message,
        isAllowed ? /^allowed$/u : /may write only its own/u,
        `${method} ${path} ${JSON.stringify(body)}`,
      );
    }
  });

await t.test("an add-on may keep or clear its Service's external IPs, but not set or change them", async (t) => {
  const service = (externalIPs: readonly string[]) => ({
    metadata: { name: addonNames.ingress.service, namespace: 'kube-system' },
    spec: { externalIPs },
  });
  const update = async (before: readonly string[], after: readonly string[]): Promise<unknown> =>
    await admit([addonRestriction], cluster(), {
      resource: services,
      operation: 'UPDATE',
      user: { name: 'system:ingress', groups: [] },
      oldObject: service(before),
      object: service(after),
    });
  await t.resolves(update(['192.0.2.1'], ['192.0.2.1']));
  await t.resolves(update(['192.0.2.1'], []));
  await t.rejects(update([], ['192.0.2.1']), { code: 403 });
  await t.rejects(update(['192.0.2.1'], ['192.0.2.2']), { code: 403 });
});

await t.test('the ingress may create a GatewayClass only for its own controller', async (t) => {
  const create = async (controllerName: string): Promise<unknown> =>
    await admit([addonRestriction], cluster(), {
      resource: { ...services, group: 'gateway.networking.k8s.io', resource: 'gatewayclasses' },
      user: { name: 'system:ingress', groups: [] },
      object: { metadata: { name: 'a' }, spec: { controllerName } },
    });
  await t.resolves(create(addonNames.gateway.controller));
  await t.rejects(create('example.com/other'), { code: 403 });
});
