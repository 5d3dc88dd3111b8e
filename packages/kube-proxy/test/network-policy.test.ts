import t from 'tap';
import type { NetworkPolicy, Pod, Stored } from '@naru/api';
import { planNetworkPolicies, type PolicyInput } from '../src/plan/network-policy.ts';

const pod = (name: string, ip: string, spec: Partial<NonNullable<Pod['spec']>> = {}, phase = 'Running'): Pod => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name, namespace: 'default', uid: name, labels: { app: name } },
  spec: { nodeName: 'n1', containers: [], ...spec },
  status: { phase, podIP: ip, podIPs: [{ ip }, { ip: `fd00::${name}` }] },
});

const policy = (spec: object): Stored<NetworkPolicy> => ({
  apiVersion: 'networking.k8s.io/v1',
  kind: 'NetworkPolicy',
  metadata: { name: 'p', namespace: 'default', uid: 'p' },
  spec: { podSelector: { matchLabels: { app: 'a' } }, policyTypes: ['Ingress'], ...spec },
});

const world = (policies: readonly Stored<NetworkPolicy>[], more: Partial<PolicyInput> = {}): PolicyInput => ({
  nodeName: 'n1',
  policies,
  pods: [
    pod('a', '10.0.0.1'),
    pod('b', '10.0.0.2', { nodeName: 'n2' }),
    pod('c', '10.0.0.3', {}, 'Succeeded'),
    pod('d', '192.0.2.1', { hostNetwork: true }),
  ],
  namespaces: [],
  dns: [],
  ...more,
});

/** The chains of policies, and which pods have some. */
const rules = (all: PolicyInput, family: 'IPv4' | 'IPv6' = 'IPv4'): readonly string[] =>
  planNetworkPolicies(all, family).flatMap((command) => {
    const [, rule] = /^add rule \S+ \S+ (policy-.*?)(?: comment .*)?$/u.exec(command) ?? [];
    const [, pods] = /^add map \S+ \S+ (.*) \{.*elements = \{ (?:.*) \}/u.exec(command) ?? [];
    return rule ?? pods ?? [];
  });

await t.test('only pods of this node that have an address of their own are isolated', (t) => {
  t.same(planNetworkPolicies(world([]), 'IPv4'), []);
  t.same(planNetworkPolicies(world([policy({ podSelector: { matchLabels: { app: 'b' } } })]), 'IPv4'), []);
  t.same(rules(world([policy({})])), ['ingress-pods']);
  t.same(rules(world([policy({ ingress: [{}] })])), ['policy-0 accept', 'ingress-pods']);
  t.end();
});

await t.test('peers are known by their addresses, each family for itself', (t) => {
  const all = world([policy({ ingress: [{ from: [{ podSelector: {} }, { ipBlock: { cidr: 'fd00::/8' } }] }] })]);
  t.ok(planNetworkPolicies(all, 'IPv4').some((each) => each.includes('elements = { 10.0.0.1, 10.0.0.2 }')));
  t.same(rules(all), ['policy-0 ip saddr @peers-0 accept', 'ingress-pods']);
  t.same(rules(all, 'IPv6'), [
    'policy-0 ip6 saddr @peers-0 accept',
    'policy-0 ip6 saddr fd00::/8 accept',
    'ingress-pods',
  ]);
  t.end();
});

await t.test('a DNS that is no pod may be asked by all', (t) => {
  const dns = [{ address: '192.0.2.9', protocol: 'UDP', port: 53 }];
  const commands = planNetworkPolicies(world([policy({ policyTypes: ['Egress'] })], { dns }), 'IPv4');
  t.ok(commands.some((each) => each.includes('192.0.2.9 . udp . 53')));
  t.end();
});

await t.test('ten thousand pods with policies are planned quickly', (t) => {
  const pods = Array.from({ length: 10_000 }, (_, i) => ({
    ...pod('a', `10.${i >> 16}.${(i >> 8) & 255}.${i & 255}`, { nodeName: `n${i % 100}` }),
    metadata: { name: `a-${i}`, namespace: `ns-${i % 200}`, uid: String(i), labels: { app: 'a' } },
  }));
  const policies = Array.from({ length: 400 }, (_, i) => ({
    ...policy({ ingress: [{ from: [{ podSelector: {} }] }] }),
    metadata: { name: `p-${i}`, namespace: `ns-${i % 200}`, uid: String(i) },
  }));
  const startMs = performance.now();
  t.ok(planNetworkPolicies(world(policies, { pods }), 'IPv4').length > 20);
  t.ok(performance.now() - startMs < 5000, `${Math.round(performance.now() - startMs)} ms`);
  t.end();
});

await t.test('a named port resolves to a sidecar, but not to an ordinary init container', (t) => {
  const initContainers = [
    { name: 'setup', ports: [{ name: 'setup', containerPort: 7001 }] },
    { name: 'sidecar', restartPolicy: 'Always', ports: [{ name: 'sidecar', containerPort: 7002 }] },
  ];
  const policies = [policy({ ingress: [{ ports: [{ port: 'setup' }, { port: 'sidecar' }] }] })];
  const rules = planNetworkPolicies(world(policies, { pods: [pod('a', '10.0.0.1', { initContainers })] }), 'IPv4');
  t.match(rules.join('\n'), /\b7002\b/u);
  t.notMatch(rules.join('\n'), /\b7001\b/u);
  t.end();
});
