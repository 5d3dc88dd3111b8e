// The generated rules against a direct reading of the NetworkPolicy API.
import assert from 'node:assert';
import type { LabelSelector, Namespace, NetworkPolicy, Pod } from '@naru/api';
import fc from 'fast-check';
import t from '@naru/testkit/tap';
import { scaled, testSeed } from '@naru/testkit/scale';
import { planNetworkPolicies } from '../src/plan/network-policy.ts';
import { accepts, inputOf, inRange, NODE, podCIDRs, type Cluster, type Packet } from './policy-fixtures.ts';

interface Peer {
  readonly podSelector?: LabelSelector;
  readonly namespaceSelector?: LabelSelector;
  readonly ipBlock?: { readonly cidr: string; readonly except?: readonly string[] };
}
interface Port {
  readonly protocol?: string;
  readonly port?: number | string;
  readonly endPort?: number;
}
type Rule = Partial<Record<'from' | 'to', readonly Peer[]>> & { readonly ports?: readonly Port[] };

function selects({ matchLabels = {}, matchExpressions = [] }: LabelSelector, object: Pod | Namespace): boolean {
  const labels = object.metadata.labels ?? {};
  return (
    Object.entries(matchLabels).every(([key, value]) => labels[key] === value) &&
    matchExpressions.every(({ key, operator, values = [] }) => {
      const isIn = values.some((each) => each === labels[key]);
      return { In: isIn, NotIn: !isIn, Exists: key in labels, DoesNotExist: !(key in labels) }[operator];
    })
  );
}

/** Whether `NODE` must forward the packet. */
function isAllowed({ pods, networkPolicies, namespaces = [] }: Cluster, packet: Packet): boolean {
  const podAt = (address: string): Pod | undefined =>
    pods.find(({ status }) => status?.phase === 'Running' && status.podIPs?.some(({ ip }) => ip === address));
  const matchesPort = ({ protocol = 'TCP', port, endPort }: Port): boolean => {
    if (protocol !== packet.protocol) return false;
    if (typeof port !== 'string') return packet.dport >= (port ?? 0) && packet.dport <= (endPort ?? port ?? 65_535);
    return (podAt(packet.daddr)?.spec?.containers[0]?.ports ?? []).some(
      (each) => each.name === port && each.protocol === protocol && each.containerPort === packet.dport,
    );
  };
  const matchesPeer = (policy: NetworkPolicy, address: string, peer: Peer): boolean => {
    const { ipBlock, podSelector = {}, namespaceSelector } = peer;
    if (ipBlock !== undefined)
      return inRange(address, ipBlock.cidr) && !(ipBlock.except ?? []).some((each) => inRange(address, each));
    const pod = podAt(address);
    if (pod === undefined || !selects(podSelector, pod)) return false;
    return namespaceSelector === undefined
      ? pod.metadata.namespace === policy.metadata.namespace
      : namespaces.some((each) => each.metadata.name === pod.metadata.namespace && selects(namespaceSelector, each));
  };
  const passes = (type: 'Ingress' | 'Egress', own: string, other: string): boolean => {
    if (!podCIDRs.some((cidr) => inRange(own, cidr))) return true;
    const pod = podAt(own);
    if (pod === undefined) return false;
    const policies = networkPolicies.filter(
      ({ metadata, spec }) =>
        metadata.namespace === pod.metadata.namespace &&
        selects(spec?.podSelector ?? {}, pod) &&
        spec?.policyTypes?.includes(type),
    );
    if (policies.length === 0 || own === other) return true;
    return policies.some((policy) =>
      (((type === 'Ingress' ? policy.spec?.ingress : policy.spec?.egress) ?? []) as readonly Rule[]).some((rule) => {
        const { [type === 'Ingress' ? 'from' : 'to']: peers = [], ports = [] } = rule;
        return (
          (peers.length === 0 || peers.some((peer) => matchesPeer(policy, other, peer))) &&
          (ports.length === 0 || ports.some(matchesPort))
        );
      }),
    );
  };
  return passes('Egress', packet.saddr, packet.daddr) && passes('Ingress', packet.daddr, packet.saddr);
}

/** Three addresses on the node, two on another node, and one outside the cluster. */
const addresses = {
  IPv4: ['10.244.0.2', '10.244.0.3', '10.244.0.4', '10.244.1.2', '10.244.1.3', '192.0.2.1'],
  IPv6: ['fd00:244::2', 'fd00:244::3', 'fd00:244::4', 'fd00:245::2', 'fd00:245::3', '2001:db8::1'],
};
const pick = fc.constantFrom;
const few = <T>(item: fc.Arbitrary<T>): fc.Arbitrary<T[]> => fc.array(item, { maxLength: 2 });
const optional = <T extends object>(model: { [K in keyof T]: fc.Arbitrary<T[K]> }) =>
  fc.record<T, never>(model, { requiredKeys: [] });
const [key, value, namespace] = [pick('k', 'l'), pick('x', 'y'), pick('one', 'two')];
const labels = fc.dictionary(key, value, { maxKeys: 2 });
const expression = fc.oneof(
  fc.record({ key, operator: pick('In', 'NotIn'), values: fc.array(value, { minLength: 1, maxLength: 2 }) }),
  fc.record({ key, operator: pick('Exists', 'DoesNotExist') }),
);
const selector = fc.oneof(
  pick({}),
  fc.record({ matchLabels: labels }),
  fc.record({ matchExpressions: few(expression) }),
);
const ipBlock = fc.oneof(
  fc.record({
    cidr: pick('0.0.0.0/0', '10.244.0.0/16', '10.244.7.7/16'),
    except: few(pick('10.244.0.0/24', '10.244.0.2/31', '10.244.1.3/32')),
  }),
  fc.record({ cidr: pick('::/0', 'fd00::/8'), except: few(pick('fd00:244::/64', 'fd00:245::2/128')) }),
);
const peer = fc.oneof(
  fc.record({ ipBlock }),
  fc.record({ podSelector: selector }),
  fc.record({ namespaceSelector: selector }),
  fc.record({ podSelector: selector, namespaceSelector: selector }),
);
const [protocol, portNumber, portName] = [pick('TCP', 'UDP'), pick(80, 81, 82), pick('web', 'admin')];
const port = fc.oneof(
  optional({ protocol, port: fc.oneof(portNumber, portName) }),
  fc.record({ protocol, port: portName }),
  fc.record({ protocol, port: pick(80, 81), endPort: pick(81, 82) }),
);
const policySpec = fc.record({
  podSelector: selector,
  policyTypes: pick(['Ingress'], ['Egress'], ['Ingress', 'Egress']),
  ingress: few(optional({ from: few(peer), ports: few(port) })),
  egress: few(optional({ to: few(peer), ports: few(port) })),
});
const podFacts = fc.record({
  namespace,
  labels,
  phase: pick('Running', 'Running', 'Running', 'Running', 'Succeeded'),
  ports: fc.array(fc.record({ name: portName, protocol, containerPort: portNumber }), { maxLength: 3 }),
});
const clusters = fc.record({
  namespaces: fc
    .tuple(labels, labels)
    .map((all) => all.map((labels, i) => ({ metadata: { name: ['one', 'two'][i], labels } }))),
  pods: fc.array(podFacts, { minLength: 5, maxLength: 5 }).map((all) =>
    all.map(({ namespace, labels, phase, ports }, i) => ({
      metadata: { name: `p${i}`, uid: `p${i}`, namespace, labels },
      spec: { nodeName: i < 3 ? NODE : 'node-2', containers: [{ name: 'c', ports }] },
      status: { phase, podIPs: [{ ip: addresses.IPv4[i] }, { ip: addresses.IPv6[i] }] },
    })),
  ),
  networkPolicies: fc
    .array(fc.tuple(namespace, policySpec), { minLength: 1, maxLength: 4 })
    .map((all) => all.map(([namespace, spec], i) => ({ metadata: { name: `p${i}`, namespace }, spec }))),
}) as unknown as fc.Arbitrary<Cluster>;

await t.test('the rules allow exactly the connections that the policies allow', async (t) => {
  const counts = { allowed: 0, denied: 0 };
  const property = fc.property(clusters, pick('IPv4', 'IPv4', 'IPv6'), (cluster, family) => {
    const table = planNetworkPolicies(inputOf(cluster), family);
    const pairs = addresses[family].flatMap((saddr) => addresses[family].map((daddr) => ({ saddr, daddr })));
    const ports = ['TCP', 'UDP'].flatMap((protocol) => [80, 81, 82].map((dport) => ({ protocol, dport })));
    for (const packet of pairs.flatMap((pair) => ports.map((each) => ({ ...pair, ...each })))) {
      const expected = isAllowed(cluster, packet);
      counts[expected ? 'allowed' : 'denied']++;
      if (accepts(table, packet) !== expected)
        assert.fail(`${JSON.stringify(packet)} must be ${expected ? 'allowed' : 'denied'}`);
    }
  });
  // long/network-policy-model.test.ts runs more.
  const numRuns = scaled(100);
  fc.assert(property, { seed: testSeed, numRuns });
  t.ok(counts.allowed > 35 * numRuns && counts.denied > 35 * numRuns, JSON.stringify(counts));
});
