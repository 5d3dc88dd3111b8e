/** Chooses the nodes on whose own addresses a LoadBalancer Service is served, as k3s's ServiceLB does. */
import {
  balancedPortsOf,
  familyOf,
  findCondition,
  INGRESS_PORTS_ANNOTATION,
  isBeingDeleted,
  isTerminalPhase,
  keyOf,
  longRunningContainers,
  nodeIPsOf,
  portKeyOf,
  sourceRangesOf,
  wellKnownLabels,
  type Cidr,
  type EndpointSlice,
  type HostPortReport,
  type Node,
  type Pod,
  type Service,
} from '@naru/api';
import { balancerAddresses, isOurs, isServed, type LoadBalancerPlan } from './allocation.ts';
import { isOlder, requestOf } from './requests.ts';

/** The nodes that a message names; the rest are counted. */
const PROBLEMS_MAX = 3;

export interface NodeCluster {
  readonly cidrs: readonly Cidr[];
  readonly nodes: readonly Node[];
  /** The EndpointSlices of the Service that is planned. */
  readonly slices: readonly EndpointSlice[];
  reportOf(nodeName: string): HostPortReport;
  /** The Services that have the port among their `servicePortsOf`. */
  servicesAt(port: string): readonly Service[];
  /** The pods that have the port among their `hostPortsOf`. */
  podsAt(port: string): readonly Pod[];
}

function nodePortsOf({ spec }: Service): readonly string[] {
  const all = [...(spec?.ports ?? []), { protocol: 'TCP', nodePort: spec?.healthCheckNodePort }];
  return all.flatMap(({ protocol, nodePort: port = 0 }) => (port === 0 ? [] : [portKeyOf({ protocol, port })]));
}

/** The ports that a Service may occupy on a node. */
export const servicePortsOf = (service: Service): readonly string[] => [
  ...balancedPortsOf(service),
  ...nodePortsOf(service),
];

export function hostPortsOf({ spec, status }: Pod): readonly { readonly key: string; readonly hostIP: string }[] {
  if (isTerminalPhase(status?.phase)) return [];
  return longRunningContainers(spec)
    .flatMap(({ ports = [] }) => ports)
    .flatMap(({ protocol, hostPort: port = 0, hostIP = '' }) =>
      port === 0 ? [] : [{ key: portKeyOf({ protocol, port }), hostIP }],
    );
}

/** A node that is only NotReady still forwards traffic. One whose status is Unknown is probably down. */
export const isCandidate = (node: Node): boolean =>
  !isBeingDeleted(node) &&
  node.metadata.labels?.[wellKnownLabels.excludeFromLoadBalancers] === undefined &&
  findCondition(node.status?.conditions, 'Ready')?.status !== 'Unknown';

/**
 * Whether a Service has or requests an address of `cidrs`, which no other machine reaches. It keeps one that it has, so that neither
 * an upgrade nor a changed flag publishes it.
 */
export function isInternal(service: Service, cidrs: readonly Cidr[]): boolean {
  const { addresses: requested } = requestOf(service);
  const addresses = requested.length > 0 ? requested : balancerAddresses(service);
  return addresses.length > 0 && addresses.every((each) => isServed({ cidrs, pool: [] }, each));
}

const isIngressPort = ({ metadata }: Service, port: string): boolean =>
  metadata.annotations?.[INGRESS_PORTS_ANNOTATION]?.split(',').includes(port) === true;

function wantsNode(service: Service, node: Node): boolean {
  const { addresses, problem } = requestOf(service);
  return problem === undefined && (addresses.length === 0 || nodeIPsOf(node).some((each) => addresses.includes(each)));
}

/** Why a Service cannot have a port on a node; undefined if no reason is known. */
function obstacleOf(service: Service, port: string, node: Node, cluster: NodeCluster): string | undefined {
  const { name = '' } = node.metadata;
  const state = cluster.reportOf(name).get(port);
  if (state === 'reserved') return "is reserved for the ingress or another of the cluster's components";
  const addresses = ['', '0.0.0.0', '::', ...nodeIPsOf(node)];
  const pod = cluster
    .podsAt(port)
    .filter(({ spec }) => spec?.nodeName === name)
    .find((each) => hostPortsOf(each).some(({ key, hostIP }) => key === port && addresses.includes(hostIP)));
  if (pod !== undefined) return `is a hostPort of pod ${keyOf(pod)}`;
  for (const other of cluster.servicesAt(port)) {
    if (keyOf(other) === keyOf(service)) continue;
    if (nodePortsOf(other).includes(port)) return `is a NodePort of Service ${keyOf(other)}`;
    // A pending Service keeps its place, or else it would take the port from one that is in use by then.
    const claims = wantsNode(other, node) && !isInternal(other, cluster.cidrs) && !isIngressPort(other, port);
    if (claims && isOlder(other, service)) return `belongs to the older Service ${keyOf(other)}`;
  }
  return state === 'used' ? 'is in use by a program on the host' : undefined;
}

/** The nodes that could serve a Service if its ports are free, or why there are none. */
function candidatesOf(service: Service, { nodes, slices, reportOf }: NodeCluster): readonly Node[] | string {
  const { addresses: requested, problem } = requestOf(service);
  if (problem !== undefined) return problem;
  const unknown = requested.find((address) => !nodes.some((node) => nodeIPsOf(node).includes(address)));
  if (unknown !== undefined) return `${unknown} is not a node's address, and there is no --load-balancer-pool`;
  const ingressPorts = balancedPortsOf(service).filter((port) => isIngressPort(service, port));
  const lacksIngress = ({ metadata: { name = '' } }: Node): boolean =>
    ingressPorts.some((port) => (reportOf(name).get(port) ?? 'reserved') !== 'reserved');
  const candidates = nodes.filter((node) => isCandidate(node) && wantsNode(service, node) && !lacksIngress(node));
  if (candidates.length === 0) return 'no node is available for load balancers';
  if (service.spec?.externalTrafficPolicy !== 'Local') return candidates;
  const ready = slices.flatMap(({ endpoints }) => endpoints ?? []).filter((each) => each.conditions?.ready !== false);
  const local = candidates.filter(({ metadata }) => ready.some(({ nodeName }) => nodeName === metadata.name));
  return local.length > 0 ? local : 'externalTrafficPolicy is Local, and no available node has a ready endpoint';
}

/** In each of the Service's families: the ExternalIPs of the nodes or, if they have none, their InternalIPs. */
function addressesOn(service: Service, nodes: readonly Node[]): readonly string[] {
  const { addresses: requested } = requestOf(service);
  const ranges = sourceRangesOf(service);
  // kube-proxy admits everyone in a family that has no source range.
  const families = (service.spec?.ipFamilies ?? ['IPv4']).filter(
    (family) => ranges.length === 0 || ranges.some((each) => familyOf(each) === family),
  );
  return families.flatMap((family) => {
    const [external = [], internal = []] = ['ExternalIP', 'InternalIP'].map((type) =>
      nodes
        .flatMap((node) => nodeIPsOf(node, [type]))
        .filter((each) => familyOf(each) === family && (requested.length === 0 || requested.includes(each))),
    );
    return [...new Set(external.length > 0 ? external : internal)].toSorted();
  });
}

/** Plans a Service on the nodes on which all of its ports are free. Undefined if it does not belong on the nodes. */
export function planOnNodes(service: Service, cluster: NodeCluster): LoadBalancerPlan | undefined {
  if (!isOurs(service) || isInternal(service, cluster.cidrs)) return undefined;
  const present = balancerAddresses(service);
  const candidates = candidatesOf(service, cluster);
  const problems = typeof candidates === 'string' ? [candidates] : [];
  const ports = balancedPortsOf(service);
  const serving = (typeof candidates === 'string' ? [] : candidates).filter((node) => {
    const { name = '' } = node.metadata;
    for (const port of ports.filter((each) => !isIngressPort(service, each))) {
      const obstacle = obstacleOf(service, port, node, cluster);
      if (obstacle === undefined) continue;
      problems.push(`port ${port} on node ${name} ${obstacle}`);
      return false;
    }
    // A listed node stays while it checks a new port, which it does not serve until then.
    const report = cluster.reportOf(name);
    return ports.every((port) => report.has(port)) || nodeIPsOf(node).some((each) => present.includes(each));
  });
  const addresses = addressesOn(service, serving);
  if (serving.length > 0 && addresses.length === 0)
    problems.push('no node has an address in an IP family of the Service and its source ranges');
  // kube-proxy checks the ports only of an address with this mode.
  const hasOtherMode = (service.status?.loadBalancer?.ingress ?? []).some(({ ipMode }) => ipMode !== 'Proxy');
  const more = problems.length > PROBLEMS_MAX ? [`and ${problems.length - PROBLEMS_MAX} more`] : [];
  return {
    ...((hasOtherMode || addresses.join() !== present.join()) && { addresses }),
    ...(problems.length > 0 && { problem: [...problems.slice(0, PROBLEMS_MAX), ...more].join('; ') }),
  };
}
