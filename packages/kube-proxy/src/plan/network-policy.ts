/** Translates NetworkPolicies into nftables ingress and egress rules for the pods of one node. */
import {
  labelSelectorFrom,
  longRunningContainers,
  namespaceOf,
  type IntOrString,
  type LabelSelector,
  type Namespace,
  type NetworkPolicy,
  type Pod,
  type Stored,
} from '@naru/api';
import type { IPFamily } from './endpoints.ts';
import { nftFamily } from './nftables-rules.ts';

export interface PolicyInput {
  readonly nodeName: string;
  readonly policies: readonly Stored<NetworkPolicy>[];
  readonly pods: readonly Pod[];
  readonly namespaces: readonly Stored<Namespace>[];
  /** Cluster DNS endpoints that are not pods. Egress to them is always allowed, because no pod selector could match them. */
  readonly dns: readonly { readonly address: string; readonly protocol: string; readonly port: number }[];
}

type Direction = 'Ingress' | 'Egress';
type Spec = NonNullable<NetworkPolicy['spec']>;
type EgressRule = NonNullable<Spec['egress']>[number];
type Peer = NonNullable<EgressRule['to']>[number];
type Port = NonNullable<EgressRule['ports']>[number];
/** An ingress rule with the field name `from` as on the wire; the generated type calls it `_from`. */
interface IngressRule {
  readonly from?: readonly Peer[];
  readonly ports?: readonly Port[];
}

interface Rule {
  readonly peers: readonly Peer[];
  readonly ports: readonly Port[];
}

export const POLICY_TABLE = 'naru-network-policies';
const COMMENT_LENGTH_MAX = 120;

const tableOf = (family: IPFamily): string => `${nftFamily(family)} ${POLICY_TABLE}`;

/** Commands that delete the policy table. They add it first, because deleting a missing table is an error. */
export const removePolicyTable = (family: IPFamily): readonly string[] => [
  `add table ${tableOf(family)}`,
  `delete table ${tableOf(family)}`,
];

/** The commands that create the policy table; empty if no policy selects a pod on this node. */
export function planNetworkPolicies(input: PolicyInput, family: IPFamily): readonly string[] {
  const table = tableOf(family);
  const writer = new PolicyWriter(input, family);
  const own = writer.local.filter(({ pod }) => writer.isolate(pod));
  if (own.length === 0) return [];
  const address = family === 'IPv4' ? 'ipv4_addr' : 'ipv6_addr';
  const ip = nftFamily(family);
  const dns = input.dns.filter((each) => familyOf(each.address) === family);
  const set = (name: string, type: string, elements: readonly string[]): string =>
    `add set ${table} ${name} { type ${type};${elements.length === 0 ? '' : ` elements = { ${elements.join(', ')} };`} }`;
  const chains = (direction: Direction): string[] => {
    const name = direction.toLowerCase();
    const side = direction === 'Ingress' ? 'daddr' : 'saddr';
    const rules = [
      // Policies apply only to the first packet of a connection.
      'ct state established,related accept',
      // A pod may always reach itself, including through its Service.
      `${ip} saddr . ${ip} daddr @own accept`,
      ...(direction === 'Egress' ? [`${ip} daddr . meta l4proto . th dport @dns accept`] : []),
      `${ip} ${side} vmap @${name}-pods`,
    ];
    return [
      `add chain ${table} ${name} { type filter hook forward priority 0; }`,
      ...rules.map((rule) => `add rule ${table} ${name} ${rule}`),
      // Traffic that IPVS forwards passes the output hook instead of the forward hook.
      `add chain ${table} ${name}-ipvs { type filter hook output priority 0; }`,
      ...['fib saddr type local accept', ...rules].map((rule) => `add rule ${table} ${name}-ipvs ${rule}`),
    ];
  };
  return [
    `add table ${table} { comment "NetworkPolicies of this node's pods"; }`,
    set(
      'own',
      `${address} . ${address}`,
      own.map((each) => `${each.address} . ${each.address}`),
    ),
    set(
      'dns',
      `${address} . inet_proto . inet_service`,
      dns.map((each) => `${each.address} . ${each.protocol.toLowerCase()} . ${each.port}`),
    ),
    ...[...writer.sets].map(([name, elements]) => set(name, address, elements)),
    ...[...writer.chains.keys()].map((name) => `add chain ${table} ${name}`),
    ...[...writer.chains].flatMap(([name, rules]) => rules.map((rule) => `add rule ${table} ${name} ${rule}`)),
    ...(['Ingress', 'Egress'] as const).flatMap((direction) => {
      const name = `${direction.toLowerCase()}-pods`;
      const elements = own.flatMap((each) => {
        const to = writer.chainOf(each.pod, direction);
        return to === undefined ? [] : [`${each.address} : jump ${to}`];
      });
      return [
        `add map ${table} ${name} { type ${address} : verdict;${elements.length === 0 ? '' : ` elements = { ${elements.join(', ')} };`} }`,
        ...chains(direction),
      ];
    }),
  ];
}

const familyOf = (address: string): IPFamily => (address.includes(':') ? 'IPv6' : 'IPv4');

interface Addressed {
  readonly pod: Pod;
  readonly address: string;
}

/** Builds the nftables sets and chains for the policies that select this node's pods. */
class PolicyWriter {
  readonly sets = new Map<string, readonly string[]>();
  readonly chains = new Map<string, readonly string[]>();
  /** This node's pods that have an address in the IP family. */
  readonly local: readonly Addressed[];
  readonly #ip: 'ip' | 'ip6';
  readonly #byNamespace: ReadonlyMap<string, readonly Addressed[]>;
  readonly #policies: ReadonlyMap<string, readonly Stored<NetworkPolicy>[]>;
  readonly #namespaces: ReadonlyMap<string, Namespace>;
  readonly #podChains = new Map<string, string>();
  readonly #ofPod = new Map<string, string>();
  readonly #policyChains = new Map<string, string>();

  constructor(input: PolicyInput, family: IPFamily) {
    this.#ip = nftFamily(family);
    const addressed = input.pods.flatMap((pod) => {
      const address = addressOf(pod, family);
      return address === undefined ? [] : [{ pod, address }];
    });
    this.#byNamespace = Map.groupBy(addressed, ({ pod }) => namespaceOf(pod));
    this.#policies = Map.groupBy(input.policies, namespaceOf);
    this.#namespaces = new Map(input.namespaces.map((each) => [each.metadata.name, each]));
    this.local = addressed.filter(({ pod }) => pod.spec?.nodeName === input.nodeName);
  }

  /** Builds the pod's ingress and egress chains. Returns whether any policy selects the pod. */
  isolate(pod: Pod): boolean {
    const selecting = (this.#policies.get(namespaceOf(pod)) ?? []).filter(({ spec }) =>
      labelSelectorFrom(spec?.podSelector ?? {}).matches(pod.metadata.labels ?? {}),
    );
    for (const direction of ['Ingress', 'Egress'] as const) {
      const policies = selecting.filter(({ spec }) => spec?.policyTypes?.includes(direction) === true);
      if (policies.length > 0) this.#ofPod.set(`${pod.metadata.uid} ${direction}`, this.#podChain(policies, direction));
    }
    return selecting.length > 0;
  }

  chainOf(pod: Pod, direction: Direction): string | undefined {
    return this.#ofPod.get(`${pod.metadata.uid} ${direction}`);
  }

  /** Returns the chain that drops traffic unless one of the policies accepts it. Pods with the same policies share a chain. */
  #podChain(policies: readonly Stored<NetworkPolicy>[], direction: Direction): string {
    const names = policies.map((policy) => this.#policyChain(policy, direction));
    const key = names.join();
    const present = this.#podChains.get(key);
    if (present !== undefined) return present;
    const name = `pods-${this.#podChains.size}`;
    this.#podChains.set(key, name);
    this.chains.set(name, [...names.map((each) => `jump ${each}`), 'drop']);
    return name;
  }

  #policyChain(policy: Stored<NetworkPolicy>, direction: Direction): string {
    const namespace = namespaceOf(policy);
    const policyName = policy.metadata.name;
    const key = `${namespace}/${policyName} ${direction}`;
    const present = this.#policyChains.get(key);
    if (present !== undefined) return present;
    const name = `policy-${this.#policyChains.size}`;
    this.#policyChains.set(key, name);
    const comment = `comment "${key.slice(0, COMMENT_LENGTH_MAX)}"`;
    const rules = rulesOf(policy, direction).flatMap((rule) => this.#allowed(policy, rule, direction));
    this.chains.set(
      name,
      [...new Set(rules)].map((each) => `${each === '' ? '' : `${each} `}accept ${comment}`),
    );
    return name;
  }

  /** The match expressions for the traffic that a rule allows, one per combination of peer and port. */
  #allowed(policy: NetworkPolicy, { peers, ports }: Rule, direction: Direction): readonly string[] {
    const from = direction === 'Ingress' ? 'saddr' : 'daddr';
    const isNamed = (port: Port): boolean => typeof port.port === 'string' && !/^\d+$/u.test(port.port);
    const numbers = ports.length === 0 ? [''] : ports.filter((port) => !isNamed(port)).map(portMatch);
    const named = ports.filter(isNamed);
    const matches: { readonly match: string; readonly pods: readonly Addressed[] }[] = [];
    if (peers.length === 0) matches.push({ match: '', pods: [...this.#byNamespace.values()].flat() });
    for (const peer of peers)
      if (peer.ipBlock !== undefined) {
        const { cidr, except = [] } = peer.ipBlock;
        if (cidr.includes(':') !== (this.#ip === 'ip6')) continue;
        const parts = [`${this.#ip} ${from} ${cidr}`, ...except.map((each) => `${this.#ip} ${from} != ${each}`)];
        matches.push({ match: parts.join(' '), pods: [] });
      } else {
        const pods = this.#podsOf(policy, peer);
        if (pods.length > 0) matches.push({ match: `${this.#ip} ${from} @${this.#peerSet(pods)}`, pods });
      }
    return matches.flatMap(({ match, pods }) => [
      ...numbers.map((port) => `${match} ${port}`.trim()),
      ...named.flatMap((port) => {
        // A named port is resolved against the destination pod's container ports.
        const reached = direction === 'Egress' ? pods : this.#selected(policy);
        const destination = this.#namedPort(reached, port);
        if (destination === undefined) return [];
        return [direction === 'Egress' ? destination : `${match} ${destination}`.trim()];
      }),
    ]);
  }

  #selected({ metadata, spec }: NetworkPolicy): readonly Addressed[] {
    const selector = labelSelectorFrom(spec?.podSelector ?? {});
    return this.local.filter(
      ({ pod }) => pod.metadata.namespace === metadata.namespace && selector.matches(pod.metadata.labels ?? {}),
    );
  }

  #podsOf(policy: NetworkPolicy, { podSelector, namespaceSelector }: Peer): readonly Addressed[] {
    const selector = labelSelectorFrom(podSelector ?? {});
    const among =
      namespaceSelector === undefined
        ? [namespaceOf(policy)]
        : [...this.#byNamespace.keys()].filter((name) => this.#namespaceMatches(name, namespaceSelector));
    return among
      .flatMap((name) => this.#byNamespace.get(name) ?? [])
      .filter(({ pod }) => selector.matches(pod.metadata.labels ?? {}));
  }

  #namespaceMatches(name: string, selector: LabelSelector): boolean {
    return labelSelectorFrom(selector).matches(this.#namespaces.get(name)?.metadata.labels ?? {});
  }

  #peerSet(pods: readonly Addressed[]): string {
    const elements = [...new Set(pods.map(({ address }) => address))];
    const name = `peers-${this.sets.size}`;
    this.sets.set(name, elements);
    return name;
  }

  #namedPort(pods: readonly Addressed[], { port: name, protocol = 'TCP' }: Port): string | undefined {
    const elements = pods.flatMap(({ pod, address }) =>
      longRunningContainers(pod.spec)
        .flatMap(({ ports = [] }) => ports)
        .filter((each) => each.name === name && (each.protocol ?? 'TCP') === protocol)
        .map(({ containerPort }) => `${address} . ${containerPort}`),
    );
    if (elements.length === 0) return undefined;
    return `${this.#ip} daddr . ${protocol.toLowerCase()} dport { ${[...new Set(elements)].join(', ')} }`;
  }
}

/** The pod's IP in this family; undefined for terminated and hostNetwork pods, to which policies do not apply. */
function addressOf({ spec, status }: Pod, family: IPFamily): string | undefined {
  if (spec?.hostNetwork === true || status?.phase === 'Succeeded' || status?.phase === 'Failed') return undefined;
  const addresses = status?.podIPs?.map(({ ip }) => ip) ?? [status?.podIP ?? ''];
  return addresses.find((address) => address !== '' && familyOf(address) === family);
}

function rulesOf({ spec }: NetworkPolicy, direction: Direction): readonly Rule[] {
  return direction === 'Ingress'
    ? ((spec?.ingress ?? []) as readonly IngressRule[]).map(({ from = [], ports = [] }) => ({ peers: from, ports }))
    : (spec?.egress ?? []).map(({ to = [], ports = [] }) => ({ peers: to, ports }));
}

function portMatch({ protocol = 'TCP', port, endPort }: Port): string {
  const word = protocol.toLowerCase();
  if (port === undefined) return `meta l4proto ${word}`;
  return `${word} dport ${rangeOf(port, endPort)}`;
}

const rangeOf = (port: IntOrString, endPort: number | undefined): string =>
  endPort === undefined || endPort === Number(port) ? String(port) : `${port}-${endPort}`;
