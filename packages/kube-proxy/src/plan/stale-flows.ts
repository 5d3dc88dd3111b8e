import type { ServicePortPlan } from './service-plan.ts';

/**
 * Selects UDP conntrack entries that a Service change made stale: they point to a removed endpoint, or were created while the
 * Service had no endpoints. TCP recovers by itself.
 */
export interface StaleFlows {
  /** The original destination IP; undefined matches any address (for NodePorts). */
  readonly address: string | undefined;
  readonly port: number;
  /** The endpoint IP after DNAT; undefined matches any entry, translated or not. */
  readonly endpoint: string | undefined;
}

/** The conntrack entries to delete when a Service's ports change from `old` to `now`. */
export function staleFlows(old: readonly ServicePortPlan[], now: readonly ServicePortPlan[]): readonly StaleFlows[] {
  const flows = new Map<string, StaleFlows>();
  const add = (plan: ServicePortPlan, endpoint: string | undefined): void => {
    const { clusterIP, externalIPs, loadBalancerIPs, port, nodePort } = plan;
    for (const address of [clusterIP, ...externalIPs, ...loadBalancerIPs])
      flows.set(`${address} ${port} ${endpoint}`, { address, port, endpoint });
    if (nodePort !== 0) flows.set(`${nodePort} ${endpoint}`, { address: undefined, port: nodePort, endpoint });
  };
  const endpointsOf = (plan: ServicePortPlan | undefined): ReadonlySet<string> =>
    new Set(plan === undefined ? [] : [...plan.backends.Cluster, ...plan.backends.Local].map(({ address }) => address));
  const sameAs = (plan: ServicePortPlan) => (other: ServicePortPlan) =>
    other.protocol === 'UDP' && other.clusterIP === plan.clusterIP && other.port === plan.port;
  for (const plan of old.filter(({ protocol }) => protocol === 'UDP')) {
    const left = endpointsOf(now.find(sameAs(plan)));
    for (const endpoint of endpointsOf(plan)) if (!left.has(endpoint)) add(plan, endpoint);
  }
  for (const plan of now.filter(({ protocol }) => protocol === 'UDP'))
    if (endpointsOf(plan).size > 0 && endpointsOf(old.find(sameAs(plan))).size === 0) add(plan, undefined);
  return [...flows.values()];
}
