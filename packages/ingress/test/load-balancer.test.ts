// The Services through which load balancers reach the proxies.
import { customResourceDefinitions, endpointSlices, events, ingresses, services, type Service } from '@naru/api';
import t from '@naru/testkit/tap';
import { gateways } from '../src/plan/gateway/objects.ts';
import { loadBalancerEndpoints, loadBalancerProblem, loadBalancerService } from '../src/plan/load-balancer.ts';
import { apiVersion, definitionOf, gatewayResources } from './gateway-fixtures.ts';
import { IngressFixture } from './ingress-fixture.ts';

const ports = [
  { name: 'web', port: 80 },
  { name: 'tls', port: 443 },
];
const serviceWith = (spec: Service['spec'] = {}): Service => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: loadBalancerService,
  spec: { type: 'LoadBalancer', externalTrafficPolicy: 'Local', ports, ...spec },
});
const proxy = { address: '192.0.2.1', ports: { http: 80, https: 443 }, nodeName: 'server' };

await t.test('a proxy is an endpoint only if clients keep their address and redirects their ports', async (t) => {
  t.strictSame(loadBalancerEndpoints(serviceWith(), proxy), {
    endpoints: [{ addresses: ['192.0.2.1'], conditions: { ready: true }, nodeName: 'server' }],
    ports: ports.map((each) => ({ ...each, protocol: 'TCP' })),
  });
  for (const other of [{ nodeName: undefined }, { ports: { http: 80, https: 6449 } }])
    t.same(loadBalancerEndpoints(serviceWith(), { ...proxy, ...other }).endpoints, []);
  for (const [spec, problem] of [
    [{ externalTrafficPolicy: 'Cluster' }, /must be Local/u],
    [{ type: 'NodePort' }, /must be LoadBalancer/u],
    [{ ports: [{ port: 8080 }, { port: 443 }] }, /must be 80 and 443/u],
  ] as const) {
    t.same(loadBalancerEndpoints(serviceWith(spec as Service['spec']), proxy).endpoints, []);
    t.match(loadBalancerProblem(serviceWith(spec as Service['spec']), []), problem);
  }
});

const OWN = '127.0.0.6';
await using fixture = await IngressFixture.start({
  publishAddress: OWN,
  podNetworkAddress: OWN,
  nodeName: 'server',
  ingressClass: 'naru',
  // Without HTTPS, it is no endpoint of the ingress's Service, whether or not it may bind port 80.
  https: undefined,
});
const { client } = fixture;

await t.test("the status has the load balancer's address only while that leads to a proxy", async (t) => {
  const options = { namespace: 'kube-system' };
  const statusIs = async (expected: string): Promise<true> =>
    await fixture.advanceUntil(async () => {
      const { status } = await client.get(ingresses, 'web', { namespace: 'default' });
      return status?.loadBalancer?.ingress?.map(({ ip }) => ip).join() === expected;
    });
  await fixture.apply('web', { ingressClassName: 'naru' });
  await client.create(services, { ...serviceWith(), status: { loadBalancer: { ingress: [{ ip: '192.0.2.200' }] } } });
  const warning = await fixture.advanceUntil(
    async () => (await client.list(events)).items.find(({ reason }) => reason === 'InvalidLoadBalancer') ?? false,
  );
  t.match(warning.message, /has ports 80 and 443 free/u);
  await statusIs(OWN);
  await client.create(endpointSlices, {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { ...options, name: 'other', labels: { 'kubernetes.io/service-name': loadBalancerService.name } },
    addressType: 'IPv4',
    ...loadBalancerEndpoints(serviceWith(), proxy),
  });
  await statusIs('192.0.2.200');
  await client.delete(services, loadBalancerService.name, options);
  await statusIs(OWN);
});

await t.test(
  "on a node, a Gateway's Service preserves the client's address, unless the user changes that",
  async (t) => {
    const options = { namespace: 'default' };
    for (const resource of gatewayResources) await client.create(customResourceDefinitions, definitionOf(resource));
    const spec = { gatewayClassName: 'naru', listeners: [{ name: 'http', port: 80, protocol: 'HTTP' }] };
    await client.create(gateways, { apiVersion, kind: 'Gateway', metadata: { ...options, name: 'web' }, spec });
    const slice = await fixture.advanceUntil(
      async () => (await client.list(endpointSlices, options)).items[0] ?? false,
    );
    t.match(slice.endpoints, [{ nodeName: 'server' }]);
    const policy = async (): Promise<unknown> =>
      (await client.get(services, 'web-naru', options)).spec?.externalTrafficPolicy;
    t.equal(await policy(), 'Local');
    await client.patch(services, 'web-naru', 'merge', { spec: { externalTrafficPolicy: 'Cluster' } }, options);
    await fixture.clock.advance(2000);
    t.equal(await policy(), 'Cluster');
  },
);
