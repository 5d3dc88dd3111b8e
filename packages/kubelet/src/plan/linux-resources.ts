import {
  allContainers,
  isSidecar,
  longRunningContainers,
  parseQuantity,
  podQosClass,
  type Container,
  type Pod,
  type QosClass,
  type Stored,
} from '@naru/api';
import type { LinuxContainerResources } from '../runtime-service.ts';
import { isInitContainer, specOf } from './pod-spec.ts';

/** Constants from upstream's pkg/kubelet/cm and pkg/kubelet/qos. */
const CPU_SHARES_PER_CPU = 1024;
const CPU_SHARES_MIN = 2;
const CPU_PERIOD_MICROSECONDS = 100_000;
const CPU_QUOTA_MICROSECONDS_MIN = 1000;
const OOM_SCORE = { guaranteed: -997, bestEffort: 1000 } as const;
/** The priority from which a pod is system-critical. */
const SYSTEM_CRITICAL_PRIORITY = 2_000_000_000;

const valueOf = (quantity: string | undefined): number =>
  quantity === undefined ? 0 : parseQuantity(quantity).toNumber();

/** A container's cgroup settings and OOM score adjustment, computed as upstream does. */
export function containerResources(
  pod: Stored<Pod>,
  container: Container,
  { memoryCapacityBytes }: { readonly memoryCapacityBytes: number },
): LinuxContainerResources {
  const { requests = {}, limits = {} } = container.resources ?? {};
  const cpuLimit = valueOf(limits['cpu']);
  const memoryLimit = valueOf(limits['memory']);
  return {
    ...cpuResources({ request: valueOf(requests['cpu'] ?? limits['cpu']), limit: cpuLimit }),
    ...(memoryLimit === 0 ? {} : { memoryLimitInBytes: Math.ceil(memoryLimit) }),
    oomScoreAdj: oomScoreAdjust(pod, container, memoryCapacityBytes),
  };
}

/** The larger value of each cgroup setting. A setting that is absent on either side is left out. */
export function maxResources(a: LinuxContainerResources, b: LinuxContainerResources): LinuxContainerResources {
  const wider = (name: keyof LinuxContainerResources): Partial<LinuxContainerResources> => {
    const [one, other] = [a[name], b[name]];
    return one === undefined || other === undefined ? {} : { [name]: Math.max(one, other) };
  };
  return { ...wider('cpuShares'), ...wider('cpuQuota'), ...wider('cpuPeriod'), ...wider('memoryLimitInBytes') };
}

function cpuResources({ request, limit }: { readonly request: number; readonly limit: number }) {
  const cpuShares = Math.max(CPU_SHARES_MIN, Math.floor(request * CPU_SHARES_PER_CPU));
  if (limit === 0) return { cpuShares };
  const cpuQuota = Math.max(CPU_QUOTA_MICROSECONDS_MIN, Math.floor(limit * CPU_PERIOD_MICROSECONDS));
  return { cpuShares, cpuQuota, cpuPeriod: CPU_PERIOD_MICROSECONDS };
}

/** A container's oom_score_adj by QoS class. For Burstable pods, a smaller memory request means an earlier OOM kill. */
function oomScoreAdjust(pod: Stored<Pod>, container: Container, memoryCapacityBytes: number): number {
  if ((specOf(pod).priority ?? 0) >= SYSTEM_CRITICAL_PRIORITY) return OOM_SCORE.guaranteed;
  const quality = podQosClass(specOf(pod));
  if (quality === 'Guaranteed') return OOM_SCORE.guaranteed;
  if (quality === 'BestEffort') return OOM_SCORE.bestEffort;
  const scoreOf = ({ resources }: Container): number => {
    const request = valueOf(resources?.requests?.['memory'] ?? resources?.limits?.['memory']);
    return 1000 - Math.floor((1000 * request) / memoryCapacityBytes);
  };
  // A sidecar's score is capped by those of the regular containers, so that it is not killed before them.
  const score =
    isInitContainer(pod, container.name) && isSidecar(container)
      ? Math.min(scoreOf(container), ...specOf(pod).containers.map(scoreOf))
      : scoreOf(container);
  return Math.min(OOM_SCORE.bestEffort - 1, Math.max(1000 + OOM_SCORE.guaranteed, score));
}

const cgroupParents: Readonly<Record<QosClass, string>> = {
  Guaranteed: '',
  Burstable: '/burstable',
  BestEffort: '/besteffort',
};

/** A pod's cgroup path below `root`, grouped by QoS class as upstream. */
export function podCgroup(pod: Stored<Pod>, root: string): string {
  return cgroupOf(pod.metadata.uid, cgroupParents[podQosClass(specOf(pod))], root);
}

/** A pod's possible cgroup paths, one for each QoS class. */
export function podCgroups(podUid: string, root: string): readonly string[] {
  return Object.values(cgroupParents).map((parent) => cgroupOf(podUid, parent, root));
}

function cgroupOf(podUid: string, parent: string, root: string): string {
  return `${root === '/' ? '' : root}/kubepods${parent}/pod${podUid}`;
}

/**
 * The settings of the pod-level cgroup. Without a pod-level limit, a resource is unlimited if any container has no limit for it.
 */
export function podResources(pod: Stored<Pod>): LinuxContainerResources {
  const spec = specOf(pod);
  const sum = (kind: 'requests' | 'limits', name: 'cpu' | 'memory'): number => {
    const of = ({ resources }: Container): number =>
      valueOf(resources?.[kind]?.[name] ?? (kind === 'requests' ? resources?.limits?.[name] : undefined));
    const own = spec.resources?.[kind]?.[name];
    if (own !== undefined) return valueOf(own);
    const together = longRunningContainers(spec).reduce((total, each) => total + of(each), 0);
    return Math.max(together, ...(spec.initContainers ?? []).filter((each) => !isSidecar(each)).map(of));
  };
  const isLimited = (name: 'cpu' | 'memory'): boolean =>
    spec.resources?.limits?.[name] !== undefined ||
    allContainers(pod.spec)
      .filter((each) => !(spec.ephemeralContainers ?? []).some(({ name: other }) => other === each.name))
      .every(({ resources }) => valueOf(resources?.limits?.[name]) > 0);
  const memory = isLimited('memory') ? sum('limits', 'memory') : 0;
  return {
    ...cpuResources({ request: sum('requests', 'cpu'), limit: isLimited('cpu') ? sum('limits', 'cpu') : 0 }),
    ...(memory === 0 ? {} : { memoryLimitInBytes: Math.ceil(memory) }),
  };
}
