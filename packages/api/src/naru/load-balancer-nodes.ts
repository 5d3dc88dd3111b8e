/**
 * Load balancers on the nodes' own addresses. Each kube-proxy reports whether the Services' ports are free on its host, the controller
 * manager lists the nodes on which they are in the Service's status, and the kube-proxy of a listed node serves them.
 */
import type { Lease, Node, Service } from '../object.ts';

/** Set on the load balancer's Lease while the nodes should report. */
export const LOAD_BALANCER_ON_NODES_ANNOTATION = 'naru.dev/load-balancer-on-nodes';
/** On the Service of a Gateway: those of its ports, such as `TCP/80`, that the ingress also serves on its hosts' addresses. */
export const INGRESS_PORTS_ANNOTATION = 'naru.dev/ingress-ports';
const REPORT_SUFFIX = '/naru-host-ports';

const portStates = ['free', 'used', 'reserved'] as const;
/** `used`: a program listens on it. `reserved`: it belongs to one of the cluster's components. */
export type HostPortState = (typeof portStates)[number];
/** A node's report, by `portKeyOf`. */
export type HostPortReport = ReadonlyMap<string, HostPortState>;

export const portKeyOf = ({ protocol = 'TCP', port }: { protocol?: string | undefined; port: number }): string =>
  `${protocol}/${port}`;

/** Whether the built-in load balancer is responsible for a Service. One with a loadBalancerClass belongs to another controller. */
export const hasDefaultLoadBalancer = ({ spec }: Service): boolean =>
  spec?.type === 'LoadBalancer' && (spec.loadBalancerClass ?? '') === '';

/** The ports that a Service needs on its load balancer; empty unless that is the built-in one. */
export const balancedPortsOf = (service: Service): readonly string[] =>
  hasDefaultLoadBalancer(service) ? (service.spec?.ports ?? []).map(portKeyOf) : [];

/** The addresses of a Node at which a load balancer can be. */
export const nodeIPsOf = (node: Node | undefined, types = ['InternalIP', 'ExternalIP']): readonly string[] =>
  (node?.status?.addresses ?? []).filter(({ type }) => types.includes(type)).map(({ address }) => address);

/** The Lease's annotation that holds a node's report. The node's name is the prefix, since only that part may be as long. */
export const reportAnnotationOf = (nodeName: string): string => nodeName + REPORT_SUFFIX;

export const reportingNodesOf = (lease: Lease | undefined): readonly string[] =>
  Object.keys(lease?.metadata.annotations ?? {}).flatMap((key) =>
    key.endsWith(REPORT_SUFFIX) ? [key.slice(0, -REPORT_SUFFIX.length)] : [],
  );

/** Such as `TCP/22=used,UDP/53=free`. */
export const formatReport = (report: HostPortReport): string =>
  [...report]
    .map(([port, state]) => `${port}=${state}`)
    .toSorted()
    .join();

/** Malformed entries are left out. */
export function reportOf(lease: Lease | undefined, nodeName: string): HostPortReport {
  const entries = (lease?.metadata.annotations?.[reportAnnotationOf(nodeName)] ?? '').split(',');
  return new Map(
    entries.flatMap((entry) => {
      const [port = '', text] = entry.split('=');
      return portStates.filter((state) => state === text).map((state) => [port, state] as const);
    }),
  );
}
