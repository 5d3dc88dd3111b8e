// kube-proxy's kernel modes with real traffic: a node, two pods and an external client, each in a network namespace without a route out.
import t from '@naru/testkit/tap';
import type { EndpointSlice, KubeObject, Namespace, NetworkPolicy, Pod, Service } from '@naru/api';
import { eventually } from '@naru/testkit';
import { answers, ipv6Of, kernelModes, local, nodeIP, outside, remote, startNodeNetwork } from './node-network.ts';
import type { ProxyMode } from './proxied-node.ts';

const modes = await kernelModes(t);

/** An alternative kube-proxy binary to run the same cases against. */
const program = process.env['KUBE_PROXY'];
/** Some cases are about features that Kubernetes' kube-proxy does not have, such as NetworkPolicies. */
const isOurs = program === undefined;

const clusterIP = '10.96.0.7';
const NODE_PORT = 30_080;

const { node, client, pod1, pod2 } = await startNodeNetwork(t);
await node.do({ do: 'serve', name: 'node', port: 8080 });
const startProxy = async (mode: ProxyMode): Promise<string> =>
  await node.do({ do: 'proxy', mode, nodeName: 'node-1', nodeIP, clusterCIDR: '10.244.0.0/16', program });

/** With the time that the API server fills in. */
const sticky = { sessionAffinity: 'ClientIP', sessionAffinityConfig: { clientIP: { timeoutSeconds: 10_800 } } };

type Endpoint = Partial<NonNullable<EndpointSlice['endpoints']>[number]> & { readonly address: string };

/** Creates or replaces the Service `web`, with a TCP and a UDP port. */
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

const put = async (
  resource: 'pods' | 'namespaces' | 'networkPolicies' | 'endpointSlices',
  object: KubeObject,
): Promise<unknown> => await node.do({ do: 'put', resource, object });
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

/** The test's only policy, which selects pod1. */
const policyOf = (spec: object): NetworkPolicy => ({
  apiVersion: 'networking.k8s.io/v1',
  kind: 'NetworkPolicy',
  metadata: { name: 'p', namespace: 'default' },
  spec: { podSelector: { matchLabels: { app: 'one' } }, ...spec },
});

for (const mode of modes) {
  await t.test(`${mode}: a ClusterIP reaches all endpoints, and preserves a pod's source address`, async () => {
    // Starting the proxy removes the previous mode's rules.
    await startProxy(mode);
    await apply({}, [local, remote]);
    // Hairpin traffic is masqueraded to the node's address; otherwise the pod would reject the reply.
    await answers(async () => await pod1.ask(clusterIP), 'one 10.244.1.1', 'two 10.244.1.2');
    await answers(async () => await pod1.ask(clusterIP, 80, { protocol: 'udp' }), 'one 10.244.1.1', 'two 10.244.1.2');
    await answers(async () => await node.ask(clusterIP), 'one 10.244.1.1', 'two 10.244.2.1');
    await answers(async () => await client.ask(clusterIP), 'one 10.244.1.1', 'two 10.244.2.1');
    await answers(async () => await pod1.ask(clusterIP, 81), 'ECONNREFUSED');
    for (const ask of [pod1, node]) await answers(async () => await ask.ask('10.96.0.99'), 'ECONNREFUSED');
  });

  await t.test(`${mode}: an endpoint may be outside the pod network, like the API server`, async () => {
    await apply({}, [{ address: outside }]);
    await answers(async () => await pod1.ask(clusterIP), 'outside 10.244.1.2');
    await answers(async () => await node.ask(clusterIP), `outside ${nodeIP}`);
  });

  await t.test(
    `${mode}: a Service without endpoints refuses connections; terminating endpoints are the last resort`,
    async () => {
      await apply({ type: 'NodePort' }, []);
      for (const ask of [pod1, client, node])
        for (const [address, port] of [[clusterIP, 80] as const, [nodeIP, NODE_PORT] as const])
          await answers(async () => await ask.ask(address, port), 'ECONNREFUSED');
      await apply({}, [{ ...remote, conditions: { ready: false, serving: true, terminating: true } }]);
      await answers(async () => await pod1.ask(clusterIP), 'two 10.244.1.2');
    },
  );

  await t.test(
    `${mode}: NodePorts, external IPs and load balancer IPs reach the endpoints, and source ranges are enforced`,
    async () => {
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
    },
  );

  await t.test(
    `${mode}: the traffic policy Local preserves the source address, and drops traffic without a local endpoint`,
    async () => {
      const spec = { type: 'LoadBalancer', externalTrafficPolicy: 'Local', healthCheckNodePort: 30_081 };
      // The health check that an external load balancer sends to each node.
      const health = `http://${nodeIP}:30081/`;
      const status = ['-s', '-o', '/dev/null', '-w', '%{http_code}', '--retry', '5', '--retry-connrefused', health];
      await apply(spec, [local, remote]);
      await answers(async () => await client.do({ do: 'run', program: 'curl', args: status }), '200');
      await answers(async () => await client.ask(nodeIP, NODE_PORT), `one ${outside}`);
      await apply(spec, [remote]);
      await answers(async () => await client.ask(nodeIP, NODE_PORT), 'silence');
      await answers(async () => await client.do({ do: 'run', program: 'curl', args: status.toSpliced(5, 3) }), '503');
      // The policy does not apply to traffic from pods and the node.
      await answers(async () => await pod1.ask(nodeIP, NODE_PORT), 'two 10.244.1.2');
      await answers(async () => await node.ask(nodeIP, NODE_PORT), 'two 10.244.2.1');
      // pod2 is on another node, and is itself the endpoint.
      if (isOurs) await answers(async () => await pod2.ask(nodeIP, NODE_PORT), 'two 10.244.2.1');
      await apply({ internalTrafficPolicy: 'Local' }, [remote]);
      await answers(async () => await pod1.ask(clusterIP), 'silence');
    },
  );

  await t.test(`${mode}: session affinity survives restarts of the proxy, and ends with the endpoint`, async (t) => {
    const answerAt = async (address: string): Promise<string> =>
      await eventually(async () => {
        const answer = await client.ask(address);
        if (!/^(?:one|two) /u.test(answer)) throw new Error(answer);
        return answer;
      });
    // Services and EndpointSlices arrive through separate watches, so both endpoints must serve before the affinity begins.
    await apply({}, [local, remote]);
    await answers(async () => await client.ask(clusterIP), 'one 10.244.1.1', 'two 10.244.2.1');
    // This address answers only once the rules have the affinity.
    const first = '203.0.113.9';
    await apply({ ...sticky, externalIPs: [first] }, [local, remote]);
    const kept = await answerAt(first);
    for (let i = 0; i < 12; i++) t.equal(await answerAt(first), kept);
    for (let i = 0; i < 5; i++) {
      await startProxy(mode);
      // This address answers only once the new proxy has written its rules.
      const next = `203.0.113.${i}`;
      await apply({ ...sticky, externalIPs: [first, next] }, [local, remote]);
      const atNext = await answerAt(next);
      // IPVS keeps a client's affinity separately for each address.
      if (mode !== 'ipvs') t.equal(atNext, kept, 'affinity applies at a new external IP');
      t.equal(await answerAt(first), kept, 'affinity survives a proxy restart');
    }
    await apply({ ...sticky }, [remote]);
    await answers(async () => await client.ask(clusterIP), 'two 10.244.2.1');
  });

  await t.test(`${mode}: an established connection survives the removal of its endpoint`, async (t) => {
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

  await t.test(`${mode}: a UDP flow follows changes of the endpoints`, async () => {
    const ask = async (): Promise<string> => await pod1.ask(clusterIP, 80, { protocol: 'udp', from: 5353 });
    await apply({}, []);
    await answers(ask, 'ECONNREFUSED');
    await apply({}, [remote]);
    await answers(ask, 'two 10.244.1.2');
    await apply({}, [local]);
    await answers(ask, 'one 10.244.1.1');
  });

  await t.test(`${mode}: IPv6 Services work`, async () => {
    const service = 'fd00:96::7';
    const endpoints = [local, remote].map((each) => ({ ...each, address: ipv6Of(each.address) }));
    const spec = { clusterIP: service, clusterIPs: [service], type: 'LoadBalancer', externalIPs: ['fd00:113::7'] };
    await apply({ ...spec, sessionAffinity: 'None' }, endpoints);
    await answers(async () => await pod1.ask(service), 'one fd00:244:1::1', 'two fd00:244:1::2');
    await answers(async () => await client.ask('fd00:113::7'), 'one fd00:244:1::1', 'two fd00:244:2::1');
    // Upstream's kube-proxy rejects with ICMP instead of a TCP reset, and ICMPv6 errors do not arrive in this network.
    if (isOurs) {
      await apply(spec, []);
      await answers(async () => await pod1.ask(service), 'ECONNREFUSED');
    }
  });

  if (isOurs)
    await t.test(`${mode}: NetworkPolicies also apply to traffic through a Service`, async () => {
      await put('pods', pod('one', 'default', local));
      await put('networkPolicies', policyOf({ policyTypes: ['Egress'] }));
      await apply({}, [remote]);
      await answers(async () => await pod1.ask(clusterIP), 'silence');
      await answers(async () => await client.ask(clusterIP), 'two 10.244.2.1');
      await put('networkPolicies', policyOf({ policyTypes: ['Egress'], egress: [{}] }));
      await answers(async () => await pod1.ask(clusterIP), 'two 10.244.1.2');
    });

  if (isOurs)
    await t.test(
      `${mode}: a pod's own node is subject to its egress rules, and its components to its ingress rules`,
      async () => {
        // The node's ingress controller dials pods from this address, which is the source for pod1's network.
        const own = '10.244.1.1';
        const component = (labels: Record<string, string>): EndpointSlice => ({
          apiVersion: 'discovery.k8s.io/v1',
          kind: 'EndpointSlice',
          metadata: { name: 'component', namespace: 'kube-system', labels },
          addressType: 'IPv4',
          endpoints: [{ addresses: [own] }],
        });
        await apply({}, [local]);
        await put('networkPolicies', policyOf({ policyTypes: ['Ingress', 'Egress'] }));
        await answers(async () => await pod1.ask(own, 8080), 'silence');
        await answers(async () => await node.ask(local.address, 8080), `one ${own}`);
        await put('endpointSlices', component({ 'naru.dev/network-policy-peer': 'true' }));
        await answers(async () => await node.ask(local.address, 8080), 'silence');
        await answers(async () => await node.ask(clusterIP), `one ${own}`);
        const peers = [{ namespaceSelector: {} }];
        const egress = [{ to: peers, ports: [{ port: 8080 }] }];
        await put(
          'networkPolicies',
          policyOf({ policyTypes: ['Ingress', 'Egress'], ingress: [{ from: peers }], egress }),
        );
        await answers(async () => await node.ask(local.address, 8080), `one ${own}`);
        await answers(async () => await pod1.ask(own, 8080), `node ${local.address}`);
        await put('endpointSlices', component({}));
        await put('networkPolicies', policyOf({ policyTypes: ['Egress'], egress: [{}] }));
        await answers(async () => await pod1.ask(nodeIP, 8080), `node ${local.address}`);
      },
    );
}

if (modes.includes('ipvs'))
  await t.test('ipvs: a change of mode removes all IPVS state', async (t) => {
    await startProxy('nftables');
    for (const [program, ...args] of [
      ['ipvsadm', '--save', '--numeric'],
      ['ipset', 'list', '-name'],
      ['ip', 'link', 'show', 'type', 'dummy'],
      ['iptables-save', '-t', 'nat'],
    ] as const) {
      await answers(async () => /KUBE|kube|^-A/mu.exec(await node.do({ do: 'run', program, args }))?.[0] ?? '', '');
      t.pass(program);
    }
  });

const isOurNftables = isOurs && modes.includes('nftables');

// iptables has no change notifications, so that mode notices a flush only after 30 seconds.
if (isOurNftables)
  await t.test('nftables: flushed rules are restored with the next change', async () => {
    await node.do({ do: 'run', program: 'nft', args: ['flush', 'ruleset'] });
    await apply({}, [local, remote]);
    await answers(async () => await pod1.ask(clusterIP), 'one 10.244.1.1', 'two 10.244.1.2');
  });

/** The connections that pod1's policy allows: `client`, `pod2` and `node` are ingress sources, and `out` is egress to pod2. */
const everybody = 'client pod2 node out';
const policies: readonly (readonly [string, object, string])[] = [
  ['deny all ingress except from the node', { policyTypes: ['Ingress'] }, 'node out'],
  ['allow all ingress', { policyTypes: ['Ingress'], ingress: [{}] }, everybody],
  ['a pod selector', from({ podSelector: { matchLabels: { app: 'two' } } }), 'node out'],
  ['a namespace selector', from({ namespaceSelector: { matchLabels: { team: 'b' } } }), 'pod2 node out'],
  [
    'a namespace selector with a pod selector',
    from({ namespaceSelector: { matchLabels: { team: 'b' } }, podSelector: { matchLabels: { app: 'no' } } }),
    'node out',
  ],
  ['an IP block', from({ ipBlock: { cidr: '192.0.2.0/24' } }), 'client node out'],
  [
    'an IP block with an exception',
    from({ ipBlock: { cidr: '0.0.0.0/0', except: ['192.0.2.0/30'] } }),
    'pod2 node out',
  ],
  ['a port', { policyTypes: ['Ingress'], ingress: [{ ports: [{ port: 8080 }] }] }, everybody],
  ['another port', { policyTypes: ['Ingress'], ingress: [{ ports: [{ port: 80 }, { port: 8081 }] }] }, 'node out'],
  ['a port range', { policyTypes: ['Ingress'], ingress: [{ ports: [{ port: 8000, endPort: 8080 }] }] }, everybody],
  ['another protocol', { policyTypes: ['Ingress'], ingress: [{ ports: [{ protocol: 'UDP' }] }] }, 'node out'],
  ['a named port', { policyTypes: ['Ingress'], ingress: [{ ports: [{ port: 'web' }] }] }, everybody],
  ['deny all egress', { policyTypes: ['Egress'] }, 'client pod2 node'],
  [
    'egress to a named port',
    { policyTypes: ['Egress'], egress: [{ to: [{ namespaceSelector: {} }], ports: [{ port: 'web' }] }] },
    everybody,
  ],
  [
    'egress to other pods only',
    { policyTypes: ['Egress'], egress: [{ to: [{ podSelector: {} }] }] },
    'client pod2 node',
  ],
];

function from(...peers: readonly object[]): object {
  return { policyTypes: ['Ingress'], ingress: [{ from: peers }] };
}

if (isOurNftables)
  await t.test('NetworkPolicies restrict the ingress and egress of a pod', async (t) => {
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
    t.notMatch(await reached(), 'out', 'policies stay enforced while another proxy takes over');
    await answers(reached, 'client pod2 node');
  });
