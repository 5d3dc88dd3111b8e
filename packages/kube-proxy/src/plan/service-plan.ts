import { clusterIPsOf, namespaceOf, type EndpointSlice, type Service, type Stored } from '@naru/api';
import {
  endpointsOf,
  usableEndpoints,
  type Backend,
  type Endpoint,
  type IPFamily,
  type PlanNode,
} from './endpoints.ts';

/** Upstream's default for sessionAffinity ClientIP: three hours. */
const AFFINITY_TIMEOUT_SECONDS = 10_800;

export type Protocol = 'TCP' | 'UDP' | 'SCTP';
export type TrafficPolicy = 'Cluster' | 'Local';

/** One port of a Service in one address family, as this node is to serve it: what a proxy mode makes true. */
export interface ServicePortPlan {
  readonly namespace: string;
  readonly service: string;
  /** Empty where the Service's only port has no name. */
  readonly portName: string;
  readonly family: IPFamily;
  readonly protocol: Protocol;
  readonly port: number;
  readonly clusterIP: string;
  /** 0: none. */
  readonly nodePort: number;
  /** Where load balancers ask whether this node has endpoints; 0: nowhere. */
  readonly healthCheckNodePort: number;
  readonly externalIPs: readonly string[];
  readonly loadBalancerIPs: readonly string[];
  /** Who may use the load balancer's addresses, as CIDRs; none: everybody. */
  readonly sourceRanges: readonly string[];
  readonly internalPolicy: TrafficPolicy;
  readonly externalPolicy: TrafficPolicy;
  /** How long a client keeps its backend; undefined: not at all. */
  readonly affinitySeconds: number | undefined;
  /** What traffic is spread over under each policy. Without any under `Cluster` the Service has none at all. */
  readonly backends: Readonly<Record<TrafficPolicy, readonly Backend[]>>;
  /** Addresses of endpoints that may come to themselves over this node. */
  readonly hairpinAddresses: readonly string[];
}

export interface PlanInput {
  readonly service: Stored<Service>;
  /** The Service's own. */
  readonly slices: readonly EndpointSlice[];
  readonly node: PlanNode;
}

/** What of a Service must be served on this node. Headless and ExternalName Services need nothing. */
export function planService({ service, slices, node }: PlanInput): readonly ServicePortPlan[] {
  const { spec, metadata, status } = service;
  if (spec === undefined || spec.type === 'ExternalName') return [];
  const affinitySeconds =
    spec.sessionAffinity === 'ClientIP'
      ? (spec.sessionAffinityConfig?.clientIP?.timeoutSeconds ?? AFFINITY_TIMEOUT_SECONDS)
      : undefined;
  const balancers = spec.type === 'LoadBalancer' ? (status?.loadBalancer?.ingress ?? []) : [];
  return clusterIPsOf(spec).flatMap((clusterIP) => {
    const family = familyOf(clusterIP);
    const ofFamily = (addresses: readonly string[]): readonly string[] =>
      addresses.filter((each) => familyOf(each) === family);
    const common = {
      namespace: namespaceOf(service),
      service: metadata.name,
      family,
      clusterIP,
      healthCheckNodePort: spec.type === 'LoadBalancer' ? (spec.healthCheckNodePort ?? 0) : 0,
      externalIPs: ofFamily(spec.externalIPs ?? []),
      // What a load balancer passes on as a proxy comes to the node's own address.
      loadBalancerIPs: ofFamily(
        balancers.flatMap(({ ip, ipMode }) => (ip === undefined || ipMode === 'Proxy' ? [] : [ip])),
      ),
      sourceRanges: ofFamily((spec.loadBalancerSourceRanges ?? []).map((each) => each.trim())),
      internalPolicy: policyOf(spec.internalTrafficPolicy),
      externalPolicy: policyOf(spec.externalTrafficPolicy),
      affinitySeconds,
    };
    return (spec.ports ?? []).map((port) => {
      const endpoints = endpointsOf(port, slices, { family, node });
      const nodePort = spec.type === 'ClusterIP' ? 0 : (port.nodePort ?? 0);
      // With the policy Local a pod of another node keeps its address here, too.
      const mayHairpin = ({ isRemote }: Endpoint): boolean =>
        !isRemote || (nodePort !== 0 && common.externalPolicy === 'Local');
      const backends = (policy: TrafficPolicy): readonly Backend[] =>
        usableEndpoints(endpoints, policy, node).map(({ key, address, port: number }) => ({
          key,
          address,
          port: number,
        }));
      return {
        ...common,
        portName: port.name ?? '',
        protocol: (port.protocol ?? 'TCP') as Protocol,
        port: port.port,
        nodePort,
        backends: { Cluster: backends('Cluster'), Local: backends('Local') },
        hairpinAddresses: [...new Set(endpoints.filter(mayHairpin).map(({ address }) => address))],
      };
    });
  });
}

/** `namespace/name:port`, as logs and events name a Service's port. */
export function servicePortName({ namespace, service, portName }: ServicePortPlan): string {
  return `${namespace}/${service}${portName === '' ? '' : `:${portName}`}`;
}

const policyOf = (text: string | undefined): TrafficPolicy => (text === 'Local' ? 'Local' : 'Cluster');

export const familyOf = (address: string): IPFamily => (address.includes(':') ? 'IPv6' : 'IPv4');
