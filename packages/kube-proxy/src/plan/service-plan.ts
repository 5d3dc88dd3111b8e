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

/** The desired state of one Service port in one IP family on this node. Every proxy mode takes these plans as input. */
export interface ServicePortPlan {
  readonly namespace: string;
  readonly service: string;
  /** Empty if the Service's only port is unnamed. */
  readonly portName: string;
  readonly family: IPFamily;
  readonly protocol: Protocol;
  readonly port: number;
  readonly clusterIP: string;
  /** 0 if the port has no NodePort. */
  readonly nodePort: number;
  /** The port on which load balancers check whether this node has endpoints; 0 if there is none. */
  readonly healthCheckNodePort: number;
  readonly externalIPs: readonly string[];
  readonly loadBalancerIPs: readonly string[];
  /** The CIDRs that may reach the load balancer IPs; empty allows all clients. */
  readonly sourceRanges: readonly string[];
  readonly internalPolicy: TrafficPolicy;
  readonly externalPolicy: TrafficPolicy;
  /** Session affinity timeout; undefined disables affinity. */
  readonly affinitySeconds: number | undefined;
  /** The usable endpoints under each traffic policy. If `Cluster` is empty, the Service has no usable endpoints at all. */
  readonly backends: Readonly<Record<TrafficPolicy, readonly Backend[]>>;
  /** Addresses of the endpoints that may reach themselves through this node (hairpin traffic). */
  readonly hairpinAddresses: readonly string[];
}

export interface PlanInput {
  readonly service: Stored<Service>;
  /** The EndpointSlices of this Service. */
  readonly slices: readonly EndpointSlice[];
  readonly node: PlanNode;
}

/** Plans each port of a Service in each IP family. Headless and ExternalName Services yield no plans. */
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
      // A load balancer with ipMode Proxy sends traffic to the node's address, so its own IP needs no rules.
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
      // With externalTrafficPolicy Local, a remote pod's traffic to the NodePort is not masqueraded, so it can hairpin too.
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
