import t from 'tap';
import { parseCidr, services, type Cidr, type Service } from '@naru/api';
import { planLoadBalancer } from '../src/service-lb/plan.ts';
import { ServiceLbController } from '../src/service-lb/service-lb-controller.ts';
import { Running } from './running.ts';

const pool = parseCidr('10.160.0.0/29') as Cidr;

function balanced(name: string, spec: object = {}, address?: string): Service {
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name, namespace: 'default' },
    spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec },
    ...(address === undefined ? {} : { status: { loadBalancer: { ingress: [{ ip: address }] } } }),
  };
}

await t.test('what becomes of a Service’s address', (t) => {
  const all = ['1', '2', '3', '4', '5', '6'].map((last) => `10.160.0.${last}`);
  const cases: readonly [string, Service, readonly string[], object][] = [
    ['the first that is free', balanced('a'), ['10.160.0.1'], { kind: 'set', address: '10.160.0.2' }],
    [
      'none is free',
      balanced('a'),
      all,
      { kind: 'unavailable', message: 'all addresses in --load-balancer-cidr are allocated' },
    ],
    ['it has one', balanced('a', {}, '10.160.0.3'), [], { kind: 'none' }],
    ['it wants one', balanced('a', { loadBalancerIP: '10.160.0.4' }), [], { kind: 'set', address: '10.160.0.4' }],
    ['it wants another one', balanced('a', { loadBalancerIP: '10.160.0.4' }, '10.160.0.3'), [], { kind: 'set' }],
    [
      'another has it',
      balanced('a', { loadBalancerIP: '10.160.0.1' }),
      all,
      { message: '10.160.0.1 is already allocated' },
    ],
    [
      'nobody has it',
      balanced('a', { loadBalancerIP: '1.1.1.1' }),
      [],
      { message: '1.1.1.1 is outside --load-balancer-cidr' },
    ],
    [
      'another family',
      balanced('a', { ipFamilies: ['IPv6'] }),
      [],
      { message: '--load-balancer-cidr has only IPv4 addresses' },
    ],
    ['another controller’s', balanced('a', { loadBalancerClass: 'example.com/x' }), [], { kind: 'none' }],
    ['the same, with an address', balanced('a', { loadBalancerClass: 'x' }, '10.160.0.3'), [], { kind: 'none' }],
    ['not a load balancer any more', balanced('a', { type: 'ClusterIP' }, '10.160.0.3'), [], { kind: 'clear' }],
    ['never was one', balanced('a', { type: 'ClusterIP' }), [], { kind: 'none' }],
  ];
  for (const [name, service, taken, expected] of cases)
    t.match(planLoadBalancer(service, new Set(taken), pool), expected, name);
  t.end();
});

await t.test('each Service gets an address of its own, and what is given back is given on', async (t) => {
  const running = await Running.start((context) => [new ServiceLbController(context, pool)]);
  t.teardown(async () => await running[Symbol.asyncDispose]());
  const { client } = running;
  const options = { namespace: 'default' };
  const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g'];
  await Promise.all(names.map(async (name) => await client.create(services, balanced(name), options)));
  const addresses = async (): Promise<string[]> =>
    (await client.list(services, options)).items.flatMap(({ status }) =>
      (status?.loadBalancer?.ingress ?? []).map(({ ip }) => ip ?? ''),
    );
  await running.until(async () => (await addresses()).length === 6);
  t.equal(new Set(await addresses()).size, 6);
  const { items } = await client.list(services, options);
  const waiting = items.find(({ status }) => status === undefined)?.metadata.name;
  await client.delete(services, names.find((name) => name !== waiting) ?? '', options);
  await running.until(async () => (await addresses()).length === 6);
  t.equal(new Set(await addresses()).size, 6);
});
