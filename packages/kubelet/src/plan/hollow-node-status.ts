/** How the Node of a hollow kubelet differs from that of a real machine. */
import {
  canonicalQuantity,
  cidrSize,
  isValidLabelValue,
  parseCidrs,
  parseQuantity,
  wellKnownLabels,
  type Node,
  type Stored,
} from '@naru/api';
import { nodeAnnotations, nodeLabels, type NodeFacts } from './node-status.ts';

type NodeStatus = NonNullable<Node['status']>;

/** Lowers the allocatable pods to the number of pod addresses, so that the scheduler binds no pod that cannot start. */
export function withinPodCIDR(status: NodeStatus, podCIDR = ''): NodeStatus {
  const addresses = Math.min(...parseCidrs(podCIDR).map((cidr) => Math.max(0, Number(cidrSize(cidr)) - 2)));
  if (parseQuantity(status.allocatable?.['pods'] ?? 0).toNumber() <= addresses) return status;
  return { ...status, allocatable: { ...status.allocatable, pods: canonicalQuantity(String(addresses)) } };
}

const withoutEmpty = <T extends object>(values: T | undefined): Partial<T> =>
  Object.fromEntries(Object.entries(values ?? {}).filter(([, value]) => value !== '')) as Partial<T>;

/** The kubelet's labels and annotations that an adopted Node lacks; undefined if it has all. */
export function missingMetadata(facts: NodeFacts, { metadata, status }: Node): Node['metadata'] | undefined {
  const missing = (wanted: Readonly<Record<string, string>>, own: Readonly<Record<string, string>> = {}) =>
    Object.fromEntries(
      Object.entries(wanted).filter(([key, value]) => !(key in own) && isValidLabelValue(value).length === 0),
    );
  const machine = { ...facts.machine, ...withoutEmpty(status?.nodeInfo) };
  const labels = missing(nodeLabels({ ...facts, machine }), metadata.labels);
  const annotations = missing(nodeAnnotations, metadata.annotations);
  return Object.keys({ ...labels, ...annotations }).length === 0 ? undefined : { labels, annotations };
}

/** An adopted Node keeps its own resources and machine information. The kubelet's `status` fills the gaps. */
export function adoptedStatus(status: NodeStatus, { metadata, status: own = {} }: Stored<Node>): NodeStatus {
  const capacity = { ...status.capacity, ...own.allocatable, ...own.capacity };
  const { addresses = [], nodeInfo } = status;
  const others = (own.addresses ?? []).filter(({ type }) => addresses.every((each) => each.type !== type));
  return {
    ...status,
    capacity,
    allocatable: { ...capacity, ...own.allocatable },
    addresses: [...addresses, ...others],
    ...(own.phase === 'Pending' && { phase: 'Running' }),
    ...(nodeInfo && {
      nodeInfo: {
        ...nodeInfo,
        // The ID that derives from the name marks a Node that its own kubelet has registered.
        machineID: metadata.uid.replaceAll('-', ''),
        architecture: metadata.labels?.[wellKnownLabels.arch] ?? nodeInfo.architecture,
        ...withoutEmpty(own.nodeInfo),
      },
    }),
  };
}
