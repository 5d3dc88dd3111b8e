import {
  allContainers,
  isBackedByClaim,
  isTolerated,
  longRunningContainers,
  matchesNodeAffinity,
  parseQuantity,
  qosClassOf,
  podRequests,
  zeroQuantity,
  type Container,
  type Node,
  type Pod,
} from '@naru/api';
import { appArmorProfileOf } from '@naru/api/rules';

type ContainerPort = NonNullable<Container['ports']>[number];

export interface Refusal {
  readonly reason: string;
  readonly message: string;
}

/** Each admission adds up the requests of all other pods on the node, so they are parsed once per version of a pod. */
const parsedRequests = new WeakMap<Pod, ReturnType<typeof podRequests>>();

/** What a pod takes of the node's allocatable: millicores for cpu, whole units otherwise. */
function requested(pod: Pod, resource: string): number {
  if (isBackedByClaim(pod, resource)) return 0;
  let requests = parsedRequests.get(pod);
  if (requests === undefined) parsedRequests.set(pod, (requests = podRequests(pod.spec)));
  const quantity = requests.get(resource) ?? zeroQuantity;
  return resource === 'cpu' ? quantity.milliValue() : quantity.value();
}

/** The host ports of a pod's regular containers and sidecars. */
function hostPorts({ spec }: Pod): readonly ContainerPort[] {
  return longRunningContainers(spec)
    .flatMap(({ ports }) => ports ?? [])
    .filter(({ hostPort }) => (hostPort ?? 0) !== 0);
}

const everyAddress = '0.0.0.0';
const addressOf = ({ hostIP = '' }: ContainerPort): string => (hostIP === '' ? everyAddress : hostIP);

function collide(a: ContainerPort, b: ContainerPort): boolean {
  if (a.hostPort !== b.hostPort || (a.protocol ?? 'TCP') !== (b.protocol ?? 'TCP')) return false;
  const addresses = [addressOf(a), addressOf(b)];
  return addresses[0] === addresses[1] || addresses.includes(everyAddress);
}

/** Rejects a pod that is meant for another operating system, by its own `kubernetes.io/os` label or by `spec.os`. */
export function refuseOperatingSystem({ metadata, spec }: Pod): Refusal | undefined {
  if ((metadata.labels?.['kubernetes.io/os'] ?? 'linux') !== 'linux')
    return {
      reason: 'PodOSSelectorNodeLabelDoesNotMatch',
      message: "Failed to admit pod as the `kubernetes.io/os` label doesn't match node label",
    };
  if ((spec?.os?.name ?? 'linux') === 'linux') return undefined;
  return { reason: 'PodOSNotSupported', message: "Failed to admit pod as the OS field doesn't match node OS" };
}

/** For a host without AppArmor: rejects a pod that names any profile but Unconfined. */
export function refuseAppArmor(pod: Pod): Refusal | undefined {
  const profiles = [
    pod.spec?.securityContext?.appArmorProfile,
    ...allContainers(pod.spec).map((container) => appArmorProfileOf(pod, container)),
  ];
  if (profiles.every((profile) => profile === undefined || profile.type === 'Unconfined')) return undefined;
  return { reason: 'AppArmor', message: 'Cannot enforce AppArmor: AppArmor is not enabled on the host' };
}

const podsMaxOf = (node: Node): number => {
  const text = node.status?.allocatable?.['pods'];
  return text === undefined ? Infinity : parseQuantity(text).value();
};

/** Whether `admit` needs the other pods of a node that has at most `podCount` pods, including this one. */
export function competesWithOthers(pod: Pod, node: Node, podCount: number): boolean {
  return podCount > podsMaxOf(node) || podRequests(pod.spec).size > 0 || hostPorts(pod).length > 0;
}

/**
 * Kubelet admission (upstream's lifecycle.PredicateAdmitHandler): checks resources, node affinity, host ports and NoExecute
 * taints. Returns the reason for rejecting the pod, or undefined to admit it.
 */
export function admit(pod: Pod, node: Node, others: readonly Pod[]): Refusal | undefined {
  const failed = (predicate: string, reason: string): Refusal => ({
    reason: predicate,
    message: `Predicate ${predicate} failed: ${reason}`,
  });
  const insufficient = insufficientResource(pod, node, others);
  if (insufficient !== undefined) return insufficient;
  if (!matchesNodeAffinity(pod.spec, node))
    return failed('NodeAffinity', "node(s) didn't match Pod's node affinity/selector");
  const wanted = hostPorts(pod);
  if (wanted.length > 0 && others.flatMap(hostPorts).some((each) => wanted.some((port) => collide(port, each))))
    return failed('NodePorts', "node(s) didn't have free ports for the requested pod ports");
  const evicts = node.spec?.taints?.some(
    (taint) => taint.effect === 'NoExecute' && !isTolerated(pod.spec?.tolerations, taint),
  );
  return evicts === true ? failed('TaintToleration', "node(s) had taints that the pod didn't tolerate") : undefined;
}

/**
 * Checks whether an in-place resize fits, and returns undefined if so. The reason is `Infeasible` if the requests exceed the
 * node's allocatable resources, and `Deferred` if they only do not fit beside the other pods, as upstream.
 */
export function admitResize(pod: Pod, node: Node, others: readonly Pod[]): Refusal | undefined {
  for (const resource of ['memory', 'cpu']) {
    const text = node.status?.allocatable?.[resource];
    const wanted = requested(pod, resource);
    const capacity = text === undefined ? Infinity : amountOf(resource, text);
    const message = `Node didn't have enough capacity: ${resource}, requested: ${wanted}, capacity: ${capacity}`;
    if (wanted > capacity) return { reason: 'Infeasible', message };
  }
  const insufficient = insufficientResource(pod, node, others);
  return insufficient === undefined ? undefined : { reason: 'Deferred', message: insufficient.message };
}

/** A pod on the node. Unless it waits for a resize, `desired` is the same object as `allocated`. */
export interface ResizingPod {
  readonly allocated: Pod;
  readonly desired: Pod;
  /** When its PodResizePending condition was set; Infinity if it has none. */
  readonly pendingSinceMs: number;
}

/** Upstream's order: resizes that raise no request, then by priority, QoS class and waiting time. */
function compareResizes(a: ResizingPod, b: ResizingPod): number {
  const grows = ({ allocated, desired }: ResizingPod): number =>
    Number(['cpu', 'memory'].some((name) => requested(desired, name) > requested(allocated, name)));
  const priority = ({ desired }: ResizingPod): number => desired.spec?.priority ?? 0;
  const guaranteed = ({ desired }: ResizingPod): number => Number(qosClassOf(desired) === 'Guaranteed');
  return (
    grows(a) - grows(b) ||
    priority(b) - priority(a) ||
    guaranteed(b) - guaranteed(a) ||
    a.pendingSinceMs - b.pendingSinceMs ||
    0
  );
}

/**
 * Like `admitResize`, but leaves room for the pending resizes that rank higher and fit. Each pod's worker applies its own resize,
 * so this makes the result independent of which worker asks first. `pods` are all pods on the node, in a stable order.
 */
export function admitResizeInTurn(pod: Pod, node: Node, pods: readonly ResizingPod[]): Refusal | undefined {
  const sizes = new Map(pods.map(({ allocated }) => [allocated.metadata.uid, allocated]));
  const check = (resized: Pod): Refusal | undefined =>
    admitResize(
      resized,
      node,
      [...sizes.values()].filter(({ metadata }) => metadata.uid !== resized.metadata.uid),
    );
  const refusal = check(pod);
  if (refusal !== undefined) return refusal;
  for (const { desired } of pods.filter((each) => each.desired !== each.allocated).sort(compareResizes)) {
    if (desired.metadata.uid === pod.metadata.uid) break;
    if (check(desired) === undefined) sizes.set(desired.metadata.uid, desired);
  }
  return check(pod);
}

const amountOf = (resource: string, text: string): number =>
  resource === 'cpu' ? parseQuantity(text).milliValue() : parseQuantity(text).value();

function insufficientResource(pod: Pod, node: Node, others: readonly Pod[]): Refusal | undefined {
  const allocatable = node.status?.allocatable ?? {};
  const podsMax = podsMaxOf(node);
  const insufficient = (name: string, numbers: readonly [number, number, number]): Refusal => ({
    reason: `OutOf${name}`,
    message: `Node didn't have enough resource: ${name}, requested: ${numbers[0]}, used: ${numbers[1]}, capacity: ${numbers[2]}`,
  });
  if (others.length + 1 > podsMax) return insufficient('pods', [1, others.length, podsMax]);
  for (const resource of new Set(['cpu', 'memory', 'ephemeral-storage', ...podRequests(pod.spec).keys()])) {
    const wanted = requested(pod, resource);
    const text = allocatable[resource];
    // An extended resource that the node does not report is a cluster-level resource, and is not checked here.
    if (wanted === 0 || text === undefined) continue;
    const capacity = amountOf(resource, text);
    const used = others.reduce((sum, each) => sum + requested(each, resource), 0);
    if (wanted + used > capacity) return insufficient(resource, [wanted, used, capacity]);
  }
  return undefined;
}
