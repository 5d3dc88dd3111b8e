import type { EndpointSlice, NetworkPolicy } from '@naru/api';
import t from '@naru/testkit/tap';
import { checkPolicy } from '../src/plan/checked-policy.ts';
import { planNetworkPolicies } from '../src/plan/network-policy.ts';
import { updatePolicyTable, type PolicyTable } from '../src/plan/policy-table.ts';
import { accepts, BRIDGE, inputOf, largeCluster, pod, policy, type Cluster, type Packet } from './policy-fixtures.ts';

const [a, b, remote, outside] = ['10.244.0.2', '10.244.0.3', '10.244.1.2', '192.0.2.1'];
const web = { containers: [{ name: 'c', ports: [{ name: 'web', containerPort: 80 }] }] };
const pods = [pod('a', a), pod('b', b, web), pod('remote', remote, { nodeName: 'node-2', ...web })];

/** Returns a function that says whether a connection is allowed, by default to TCP port 80. */
function network(networkPolicies: readonly NetworkPolicy[], more: Partial<Cluster> = {}) {
  const input = inputOf({ networkPolicies, pods, ...more });
  return (saddr: string, daddr: string, rest: Partial<Packet> = {}): boolean => {
    const table = planNetworkPolicies(input, saddr.includes(':') ? 'IPv6' : 'IPv4');
    return accepts(table, { saddr, daddr, protocol: 'TCP', dport: 80, ...rest });
  };
}

const slice = (namespace: string, labels: Record<string, string>, port: object): EndpointSlice => ({
  apiVersion: 'discovery.k8s.io/v1',
  kind: 'EndpointSlice',
  metadata: { name: 's', namespace, labels },
  addressType: 'IPv4',
  endpoints: [{ addresses: [outside] }],
  ports: [port],
});

await t.test('an address of the pod CIDR that belongs to no pod is denied in both directions', async (t) => {
  const address = '10.244.0.9';
  const cases = {
    'no pod': [],
    'a finished pod': [pod('old', address, {}, 'Succeeded')],
    'two pods': [pod('old', address), pod('new', address)],
  };
  for (const [name, others] of Object.entries(cases)) {
    const allows = network([policy({ ingress: [{ from: [{ podSelector: {} }] }] })], { pods: [...pods, ...others] });
    t.same([allows(address, outside), allows(outside, address), allows(address, a)], [false, false, false], name);
    t.same([allows(b, outside), allows(outside, b), allows(b, a)], [true, true, true], 'other pods are unaffected');
  }
});

await t.test("an address that two pods of another node claim has neither pod's permissions", async (t) => {
  const policies = [policy({ ingress: [{ from: [{ podSelector: { matchLabels: { app: 'remote' } } }] }] })];
  t.ok(network(policies)(remote, a));
  t.notOk(network(policies, { pods: [...pods, pod('new', remote, { nodeName: 'node-2' })] })(remote, a));
});

await t.test('link-local, multicast and self-assigned addresses do not cross the pod bridge', async (t) => {
  const allows = network([policy({})]);
  const bridged = { iifname: BRIDGE, oifname: BRIDGE };
  t.notOk(allows('fe80::1', 'fe80::2', bridged));
  t.notOk(allows(b, '224.0.0.1', bridged));
  t.notOk(allows('169.254.0.1', b, bridged));
  t.ok(allows(a, b, bridged));
  t.ok(allows('fd00:1::1', 'fd00:2::1', { iifname: 'eth0', oifname: 'docker0' }), 'other interfaces are left alone');
});

await t.test('an egress ipBlock with a named port allows that port of the pods in the block', async (t) => {
  const egress = [
    { to: [{ ipBlock: { cidr: '10.244.0.0/16', except: ['10.244.0.0/24'] } }], ports: [{ port: 'web' }] },
  ];
  const allows = network([policy({ policyTypes: ['Egress'], egress })]);
  t.same([allows(a, remote), allows(a, remote, { dport: 81 }), allows(a, b)], [true, false, false]);
});

await t.test('a named port resolves to a sidecar, but not to an ordinary init container', async (t) => {
  const initContainers = [
    { name: 'setup', ports: [{ name: 'setup', containerPort: 7001 }] },
    { name: 'sidecar', restartPolicy: 'Always', ports: [{ name: 'sidecar', containerPort: 7002 }] },
  ];
  const policies = [policy({ ingress: [{ ports: [{ port: 'setup' }, { port: 'sidecar' }] }] })];
  const allows = network(policies, { pods: [pod('a', a, { initContainers })] });
  t.same([allows(outside, a, { dport: 7001 }), allows(outside, a, { dport: 7002 })], [false, true]);
});

await t.test(
  'a cluster DNS that is not a pod is selected as kube-dns on port 53, and no other port of its host',
  async (t) => {
    const kubeDns = { 'k8s-app': 'kube-dns' };
    const labels = { ...kubeDns, 'kubernetes.io/service-name': 'kube-dns' };
    const endpointSlices = [slice('kube-system', labels, { name: 'dns', protocol: 'UDP', port: 6446 })];
    const name = { 'kubernetes.io/metadata.name': 'kube-system' };
    const namespaces = [
      { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'kube-system', labels: name } },
    ] as const;
    const [namespaceSelector, podSelector] = [{ matchLabels: name }, { matchLabels: kubeDns }];
    const ports = [{ protocol: 'UDP', port: 53 }];
    const cases: readonly (readonly [rule: object | undefined, resolves: boolean])[] = [
      [undefined, false],
      [{ to: [{ namespaceSelector, podSelector }], ports }, true],
      [{ to: [{ namespaceSelector: {} }] }, true],
      [{ ports }, true],
      [{ ports: [{ protocol: 'UDP', port: 'dns' }] }, true],
      [{ ports: [{ protocol: 'UDP', port: 1, endPort: 1023 }] }, true],
      [{ to: [{ ipBlock: { cidr: '0.0.0.0/0' } }], ports }, true],
      [{ to: [{ ipBlock: { cidr: '0.0.0.0/0', except: ['192.0.2.0/24'] } }], ports }, false],
      [{ to: [{ podSelector }], ports }, false],
      [{ to: [{ namespaceSelector, podSelector: { matchLabels: { app: 'other' } } }] }, false],
      [{ to: [{ namespaceSelector }], ports: [{ protocol: 'TCP', port: 53 }] }, false],
      [{ to: [{ namespaceSelector }], ports: [{ protocol: 'UDP', port: 54 }] }, false],
    ];
    for (const [rule, resolves] of cases) {
      const policies = [policy({ policyTypes: ['Egress'], egress: rule === undefined ? [] : [rule] })];
      const allows = network(policies, { endpointSlices, namespaces });
      const reached = [allows(a, outside, { protocol: 'UDP', dport: 6446 }), allows(a, outside, { dport: 6443 })];
      t.same(reached, [resolves, false], JSON.stringify(rule));
    }
  },
);

await t.test('a labelled EndpointSlice in kube-system is a peer with its labels and named ports', async (t) => {
  const name = { 'app.kubernetes.io/name': 'naru-ingress' };
  const marked = { ...name, 'naru.dev/network-policy-peer': 'true' };
  const peers = [{ namespaceSelector: {}, podSelector: { matchLabels: name } }];
  const rules = { ingress: [{ from: peers }], egress: [{ to: peers, ports: [{ port: 'http' }] }] };
  const reach = (namespace: string, labels: Record<string, string>): readonly boolean[] => {
    const endpointSlices = [slice(namespace, labels, { name: 'http', port: 80 })];
    const allows = network([policy({ policyTypes: ['Ingress', 'Egress'], ...rules })], { endpointSlices });
    return [allows(outside, a), allows(a, outside), allows(a, outside, { dport: 81 })];
  };
  t.same(reach('kube-system', marked), [true, true, false]);
  t.same(reach('kube-system', name), [false, false, false]);
  t.same(reach('default', marked), [false, false, false]);
});

await t.test('a pod whose namespace is not known yet matches no namespace label selector', async (t) => {
  const matchExpressions = [{ key: 'untrusted', operator: 'DoesNotExist' }];
  const policies = [policy({ ingress: [{ from: [{ namespaceSelector: { matchExpressions } }] }] })];
  const namespaces = [{ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'default' } }] as const;
  t.same([network(policies)(b, a), network(policies, { namespaces })(b, a)], [false, true]);
});

await t.test('an invalid rule allows nothing, and other rules and policies still apply', async (t) => {
  const invalid = [
    [{ ports: [{ port: 1, endPort: 65_536 }] }, 'port 65536 is not between 1 and 65535'],
    [{ ports: [{ port: 80, endPort: 79 }] }, 'endPort 79 is less than port 80'],
    [{ ports: [{ endPort: 80 }] }, 'endPort needs a numeric port'],
    [{ ports: [{ protocol: 'tcp accept' }] }, 'unknown protocol "tcp accept"'],
    [{ from: [{}] }, 'a peer must have either an ipBlock or selectors'],
    [{ from: [{ ipBlock: { cidr: '0.0.0.0/0', except: ['10.0.0.0/33'] } }] }, '"10.0.0.0/33" is not a CIDR'],
    [{ from: [{ ipBlock: { cidr: '0.0.0.0/0', except: ['::/0'] } }] }, '::/0 is not inside 0.0.0.0/0'],
  ] as const;
  for (const [rule, problem] of invalid) {
    const broken = policy({ ingress: [rule, { ports: [{ port: 443 }] }] });
    const allows = network([broken, policy({ podSelector: { matchLabels: { app: 'b' } } }, 'other')]);
    t.same([allows(remote, a), allows(remote, a, { dport: 443 }), allows(remote, b)], [false, true, false], problem);
    t.same(checkPolicy(broken).problems, [`spec.ingress[0] is invalid and allows no traffic: ${problem}`]);
  }
});

await t.test('a policy with an invalid podSelector isolates its namespace and allows nothing', async (t) => {
  const allows = network([policy({ podSelector: { matchExpressions: [{ key: 'a', operator: '?' }] }, ingress: [{}] })]);
  t.same([allows(remote, a), allows(remote, b), allows(a, remote)], [false, false, true]);
});

const ruleCount = ({ chains }: PolicyTable): number => [...chains.values()].flatMap(({ rules }) => rules).length;

await t.test(
  'the number of rules follows the size of the policies, and a new pod adds only set elements',
  async (t) => {
    const cluster = largeCluster();
    const from = planNetworkPolicies(inputOf(cluster), 'IPv4');
    t.ok(ruleCount(from) < 500, `${ruleCount(from)} rules`);
    const added = pod('new', '10.244.20.2', { nodeName: 'other' });
    const to = planNetworkPolicies(inputOf({ ...cluster, pods: [added, ...cluster.pods] }), 'IPv4');
    const commands = updatePolicyTable('IPv4', { from, to });
    t.equal(commands.filter((each) => /^add element .* \{ 10\.244\.20\.2 \}$/u.test(each)).length, 100);
    t.equal(commands.length, 100);

    const hundred = Array.from({ length: 100 }, (_, i) => i + 1);
    const rule = {
      from: hundred.map((i) => ({ ipBlock: { cidr: `10.${i}.0.0/16` } })),
      ports: hundred.map((port) => ({ port })),
    };
    t.ok(
      ruleCount(planNetworkPolicies(inputOf({ pods, networkPolicies: [policy({ ingress: [rule] })] }), 'IPv4')) < 250,
    );
  },
);
