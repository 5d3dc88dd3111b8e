/** Translates NetworkPolicies into nftables ingress and egress rules for the pods of one node. */
import { cidrContains, formatCidr, getOrInsert, parseIp, type IpFamilyName } from '@naru/api';
import {
  directions,
  type CheckedPolicy,
  type Direction,
  type PolicyPeer,
  type PolicyPort,
  type PolicyRule,
} from './checked-policy.ts';
import type { AddressRange } from './checked-values.ts';
import { nftFamily } from './nftables-rules.ts';
import type { EndpointPort, PolicyEndpoint } from './policy-endpoints.ts';
import type { PolicyChain, PolicySet, PolicyTable } from './policy-table.ts';

export interface PolicyInput {
  readonly nodeName: string;
  readonly podCIDRs: readonly AddressRange[];
  /** The interface to which this node's pods attach, if it is known. */
  readonly bridge: string | undefined;
  readonly policies: readonly CheckedPolicy[];
  /** Invariant: no two pods have the same address. */
  readonly endpoints: readonly PolicyEndpoint[];
  /** Labels by namespace name. */
  readonly namespaces: ReadonlyMap<string, Readonly<Record<string, string>>>;
  /** Cluster DNS endpoints that are not pods. Policies select them as pods that listen on port 53, whatever their real port is. */
  readonly dns: readonly PolicyEndpoint[];
  readonly hash: (text: string) => string;
}

const COMMENT_LENGTH_MAX = 120;
const DNS_PORT = 53;

/** The address that identifies the isolated pod, its peer's address, and the interface on the pod's side. */
const sides = {
  Ingress: { own: 'daddr', peer: 'saddr', link: 'oifname' },
  Egress: { own: 'saddr', peer: 'daddr', link: 'iifname' },
} as const;

type PodsPeer = Extract<PolicyPeer, { kind: 'pods' }>;

/** Whether a policy's port means this port of a DNS endpoint. */
function isDnsPort(port: PolicyPort, { name, protocol }: EndpointPort): boolean {
  if (port.protocol !== protocol) return false;
  if (port.kind === 'range') return port.first <= DNS_PORT && DNS_PORT <= port.last;
  return port.kind === 'any' || port.name === name;
}

/** The policy table of one IP family. It denies unknown addresses, so it belongs only in a cluster that has policies. */
export function planNetworkPolicies(input: PolicyInput, family: IpFamilyName): PolicyTable {
  return new PolicyPlanner(input, family).plan();
}

/** Sets and chains are named after what they match, so that a change to one pod or policy leaves the others as they are. */
class PolicyPlanner {
  readonly #sets = new Map<string, PolicySet>();
  readonly #chains = new Map<string, PolicyChain>();
  readonly #input: PolicyInput;
  readonly #version: 4 | 6;
  readonly #ip: 'ip' | 'ip6';
  readonly #addressType: string;
  readonly #endpoints: readonly PolicyEndpoint[];
  readonly #local: readonly PolicyEndpoint[];
  readonly #byNamespace: ReadonlyMap<string, readonly PolicyEndpoint[]>;
  readonly #policies: ReadonlyMap<string, readonly CheckedPolicy[]>;
  readonly #names = new Map<string, string>();

  constructor(input: PolicyInput, family: IpFamilyName) {
    this.#input = input;
    this.#version = family === 'IPv4' ? 4 : 6;
    this.#ip = nftFamily(family);
    this.#addressType = `ipv${this.#version}_addr`;
    this.#endpoints = input.endpoints.filter(({ address }) => this.#isOfFamily(address));
    this.#local = this.#endpoints.filter(({ pod }) => pod?.nodeName === input.nodeName);
    this.#byNamespace = Map.groupBy(this.#endpoints, ({ namespace }) => namespace);
    this.#policies = Map.groupBy(input.policies, ({ namespace }) => namespace);
  }

  plan(): PolicyTable {
    const type = this.#addressType;
    const own = this.#local.map(({ address }) => `${address} . ${address}`);
    const components = this.#endpoints.filter(({ pod }) => pod === undefined).map(({ address }) => address);
    this.#sets.set('own', { kind: 'set', type: `${type} . ${type}`, elements: new Set(own) });
    this.#sets.set('components', { kind: 'set', type, elements: new Set(components) });
    for (const direction of directions) this.#addBaseChains(direction);
    return { sets: this.#sets, chains: this.#chains };
  }

  #isOfFamily(address: string): boolean {
    return address.includes(':') === (this.#version === 6);
  }

  #addBaseChains(direction: Direction): void {
    const { podCIDRs, bridge } = this.#input;
    const ip = this.#ip;
    const name = direction.toLowerCase();
    const { own, link } = sides[direction];
    const verdicts = this.#local.map((each) => `${each.address} : ${this.#verdict(each, direction)}`);
    this.#sets.set(`${name}-pods`, {
      kind: 'map',
      type: `${this.#addressType} : verdict`,
      elements: new Set(verdicts),
    });
    const rules = [
      // Policies apply only to the first packet of a connection.
      'ct state established,related accept',
      // Neighbor discovery is to IPv6 what ARP is to IPv4, but it passes the IP hooks.
      ...(ip === 'ip6' ? ['icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } ip6 hoplimit 255 accept'] : []),
      // A pod may always reach itself, including through its Service.
      `${ip} saddr . ${ip} daddr @own accept`,
      // Every verdict in the map is final, so the remaining rules see only addresses that belong to no known pod.
      `${ip} ${own} vmap @${name}-pods`,
      ...podCIDRs.filter((cidr) => this.#isOfFamily(cidr)).map((cidr) => `${ip} ${own} ${cidr} drop`),
    ];
    // Link-local, multicast and self-assigned addresses.
    const unmanaged = bridge === undefined ? [] : [`${link} "${bridge}" drop`];
    this.#chains.set(name, { hook: 'forward', rules: [...rules, ...unmanaged] });
    // A pod's own node is exempt from its ingress rules, but not from its egress rules.
    if (direction === 'Egress')
      this.#chains.set('egress-to-node', { hook: 'input', rules: ['iifname "lo" accept', ...rules, ...unmanaged] });
    // A component on this node counts as a pod. It dials pods directly; the node uses that source address only for Services.
    const ofComponents = `ct state new ${ip} saddr @components ct original ${ip} daddr vmap @ingress-pods`;
    // Traffic that IPVS forwards passes the output hook instead of the forward hook.
    this.#chains.set(`${name}-output`, {
      hook: 'output',
      rules: [...(direction === 'Ingress' ? [ofComponents] : []), 'fib saddr type local accept', ...rules],
    });
  }

  /** An isolated pod's chain drops what none of its policies accepts. Pods with the same policies share a chain. */
  #verdict({ namespace, labels }: PolicyEndpoint, direction: Direction): string {
    const chains = (this.#policies.get(namespace) ?? [])
      .filter(({ rules, pods }) => rules.has(direction) && pods.matches(labels))
      .map((policy) => this.#policyChain(policy, direction))
      .toSorted();
    if (chains.length === 0) return 'accept';
    return `goto ${this.#chain('pods', chains.join(), () => [...chains.map((each) => `jump ${each}`), 'drop'])}`;
  }

  #policyChain(policy: CheckedPolicy, direction: Direction): string {
    const key = `${policy.namespace}/${policy.name} ${direction}`;
    return this.#chain('policy', key, () => {
      const comment = `comment "${key.replaceAll(/[^\w./ -]/gu, '_').slice(0, COMMENT_LENGTH_MAX)}"`;
      const rules = (policy.rules.get(direction) ?? []).flatMap((rule) => [
        ...this.#allow(policy, rule, direction),
        ...(direction === 'Egress' ? this.#allowDns(policy, rule) : []),
      ]);
      return [...new Set(rules)].map((rule) => `${rule} ${comment}`);
    });
  }

  /** One rule per peer, each jumping to the chain of the ports, so that the number of rules is their sum and not their product. */
  #allow({ namespace }: CheckedPolicy, { peers, ports }: PolicyRule, direction: Direction): readonly string[] {
    const matches = [...new Set(ports.map((port) => `${this.#portMatch(port)} accept`))];
    const verdict = ports.length === 0 ? 'accept' : `jump ${this.#chain('ports', matches.join(), () => matches)}`;
    if (peers.length === 0) return [verdict];
    const address = `${this.#ip} ${sides[direction].peer}`;
    return peers.flatMap((peer) => {
      if (peer.kind === 'pods') return `${address} @${this.#peerSet(namespace, peer)} ${verdict}`;
      if (peer.cidr.family !== this.#version) return [];
      const except = peer.except.length === 0 ? '' : ` ${address} != { ${peer.except.map(formatCidr).join(', ')} }`;
      return `${address} ${formatCidr(peer.cidr)}${except} ${verdict}`;
    });
  }

  /** Opens only the DNS ports of an endpoint, because other programs of its host share the address. */
  #allowDns({ namespace }: CheckedPolicy, { peers, ports }: PolicyRule): readonly string[] {
    const admits = (given: EndpointPort): boolean => ports.length === 0 || ports.some((each) => isDnsPort(each, given));
    return this.#input.dns
      .filter(({ address }) => this.#isOfFamily(address))
      .filter((endpoint) => peers.length === 0 || peers.some((peer) => this.#selects(namespace, peer, endpoint)))
      .flatMap(({ address, ports: own }) =>
        own
          .filter(admits)
          .map(({ protocol, port }) => `${this.#ip} daddr ${address} ${protocol.toLowerCase()} dport ${port} accept`),
      );
  }

  #selects(ownNamespace: string, peer: PolicyPeer, { address, namespace, labels }: PolicyEndpoint): boolean {
    if (peer.kind === 'pods') return this.#selectsNamespace(ownNamespace, peer, namespace) && peer.pods.matches(labels);
    const ip = parseIp(address);
    return ip !== undefined && cidrContains(peer.cidr, ip) && !peer.except.some((each) => cidrContains(each, ip));
  }

  #selectsNamespace(ownNamespace: string, { namespaces }: PodsPeer, name: string): boolean {
    if (namespaces === undefined) return name === ownNamespace;
    const labels = this.#input.namespaces.get(name);
    // A pod can reach the cache before its namespace, whose labels a NotIn selector must not take for absent.
    return labels === undefined ? namespaces.toString() === '' : namespaces.matches(labels);
  }

  #portMatch(port: PolicyPort): string {
    const protocol = port.protocol.toLowerCase();
    if (port.kind === 'any') return `meta l4proto ${protocol}`;
    if (port.kind === 'range')
      return `${protocol} dport ${port.first}${port.last === port.first ? '' : `-${port.last}`}`;
    // In both directions, a name means the destination's port of that name.
    const set = this.#set('named', `${protocol} ${port.name}`, `${this.#addressType} . inet_service`, () =>
      this.#endpoints.flatMap(({ address, ports }) =>
        ports
          .filter((each) => each.name === port.name && each.protocol === port.protocol)
          .map((each) => `${address} . ${each.port}`),
      ),
    );
    return `${this.#ip} daddr . ${protocol} dport @${set}`;
  }

  #peerSet(ownNamespace: string, peer: PodsPeer): string {
    const { pods, namespaces } = peer;
    const key = JSON.stringify([namespaces === undefined ? ownNamespace : [namespaces.toString()], pods.toString()]);
    return this.#set('peers', key, this.#addressType, () =>
      [...this.#byNamespace.keys()]
        .filter((name) => this.#selectsNamespace(ownNamespace, peer, name))
        .flatMap((name) => this.#byNamespace.get(name) ?? [])
        .filter(({ labels }) => pods.matches(labels))
        .map(({ address }) => address),
    );
  }

  #chain(prefix: string, key: string, rules: () => readonly string[]): string {
    const name = this.#name(prefix, key);
    if (!this.#chains.has(name)) this.#chains.set(name, { hook: undefined, rules: rules() });
    return name;
  }

  #set(prefix: string, key: string, type: string, elements: () => readonly string[]): string {
    const name = this.#name(prefix, key);
    if (!this.#sets.has(name)) this.#sets.set(name, { kind: 'set', type, elements: new Set(elements()) });
    return name;
  }

  #name(prefix: string, key: string): string {
    const hash = getOrInsert(this.#names, key, () => this.#input.hash(key));
    return `${prefix}-${hash}`;
  }
}
