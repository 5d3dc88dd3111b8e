import { cidrContains, familyOf, parseCidr, parseIp, type Cidr } from '@naru/api';
import { formatHostPort } from '@naru/component';
import type { Backend } from './endpoints.ts';
import { servicePortName, type ServicePortPlan } from './service-plan.ts';

/** One listening socket of the userspace mode: a Service address and port, with its backends. */
export interface ListenerPlan {
  /** Protocol and address, such as `TCP/127.11.0.1:80`. */
  readonly key: string;
  readonly kind: 'clusterIP' | 'nodePort' | 'externalIP' | 'loadBalancer';
  readonly protocol: 'TCP' | 'UDP';
  readonly address: string;
  readonly port: number;
  /** `namespace/name:port`, for logs and events. */
  readonly servicePort: string;
  /** If there are no backends, connections are refused. */
  readonly backends: readonly Backend[];
  /** Session affinity timeout; undefined disables affinity. */
  readonly affinityMs: number | undefined;
  /** Allowed client CIDRs; undefined allows all clients. */
  readonly sources: readonly Cidr[] | undefined;
}

/** Whether a client at `address` may use the listener. */
export function admits({ sources }: Pick<ListenerPlan, 'sources'>, address: string): boolean {
  if (sources === undefined) return true;
  const ip = parseIp(address);
  return ip !== undefined && sources.some((cidr) => cidrContains(cidr, ip));
}

/** Plans the listeners of a Service's ports. `nodePortAddresses` are the node addresses that serve NodePorts. */
export function planListeners(
  ports: readonly ServicePortPlan[],
  nodePortAddresses: readonly string[],
): readonly ListenerPlan[] {
  return ports.flatMap((plan) => {
    const { protocol, clusterIP, port, nodePort, family, backends, internalPolicy, affinitySeconds } = plan;
    if (protocol === 'SCTP') return [];
    const sources = plan.sourceRanges?.map(parseCidr).filter((cidr) => cidr !== undefined);
    const listener = (kind: ListenerPlan['kind'], address: string, number: number): ListenerPlan => ({
      key: `${protocol}/${formatHostPort({ host: address, port: number })}`,
      kind,
      protocol,
      address,
      port: number,
      servicePort: servicePortName(plan),
      // Ignore externalTrafficPolicy: its purpose is to preserve the client IP, which a userspace proxy cannot do.
      backends: backends[kind === 'clusterIP' ? internalPolicy : 'Cluster'],
      sources: kind === 'loadBalancer' ? sources : undefined,
      affinityMs: affinitySeconds === undefined ? undefined : affinitySeconds * 1000,
    });
    const addresses = nodePort === 0 ? [] : nodePortAddresses.filter((each) => familyOf(each) === family);
    return [
      listener('clusterIP', clusterIP, port),
      ...addresses.map((address) => listener('nodePort', address, nodePort)),
      ...plan.externalIPs.map((address) => listener('externalIP', address, port)),
      ...plan.loadBalancerIPs.map((address) => listener('loadBalancer', address, port)),
    ];
  });
}
