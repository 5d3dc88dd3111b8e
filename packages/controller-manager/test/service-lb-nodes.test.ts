// LoadBalancer Services on the nodes' own addresses.
import t, { containing } from '@naru/testkit/tap';
import {
  endpointSlices,
  events,
  INGRESS_PORTS_ANNOTATION,
  leases,
  LOAD_BALANCER_LEASE,
  LOAD_BALANCER_ON_NODES_ANNOTATION,
  nodes,
  parseCidrs,
  pods,
  reportAnnotationOf,
  services,
  wellKnownLabels,
  type EndpointSlice,
  type HostPortState,
  type Node,
  type Pod,
  type Service,
} from '@naru/api';
import { settle } from '@naru/testkit';
import { hostPortsOf, planOnNodes, servicePortsOf } from '../src/service-lb/plan/node-addresses.ts';
import { ServiceLbController } from '../src/service-lb/service-lb-controller.ts';
import { Running } from './running.ts';

const cidrs = parseCidrs('10.160.0.0/29');
const [A, B] = ['192.0.2.1', '192.0.2.2'];

function newNode(name: string, addresses: Record<string, string>, { ready = 'True', labels = {} } = {}): Node {
  const status = {
    addresses: Object.entries(addresses).map(([address, type]) => ({ address, type })),
    conditions: [{ type: 'Ready', status: ready }],
  };
  return { apiVersion: 'v1', kind: 'Node', metadata: { name, labels }, status };
}

function balanced(
  name: string,
  spec: object = {},
  { present = [] as string[], annotations = {}, ipMode = 'Proxy' } = {},
): Service {
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name, namespace: 'default', annotations },
    spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec },
    status: { loadBalancer: { ingress: present.map((ip) => ({ ip, ipMode })) } },
  };
}

const podOnA = (port: object = {}, phase = 'Running'): Pod => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name: 'p', namespace: 'default' },
  spec: { nodeName: 'a', containers: [{ name: 'c', ports: [{ containerPort: 80, hostPort: 80, ...port }] }] },
  status: { phase },
});

const sliceOn = (nodeName: string, ready = true): EndpointSlice => ({
  apiVersion: 'discovery.k8s.io/v1',
  kind: 'EndpointSlice',
  metadata: { name: 'web-1', namespace: 'default', labels: { [wellKnownLabels.serviceName]: 'web' } },
  addressType: 'IPv4',
  endpoints: [{ addresses: ['10.244.0.2'], nodeName, conditions: { ready } }],
});

const [a, b] = [newNode('a', { [A]: 'InternalIP' }), newNode('b', { [B]: 'InternalIP' })];

interface World {
  readonly nodes?: readonly Node[];
  readonly others?: readonly Service[];
  readonly pod?: Pod;
  readonly slices?: readonly EndpointSlice[];
  /** The state of TCP port 80 on node a. On other nodes it is free. */
  readonly state?: HostPortState | 'unreported';
}

function plan(service: Service, { nodes: all = [a, b], others = [], pod, slices = [], state = 'free' }: World = {}) {
  return planOnNodes(service, {
    cidrs,
    nodes: all,
    slices,
    reportOf: (name) =>
      new Map(name !== 'a' ? [['TCP/80', 'free']] : state === 'unreported' ? [] : [['TCP/80', state]]),
    servicesAt: (port) => [service, ...others].filter((each) => servicePortsOf(each).includes(port)),
    podsAt: (port) => (pod !== undefined && hostPortsOf(pod).some(({ key }) => key === port) ? [pod] : []),
  });
}

const web = balanced('web');
const both = { addresses: [A, B] };

await t.test('a Service gets the addresses of the available nodes', (t) => {
  const onlyA = { addresses: [A] };
  const withB = (options: object): World => ({ nodes: [a, newNode('b', { [B]: 'InternalIP' }, options)] });
  t.same(plan(web), both);
  t.same(plan(balanced('web', {}, { present: [A, B] })), {});
  t.same(plan(balanced('web', {}, { present: [A, B], ipMode: 'VIP' })), both, "another writer's entries are replaced");
  t.same(plan(web, withB({ ready: 'False' })), both, 'a NotReady node still forwards');
  t.same(plan(web, withB({ ready: 'Unknown' })), onlyA);
  t.same(plan(web, withB({ labels: { [wellKnownLabels.excludeFromLoadBalancers]: '' } })), onlyA);
  t.same(plan(web, { nodes: [] }), { problem: 'no node is available for load balancers' });
  t.same(plan(balanced('web', { loadBalancerIP: A })), onlyA);
  t.same(plan(balanced('web', { loadBalancerIP: '192.0.2.9' })), {
    problem: "192.0.2.9 is not a node's address, and there is no --load-balancer-pool",
  });

  const local = balanced('web', { externalTrafficPolicy: 'Local' });
  t.same(plan(local, { slices: [sliceOn('a'), sliceOn('b', false)] }), onlyA);
  t.match(plan(local), { problem: containing('no available node has a ready endpoint') });

  const dual = {
    nodes: [a, newNode('b', { [B]: 'InternalIP', 'fd00::2': 'InternalIP', '203.0.113.2': 'ExternalIP' })],
  };
  const ipFamilies = ['IPv6', 'IPv4'];
  t.same(plan(web, dual), { addresses: ['203.0.113.2'] }, 'ExternalIPs replace InternalIPs');
  t.same(plan(balanced('web', { ipFamilies }), dual), { addresses: ['fd00::2', '203.0.113.2'] });
  t.same(
    plan(balanced('web', { ipFamilies, loadBalancerSourceRanges: ['198.51.100.0/24'] }), dual),
    { addresses: ['203.0.113.2'] },
    'a family without source ranges is not published',
  );
  t.match(plan(balanced('web', { ipFamilies: ['IPv6'] })), { problem: containing('no node has an address') });
  t.end();
});

await t.test('a node on which a port is taken is left out, with the reason', (t) => {
  const taken = (reason: string): object => ({ addresses: [B], problem: `port TCP/80 on node a ${reason}` });
  t.same(plan(web, { state: 'used' }), taken('is in use by a program on the host'));
  t.same(plan(web, { state: 'reserved' }), taken("is reserved for the ingress or another of the cluster's components"));
  t.same(plan(web, { pod: podOnA() }), taken('is a hostPort of pod default/p'));
  for (const pod of [podOnA({ protocol: 'UDP' }), podOnA({ hostIP: '127.0.0.1' }), podOnA({}, 'Succeeded')])
    t.same(plan(web, { pod }), both);
  t.same(
    plan(web, { others: [balanced('old', { loadBalancerIP: A })] }),
    taken('belongs to the older Service default/old'),
  );
  for (const other of [
    balanced('young'),
    balanced('old', { loadBalancerClass: 'x' }),
    balanced('old', {}, { present: ['10.160.0.1'] }),
  ])
    t.same(plan(web, { others: [other] }), both);
  t.same(
    plan(web, { nodes: [a], others: [balanced('young', { type: 'NodePort', ports: [{ port: 1, nodePort: 80 }] })] }),
    {
      problem: 'port TCP/80 on node a is a NodePort of Service default/young',
    },
  );
  t.same(plan(web, { state: 'unreported' }), { addresses: [B] }, 'a node must confirm that the port is free');
  t.same(plan(balanced('web', {}, { present: [A, B] }), { state: 'unreported' }), {}, 'unless it is listed');
  const many = ['c', 'd', 'e', 'f', 'g'].map((name) => newNode(name, {}));
  t.match(plan(web, { nodes: many, others: [balanced('old')] }), { problem: /node e [^;]+; and 2 more$/u });
  t.end();
});

await t.test('Gateways share the ports of the ingress, on the nodes that have one', (t) => {
  const gateway = (name: string): Service =>
    balanced(name, {}, { annotations: { [INGRESS_PORTS_ANNOTATION]: 'TCP/80' } });
  t.same(plan(gateway('web'), { state: 'reserved', others: [gateway('old')] }), { addresses: [A] });
  t.same(plan(web, { nodes: [b], others: [gateway('old')] }), { addresses: [B] });
  t.end();
});

await t.test('the status follows the reports, the nodes, hostPorts, endpoints and older Services', async (t) => {
  await using running = await Running.start((context) => [new ServiceLbController(context, cidrs, 'nodes')]);
  const { client } = running;
  const options = { namespace: 'default' };
  const statusOf = async (name = 'web'): Promise<string> => {
    await settle();
    const { status } = await client.get(services, name, options);
    return (status?.loadBalancer?.ingress ?? []).map(({ ip, ipMode }) => `${ip} ${ipMode}`).join();
  };
  const reasonsOf = async (name: string): Promise<readonly (string | undefined)[]> =>
    (await client.list(events, options)).items
      .filter((each) => each.involvedObject.name === name)
      .map(({ reason }) => reason);
  const report = async (state: string): Promise<void> => {
    const metadata = { annotations: { [reportAnnotationOf('a')]: `TCP/80=${state}` } };
    await client.patch(leases, LOAD_BALANCER_LEASE.name, 'merge', { metadata }, LOAD_BALANCER_LEASE);
  };
  await client.create(nodes, a);
  await client.create(services, web, options);
  t.equal(await statusOf(), '');
  await report('used');
  t.equal(await statusOf(), '');
  await report('free');
  t.equal(await statusOf(), `${A} Proxy`);
  t.same(
    new Set(await reasonsOf('web')),
    new Set(['EnsuringLoadBalancer', 'SyncLoadBalancerFailed', 'EnsuredLoadBalancer']),
  );

  await client.create(pods, podOnA(), options);
  t.equal(await statusOf(), '');
  await client.delete(pods, 'p', { ...options, body: { gracePeriodSeconds: 0 } });
  t.equal(await statusOf(), `${A} Proxy`);
  await client.patch(services, 'web', 'merge', { spec: { externalTrafficPolicy: 'Local' } }, options);
  t.equal(await statusOf(), '');
  await client.create(endpointSlices, sliceOn('a'), options);
  t.equal(await statusOf(), `${A} Proxy`);
  await client.patch(nodes, 'a', 'merge', { status: b.status }, { subresource: 'status' });
  t.equal(await statusOf(), `${B} Proxy`);
  await client.create(services, balanced('young'), options);
  t.equal(await statusOf('young'), '');
  await client.delete(services, 'web', options);
  t.equal(await statusOf('young'), `${B} Proxy`);
  await client.delete(nodes, 'a');
  t.equal(await statusOf('young'), '');
  const { metadata } = await client.get(leases, LOAD_BALANCER_LEASE.name, LOAD_BALANCER_LEASE);
  t.same(metadata.annotations, { [LOAD_BALANCER_ON_NODES_ANNOTATION]: 'true' }, "the node's report is removed");
  await client.delete(services, 'young', options);

  await client.create(nodes, a);
  await settle();
  await report('free');
  await client.create(services, balanced('private', { loadBalancerIP: '10.160.0.5' }), options);
  await client.create(services, balanced('upgraded', {}, { present: ['10.160.0.1'] }), options);
  t.equal(await statusOf('private'), '10.160.0.5 VIP');
  t.match(await statusOf('upgraded'), /^10\.160\.0\.1 /u, 'an upgrade publishes nothing');
  t.same(await reasonsOf('upgraded'), ['InternalLoadBalancer']);
  const cleared = { status: { loadBalancer: { ingress: null } } };
  await client.patch(services, 'upgraded', 'merge', cleared, { ...options, subresource: 'status' });
  t.equal(await statusOf('upgraded'), `${A} Proxy`);
});
