import type { Node, Service, Stored } from '@naru/api';
import type { Client, Lister } from '@naru/client';
import type { Environment } from '@naru/component';
import type { Registry } from 'prom-client';
import type { BackupSessions } from '../backup/backup-sessions.ts';
import type { DeviceManager } from '../devices/device-manager.ts';
import type { KubeletMetrics } from '../kubelet-metrics.ts';
import type { FindContainerLog } from '../log/container-log.ts';
import type { DetailsReader } from '../node/details-reader.ts';
import type { EvictionManagerOptions } from '../node/eviction-manager.ts';
import type { UsageSource } from '../node/usage-reader.ts';
import type { SharedObjects } from '../object-cache.ts';
import type { DirectApiAccess } from '../plan/api-endpoint.ts';
import type { CadvisorSample } from '../plan/cadvisor-metrics.ts';
import type { Machine } from '../plan/node-status.ts';
import type { PodParts } from '../pod/create-pod-workers.ts';
import type { LinuxPodsOptions } from '../pod/linux-pods.ts';
import type { PodRecorder } from '../pod/pod-events.ts';
import type { PodWorkers } from '../pod/pod-workers.ts';
import type { StreamTargets } from '../streaming/stream-targets.ts';
import type { LocalVolumes } from '../volume/local-volumes.ts';
import type { VolumeManager } from '../volume/volume-manager.ts';

/** The parts of a kubelet whose implementation depends on the runtime. */
export interface RuntimeParts extends AsyncDisposable {
  readonly machine: () => Machine;
  readonly pods: PodParts;
  readonly volumes: Pick<VolumeManager, 'inUse' | 'states' | 'claimUsage'>;
  readonly localVolumes: Pick<LocalVolumes, 'create' | 'delete' | 'report'>;
  readonly usage: UsageSource;
  /** Network, file system and process statistics. Absent if pods use none of the machine's resources. */
  readonly details?: Pick<DetailsReader, 'read'>;
  /** Reads the samples of /metrics/cadvisor. Absent if pods have no cgroups; `usage` then provides them. */
  readonly sampleCgroups?: () => Promise<readonly CadvisorSample[]>;
  /** The series of /metrics/probes. Absent if no probes run. */
  readonly probeRegistry?: Registry;
  readonly streamTargets: StreamTargets;
  /** Absent if volumes hold no data. */
  readonly backups?: Pick<BackupSessions, 'handle' | 'recover'>;
  readonly findContainerLog: FindContainerLog;
  readonly devices?: Pick<DeviceManager, 'start' | 'counts'>;
  /** The measurements that eviction needs. Absent if pods use none of the machine's resources. */
  readonly eviction?: Pick<EvictionManagerOptions, 'observe' | 'storage' | 'exitedUsage' | 'reserve'>;
  /** Called when the kubelet's Node is added or updated. */
  observeNode?(node: Stored<Node>): void;
  /** Starts the background loops, which end with the kubelet's signal. */
  start?(): void;
}

/** The kubelet's clients and state that a runtime's parts depend on. */
export interface PartsDependencies extends Omit<Environment, 'uuid'> {
  readonly client: Client;
  readonly recorder: PodRecorder;
  readonly metrics?: KubeletMetrics | undefined;
  /** Set if hollow kubelets share their watches. */
  readonly sharedObjects?: SharedObjects | undefined;
  /** Call it while creating the parts. A runtime that does not need Services saves their watch. */
  readonly services: () => Lister<Service>;
  /** The kubelet's Node, once the informer has it. */
  readonly node: () => Node | undefined;
  /** Resolves when the Node's status is written. */
  readonly updateNodeStatus: () => Promise<void>;
  /** A function, because the workers are created from the parts. */
  readonly workers: () => PodWorkers;
  /** DNS, cgroup and seccomp settings, used only by CRI runtimes. */
  readonly linux: LinuxPodsOptions;
  /** For the process runtime: the API server's address, for pods that cannot use its ClusterIP. */
  readonly directApiAccess: DirectApiAccess | undefined;
}
