/** Builds the response of /stats/summary (stats/v1alpha1). An unmeasured value is undefined, and so absent from the JSON. */
import { formatTime } from '@naru/api';
import type { DiskUse, InterfaceStats, SandboxStats } from '../runtime-service.ts';
import { sumOf, sumOfKnown, type Amounts, type ContainerUsage, type PodUsage, type Usage } from './usage.ts';

/** The size and free space of a file system. */
export interface FileSystem {
  readonly availableBytes: number;
  readonly capacityBytes: number;
  readonly inodesFree: number;
  readonly inodes: number;
}

/** A volume whose directory the kubelet creates: an emptyDir, or the files of an API object. */
export interface OwnVolumeUsage {
  readonly name: string;
  readonly amounts: FileSystem & DiskUse;
  /** Whether it counts toward the pod's ephemeral storage. */
  readonly isEphemeralStorage: boolean;
}

export interface PodDetails extends SandboxStats {
  readonly volumes: readonly OwnVolumeUsage[];
  /** The disk use of each container's logs, by container name. */
  readonly logs: ReadonlyMap<string, DiskUse>;
}

export interface NodeDetails {
  readonly interfaces: readonly InterfaceStats[];
  /** The file system of the kubelet's root directory. */
  readonly fs: (FileSystem & DiskUse) | undefined;
  /** The file system of the runtime's images, and how much of it they use. */
  readonly imageFs: (FileSystem & Partial<DiskUse>) | undefined;
  readonly rlimit: { readonly maxpid: number; readonly curproc: number };
  readonly swap: { readonly swapAvailableBytes: number; readonly swapUsageBytes: number };
}

/** The summary's statistics besides CPU, memory and claims. */
export interface Details {
  readonly node: NodeDetails;
  /** By pod uid. */
  readonly pods: ReadonlyMap<string, PodDetails>;
}

const DEFAULT_INTERFACE = 'eth0';

/** Without `details`, the summary has no network, file system or process statistics. */
export function statsSummary({ node, pods }: Usage, details?: Details): object {
  const time = formatTime(node.timestamp);
  const { fs, imageFs, interfaces = [], rlimit, swap } = details?.node ?? {};
  const images = imageFs && { time, ...imageFs };
  return {
    node: {
      nodeName: node.name,
      systemContainers: node.systemContainers?.map((each) => containerSummary(each)),
      startTime: formatTime(node.startedAt),
      ...cpuAndMemory({ ...node, memory: { ...node.memory, availableBytes: node.availableBytes } }),
      network: networkSummary(interfaces, time),
      fs: fs && { time, ...fs },
      runtime: images && { imageFs: images, containerFs: images },
      rlimit: rlimit && { time, ...rlimit },
      swap: swap && { time, ...swap },
    },
    pods: pods.map((pod) => podSummary(pod, { time, node: details?.node, details: details?.pods.get(pod.uid) })),
  };
}

function podSummary(
  { namespace, name, uid, startedAt, containers, memoryLimitBytes, volumes: claims = [] }: PodUsage,
  {
    time,
    node,
    details,
  }: { readonly time: string; readonly node: NodeDetails | undefined; readonly details: PodDetails | undefined },
): object {
  const on = (fs: FileSystem | undefined, use: Partial<DiskUse> | undefined): object | undefined =>
    fs && use?.usedBytes !== undefined
      ? { time, ...fs, usedBytes: use.usedBytes, inodesUsed: use.inodesUsed }
      : undefined;
  const { volumes = [], logs, interfaces = [], processCount } = details ?? {};
  const ephemeral = [
    ...containers.map(writableLayerOf),
    ...(logs?.values() ?? []),
    ...volumes.filter(({ isEphemeralStorage }) => isEphemeralStorage).map(({ amounts }) => amounts),
  ];
  const total = (field: keyof DiskUse): number => ephemeral.reduce((sum, each) => sum + (each[field] ?? 0), 0);
  const volume = [
    ...volumes.map((each) => ({ time, name: each.name, ...each.amounts })),
    ...claims.map(({ claimName, ...amounts }) => ({
      time,
      ...amounts,
      ...(claimName === undefined ? {} : { pvcRef: { name: claimName, namespace } }),
    })),
  ];
  return {
    podRef: { name, namespace, uid },
    startTime: formatTime(startedAt),
    containers: containers.map((each) => ({
      ...containerSummary(each),
      rootfs: on(node?.imageFs, writableLayerOf(each)),
      logs: on(node?.fs, logs?.get(each.name)),
      swap: details && swapSummary([each], time),
    })),
    ...(containers.length === 0 ? {} : cpuAndMemory(sumOf(containers, memoryLimitBytes))),
    network: networkSummary(interfaces, time),
    volume: volume.length === 0 ? undefined : volume,
    'ephemeral-storage': details && on(node?.fs, { usedBytes: total('usedBytes'), inodesUsed: total('inodesUsed') }),
    process_stats: processCount === undefined ? undefined : { process_count: processCount },
    swap: details && swapSummary(containers, time),
  };
}

function writableLayerOf({ writableLayerBytes, writableLayerInodes }: ContainerUsage): Partial<DiskUse> {
  return writableLayerBytes === undefined ? {} : { usedBytes: writableLayerBytes, inodesUsed: writableLayerInodes };
}

function containerSummary(usage: Amounts & { readonly name: string; readonly startedAt: number }): object {
  return { name: usage.name, startTime: formatTime(usage.startedAt), ...cpuAndMemory(usage) };
}

function cpuAndMemory({ timestamp, cpuSeconds, cores, workingSetBytes, memory }: Amounts): object {
  const time = formatTime(timestamp);
  return {
    cpu: {
      time,
      usageNanoCores: cores === undefined ? undefined : Math.round(cores * 1e9),
      usageCoreNanoSeconds: Math.round(cpuSeconds * 1e9),
    },
    memory: { time, ...memory, workingSetBytes },
  };
}

function swapSummary(containers: readonly ContainerUsage[], time: string): object | undefined {
  const swapUsageBytes = sumOfKnown(containers.map((each) => each.swapUsageBytes));
  return swapUsageBytes === undefined ? undefined : { time, swapUsageBytes };
}

/** As upstream, the counters at the top level are those of eth0, if there is one. */
function networkSummary(interfaces: readonly InterfaceStats[], time: string): object | undefined {
  if (interfaces.length === 0) return undefined;
  return { time, name: '', ...interfaces.find(({ name }) => name === DEFAULT_INTERFACE), interfaces };
}
