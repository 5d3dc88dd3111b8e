// Objects for the NetworkPolicy tests, and an evaluator of the generated rules.
import assert from 'node:assert';
import { BlockList } from 'node:net';
import type { EndpointSlice, Namespace, NetworkPolicy, Pod } from '@naru/api';
import { hashName } from '../src/hash-name.ts';
import { checkPolicy } from '../src/plan/checked-policy.ts';
import { checkedRange } from '../src/plan/checked-values.ts';
import type { PolicyInput } from '../src/plan/network-policy.ts';
import { dnsEndpoints, peerEndpoints, podEndpoints, withoutContested } from '../src/plan/policy-endpoints.ts';
import type { PolicyTable } from '../src/plan/policy-table.ts';

export const NODE = 'node-1';
export const BRIDGE = 'cni0';
export const podCIDRs = ['10.244.0.0/24', 'fd00:244::/64'];

export const pod = (name: string, ip: string, spec: object = {}, phase = 'Running'): Pod => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name, namespace: 'default', uid: name, labels: { app: name } },
  spec: { nodeName: NODE, containers: [], ...spec },
  status: { phase, podIP: ip, podIPs: [{ ip }] },
});

/** By default, denies ingress to the pod `a`. */
export const policy = (spec: object, name = 'p'): NetworkPolicy => ({
  apiVersion: 'networking.k8s.io/v1',
  kind: 'NetworkPolicy',
  metadata: { name, namespace: 'default' },
  spec: { podSelector: { matchLabels: { app: 'a' } }, policyTypes: ['Ingress'], ...spec },
});

export interface Cluster {
  readonly networkPolicies: readonly NetworkPolicy[];
  readonly pods: readonly Pod[];
  readonly namespaces?: readonly Namespace[];
  readonly endpointSlices?: readonly EndpointSlice[];
}

export const inputOf = ({ networkPolicies, pods, namespaces = [], endpointSlices = [] }: Cluster): PolicyInput => ({
  nodeName: NODE,
  bridge: BRIDGE,
  podCIDRs: podCIDRs.flatMap((each) => checkedRange(each) ?? []),
  policies: networkPolicies.map(checkPolicy),
  endpoints: [
    ...withoutContested(pods.flatMap((each) => podEndpoints(each))),
    ...endpointSlices.flatMap(peerEndpoints),
  ],
  namespaces: new Map(namespaces.map(({ metadata }) => [metadata.name ?? '', metadata.labels ?? {}])),
  dns: endpointSlices.flatMap(dnsEndpoints),
  hash: hashName,
});

/** The first packet of a connection that the node forwards. */
export interface Packet {
  readonly saddr: string;
  readonly daddr: string;
  readonly protocol: string;
  readonly dport: number;
  readonly iifname?: string;
  readonly oifname?: string;
}

const ranges = new Map<string, BlockList>();
export function inRange(address: string, cidr: string): boolean {
  if (address.includes(':') !== cidr.includes(':')) return false;
  const family = cidr.includes(':') ? 'ipv6' : 'ipv4';
  let list = ranges.get(cidr);
  if (list === undefined) {
    const [network = '', bits] = cidr.split('/');
    list = new BlockList();
    list.addSubnet(network, Number(bits), family);
    ranges.set(cidr, list);
  }
  return list.check(address, family);
}

/** Whether the table's forward chains accept the packet. Fails on a rule that it cannot read. */
export function accepts(table: PolicyTable, packet: Packet): boolean {
  const { saddr, daddr, dport } = packet;
  const protocol = packet.protocol.toLowerCase();
  const field = (name: string): string => packet[name as 'saddr' | 'daddr' | 'iifname' | 'oifname'] ?? '';
  const elements = (name: string): ReadonlySet<string> => table.sets.get(name)?.elements ?? assert.fail(name);
  const matches: readonly (readonly [RegExp, (...groups: string[]) => boolean])[] = [
    [/^(?:ct state \S+|icmpv6 type .* 255) /u, () => false],
    [/^ip6? saddr \. ip6? daddr @(\S+) /u, (set) => elements(set).has(`${saddr} . ${daddr}`)],
    [/^ip6? daddr \. (\w+) dport @(\S+) /u, (p, set) => p === protocol && elements(set).has(`${daddr} . ${dport}`)],
    [/^ip6? (\w+) @(\S+) /u, (name, set) => elements(set).has(field(name))],
    [/^ip6? (\w+) != \{ (.*?) \} /u, (name, list) => !list.split(', ').some((each) => inRange(field(name), each))],
    [/^ip6? (\w+) (\S+\/\d+) /u, (name, cidr) => inRange(field(name), cidr)],
    [/^ip6? daddr ([\da-f.:]+) /u, (address) => address === daddr],
    [/^([io]ifname) "(.*?)" /u, (name, value) => field(name) === value],
    [/^meta l4proto (\w+) /u, (p) => p === protocol],
    [/^(\w+) dport (\d+)-?(\d*) /u, (p, a, b) => p === protocol && dport >= Number(a) && dport <= Number(b || a)],
  ];
  const runRule = (rule: string): boolean | undefined => {
    for (const [pattern, test] of matches) {
      const [text, ...groups] = pattern.exec(rule) ?? [];
      if (text !== undefined) return test(...groups) ? runRule(rule.slice(text.length)) : undefined;
    }
    const [verb = '', argument = '', , map = ''] = rule.split(' ');
    if (verb === 'accept' || verb === 'drop') return verb === 'accept';
    if (verb === 'jump') return runChain(argument);
    if (verb === 'goto') return runChain(argument) ?? true;
    assert.match(rule, /^ip6? \w+ vmap @\S+$/u);
    const element = [...elements(map.slice(1))].find((each) => each.startsWith(`${field(argument)} : `));
    return element === undefined ? undefined : runRule(element.split(' : ')[1] ?? '');
  };
  const runChain = (name: string): boolean | undefined => {
    for (const rule of table.chains.get(name)?.rules ?? assert.fail(name)) {
      const verdict = runRule(rule);
      if (verdict !== undefined) return verdict;
    }
    return undefined;
  };
  return [...table.chains].every(([name, { hook }]) => hook !== 'forward' || runChain(name) !== false);
}

/** 1,000 pods on ten nodes, and 100 policies that each admit a different nine tenths of them. */
export function largeCluster(): Cluster {
  const pods = Array.from({ length: 1000 }, (_, i) => {
    const each = pod(`p${i}`, `10.244.${Math.floor(i / 100)}.${(i % 100) + 2}`, { nodeName: i < 100 ? NODE : 'other' });
    return { ...each, metadata: { ...each.metadata, labels: { app: `a${i % 100}`, tier: `t${i % 10}` } } };
  });
  const networkPolicies = Array.from({ length: 100 }, (_, i) => {
    const matchExpressions = [{ key: 'tier', operator: 'NotIn', values: [`t${i % 10}`, `other-${i}`] }];
    const ingress = [{ from: [{ podSelector: { matchExpressions } }], ports: [{ port: 8000 + i }] }];
    return policy({ podSelector: { matchLabels: { app: `a${i}` } }, ingress }, `p${i}`);
  });
  return { pods, networkPolicies };
}
