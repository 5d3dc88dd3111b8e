/** The cgroup settings of containers, pods and QoS classes, computed as in upstream's pkg/kubelet/{cm,qos,kuberuntime}. */
import {
  initAndRegularContainers,
  isSidecar,
  parseQuantity,
  podLimits,
  qosClassOf,
  podRequests,
  type Container,
  type Pod,
  type QosClass,
  type Stored,
} from '@naru/api';
import type { LinuxContainerResources } from '../runtime-service.ts';
import { isCritical } from './eviction.ts';
import { isInitContainer, specOf } from './pod-spec.ts';

const CPU_SHARES_PER_CPU = 1024;
const CPU_SHARES_MIN = 2;
const CPU_SHARES_MAX = 262_144;
const CPU_PERIOD_MICROSECONDS = 100_000;
const CPU_QUOTA_MICROSECONDS_MIN = 1000;
const OOM_SCORE = { guaranteed: -997, bestEffort: 1000 } as const;

const bytesOf = (quantity: string | undefined): number => parseQuantity(quantity ?? 0).value();
const millisOf = (quantity: string | undefined): number => parseQuantity(quantity ?? 0).milliValue();

/** The properties of a node that a container's settings depend on. */
export interface CgroupHost {
  readonly memoryCapacityBytes: number;
  readonly version: 1 | 2;
  /** Whether the kernel can limit a cgroup's swap. */
  readonly limitsSwap: boolean;
  /** Whether an OOM kill under cgroup v2 ends one process, as under v1, instead of the whole container. */
  readonly singleProcessOOMKill: boolean;
}

/** A container's cgroup settings and OOM score adjustment. A container without a limit of its own gets the pod-level limit. */
export function containerResources(pod: Stored<Pod>, container: Container, host: CgroupHost): LinuxContainerResources {
  const { requests = {}, limits = {} } = container.resources ?? {};
  const ofPod = specOf(pod).resources?.limits ?? {};
  const limit = millisOf(limits['cpu']) || millisOf(ofPod['cpu']);
  const memory = bytesOf(limits['memory']) || bytesOf(ofPod['memory']);
  const unified = {
    ...(host.singleProcessOOMKill ? {} : { 'memory.oom.group': '1' }),
    ...(host.limitsSwap ? { 'memory.swap.max': '0' } : {}),
  };
  return {
    ...cpuResources({ request: requests['cpu'] === undefined ? limit : millisOf(requests['cpu']), limit }),
    ...(memory === 0 ? {} : { memoryLimitInBytes: memory }),
    // The v1 limit covers memory and swap together, so an equal limit leaves no swap.
    ...(host.version === 1 && host.limitsSwap && memory !== 0 ? { memorySwapLimitInBytes: memory } : {}),
    ...(host.version === 2 ? { unified } : {}),
    oomScoreAdj: oomScoreAdjust(pod, container, host.memoryCapacityBytes),
  };
}

/** The larger value of each cgroup setting. A setting that is absent on either side is left out. */
export function maxResources(a: LinuxContainerResources, b: LinuxContainerResources): LinuxContainerResources {
  const wider = (name: 'cpuShares' | 'cpuQuota' | 'cpuPeriod' | 'memoryLimitInBytes'): LinuxContainerResources => {
    const [one, other] = [a[name], b[name]];
    return one === undefined || other === undefined ? {} : { [name]: Math.max(one, other) };
  };
  return { ...wider('cpuShares'), ...wider('cpuQuota'), ...wider('cpuPeriod'), ...wider('memoryLimitInBytes') };
}

export function cpuSharesOf(milliCPU: number): number {
  return Math.min(CPU_SHARES_MAX, Math.max(CPU_SHARES_MIN, Math.floor((milliCPU * CPU_SHARES_PER_CPU) / 1000)));
}

/** Both amounts are in millicores. */
function cpuResources({ request, limit }: { readonly request: number; readonly limit: number }) {
  const cpuShares = cpuSharesOf(request);
  if (limit === 0) return { cpuShares };
  const cpuQuota = Math.max(CPU_QUOTA_MICROSECONDS_MIN, (limit * CPU_PERIOD_MICROSECONDS) / 1000);
  return { cpuShares, cpuQuota, cpuPeriod: CPU_PERIOD_MICROSECONDS };
}

/** A container's oom_score_adj by QoS class. For Burstable pods, a smaller memory request means an earlier OOM kill. */
export function oomScoreAdjust(pod: Stored<Pod>, container: Container, memoryCapacityBytes: number): number {
  const spec = specOf(pod);
  if (isCritical(pod) && spec.priorityClassName === 'system-node-critical') return OOM_SCORE.guaranteed;
  const quality = qosClassOf(pod);
  if (quality === 'Guaranteed') return OOM_SCORE.guaranteed;
  if (quality === 'BestEffort') return OOM_SCORE.bestEffort;
  const share = podLevelMemoryShare(pod);
  const scoreOf = ({ resources }: Container): number =>
    1000 - Math.floor((1000 * (bytesOf(resources?.requests?.['memory']) + share)) / memoryCapacityBytes);
  // A sidecar's score is capped by the highest of the regular containers, so that it is not the first to be killed.
  const score =
    isInitContainer(pod, container.name) && isSidecar(container)
      ? Math.min(scoreOf(container), Math.max(...spec.containers.map(scoreOf)))
      : scoreOf(container);
  return Math.min(OOM_SCORE.bestEffort - 1, Math.max(1000 + OOM_SCORE.guaranteed, score));
}

/** Each container's equal share of the pod-level memory request that no container requests. */
function podLevelMemoryShare(pod: Pod): number {
  const { resources, containers, initContainers = [] } = specOf(pod);
  const ofPod = bytesOf(resources?.requests?.['memory']);
  if (ofPod === 0) return 0;
  const ofContainers = podRequests({ containers, initContainers }).get('memory')?.value() ?? 0;
  return Math.trunc((ofPod - ofContainers) / (containers.length + initContainers.length));
}

const cgroupParents: Readonly<Record<QosClass, string>> = {
  Guaranteed: '',
  Burstable: '/burstable',
  BestEffort: '/besteffort',
};

/** The cgroup of a QoS class below `root`. That of Guaranteed, `kubepods`, contains the other two. */
export function qosCgroup(qosClass: QosClass, root: string): string {
  return `${root.replace(/(?<!\/)\/+$/u, '')}/kubepods${cgroupParents[qosClass]}`;
}

export function podCgroup(pod: Stored<Pod>, root: string): string {
  return `${qosCgroup(qosClassOf(pod), root)}/pod${pod.metadata.uid}`;
}

/** A pod's possible cgroup paths, one for each QoS class. */
export function podCgroups(podUid: string, root: string): readonly string[] {
  return (Object.keys(cgroupParents) as QosClass[]).map((each) => `${qosCgroup(each, root)}/pod${podUid}`);
}

const milliCPURequest = ({ spec }: Pod): number => podRequests(spec).get('cpu')?.milliValue() ?? 0;

/** The CPU shares of a QoS class's cgroup: the sum of its pods' requests for Burstable, and the minimum for BestEffort. */
export function qosCpuShares(qosClass: 'Burstable' | 'BestEffort', activePods: readonly Pod[]): number {
  if (qosClass === 'BestEffort') return CPU_SHARES_MIN;
  const burstable = activePods.filter((pod) => qosClassOf(pod) === 'Burstable');
  return cpuSharesOf(burstable.reduce((sum, pod) => sum + milliCPURequest(pod), 0));
}

/**
 * The settings of the pod-level cgroup, including the pod's overhead. Without a pod-level limit, a resource is unlimited if any
 * container has no limit for it.
 */
export function podResources(pod: Stored<Pod>): LinuxContainerResources {
  const spec = specOf(pod);
  if (qosClassOf(pod) === 'BestEffort') return { cpuShares: CPU_SHARES_MIN };
  const limits = podLimits(spec);
  const limitOf = (name: 'cpu' | 'memory') => {
    const hasLimit = ({ resources }: Pick<Container, 'resources'>): boolean =>
      !parseQuantity(resources?.limits?.[name] ?? 0).isZero;
    return hasLimit(spec) || initAndRegularContainers(spec).every(hasLimit) ? limits.get(name) : undefined;
  };
  const memory = limitOf('memory')?.value() ?? 0;
  return {
    ...cpuResources({ request: milliCPURequest(pod), limit: limitOf('cpu')?.milliValue() ?? 0 }),
    ...(memory === 0 ? {} : { memoryLimitInBytes: memory }),
  };
}

/** Whether the pod or one of its containers has a resource limit. */
export function hasLimits(pod: Pod): boolean {
  const spec = specOf(pod);
  return [spec, ...initAndRegularContainers(spec)].some(
    ({ resources }) => Object.keys(resources?.limits ?? {}).length > 0,
  );
}
