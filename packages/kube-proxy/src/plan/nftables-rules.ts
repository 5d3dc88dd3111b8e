import { formatCidr, parseCidr, type IpFamilyName } from '@naru/api';
import { formatHostPort } from '@naru/component';
import { outermost } from './checked-values.ts';
import type { Backend } from './endpoints.ts';
import type { ServicePortPlan, TrafficPolicy } from './service-plan.ts';

/**
 * The nftables objects of one Service: chains with their rules, session affinity sets, and elements of the shared maps and sets.
 * Elements are keyed by `MAP KEY`; a map element's value is its verdict. Names and structure follow upstream's nftables mode.
 */
export interface ServiceRules {
  readonly chains: ReadonlyMap<string, readonly string[]>;
  readonly affinitySets: ReadonlySet<string>;
  readonly elements: ReadonlyMap<string, string | undefined>;
}

export interface RuleOptions {
  /** The pod CIDR of each IP family, used to recognize traffic from pods. Without one, pods are treated like other clients. */
  readonly clusterCIDR: Readonly<Partial<Record<IpFamilyName, string>>>;
  /** Whether to masquerade all traffic to ClusterIPs. */
  readonly masqueradeAll: boolean;
  /** Hashes a name for use in a chain name: to 8 characters for nftables, and to 16 for iptables. */
  readonly hash: (text: string) => string;
}

const NAME_LENGTH_MAX = 240;
const SPREAD_BY_RULES_MAX = 16;
const MASQUERADE = 'jump mark-for-masquerade';

export const nftFamily = (family: IpFamilyName): 'ip' | 'ip6' => (family === 'IPv4' ? 'ip' : 'ip6');

/** The rules of a Service's ports, all of one address family. */
export function planRules(ports: readonly ServicePortPlan[], options: RuleOptions): ServiceRules {
  const rules = { chains: new Map(), affinitySets: new Set<string>(), elements: new Map() };
  for (const port of ports) addPort(rules, port, options);
  return rules;
}

interface Rules {
  readonly chains: Map<string, string[]>;
  readonly affinitySets: Set<string>;
  readonly elements: Map<string, string | undefined>;
}

function addPort({ chains, affinitySets, elements }: Rules, plan: ServicePortPlan, options: RuleOptions): void {
  const { family, clusterIP, port, nodePort, backends, internalPolicy, externalPolicy } = plan;
  const ip = nftFamily(family);
  const protocol = plan.protocol.toLowerCase();
  const base = `${plan.namespace}/${plan.service}/${protocol}/${plan.portName}`;
  const named = (text: string): string => {
    // Names are not parsed, so keep only the characters that nft allows. The hash keeps the result unique.
    const name = `${options.hash(text)}-${text.replaceAll(/[^\w./-]/gu, '_')}`;
    return name.length > NAME_LENGTH_MAX ? `${name.slice(0, NAME_LENGTH_MAX - 3)}...` : name;
  };
  const podCIDR = options.clusterCIDR[family];

  const endpointName = ({ address, port: number }: Backend): string =>
    named(`${base}__${address.replaceAll(':', '.')}/${number}`);

  /** Adds the chain that DNATs to one endpoint and records the client for session affinity. */
  const endpointChain = (backend: Backend): string => {
    const name = endpointName(backend);
    const chain = `endpoint-${name}`;
    affinitySets.add(`affinity-${name}`);
    chains.set(chain, [
      `update @affinity-${name} { ${ip} saddr timeout ${plan.affinitySeconds}s }`,
      `meta l4proto ${protocol} dnat to ${formatHostPort({ host: backend.address, port: backend.port })}`,
    ]);
    return chain;
  };

  /** Adds the chain that load-balances over a traffic policy's endpoints, of which there must be at least one. */
  const policyChain = (policy: TrafficPolicy): string => {
    const chain = `${policy === 'Cluster' ? 'service' : 'local'}-${named(base)}`;
    if (chains.has(chain)) return chain;
    const rules: string[] = [];
    chains.set(chain, rules);
    if (policy === internalPolicy && options.masqueradeAll)
      rules.push(`${ip} daddr ${clusterIP} ${protocol} dport ${port} ${MASQUERADE}`);
    else if (policy === internalPolicy && podCIDR !== undefined)
      // Masquerade traffic from outside the pod CIDR, so that replies return through this node.
      rules.push(`${ip} daddr ${clusterIP} ${protocol} dport ${port} ${ip} saddr != ${podCIDR} ${MASQUERADE}`);
    if (plan.affinitySeconds === undefined) rules.push(...spread(backends[policy], { ip, protocol }));
    else {
      const targets = backends[policy].map((each) => ({ name: endpointName(each), chain: endpointChain(each) }));
      rules.push(...targets.map(({ name, chain: to }) => `${ip} saddr @affinity-${name} goto ${to}`));
      rules.push(...targets.map(({ chain: to }, i) => `${oneOf(targets.length - i)}goto ${to}`));
    }
    return chain;
  };

  const hasEndpoints = backends.Cluster.length > 0;
  /** Verdict without a usable endpoint: drop if the Local policy excludes all endpoints, reject if the Service has none. */
  const refusal = hasEndpoints ? 'drop' : 'goto reject-chain';
  const at = (address: string): string => `${address} . ${protocol} . ${port}`;
  const atNode = `${protocol} . ${nodePort}`;

  elements.set(`cluster-ips ${clusterIP}`, undefined);
  for (const address of plan.hairpinAddresses) elements.set(`hairpins ${address} . ${address}`, undefined);
  if (backends[internalPolicy].length > 0)
    elements.set(`service-ips ${at(clusterIP)}`, `goto ${policyChain(internalPolicy)}`);
  else elements.set(`no-endpoint-services ${at(clusterIP)}`, refusal);

  const externalAddresses = [...plan.externalIPs, ...plan.loadBalancerIPs];
  if (externalAddresses.length === 0 && nodePort === 0) return;

  const hasExternalEndpoints = backends[externalPolicy].length > 0;
  if (hasEndpoints) {
    const chain = `external-${named(base)}`;
    const rules: string[] = [];
    chains.set(chain, rules);
    if (externalPolicy === 'Cluster') rules.push(MASQUERADE);
    else {
      // externalTrafficPolicy applies to external clients only; pods and the node itself reach all endpoints.
      if (podCIDR !== undefined) rules.push(`${ip} saddr ${podCIDR} goto ${policyChain('Cluster')}`);
      rules.push(`fib saddr type local ${MASQUERADE}`, `fib saddr type local goto ${policyChain('Cluster')}`);
    }
    if (hasExternalEndpoints) rules.push(`goto ${policyChain(externalPolicy)}`);
    for (const address of externalAddresses) elements.set(`service-ips ${at(address)}`, `goto ${chain}`);
    if (nodePort !== 0) elements.set(`service-nodeports ${atNode}`, `goto ${chain}`);
  }
  if (!hasExternalEndpoints) {
    for (const address of externalAddresses) elements.set(`no-endpoint-services ${at(address)}`, refusal);
    if (nodePort !== 0) elements.set(`no-endpoint-nodeports ${atNode}`, refusal);
  }
  if (plan.sourceRanges !== undefined && plan.loadBalancerIPs.length > 0) {
    const chain = `firewall-${named(base)}`;
    // An nftables set rejects overlapping intervals.
    const ranges = outermost(plan.sourceRanges.flatMap((range) => parseCidr(range) ?? []));
    const allowed = ranges.map(formatCidr).join(', ');
    chains.set(chain, [allowed === '' ? 'drop' : `${ip} saddr != { ${allowed} } drop`]);
    for (const address of plan.loadBalancerIPs) elements.set(`firewall-ips ${at(address)}`, `goto ${chain}`);
  }
}

/** A match that succeeds with probability 1/`count`. */
const oneOf = (count: number): string => (count === 1 ? '' : `numgen random mod ${count} 0 `);

/**
 * Rules that DNAT to a uniformly random endpoint. A single rule with an anonymous map would suffice, but each such map makes the
 * kernel slower to add the next. Only Services with many endpoints therefore use one.
 */
function spread(
  backends: readonly Backend[],
  { ip, protocol }: { readonly ip: string; readonly protocol: string },
): readonly string[] {
  const { length } = backends;
  if (length <= SPREAD_BY_RULES_MAX)
    return backends.map(
      ({ address: host, port }, i) =>
        `${oneOf(length - i)}meta l4proto ${protocol} dnat to ${formatHostPort({ host, port })}`,
    );
  const choices = backends.map(({ address, port }, i) => `${i} : ${address} . ${port}`);
  return [`meta l4proto ${protocol} dnat ${ip} to numgen random mod ${length} map { ${choices.join(', ')} }`];
}
