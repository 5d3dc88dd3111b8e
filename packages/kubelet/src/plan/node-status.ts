import {
  canonicalQuantity,
  declaredFeatures,
  equalJson,
  findCondition,
  NETWORK_POLICY_UNAVAILABLE,
  splitDualStack,
  wellKnownAnnotations,
  wellKnownLabels,
  type Node,
  type Taint,
} from '@naru/api';
import type { RuntimeFeatures, StoredImage } from '../runtime-service.ts';
import type { Pressure } from './eviction.ts';
import { allocatable, type Reservation } from './node-allocatable.ts';

type NodeStatus = NonNullable<Node['status']>;
type NodeCondition = NonNullable<NodeStatus['conditions']>[number];

/** The machine's capacity and identity, as reported in the Node's status. */
export interface Machine {
  readonly cpu: number;
  readonly memoryBytes: number;
  readonly ephemeralStorageBytes: number;
  /** The GOARCH name, such as `amd64` or `arm64`. */
  readonly architecture: string;
  readonly kernelVersion: string;
  readonly osImage: string;
  readonly machineID: string;
  readonly systemUUID: string;
  readonly bootID: string;
  readonly isInUserNamespace?: boolean;
}

export interface NodeFacts {
  readonly name: string;
  readonly nodeIPs: readonly string[];
  readonly labels: Readonly<Record<string, string>>;
  readonly taints: readonly Taint[];
  readonly maxPods: number;
  /** Overrides the detected capacity, by resource name. */
  readonly capacity?: Readonly<Record<string, string>>;
  /** The part of the capacity that is not allocatable; default: none. */
  readonly reservation?: Reservation;
  readonly kubeletVersion: string;
  readonly containerRuntimeVersion: string;
  /** The port of the kubelet API. */
  readonly port: number;
  readonly machine: Machine;
  readonly pressure: Pressure;
  /** The images stored on the node; default: none. */
  readonly images?: readonly StoredImage[];
  /** Device counts from device plugins, by resource name; default: none. */
  readonly devices?: Readonly<Record<string, { readonly capacity: number; readonly allocatable: number }>>;
  /** The container runtime's features; default: none. */
  readonly features?: RuntimeFeatures;
  /** The unique names of the volumes that must stay attached; default: none. */
  readonly volumesInUse?: readonly string[];
  /** Why pods cannot run yet, or undefined when they can. */
  readonly notReady: string | undefined;
  /** Why kube-proxy cannot enforce NetworkPolicies, if it should. */
  readonly policyObstacle?: string | undefined;
  readonly now: string;
}

/** Upstream's nodeStatusMaxImages. */
const IMAGES_MAX = 50;
const NAMES_PER_IMAGE_MAX = 5;

/** The largest images, for the Node's `status.images`. The scheduler uses them to score image locality. */
function largestImages(images: readonly StoredImage[]): NonNullable<NodeStatus['images']> {
  return images
    .toSorted((a, b) => b.sizeBytes - a.sizeBytes || (a.id < b.id ? -1 : 1))
    .slice(0, IMAGES_MAX)
    .map(({ names, sizeBytes }) => ({ names: names.slice(0, NAMES_PER_IMAGE_MAX), sizeBytes }));
}

/** The Node as the kubelet registers it. */
export function newNode(facts: NodeFacts, podCIDR?: string): Node {
  const podCIDRs = splitDualStack(podCIDR);
  const spec = {
    ...(facts.taints.length === 0 ? {} : { taints: [...facts.taints] }),
    ...(podCIDRs[0] === undefined ? {} : { podCIDR: podCIDRs[0], podCIDRs }),
  };
  return {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name: facts.name, labels: nodeLabels(facts), annotations: nodeAnnotations },
    ...(Object.keys(spec).length === 0 ? {} : { spec }),
    status: nodeStatus(facts, undefined),
  };
}

/** Tells the attach/detach controller to manage this node's volumes. */
export const nodeAnnotations = { [wellKnownAnnotations.controllerManagedAttachDetach]: 'true' } as const;

export function nodeLabels({ name, machine, labels }: NodeFacts): Record<string, string> {
  return {
    [wellKnownLabels.hostname]: name,
    [wellKnownLabels.os]: 'linux',
    [wellKnownLabels.arch]: machine.architecture,
    ...labels,
  };
}

/** The extended resources in the Node's existing capacity, such as `example.com/dongle`, which other clients may have added. */
function extendedResources(old: NodeStatus | undefined): Record<string, string> {
  return Object.fromEntries(
    Object.entries(old?.capacity ?? {}).filter(([name]) => name.includes('/') && !/(^|\.)kubernetes\.io\//u.test(name)),
  );
}

/** Computes the Node's status. Transition times and extended resources are kept from `old`; the latter are fully allocatable. */
export function nodeStatus(facts: NodeFacts, old: NodeStatus | undefined): NodeStatus {
  const { machine, maxPods, devices = {}, reservation = {} } = facts;
  const devicesBy = (kind: 'capacity' | 'allocatable'): Record<string, string> =>
    Object.fromEntries(Object.entries(devices).map(([name, counts]) => [name, String(counts[kind])]));
  const capacity = {
    ...extendedResources(old),
    cpu: String(machine.cpu),
    memory: `${Math.floor(machine.memoryBytes / 1024)}Ki`,
    'ephemeral-storage': `${Math.floor(machine.ephemeralStorageBytes / 1024)}Ki`,
    'hugepages-1Gi': '0',
    'hugepages-2Mi': '0',
    pods: String(maxPods),
    ...devicesBy('capacity'),
    ...facts.capacity,
  };
  return {
    capacity: canonical(capacity),
    allocatable: canonical({
      ...allocatable(capacity, reservation),
      ...devicesBy('allocatable'),
      // Eviction thresholds refer to the real machine, not to an overridden capacity.
      ...allocatable(facts.capacity ?? {}, { reserved: reservation.reserved }),
    }),
    conditions: [...conditions(facts), ...policyCondition(facts, old)].map((condition) => {
      const before = old?.conditions?.find(({ type }) => type === condition.type);
      const lastTransitionTime =
        before?.status === condition.status ? (before.lastTransitionTime ?? facts.now) : facts.now;
      return { ...condition, lastHeartbeatTime: facts.now, lastTransitionTime };
    }),
    addresses: [
      ...facts.nodeIPs.map((address) => ({ type: 'InternalIP', address })),
      { type: 'Hostname', address: facts.name },
    ],
    daemonEndpoints: { kubeletEndpoint: { Port: facts.port } },
    ...(facts.images === undefined ? {} : { images: largestImages(facts.images) }),
    // An empty list is needed to clear the previous value.
    ...((facts.volumesInUse ?? []).length === 0 && old?.volumesInUse === undefined
      ? {}
      : { volumesInUse: [...(facts.volumesInUse ?? [])] }),
    ...runtimeFeatures(facts.features ?? { handlers: [] }, old),
    declaredFeatures: [...declaredFeatures],
    nodeInfo: {
      machineID: machine.machineID,
      systemUUID: machine.systemUUID,
      bootID: machine.bootID,
      kernelVersion: machine.kernelVersion,
      osImage: machine.osImage,
      containerRuntimeVersion: facts.containerRuntimeVersion,
      kubeletVersion: facts.kubeletVersion,
      kubeProxyVersion: '',
      operatingSystem: 'linux',
      architecture: machine.architecture,
      runningInUserNamespace: machine.isInUserNamespace ?? false,
    },
  };
}

/** The runtime's features for the Node's status. Old runtimes report none, so values from a previous runtime must be cleared. */
function runtimeFeatures(
  { handlers, supplementalGroupsPolicy }: RuntimeFeatures,
  old: NodeStatus | undefined,
): Pick<NodeStatus, 'runtimeHandlers' | 'features'> {
  const groupsPolicy = supplementalGroupsPolicy ?? (old?.features === undefined ? undefined : false);
  return {
    ...(handlers.length === 0 && old?.runtimeHandlers === undefined
      ? {}
      : { runtimeHandlers: handlers.map(({ name, features }) => ({ name, features })) }),
    ...(groupsPolicy === undefined ? {} : { features: { supplementalGroupsPolicy: groupsPolicy } }),
  };
}

/** Canonicalizes quantities as the API server does, so that unchanged amounts compare equal. */
function canonical(amounts: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(amounts).map(([name, amount]) => [name, canonicalQuantity(amount)]));
}

function conditions({ pressure, notReady }: NodeFacts): NodeCondition[] {
  const of = (type: string, isTrue: boolean, [reason, message]: readonly [string, string]): NodeCondition => ({
    type,
    status: isTrue ? 'True' : 'False',
    reason,
    message,
  });
  return [
    of(
      'MemoryPressure',
      pressure.memory,
      pressure.memory
        ? ['KubeletHasInsufficientMemory', 'kubelet has insufficient memory available']
        : ['KubeletHasSufficientMemory', 'kubelet has sufficient memory available'],
    ),
    of(
      'DiskPressure',
      pressure.disk,
      pressure.disk
        ? ['KubeletHasDiskPressure', 'kubelet has disk pressure']
        : ['KubeletHasNoDiskPressure', 'kubelet has no disk pressure'],
    ),
    of(
      'PIDPressure',
      pressure.pid,
      pressure.pid
        ? ['KubeletHasInsufficientPID', 'kubelet has insufficient PID available']
        : ['KubeletHasSufficientPID', 'kubelet has sufficient PID available'],
    ),
    of(
      'Ready',
      notReady === undefined,
      notReady === undefined ? ['KubeletReady', 'kubelet is posting ready status'] : ['KubeletNotReady', notReady],
    ),
  ];
}

/** Kubernetes has no such condition, so only a node that has had the problem gets it. */
function policyCondition({ policyObstacle }: NodeFacts, old: NodeStatus | undefined): NodeCondition[] {
  const type = NETWORK_POLICY_UNAVAILABLE;
  if (policyObstacle !== undefined) return [{ type, status: 'True', reason: 'NoNftables', message: policyObstacle }];
  if (findCondition(old?.conditions, type) === undefined) return [];
  return [{ type, status: 'False', reason: 'NoObstacle', message: 'kube-proxy reports no problem' }];
}

/** The patch from one node status to another. Allocatable resources that are gone are deleted with an explicit null. */
export function nodeStatusPatch(before: NodeStatus | undefined, after: NodeStatus): object {
  const gone = Object.keys(before?.allocatable ?? {}).filter((name) => after.allocatable?.[name] === undefined);
  // Addresses are merged by their type, which a dual-stack node has twice.
  const isDualStack = [before, after].some(
    (each) => (each?.addresses ?? []).filter(({ type }) => type === 'InternalIP').length > 1,
  );
  return {
    ...after,
    ...(isDualStack && { addresses: [...(after.addresses ?? []), { $patch: 'replace' }] }),
    allocatable: { ...after.allocatable, ...Object.fromEntries(gone.map((name) => [name, null])) },
  };
}

/** Whether two statuses differ in anything but their heartbeat times. */
export function nodeStatusChanged(before: NodeStatus | undefined, after: NodeStatus): boolean {
  const comparable = (status: NodeStatus | undefined): unknown => ({
    ...Object.fromEntries(
      Object.keys(after).map((key) => [key, (status as Record<string, unknown> | undefined)?.[key]]),
    ),
    conditions: after.conditions?.map(({ type }) => {
      const condition = status?.conditions?.find((each) => each.type === type);
      return { ...condition, lastHeartbeatTime: undefined };
    }),
  });
  return !equalJson(comparable(before), comparable(after));
}
