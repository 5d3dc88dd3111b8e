import { join } from 'node:path';
import type { Pod, Stored } from '@naru/api';
import { DiskReserve } from '@naru/node';
import { BackupSessions } from '../backup/backup-sessions.ts';
import { DeviceManager } from '../devices/device-manager.ts';
import { DraDrivers } from '../dra/dra-drivers.ts';
import { DraManager } from '../dra/dra-manager.ts';
import { findContainerLog } from '../log/container-log.ts';
import { LogLinks } from '../log/log-links.ts';
import { LogManager, type LogRotationPolicy } from '../log/log-manager.ts';
import { logDirectories, podLogDir, type LogLocation } from '../log/log-path.ts';
import { DetailsReader } from '../node/details-reader.ts';
import { DiskUsageScanner } from '../node/disk-usage.ts';
import { observeMachine, readMachine } from '../node/machine.ts';
import { readStorageUsage } from '../node/storage-usage.ts';
import { measuredUsage } from '../node/usage-reader.ts';
import { ObjectCache } from '../object-cache.ts';
import type { DownwardFacts } from '../plan/downward-api.ts';
import { nodeIPsOf, type NodeIPs } from '../plan/pod-network.ts';
import { PluginWatcher } from '../plugins/plugin-watcher.ts';
import { ContainerInputs } from '../pod/container-inputs.ts';
import { LifecycleHooks } from '../pod/lifecycle-hooks.ts';
import { NodeMounts } from '../pod/node-mounts.ts';
import { containerEvents } from '../pod/pod-events.ts';
import type { PodSetup } from '../pod/pod-setup.ts';
import { DiskPodStorage } from '../pod/pod-storage.ts';
import { ProbeManager } from '../probe/probe-manager.ts';
import { ProbeMetrics } from '../probe/probe-metrics.ts';
import { Prober, probeUserAgent } from '../probe/prober.ts';
import { labels, type ImageStore, type RuntimeService } from '../runtime-service.ts';
import { StreamTargets } from '../streaming/stream-targets.ts';
import type { VolumeAccess } from '../volume/access/volume-access.ts';
import { CsiDrivers } from '../volume/csi/csi-drivers.ts';
import { CsiNodeRecord } from '../volume/csi/csi-node-record.ts';
import { LocalVolumes } from '../volume/local-volumes.ts';
import { NodePaths, type SharedHostOptions } from '../volume/node-paths.ts';
import { VolumeManager } from '../volume/volume-manager.ts';
import type { PartsDependencies, RuntimeParts } from './runtime-parts.ts';

/** Pods are synced this often even without an event, in case a change to a volume's source was missed. */
const RESYNC_MS = 60_000;
/** How soon the death of a sandbox's pause process is noticed. */
const SANDBOX_RELIST_MS = 2000;
/** The period of upstream's relist, which is how late it can notice a container's start. */
const INTERACTIVE_START_MS = 1000;

interface HostRuntime {
  readonly runtime: RuntimeService;
  readonly access: VolumeAccess;
  readonly imageStore?: ImageStore;
  readonly isolates: boolean;
  /** See `LifecycleHooks`. */
  readonly mayExecIn?: (image: string) => boolean;
  readonly relistMs: number;
  readonly createSetup: (shared: { readonly inputs: ContainerInputs; readonly objects: ObjectCache }) => PodSetup;
}

/** `naru status` waits this long for the volumes' sizes, and then shows those of the previous scan. */
const VOLUME_SCAN_WAIT_MS = 500;

export interface HostPartsOptions extends LogLocation, SharedHostOptions, NodeIPs {
  readonly nodeName: string;
  /** The value of PATH. */
  readonly path: string;
  readonly logRotation?: LogRotationPolicy | undefined;
  readonly localVolumeDir?: string | undefined;
}

/** Creates the parts for a runtime whose containers really run on the machine: the process runtime and CRI runtimes. */
export function createHostParts(
  { runtime, access, imageStore, isolates, mayExecIn, relistMs, createSetup }: HostRuntime,
  options: HostPartsOptions,
  dependencies: PartsDependencies,
): RuntimeParts {
  const { rootDir, nodeName } = options;
  const hostIPs = nodeIPsOf(options);
  const { client, recorder, services, node, updateNodeStatus, workers, directApiAccess } = dependencies;
  const { clock, random, logger, signal } = dependencies;
  // Pod workers are awaited before the parts are disposed, and may be waiting for a stuck volume.
  signal.addEventListener('abort', () => access[Symbol.dispose](), { once: true });
  const podsDir = join(rootDir, 'pods');
  const directories = logDirectories(options);
  const nodePaths = isolates ? new NodePaths(options) : undefined;
  const wake = (uid: string): void => workers().wake(uid);
  const downwardFacts = (pod: Stored<Pod>, podIPs: readonly string[]): DownwardFacts => ({
    pod,
    podIPs: pod.spec?.hostNetwork === true ? hostIPs : podIPs,
    hostIPs,
    allocatable: node()?.status?.allocatable ?? {},
  });
  const objects = new ObjectCache({
    client,
    clock,
    random,
    logger,
    onChange: (uids) => {
      for (const uid of uids) wake(uid);
    },
  });
  const csiNode = new CsiNodeRecord({ client, nodeName, clock, logger });
  const drivers = new CsiDrivers(csiNode);
  const scanner = new DiskUsageScanner({ clock, signal, waitMs: VOLUME_SCAN_WAIT_MS });
  const localVolumes = new LocalVolumes({ ...options, access, measure: async (dirs) => await scanner.measure(dirs) });
  const volumes = new VolumeManager({
    access,
    rootDir,
    podsDir,
    nodeName,
    node,
    client,
    objects,
    drivers,
    localVolumes,
    isolates,
    nodePaths,
    reportInUse: updateNodeStatus,
    onChange: wake,
    metrics: dependencies.metrics,
    recorder,
    clock,
    random,
    logger,
    signal,
  });
  const devices = new DeviceManager({
    dir: join(rootDir, 'device-plugins'),
    activePods: () => (workers().hasAllPods ? new Set(workers().active.map(({ uid }) => uid)) : undefined),
    onChange: () =>
      void updateNodeStatus().catch((error: unknown) => logger.warn({ err: error }, 'failed to update node status')),
    clock,
    logger,
  });
  const onRegistered = (): void => {
    for (const { pod, uid } of workers().workers)
      if ((pod.spec?.resourceClaims ?? pod.status?.extendedResourceClaimStatus) !== undefined) wake(uid);
  };
  const draDrivers = new DraDrivers({ client, nodeName, onRegistered, clock, logger, signal });
  const dra = new DraManager({
    file: join(rootDir, 'dra', 'claims.json'),
    drivers: draDrivers,
    client,
    clock,
    logger,
    signal,
  });
  const prober = new Prober({ runtime, userAgent: probeUserAgent });
  const probeMetrics = new ProbeMetrics();
  const probes = new ProbeManager({
    metrics: probeMetrics,
    probe: async (probe, target, timeoutMs) => await prober.probe(probe, target, timeoutMs),
    clock,
    onChange: (uid) => workers().probed(uid),
    onWarning: ({ pod, container }, event) =>
      containerEvents(recorder, pod, container.name)({ type: 'Warning', ...event }),
  });
  const hooks = new LifecycleHooks({ runtime, clock, recorder, mayExecIn });
  const inputs = new ContainerInputs({
    access,
    objects,
    services: services(),
    devices,
    dra,
    downwardFacts,
    directApiAccess,
    nodeMounts: nodePaths && new NodeMounts(nodePaths, access, logger),
    warnsOfSharedHostPaths: options.warnsOfSharedHostPaths,
    podsDir,
    signal,
  });
  const setup = createSetup({ inputs, objects });
  const backups = new BackupSessions({
    rootDir,
    path: options.path,
    runtime,
    locate: async (name) => await localVolumes.reach(name),
    pods: () => workers().active,
    hasAllPods: () => workers().hasAllPods,
    cgroupOf: (pod) => setup.limits?.parentOf(pod) ?? '',
    suspendProbes: (uid) => probes.suspend(uid),
    clock,
    logger,
  });
  return {
    machine: () => readMachine(rootDir),
    pods: {
      setup,
      storage: new DiskPodStorage({
        volumes,
        objects,
        downwardFacts,
        podsDir,
        podLogsDir: directories.pods,
        clock,
        logger,
        signal,
      }),
      probes,
      hooks,
      recorder,
      devices,
      dra,
      syncPolicy: {
        relistMs,
        sandboxRelistMs: isolates ? SANDBOX_RELIST_MS : undefined,
        resyncMs: RESYNC_MS,
        interactiveStartMs: INTERACTIVE_START_MS,
        needsSync: () => true,
      },
    },
    volumes,
    localVolumes,
    backups,
    usage: measuredUsage(runtime),
    details: new DetailsReader({
      access,
      rootDir,
      runtime,
      imageStore,
      logDir: (pod) => podLogDir(directories.pods, pod),
      volumeDirs: (pod) => volumes.ownDirectories(pod),
      clock,
      signal,
    }),
    probeRegistry: probeMetrics.registry,
    streamTargets: new StreamTargets({ runtime, find: (namespace, name) => workers().find(namespace, name) }),
    findContainerLog: async (request) => await findContainerLog(runtime, request),
    devices,
    eviction: {
      observe: async () => observeMachine(rootDir, await imageStore?.imageFolder().catch(() => undefined)),
      storage: async (pod, usage, unit) => {
        const emptyDir = (name: string): string => volumes.emptyDirPath(pod, name);
        return await readStorageUsage(pod, usage, { access, emptyDir, logs: podLogDir(directories.pods, pod) }, unit);
      },
      exitedUsage: async ({ metadata }, unit) =>
        (await runtime.exitedLayerUsage?.({ labelSelector: { [labels.podUid]: metadata.uid } }))?.[unit] ?? 0,
      reserve: isolates ? new DiskReserve(join(rootDir, 'eviction.reserve')) : undefined,
    },
    observeNode: (observed) => csiNode.observeNode(observed),
    start() {
      csiNode.start(signal);
      const handlers = { CSIPlugin: drivers, DevicePlugin: devices, DRAPlugin: draDrivers };
      const dir = join(rootDir, 'plugins_registry');
      const watcher = new PluginWatcher({ dir, handlers, nodePaths, clock, logger, signal });
      void watcher.start().then(async () => await draDrivers.wipeUnregistered());
      if (isolates) new LogLinks({ runtime, directories, clock, logger, signal }).start();
      new LogManager({ ...options.logRotation, runtime, clock, logger, signal }).start();
    },
    async [Symbol.asyncDispose]() {
      probes[Symbol.dispose]();
      draDrivers[Symbol.dispose]();
      for (const each of [backups, objects, devices, prober, hooks]) await each[Symbol.asyncDispose]();
    },
  };
}
