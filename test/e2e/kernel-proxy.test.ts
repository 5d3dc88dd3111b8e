// kube-proxy's modes of the kernel with real traffic: a node, two pods and somebody outside, each a network namespace without a way out.
import { execFileSync } from 'node:child_process';
import t from 'tap';
import type { EndpointSlice, KubeObject, Namespace, NetworkPolicy, Pod, Service } from '@naru/api';
import { eventually } from '@naru/testkit';
import { machineLimits } from '../../scripts/machine-limits.ts';
import { ensureKernelProxy, hasIpvs } from '../../scripts/programs.ts';
import { Agent } from './agent.ts';
import type { ProxyMode } from './proxied-node.ts';

if (!(await ensureKernelProxy())) {
  t.plan(0, 'network namespaces and rules of the kernel need root');
  process.exit(0);
}

/** Those given as arguments, else all. */
const selected = (['iptables', 'ipvs', 'nftables'] as const).filter(
  (mode) => process.argv.length === 2 || process.argv.includes(mode),
);
const lacksIpvs = process.argv.length === 2 && !(await hasIpvs());
if (lacksIpvs) await t.test('ipvs: all cases', async (t) => t.plan(0, machineLimits.ipvs));
const modes = selected.filter((mode) => mode !== 'ipvs' || !lacksIpvs);

/** Another kube-proxy, which the cases are to hold for, too. */
const program = process.env['KUBE_PROXY'];
/** Some cases are about features that Kubernetes' kube-proxy does not have, such as NetworkPolicies. */
const isOurs = program === undefined;

const prefix = `naru-nft-${process.pid}`;
const clusterIP = '10.96.0.7';
const nodeIP = '192.0.2.1';
const outside = '192.0.2.2';
const local = { address: '10.244.1.2', nodeName: 'node-1' };
const remote = { address: '10.244.2.2', nodeName: 'node-2' };
const NODE_PORT = 30_080;
/** Of a machine that takes several times as long as others. */
const SLOWNESS = Number(process.env['SLOWNESS'] ?? 1);

function ip(...args: readonly string[]): void {
  execFileSync('ip', args, { stdio: ['ignore', 'ignore', 'inherit'] });
}

/** 10.244.1.2 is also fd00:244:1::2. */
const ipv6Of = (address: string): string =>
  `fd00:${address.split('.').slice(1, 3).join(':')}::${address.split('.')[3]}`;

/** A namespace with an interface whose other end, `gateway`, is the node's. */
function addNeighbour(name: string, address: string, gateway: string, route: string): void {
  const namespace = `${prefix}-${name}`;
  ip('netns', 'add', namespace);
  ip('-n', namespace, 'link', 'set', 'lo', 'up');
  ip('-n', `${prefix}-node`, 'link', 'add', name, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', namespace);
  for (const [where, link, own] of [
    [`${prefix}-node`, name, gateway],
    [namespace, 'eth0', address],
  ] as const) {
    ip('-n', where, 'addr', 'add', `${own}/24`, 'dev', link);
    ip('-n', where, 'addr', 'add', `${ipv6Of(own)}/64`, 'dev', link, 'nodad');
    ip('-n', where, 'link', 'set', link, 'up');
  }
  ip('-n', namespace, 'route', 'add', route, 'via', gateway);
  ip('-n', namespace, 'route', 'add', route, 'via', ipv6Of(gateway));
}

const names = ['node', 'client', 'pod1', 'pod2'] as const;
const agents: Agent[] = [];
t.teardown(async () => {
  await Promise.all(agents.map(async (agent) => await agent[Symbol.asyncDispose]()));
  for (const name of names) ip('netns', 'del', `${prefix}-${name}`);
});
ip('netns', 'add', `${prefix}-node`);
ip('-n', `${prefix}-node`, 'link', 'set', 'lo', 'up');
addNeighbour('client', outside, nodeIP, 'default');
addNeighbour('pod1', local.address, '10.244.1.1', 'default');
addNeighbour('pod2', remote.address, '10.244.2.1', 'default');
ip('-n', `${prefix}-node`, 'route', 'add', 'local', '10.96.0.0/16', 'dev', 'lo', 'src', nodeIP);
ip('-n', `${prefix}-node`, 'route', 'add', 'local', 'fd00:96::/64', 'dev', 'lo');
const [node, client, pod1, pod2] = (await Promise.all(
  names.map(async (name) => {
    const agent = await Agent.start(`/run/netns/${prefix}-${name}`);
    agents.push(agent);
    return agent;
  }),
)) as [Agent, Agent, Agent, Agent];
const startProxy = async (mode: ProxyMode): Promise<string> =>
  await node.do({ do: 'proxy', mode, nodeName: 'node-1', nodeIP, clusterCIDR: '10.244.0.0/16', program });
const sysctls = [
  'net.ipv4.ip_forward=1',
  'net.ipv6.conf.all.forwarding=1',
  // Refusals by ICMP come as often as somebody asks.
  'net.ipv4.icmp_ratelimit=0',
];
await Promise.all([
  node.do({ do: 'run', program: 'sysctl', args: ['-qw', ...sysctls] }),
  pod1.do({ do: 'serve', name: 'one', port: 8080 }),
  pod2.do({ do: 'serve', name: 'two', port: 8080 }),
  client.do({ do: 'serve', name: 'outside', port: 8080 }),
]);

/** With the time that the API server fills in. */
const sticky = { sessionAffinity: 'ClientIP', sessionAffinityConfig: { clientIP: { timeoutSeconds: 10_800 } } };

type Endpoint = Partial<NonNullable<EndpointSlice['endpoints']>[number]> & { readonly address: string };

/** Makes this the Service `web`, with a port for TCP and one for UDP. */
async function apply(
  spec: NonNullable<Service['spec']>,
  endpoints: readonly Endpoint[],
  balancer?: string,
): Promise<void> {
  const ports = [
    { name: 'tcp', protocol: 'TCP' },
    { name: 'udp', protocol: 'UDP' },
  ];
  const service: Service = {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name: 'web', namespace: 'default' },
    spec: {
      clusterIP,
      ports: ports.map((port) => ({ ...port, port: 80, ...(spec.type === undefined ? {} : { nodePort: NODE_PORT }) })),
      ...spec,
    },
    ...(balancer === undefined ? {} : { status: { loadBalancer: { ingress: [{ ip: balancer }] } } }),
  };
  const [first] = endpoints;
  const slice: EndpointSlice = {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { name: 'web-1', namespace: 'default', labels: { 'kubernetes.io/service-name': 'web' } },
    addressType: first?.address.includes(':') === true ? 'IPv6' : 'IPv4',
    endpoints: endpoints.map(({ address, ...rest }) => ({ addresses: [address], ...rest })),
    ports: ports.map((port) => ({ ...port, port: 8080 })),
  };
  await node.do({ do: 'apply', service, slices: endpoints.length === 0 ? [] : [slice] });
}

const put = async (resource: 'pods' | 'namespaces' | 'networkPolicies', object: KubeObject): Promise<unknown> =>
  await node.do({ do: 'put', resource, object });
const pod = (name: string, namespace: string, { address, nodeName }: typeof local): Pod => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name, namespace, labels: { app: name } },
  spec: { nodeName, containers: [{ name: 'c', ports: [{ name: 'web', containerPort: 8080 }] }] },
  status: { phase: 'Running', podIP: address, podIPs: [{ ip: address }] },
});
const namespace = (name: string, team: string): Namespace => ({
  apiVersion: 'v1',
  kind: 'Namespace',
  metadata: { name, labels: { team } },
});

/** The only policy there is: of pod1. */
const policyOf = (spec: object): NetworkPolicy => ({
  apiVersion: 'networking.k8s.io/v1',
  kind: 'NetworkPolicy',
  metadata: { name: 'p', namespace: 'default' },
  spec: { podSelector: { matchLabels: { app: 'one' } }, ...spec },
});

/** Asks until all of these have answered, and nothing else does. */
async function answers(ask: () => Promise<string>, ...expected: readonly string[]): Promise<void> {
  await eventually(
    async () => {
      const seen = new Set<string>();
      for (let i = 0; i < 40 && seen.size < expected.length; i++) seen.add(await ask());
      seen.add(await ask());
      const found = [...seen].toSorted().join(', ');
      if (found !== expected.toSorted().join(', ')) throw new Error(`${found} instead of ${expected.join(', ')}`);
    },
    { deadlineMs: 15_000 * SLOWNESS },
  );
}

for (const mode of modes) {
  await t.test(`${mode}: a ClusterIP leads to all endpoints, and pods keep their addresses`, async () => {
    // What the mode before has left goes.
    await startProxy(mode);
    await apply({}, [local, remote]);
    // A pod that reaches itself sees the node, or it would not take the answer.
    await answers(async () => await pod1.ask(clusterIP), 'one 10.244.1.1', 'two 10.244.1.2');
    await answers(async () => await pod1.ask(clusterIP, 80, { protocol: 'udp' }), 'one 10.244.1.1', 'two 10.244.1.2');
    await answers(async () => await node.ask(clusterIP), 'one 10.244.1.1', 'two 10.244.2.1');
    await answers(async () => await client.ask(clusterIP), 'one 10.244.1.1', 'two 10.244.2.1');
    await answers(async () => await pod1.ask(clusterIP, 81), 'ECONNREFUSED');
    for (const ask of [pod1, node]) await answers(async () => await ask.ask('10.96.0.99'), 'ECONNREFUSED');
  });

  await t.test(`${mode}: a Service may lead to who is no pod, as that of the API does`, async () => {
    await apply({}, [{ address: outside }]);
    await answers(async () => await pod1.ask(clusterIP), 'outside 10.244.1.2');
    await answers(async () => await node.ask(clusterIP), `outside ${nodeIP}`);
  });

  await t.test(`${mode}: a Service without endpoints refuses at once; draining ones are the last resort`, async () => {
    await apply({ type: 'NodePort' }, []);
    for (const ask of [pod1, client, node])
      for (const [address, port] of [[clusterIP, 80] as const, [nodeIP, NODE_PORT] as const])
        await answers(async () => await ask.ask(address, port), 'ECONNREFUSED');
    await apply({}, [{ ...remote, conditions: { ready: false, serving: true, terminating: true } }]);
    await answers(async () => await pod1.ask(clusterIP), 'two 10.244.1.2');
  });

  await t.test(`${mode}: NodePorts, external addresses and load balancers`, async () => {
    const external = '203.0.113.7';
    const balancer = '203.0.113.8';
    const spec = {
      type: 'LoadBalancer',
      externalIPs: [external],
      loadBalancerSourceRanges: ['10.0.0.0/8', '10.1.0.0/16'],
    };
    await apply(spec, [remote], balancer);
    await answers(async () => await client.ask(nodeIP, NODE_PORT), 'two 10.244.2.1');
    await answers(async () => await pod1.ask(nodeIP, NODE_PORT), 'two 10.244.2.1');
    await answers(async () => await client.ask(external), 'two 10.244.2.1');
    await answers(async () => await pod1.ask(balancer), 'two 10.244.2.1');
    await answers(async () => await client.ask(balancer), 'silence');
    await apply({ ...spec, loadBalancerSourceRanges: ['192.0.2.0/24'] }, [remote], balancer);
    await answers(async () => await client.ask(balancer), 'two 10.244.2.1');
  });

  await t.test(
    `${mode}: the policy Local keeps the client’s address, and drops what has no endpoint here`,
    async () => {
      const spec = { type: 'LoadBalancer', externalTrafficPolicy: 'Local', healthCheckNodePort: 30_081 };
      // What a load balancer outside asks each node.
      const health = `http://${nodeIP}:30081/`;
      const status = ['-s', '-o', '/dev/null', '-w', '%{http_code}', '--retry', '5', '--retry-connrefused', health];
      await apply(spec, [local, remote]);
      await answers(async () => await client.do({ do: 'run', program: 'curl', args: status }), '200');
      await answers(async () => await client.ask(nodeIP, NODE_PORT), `one ${outside}`);
      await apply(spec, [remote]);
      await answers(async () => await client.ask(nodeIP, NODE_PORT), 'silence');
      await answers(async () => await client.do({ do: 'run', program: 'curl', args: status.toSpliced(5, 3) }), '503');
      // Pods and the node are inside.
      await answers(async () => await pod1.ask(nodeIP, NODE_PORT), 'two 10.244.1.2');
      await answers(async () => await node.ask(nodeIP, NODE_PORT), 'two 10.244.2.1');
      // It is on another node, and its own endpoint.
      if (isOurs) await answers(async () => await pod2.ask(nodeIP, NODE_PORT), 'two 10.244.2.1');
      await apply({ internalTrafficPolicy: 'Local' }, [remote]);
      await answers(async () => await pod1.ask(clusterIP), 'silence');
    },
  );

  await t.test(`${mode}: a client keeps its endpoint, as long as that is there`, async () => {
    // An address that leads there once the Service is known to keep its clients.
    const first = '203.0.113.9';
    await apply({ ...sticky, externalIPs: [first] }, [local, remote]);
    let kept = await eventually(async () => {
      const seen = new Set<string>();
      for (let i = 0; i < 12; i++) seen.add(await client.ask(first));
      const [one = ''] = seen;
      if (seen.size > 1 || !/^(?:one|two) /u.test(one)) throw new Error(`it is answered by ${[...seen].join()}`);
      return one;
    });
    for (let i = 0; i < 5; i++) {
      await startProxy(mode);
      // When this address leads somewhere the proxy has made all of it anew.
      const next = `203.0.113.${i}`;
      await apply({ ...sticky, externalIPs: [first, next] }, [local, remote]);
      await eventually(async () => {
        const answer = await client.ask(next);
        // Upstream's proxy sometimes chooses another endpoint after a restart; ours must not.
        if (!isOurs && /^(?:one|two) /u.test(answer)) kept = answer;
        // IPVS remembers clients for each address.
        if (mode === 'ipvs' ? !/^(?:one|two) /u.test(answer) : answer !== kept) throw new Error(answer);
      });
      await answers(async () => await client.ask(first), kept);
    }
    await apply({ ...sticky }, [remote]);
    await answers(async () => await client.ask(clusterIP), 'two 10.244.2.1');
  });

  await t.test(`${mode}: a connection goes on when its endpoint is removed`, async (t) => {
    await apply({}, [remote]);
    await answers(async () => await client.ask(clusterIP), 'two 10.244.2.1');
    await client.do({ do: 'connect', address: clusterIP, port: 80 });
    await apply({}, [local]);
    await answers(async () => await client.ask(clusterIP), 'one 10.244.1.1');
    t.equal(await client.do({ do: 'go on' }), 'two');
    await apply({}, []);
    await answers(async () => await client.ask(clusterIP), 'ECONNREFUSED');
    t.equal(await client.do({ do: 'go on' }), 'two');
  });

  await t.test(`${mode}: a client by UDP that goes on from its port changes over with the Service`, async () => {
    const ask = async (): Promise<string> => await pod1.ask(clusterIP, 80, { protocol: 'udp', from: 5353 });
    await apply({}, []);
    await answers(ask, 'ECONNREFUSED');
    await apply({}, [remote]);
    await answers(ask, 'two 10.244.1.2');
    await apply({}, [local]);
    await answers(ask, 'one 10.244.1.1');
  });

  await t.test(`${mode}: the same by IPv6`, async () => {
    const service = 'fd00:96::7';
    const endpoints = [local, remote].map((each) => ({ ...each, address: ipv6Of(each.address) }));
    const spec = { clusterIP: service, clusterIPs: [service], type: 'LoadBalancer', externalIPs: ['fd00:113::7'] };
    await apply({ ...spec, sessionAffinity: 'None' }, endpoints);
    await answers(async () => await pod1.ask(service), 'one fd00:244:1::1', 'two fd00:244:1::2');
    await answers(async () => await client.ask('fd00:113::7'), 'one fd00:244:1::1', 'two fd00:244:2::1');
    // Kubernetes' own refuses by ICMP, not by TCP: that does not arrive here by IPv6.
    if (isOurs) {
      await apply(spec, []);
      await answers(async () => await pod1.ask(service), 'ECONNREFUSED');
    }
  });

  if (isOurs)
    await t.test(`${mode}: a Service is no way around NetworkPolicies`, async () => {
      await put('pods', pod('one', 'default', local));
      await put('networkPolicies', policyOf({ policyTypes: ['Egress'] }));
      await apply({}, [remote]);
      await answers(async () => await pod1.ask(clusterIP), 'silence');
      await answers(async () => await client.ask(clusterIP), 'two 10.244.2.1');
      await put('networkPolicies', policyOf({ policyTypes: ['Egress'], egress: [{}] }));
      await answers(async () => await pod1.ask(clusterIP), 'two 10.244.1.2');
    });
}

if (modes.includes('ipvs'))
  await t.test('ipvs: another mode leaves nothing of it', async (t) => {
    await startProxy('nftables');
    for (const [program, ...args] of [
      ['ipvsadm', '--save', '--numeric'],
      ['ipset', 'list', '-name'],
      ['ip', 'link', 'show', 'type', 'dummy'],
      ['iptables-save', '-t', 'nat'],
    ] as const) {
      const left = await node.do({ do: 'run', program, args });
      t.notMatch(left, /KUBE|kube|^-A/mu, program);
    }
  });

const isOurNftables = isOurs && modes.includes('nftables');

// Iptables tells nobody; there it is noticed after half a minute.
if (isOurNftables)
  await t.test('nftables: rules that others have flushed come back with the next change', async () => {
    await node.do({ do: 'run', program: 'nft', args: ['flush', 'ruleset'] });
    await apply({}, [local, remote]);
    await answers(async () => await pod1.ask(clusterIP), 'one 10.244.1.1', 'two 10.244.1.2');
  });

/** What a policy of pod1 lets through: `client`, `pod2` and `node` are who asks it, `out` is pod2 asked by it. */
const everybody = 'client pod2 node out';
const policies: readonly (readonly [string, object, string])[] = [
  ['nobody may come but the node itself', { policyTypes: ['Ingress'] }, 'node out'],
  ['everybody may', { policyTypes: ['Ingress'], ingress: [{}] }, everybody],
  ['pods with a label, of its namespace', from({ podSelector: { matchLabels: { app: 'two' } } }), 'node out'],
  ['pods of a namespace', from({ namespaceSelector: { matchLabels: { team: 'b' } } }), 'pod2 node out'],
  [
    'pods with a label, of a namespace',
    from({ namespaceSelector: { matchLabels: { team: 'b' } }, podSelector: { matchLabels: { app: 'no' } } }),
    'node out',
  ],
  ['a range', from({ ipBlock: { cidr: '192.0.2.0/24' } }), 'client node out'],
  ['a range but for a part', from({ ipBlock: { cidr: '0.0.0.0/0', except: ['192.0.2.0/30'] } }), 'pod2 node out'],
  ['a port', { policyTypes: ['Ingress'], ingress: [{ ports: [{ port: 8080 }] }] }, everybody],
  ['another port', { policyTypes: ['Ingress'], ingress: [{ ports: [{ port: 80 }, { port: 8081 }] }] }, 'node out'],
  ['ports in a row', { policyTypes: ['Ingress'], ingress: [{ ports: [{ port: 8000, endPort: 8080 }] }] }, everybody],
  ['another protocol', { policyTypes: ['Ingress'], ingress: [{ ports: [{ protocol: 'UDP' }] }] }, 'node out'],
  ['a port by its name', { policyTypes: ['Ingress'], ingress: [{ ports: [{ port: 'web' }] }] }, everybody],
  ['it may not go out', { policyTypes: ['Egress'] }, 'client pod2 node'],
  [
    'it may go to a port that pods of a namespace have by this name',
    { policyTypes: ['Egress'], egress: [{ to: [{ namespaceSelector: {} }], ports: [{ port: 'web' }] }] },
    everybody,
  ],
  ['it may go elsewhere', { policyTypes: ['Egress'], egress: [{ to: [{ podSelector: {} }] }] }, 'client pod2 node'],
];

function from(...peers: readonly object[]): object {
  return { policyTypes: ['Ingress'], ingress: [{ from: peers }] };
}

if (isOurNftables)
  await t.test('NetworkPolicies: who reaches a pod, and whom it reaches', async (t) => {
    await startProxy('nftables');
    for (const each of [namespace('default', 'a'), namespace('other', 'b')]) await put('namespaces', each);
    await put('pods', pod('one', 'default', local));
    await put('pods', pod('two', 'other', remote));
    const reached = async (): Promise<string> => {
      const ways = { client, pod2, node };
      const open = await Promise.all(
        Object.entries(ways).map(async ([name, agent]) =>
          (await agent.ask(local.address, 8080)).startsWith('one') ? name : '',
        ),
      );
      const out = (await pod1.ask(remote.address, 8080)).startsWith('two') ? 'out' : '';
      return [...open, out].filter((each) => each !== '').join(' ');
    };
    for (const [name, spec, expected] of policies) {
      await put('networkPolicies', policyOf(spec));
      await eventually(async () => {
        const found = await reached();
        if (found !== expected) throw new Error(`${name}: ${found} instead of ${expected}`);
      });
      t.pass(name);
    }
    await startProxy('iptables');
    t.equal(await reached(), 'client pod2 node', 'they hold while another process takes over');
  });
