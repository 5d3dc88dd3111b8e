import t from '@naru/testkit/tap';
import {
  leases,
  LOAD_BALANCER_LEASE,
  LOAD_BALANCER_POOL_ANNOTATION,
  nodes,
  parseCidrs,
  parsePoolRange,
  services,
  type IpRange,
  type Service,
} from '@naru/api';
import { settle } from '@naru/testkit';
import { planLoadBalancer } from '../src/service-lb/plan/allocation.ts';
import { addressUseOf } from '../src/service-lb/plan/sharing.ts';
import { ServiceLbController } from '../src/service-lb/service-lb-controller.ts';
import { Running } from './running.ts';

const cidrs = parseCidrs('10.160.0.0/29');

function balanced(name: string, spec: object = {}, address?: string): Service {
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name, namespace: 'default' },
    spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec },
    ...(address === undefined ? {} : { status: { loadBalancer: { ingress: [{ ip: address }] } } }),
  };
}

await t.test('a load balancer address is assigned, kept or released according to the Service', (t) => {
  const all = ['1', '2', '3', '4', '5', '6'].map((last) => `10.160.0.${last}`);
  const cases: readonly [string, Service, readonly string[], object][] = [
    ['the first that is free', balanced('a'), ['10.160.0.1'], { addresses: ['10.160.0.2'] }],
    ['none is free', balanced('a'), all, { problem: 'all addresses in --load-balancer-cidr are allocated' }],
    ['it has one', balanced('a', {}, '10.160.0.3'), [], {}],
    ['it wants one', balanced('a', { loadBalancerIP: '10.160.0.4' }), [], { addresses: ['10.160.0.4'] }],
    [
      'it wants another one',
      balanced('a', { loadBalancerIP: '10.160.0.4' }, '10.160.0.3'),
      [],
      { addresses: ['10.160.0.4'] },
    ],
    [
      'the requested address is taken',
      balanced('a', { loadBalancerIP: '10.160.0.1' }),
      all,
      { problem: '10.160.0.1 is already allocated' },
    ],
    [
      'the requested address is outside the range',
      balanced('a', { loadBalancerIP: '1.1.1.1' }),
      [],
      { problem: '1.1.1.1 is outside --load-balancer-cidr' },
    ],
    [
      'another family',
      balanced('a', { ipFamilies: ['IPv6'] }),
      [],
      { problem: '--load-balancer-cidr has only IPv4 addresses' },
    ],
    ['another loadBalancerClass', balanced('a', { loadBalancerClass: 'example.com/x' }), [], {}],
    ['another loadBalancerClass, with an address', balanced('a', { loadBalancerClass: 'x' }, '10.160.0.3'), [], {}],
    ['not a load balancer any more', balanced('a', { type: 'ClusterIP' }, '10.160.0.3'), [], { addresses: [] }],
    ['never a load balancer', balanced('a', { type: 'ClusterIP' }), [], {}],
  ];
  for (const [name, service, taken, expected] of cases)
    t.same(planLoadBalancer(service, addressUseOf(service, [], taken), { cidrs, pool: [] }), expected, name);
  t.end();
});

await t.test('each Service gets a distinct address, and a released address is reused', async (t) => {
  const running = await Running.start((context) => [new ServiceLbController(context, cidrs)]);
  t.teardown(async () => await running[Symbol.asyncDispose]());
  const { client } = running;
  const options = { namespace: 'default' };
  const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g'];
  await Promise.all(names.map(async (name) => await client.create(services, balanced(name), options)));
  const addresses = async (): Promise<string[]> =>
    (await client.list(services, options)).items.flatMap(({ status }) =>
      (status?.loadBalancer?.ingress ?? []).map(({ ip }) => ip ?? ''),
    );
  await running.clock.advance(1000);
  t.equal((await addresses()).length, 6);
  t.equal(new Set(await addresses()).size, 6);
  const { items } = await client.list(services, options);
  const waiting = items.find(({ status }) => status === undefined)?.metadata.name;
  await client.delete(services, names.find((name) => name !== waiting) ?? '', options);
  await running.clock.advance(1000);
  t.equal((await addresses()).length, 6);
  t.equal(new Set(await addresses()).size, 6);
});

const lan = ['192.0.2.8/31', '192.0.2.20-192.0.2.20'].map((each) => parsePoolRange(each) as IpRange);

await t.test('with a LAN pool, addresses come from it', (t) => {
  const all = ['192.0.2.8', '192.0.2.9', '192.0.2.20'];
  const exhausted = { problem: 'all addresses in --load-balancer-pool are allocated' };
  const cases: readonly [string, Service, readonly string[], object][] = [
    ["a CIDR's first address is used", balanced('a'), [], { addresses: ['192.0.2.8'] }],
    ['then the next range', balanced('a'), all.slice(0, 2), { addresses: ['192.0.2.20'] }],
    ['an address of the pool stays', balanced('a', {}, '192.0.2.9'), [], {}],
    ['unless a node has it', balanced('a', {}, '192.0.2.9'), ['192.0.2.9'], { addresses: ['192.0.2.8'] }],
    ['an internal address is replaced', balanced('a', {}, '10.160.0.3'), [], { addresses: ['192.0.2.8'] }],
    ['but kept if the pool is exhausted', balanced('a', {}, '10.160.0.3'), all, exhausted],
    ['and if it was requested', balanced('a', { loadBalancerIP: '10.160.0.3' }, '10.160.0.3'), [], {}],
    ["an earlier pool's address is replaced", balanced('a', {}, '192.0.2.99'), [], { addresses: ['192.0.2.8'] }],
    ['or withdrawn', balanced('a', {}, '192.0.2.99'), all, { ...exhausted, addresses: [] }],
    [
      'also if it was requested',
      balanced('a', { loadBalancerIP: '192.0.2.99' }, '192.0.2.99'),
      [],
      { problem: '192.0.2.99 is outside --load-balancer-pool', addresses: [] },
    ],
  ];
  for (const [name, service, taken, expected] of cases)
    t.same(planLoadBalancer(service, addressUseOf(service, [], taken), { cidrs, pool: lan }), expected, name);
  t.end();
});

await t.test('a dual-stack Service gets an address in each family that has a range', async (t) => {
  const both = parseCidrs('10.160.0.0/29,fd00::/64');
  const plan = (spec: object, present?: string, sources = { cidrs: both, pool: [] as IpRange[] }) =>
    planLoadBalancer(
      balanced('a', { ipFamilies: ['IPv6', 'IPv4'], ...spec }, present),
      addressUseOf(balanced('a'), [], ['fd00::1']),
      sources,
    );
  t.same(plan({}), { addresses: ['fd00::2', '10.160.0.1'] });
  t.same(plan({}, '10.160.0.3'), { addresses: ['fd00::2', '10.160.0.3'] }, 'the Service keeps its existing address');
  t.same(plan({ loadBalancerIP: 'FD00::9' }), { addresses: ['fd00::9', '10.160.0.1'] });
  t.same(plan({ loadBalancerIP: 'fd00::1' }), { addresses: ['10.160.0.1'], problem: 'fd00::1 is already allocated' });
  t.same(
    plan({ ipFamilies: ['IPv4'] }, 'fd00::2'),
    { addresses: ['10.160.0.1'] },
    'the address of a removed family is released',
  );
  t.same(plan({}, undefined, { cidrs: both, pool: lan }), { addresses: ['fd00::2', '192.0.2.8'] });
  t.same(plan({}, undefined, { cidrs, pool: [] }), { addresses: ['10.160.0.1'] });
});

await t.test("the pool is published, and a node's address is taken away from a Service", async (t) => {
  await using running = await Running.start((context) => [new ServiceLbController(context, cidrs, lan)]);
  const { client } = running;
  const { namespace, name } = LOAD_BALANCER_LEASE;
  const published = async (): Promise<string | undefined> =>
    (await client.get(leases, name, { namespace })).metadata.annotations?.[LOAD_BALANCER_POOL_ANNOTATION];
  const expected = '192.0.2.8-192.0.2.9,192.0.2.20-192.0.2.20';
  await settle();
  t.equal(await published(), expected);
  const annotations = { [LOAD_BALANCER_POOL_ANNOTATION]: '192.0.2.0/24' };
  await client.patch(leases, name, 'merge', { metadata: { annotations } }, { namespace });
  await settle();
  t.equal(await published(), expected);
  await client.delete(leases, name, { namespace });
  await settle();
  t.equal(await published(), expected, 'the Lease is created again');

  const options = { namespace: 'default' };
  const address = async (): Promise<string | undefined> =>
    (await client.get(services, 'a', options)).status?.loadBalancer?.ingress?.[0]?.ip;
  await client.create(services, balanced('a', {}, '10.160.0.1'), options);
  await settle();
  t.equal(await address(), '192.0.2.8');
  const status = { addresses: [{ type: 'InternalIP', address: '192.0.2.8' }] };
  await client.create(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n' }, status });
  await settle();
  t.equal(await address(), '192.0.2.9');
});

await t.test('without a pool, the Lease of an earlier one is deleted', async (t) => {
  await using running = await Running.start(() => []);
  const { client, context } = running;
  const { namespace } = LOAD_BALANCER_LEASE;
  await client.create(
    leases,
    { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata: LOAD_BALANCER_LEASE },
    { namespace },
  );
  await using controller = new ServiceLbController(context, cidrs, []);
  controller.start(new AbortController().signal);
  await settle();
  t.same((await client.list(leases, { namespace })).items, []);
});

const SHARED = { 'metallb.io/allow-shared-ip': 'dns' };
const UDP = { ports: [{ port: 80, protocol: 'UDP' }] };
const annotated = (service: Service, annotations: Record<string, string>): Service => ({
  ...service,
  metadata: { ...service.metadata, annotations },
});

await t.test("Services share an address by MetalLB's rules, and request it with its annotation", (t) => {
  const address = '192.0.2.9';
  const requests = { 'metallb.io/loadBalancerIPs': address };
  const local = (app: string): object => ({ externalTrafficPolicy: 'Local', selector: { app } });
  const holder = (spec: object = {}, annotations = SHARED as Record<string, string>): Service =>
    annotated(balanced('b', spec, address), annotations);
  const asks = (spec: object, annotations: object = SHARED): Service =>
    annotated(balanced('c', spec), { ...requests, ...annotations });
  const shares = { addresses: [address] };
  const refused = (reason: string): object => ({
    problem: `${address} is already allocated to Service default/b, which ${reason}`,
  });
  const policy = refused('has another externalTrafficPolicy, or Local with another selector');
  const older = { 'metallb.universe.tf/allow-shared-ip': 'dns', 'metallb.universe.tf/loadBalancerIPs': address };
  const cases: readonly [string, Service, Service, object][] = [
    ['the same key and other ports', asks(UDP), holder(), shares],
    ['the older annotations', annotated(balanced('c', UDP), older), holder(), shares],
    ['without a request', annotated(balanced('c', UDP), SHARED), holder(), shares],
    ['without a request, on the same port', annotated(balanced('c'), SHARED), holder(), { addresses: ['192.0.2.8'] }],
    ['no key', asks(UDP, {}), holder(), { problem: `${address} is already allocated` }],
    ['the holder has no key', asks(UDP), holder({}, {}), refused('lacks the same allow-shared-ip')],
    ['the same port', asks({}), holder(), refused('also has port TCP/80')],
    ['Local with the same selector', asks({ ...UDP, ...local('x') }), holder(local('x')), shares],
    ['Local with another selector', asks({ ...UDP, ...local('y') }), holder(local('x')), policy],
    ['Local and Cluster', asks({ ...UDP, selector: { app: 'x' } }), holder(local('x')), policy],
    ['the older keeps a contested address', balanced('a', {}, address), holder(), {}],
    ['the younger moves', balanced('c', {}, address), holder(), { addresses: ['192.0.2.8'] }],
    [
      'both kinds of request',
      asks({ loadBalancerIP: address }),
      holder(),
      { problem: 'spec.loadBalancerIP and the annotation loadBalancerIPs are both set; remove one' },
    ],
    ...Object.entries({
      x: 'the requested address "x" is not an IP address',
      '192.0.2.8, 192.0.2.9': 'two IPv4 addresses are requested',
      'fd00::1': 'fd00::1 is requested, but spec.ipFamilies lacks IPv6',
    }).map(([text, problem]): [string, Service, Service, object] => [
      text,
      asks({}, { 'metallb.io/loadBalancerIPs': text }),
      holder(),
      { problem },
    ]),
  ];
  for (const [name, service, other, expected] of cases)
    t.same(planLoadBalancer(service, addressUseOf(service, [other], []), { cidrs, pool: lan }), expected, name);
  t.end();
});

await t.test("an edit of an address's holder starts and ends the sharing", async (t) => {
  await using running = await Running.start((context) => [new ServiceLbController(context, cidrs, lan)]);
  const { client } = running;
  const options = { namespace: 'default' };
  const addressesAfter = async (key: string | null): Promise<readonly (string | undefined)[]> => {
    await client.patch(
      services,
      'a',
      'merge',
      { metadata: { annotations: { 'metallb.io/allow-shared-ip': key } } },
      options,
    );
    await settle();
    return (await client.list(services, options)).items.map(({ status }) => status?.loadBalancer?.ingress?.[0]?.ip);
  };
  await client.create(services, balanced('a', {}, '192.0.2.9'), options);
  await client.create(services, annotated(balanced('b', { ...UDP, loadBalancerIP: '192.0.2.9' }), SHARED), options);
  t.same(await addressesAfter('other'), ['192.0.2.9', undefined]);
  t.same(await addressesAfter('dns'), ['192.0.2.9', '192.0.2.9']);
  t.same(await addressesAfter(null), ['192.0.2.9', undefined]);
});
