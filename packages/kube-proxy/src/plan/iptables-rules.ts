/**
 * Plans the iptables rules of one Service port: its own chains, and its rules in the shared chains. Names and structure follow
 * upstream's iptables mode.
 */
import { formatHostPort } from '@naru/component';
import type { Backend } from './endpoints.ts';
import type { RuleOptions } from './nftables-rules.ts';
import { servicePortName, type ServicePortPlan, type TrafficPolicy } from './service-plan.ts';

export type Table = 'nat' | 'filter';

export interface PortRules {
  /** The port's own chains with their rules, keyed by `TABLE CHAIN`. */
  readonly chains: ReadonlyMap<string, readonly string[]>;
  /** The port's rules in chains that all Services share, keyed by `TABLE CHAIN`. */
  readonly shared: ReadonlyMap<string, readonly string[]>;
}

const MARK = '-j KUBE-MARK-MASQ';

export function planPort(plan: ServicePortPlan, options: RuleOptions): PortRules {
  const { clusterIP, port, nodePort, backends, internalPolicy, externalPolicy, family } = plan;
  const protocol = plan.protocol.toLowerCase();
  const name = `${servicePortName(plan)}${protocol}`;
  const id = options.hash(name);
  const podCIDR = options.clusterCIDR[family];
  const filters = planFilters(plan, options);
  const chains = new Map(filters.chains);
  const shared = new Map(filters.shared.entries().map(([chain, rules]) => [chain, [...rules]]));
  const share = (chain: string, rule: string): void => {
    if (!shared.has(chain)) shared.set(chain, []);
    shared.get(chain)?.push(rule);
  };
  const only = family === 'IPv4' ? '/32' : '/128';
  const ofPort = `-p ${protocol} --dport ${port}`;
  const at = (address: string): string => `-d ${address}${only} ${ofPort}`;

  /** Adds the chain that DNATs to one endpoint and records the client for session affinity. */
  const endpointChain = ({ address, port: number }: Backend): string => {
    const target = formatHostPort({ host: address, port: number });
    const chain = `KUBE-SEP-${options.hash(`${name}${target}`)}`;
    const remember = plan.affinitySeconds === undefined ? '' : ` -m recent --name ${chain} --set`;
    chains.set(`nat ${chain}`, [
      // Masquerade hairpin traffic: a pod that reaches itself would otherwise not accept the reply.
      `-s ${address}${only} ${MARK}`,
      `-p ${protocol}${remember} -m ${protocol} -j DNAT --to-destination ${target}`,
    ]);
    return chain;
  };

  /** Adds the chain that load-balances over a traffic policy's endpoints, of which there must be at least one. */
  const policyChain = (policy: TrafficPolicy): string => {
    const chain = `KUBE-${policy === 'Cluster' ? 'SVC' : 'SVL'}-${id}`;
    if (chains.has(`nat ${chain}`)) return chain;
    const targets = backends[policy].map(endpointChain);
    const rules: string[] = [];
    if (policy === internalPolicy && options.masqueradeAll) rules.push(`${at(clusterIP)} ${MARK}`);
    else if (policy === internalPolicy && podCIDR !== undefined) rules.push(`! -s ${podCIDR} ${at(clusterIP)} ${MARK}`);
    if (plan.affinitySeconds !== undefined)
      for (const target of targets)
        rules.push(`-m recent --name ${target} --rcheck --seconds ${plan.affinitySeconds} --reap -j ${target}`);
    for (const [i, target] of targets.entries()) rules.push(`${oneOf(targets.length - i)}-j ${target}`);
    chains.set(`nat ${chain}`, rules);
    return chain;
  };

  const hasEndpoints = backends.Cluster.length > 0;
  /** Verdict without a usable endpoint: drop if the Local policy excludes all endpoints, reject if the Service has none. */
  const refusal = hasEndpoints ? '-j DROP' : protocol === 'tcp' ? '-j REJECT --reject-with tcp-reset' : '-j REJECT';
  if (backends[internalPolicy].length > 0)
    share('nat KUBE-SERVICES', `${at(clusterIP)} -j ${policyChain(internalPolicy)}`);
  else share('filter KUBE-SERVICES', `${at(clusterIP)} ${refusal}`);

  const external = [...plan.externalIPs, ...plan.loadBalancerIPs];
  if (external.length === 0 && nodePort === 0) return { chains, shared };
  const onNode = `-p ${protocol} --dport ${nodePort}`;
  if (hasEndpoints) {
    const chain = `KUBE-EXT-${id}`;
    const rules: string[] = [];
    if (externalPolicy === 'Cluster') rules.push(MARK);
    else {
      // externalTrafficPolicy applies to external clients only; pods and the node itself reach all endpoints.
      const inside = policyChain('Cluster');
      if (podCIDR !== undefined) rules.push(`-s ${podCIDR} -j ${inside}`);
      rules.push(`-m addrtype --src-type LOCAL ${MARK}`, `-m addrtype --src-type LOCAL -j ${inside}`);
    }
    if (backends[externalPolicy].length > 0) rules.push(`-j ${policyChain(externalPolicy)}`);
    chains.set(`nat ${chain}`, rules);
    for (const address of plan.externalIPs) share('nat KUBE-SERVICES', `${at(address)} -j ${chain}`);
    // Other clients are not translated, so they stay locked out even if the filter table is flushed.
    const allowed =
      plan.loadBalancerIPs.length === 0 ? undefined : plan.sourceRanges?.map((range) => `-s ${range} -j ${chain}`);
    if (allowed !== undefined) chains.set(`nat KUBE-FW-${id}`, allowed);
    for (const address of plan.loadBalancerIPs)
      share('nat KUBE-SERVICES', `${at(address)} -j ${allowed === undefined ? chain : `KUBE-FW-${id}`}`);
    if (nodePort !== 0) share('nat KUBE-NODEPORTS', `${onNode} -j ${chain}`);
  }
  if (backends[externalPolicy].length === 0) {
    for (const address of external) share('filter KUBE-EXTERNAL-SERVICES', `${at(address)} ${refusal}`);
    if (nodePort !== 0) share('filter KUBE-EXTERNAL-SERVICES', `-m addrtype --dst-type LOCAL ${onNode} ${refusal}`);
  }
  return { chains, shared };
}

/**
 * Plans the filter rules that the iptables and ipvs modes share: the health check node port, and the source ranges. The iptables
 * mode enforces the ranges in the nat table too, so that flushing one table does not open them.
 */
export function planFilters(plan: ServicePortPlan, { hash }: Pick<RuleOptions, 'hash'>): PortRules {
  const { sourceRanges, loadBalancerIPs, port, healthCheckNodePort } = plan;
  const shared = new Map<string, readonly string[]>();
  if (healthCheckNodePort !== 0)
    shared.set('filter KUBE-NODEPORTS', [`-p tcp --dport ${healthCheckNodePort} -j ACCEPT`]);
  if (sourceRanges === undefined || loadBalancerIPs.length === 0) return { chains: new Map(), shared };
  const protocol = plan.protocol.toLowerCase();
  const chain = `KUBE-FW-${hash(`${servicePortName(plan)}${protocol}`)}`;
  // The filter table sees the packet after DNAT, so match its original destination through conntrack.
  const rules = loadBalancerIPs.map(
    (address) => `-p ${protocol} -m conntrack --ctorigdst ${address} --ctorigdstport ${port} -j ${chain}`,
  );
  return {
    chains: new Map([[`filter ${chain}`, [...sourceRanges.map((range) => `-s ${range} -j RETURN`), '-j DROP']]]),
    shared: shared.set('filter KUBE-PROXY-FIREWALL', rules),
  };
}

/** A match that succeeds with probability 1/`count`. */
const oneOf = (count: number): string =>
  count === 1 ? '' : `-m statistic --mode random --probability ${(1 / count).toFixed(10)} `;
