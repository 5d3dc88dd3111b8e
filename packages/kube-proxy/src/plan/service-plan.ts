import { familyOf, namespaceOf, type EndpointSlice, type Service, type Stored, type IpFamilyName } from '@naru/api';
import { checkService, type CheckedPort, type CheckedService, type Report } from './checked-service.ts';
import type { Address, AddressRange, Port, Protocol } from './checked-values.ts';
import { endpointsByPort, usableEndpoints, type Backend, type Endpoint, type PlanNode } from './endpoints.ts';

export type TrafficPolicy = 'Cluster' | 'Local';

/** The desired state of one Service port in one IP family on this node. Every proxy mode takes these plans as input. */
export interface ServicePortPlan {
  readonly namespace: string;
  readonly service: string;
  /** Empty if the Service's only port is unnamed. */
  readonly portName: string;
  readonly family: IpFamilyName;
  readonly protocol: Protocol;
  readonly port: Port;
  readonly clusterIP: Address;
  /** 0 if the port has no NodePort. */
  readonly nodePort: Port | 0;
  /** The port on which load balancers check whether this node has endpoints; 0 if there is none. */
  readonly healthCheckNodePort: Port | 0;
  /** Invariant: the cluster IP, the external IPs and the load balancer IPs are all distinct. */
  readonly externalIPs: readonly Address[];
  readonly loadBalancerIPs: readonly Address[];
  /** The CIDRs that may reach the load balancer IPs; undefined allows all clients, and an empty list none. */
  readonly sourceRanges: readonly AddressRange[] | undefined;
  readonly internalPolicy: TrafficPolicy;
  readonly externalPolicy: TrafficPolicy;
  /** Session affinity timeout; undefined disables affinity. */
  readonly affinitySeconds: number | undefined;
  /** The usable endpoints under each traffic policy. If `Cluster` is empty, the Service has no usable endpoints at all. */
  readonly backends: Readonly<Record<TrafficPolicy, readonly Backend[]>>;
  /** All endpoints that may keep their existing flows, whatever the traffic policy and hints. */
  readonly serving: readonly Backend[];
  /** Addresses of the ready endpoints on this node. */
  readonly localReadyAddresses: readonly Address[];
  /** Addresses of the endpoints that may reach themselves through this node (hairpin traffic). */
  readonly hairpinAddresses: readonly Address[];
}

/** An address that a Service chooses itself, so that it may collide with another one. */
export type Claim =
  | {
      readonly kind: 'externalIP' | 'loadBalancer';
      readonly address: Address;
      readonly protocol: Protocol;
      readonly port: Port;
    }
  | { readonly kind: 'healthCheckNodePort'; readonly port: Port };

export interface PlanInput {
  readonly service: Stored<Service>;
  /** The EndpointSlices of this Service. */
  readonly slices: readonly EndpointSlice[];
  readonly node: PlanNode;
  /** Receives a message for each invalid value, which the plans leave out. */
  readonly report?: Report;
  /** Whether the Service may serve an address. Default: always. */
  readonly grants?: (claim: Claim) => boolean;
}

/** Plans each port of a Service in each IP family. Headless and ExternalName Services yield no plans. */
export function planService(input: PlanInput): readonly ServicePortPlan[] {
  const { service, slices, node, report = () => undefined, grants = () => true } = input;
  const checked = checkService(service, report);
  const { healthCheckNodePort: healthPort } = checked;
  const common = {
    namespace: namespaceOf(service),
    service: service.metadata.name,
    healthCheckNodePort: healthPort !== 0 && grants({ kind: 'healthCheckNodePort', port: healthPort }) ? healthPort : 0,
    internalPolicy: policyOf(service.spec?.internalTrafficPolicy),
    externalPolicy: policyOf(service.spec?.externalTrafficPolicy),
    affinitySeconds: checked.affinitySeconds,
  } as const;
  return checked.clusterIPs.flatMap((clusterIP) => {
    const family = familyOf(clusterIP);
    const endpointsOf = endpointsByPort(slices, { ports: checked.ports, family, node, report });
    const sourceRanges = sourceRangesOf(checked, family);
    return checked.ports.map((servicePort) => {
      const { name, protocol, port, nodePort } = servicePort;
      const granted = (kind: 'externalIP' | 'loadBalancer', addresses: readonly Address[]): readonly Address[] =>
        addresses.filter((address) => familyOf(address) === family && grants({ kind, address, protocol, port }));
      return {
        ...common,
        family,
        clusterIP,
        portName: name,
        protocol,
        port,
        nodePort,
        externalIPs: granted('externalIP', checked.externalIPs),
        loadBalancerIPs: granted('loadBalancer', checked.loadBalancerIPs),
        sourceRanges,
        ...planEndpoints(endpointsOf(servicePort), { servicePort, externalPolicy: common.externalPolicy, node }),
      };
    });
  });
}

function planEndpoints(
  endpoints: readonly Endpoint[],
  options: { readonly servicePort: CheckedPort; readonly externalPolicy: TrafficPolicy; readonly node: PlanNode },
): Pick<ServicePortPlan, 'backends' | 'serving' | 'localReadyAddresses' | 'hairpinAddresses'> {
  const { servicePort, externalPolicy, node } = options;
  const backendOf = ({ key, address, port }: Endpoint): Backend => ({ key, address, port });
  const backends = (policy: TrafficPolicy): readonly Backend[] =>
    usableEndpoints(endpoints, policy, node).map(backendOf);
  const addressesOf = (test: (endpoint: Endpoint) => boolean): readonly Address[] => [
    ...new Set(endpoints.filter(test).map(({ address }) => address)),
  ];
  return {
    backends: { Cluster: backends('Cluster'), Local: backends('Local') },
    serving: endpoints.filter(({ ready, serving }) => ready || serving).map(backendOf),
    localReadyAddresses: addressesOf(({ ready, isLocal }) => ready && isLocal),
    // With externalTrafficPolicy Local, a remote pod's traffic to the NodePort is not masqueraded, so it can hairpin too.
    hairpinAddresses: addressesOf(
      ({ isRemote }) => !isRemote || (servicePort.nodePort !== 0 && externalPolicy === 'Local'),
    ),
  };
}

/** As upstream, an IP family without ranges is unrestricted, unless an invalid range may have been meant for it. */
function sourceRangesOf(
  { sourceRanges, hasInvalidSourceRange }: CheckedService,
  family: IpFamilyName,
): readonly AddressRange[] | undefined {
  const ranges = sourceRanges.filter((each) => familyOf(each) === family);
  return ranges.length === 0 && !hasInvalidSourceRange ? undefined : ranges;
}

/** `namespace/name:port`, as logs and events name a Service's port. */
export function servicePortName({ namespace, service, portName }: ServicePortPlan): string {
  return `${namespace}/${service}${portName === '' ? '' : `:${portName}`}`;
}

const policyOf = (text: string | undefined): TrafficPolicy => (text === 'Local' ? 'Local' : 'Cluster');
