import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { Client } from '@naru/client';
import { messageOf, resolves, unlessAborted } from '@naru/component';
import { mountsAt, mountsBelow, removeTree, restorePropagation, unmountTree } from '@naru/node';
import { holdsDirOf } from './backup/backup-sessions.ts';
import { resumePods } from './backup/pod-hold.ts';
import { VolumeStuckError } from './errors.ts';
import { CsiDrivers } from './volume/csi/csi-drivers.ts';
import { hasCsiVolumes } from './volume/csi/csi-plugin.ts';
import { LocalVolumes } from './volume/local-volumes.ts';
import { NodeStopper, type StoppingVolumes } from './node/node-stopper.ts';
import { StopReporter } from './node/stop-reporter.ts';
import { PluginWatcher } from './plugins/plugin-watcher.ts';
import { ContainerKiller } from './pod/container-killer.ts';
import { GracePeriod } from './pod/grace-period.ts';
import { LifecycleHooks } from './pod/lifecycle-hooks.ts';
import { ObjectCache } from './object-cache.ts';
import { mayHaveContainers, openRuntime, type OpenRuntimeOptions, type RuntimeName } from './runtime/open-runtime.ts';
import { STUCK_MS } from './volume/access/call-queues.ts';
import { VolumeAccess } from './volume/access/volume-access.ts';
import { NodePaths } from './volume/node-paths.ts';
import { VolumeManager } from './volume/volume-manager.ts';

/** How long to wait for a CRI runtime to respond, since it may only just have been started. */
const RUNTIME_SECONDS = 30;

interface CleanUpOptions extends OpenRuntimeOptions {
  readonly runtime: RuntimeName;
  readonly random: () => number;
  /** Whether to remove the stopped sandboxes, with their containers, from the runtime. Default: false. */
  readonly removesPods?: boolean;
  /** Undefined without credentials: pods are then not reported, and CSI volumes are unmounted without their drivers. */
  readonly client: Client | undefined;
  /** Called before any pod is stopped, with a function that shortens the grace period of all pods. */
  readonly onShorten: (shorten: (seconds: number) => void) => void;
  /** Receives progress lines for the user. */
  readonly report: (line: string) => void;
}

const entriesOf = (directory: string): readonly string[] => (existsSync(directory) ? readdirSync(directory) : []);

/**
 * Implements `--cleanup`: stops the pods of a node whose kubelet is not running, and unmounts their volumes. The API server is
 * used if it is reachable.
 * @returns error messages for pods that still run and volumes that are still mounted
 */
export async function cleanUp(options: CleanUpOptions): Promise<readonly string[]> {
  const { runtime, rootDir } = options;
  if (!mayHaveContainers(runtime, rootDir)) return [];
  await resumePods(holdsDirOf(rootDir));
  using access = new VolumeAccess(options);
  const errors = await stopPods(options, access).catch((error: unknown) => [messageOf(error)]);
  if (errors.length === 0) await removeTree(join(rootDir, 'network'));
  const mountErrors = await unmountVolumes(rootDir, access);
  if (runtime === 'remote') await restorePropagation(rootDir);
  return [...errors, ...mountErrors];
}

async function stopPods(options: CleanUpOptions, access: VolumeAccess): Promise<readonly string[]> {
  const { clock, logger, report } = options;
  const opened = openRuntime(options.runtime, options);
  await using runtime = opened.runtime;
  await using hooks = new LifecycleHooks({ runtime, clock, mayExecIn: opened.mayExecIn });
  const api = new StopReporter(options);
  const { signal } = new AbortController();
  const killer = new ContainerKiller({ runtime, hooks, recorder: api, clock, logger, signal });
  const { isolates } = opened;
  const volumes = openCsi({ ...options, isolates, access });
  const stopper = new NodeStopper({ runtime, killer, api, volumes, isolates, clock, report });
  options.onShorten((seconds) => stopper.shorten(seconds));
  await opened.start();
  let isAvailable = false;
  await new GracePeriod(clock, RUNTIME_SECONDS).wait(opened.available.then(() => (isAvailable = true)));
  if (!isAvailable) return [`failed to stop pods: ${opened.notReadyReason()}`];
  const errors = await stopper.stop();
  if (volumes.podUids.length > 0) await api.reportVolumesInUse(volumes.inUse());
  await api.flushEvents();
  if (options.removesPods === true)
    for (const { id } of await runtime.listPodSandbox()) await runtime.removePodSandbox(id);
  return errors;
}

/** Loads the CSI volumes recorded on disk, and connects to the drivers that have a registration socket. */
function openCsi(
  options: CleanUpOptions & { readonly isolates: boolean; readonly access: VolumeAccess },
): StoppingVolumes & { readonly inUse: () => readonly string[] } {
  const { rootDir, client, clock, random, logger } = options;
  const podsDir = join(rootDir, 'pods');
  const podUids = entriesOf(podsDir).filter((uid) => hasCsiVolumes(join(podsDir, uid)));
  if (client === undefined || podUids.length === 0)
    return { podUids, suspend: async () => await Promise.reject(new Error('no --kubeconfig')), inUse: () => [] };
  // Cleanup does not update the CSINode or the Node's driver annotation.
  const drivers = new CsiDrivers();
  const { signal } = new AbortController();
  const dir = join(rootDir, 'plugins_registry');
  const nodePaths = options.isolates ? new NodePaths(options) : undefined;
  const registered = new PluginWatcher({
    dir,
    handlers: { CSIPlugin: drivers },
    nodePaths,
    clock,
    logger,
    signal,
  }).scanOnce();
  // This volume manager only unmounts, so it has no pods to wake and no events to record.
  const volumes = new VolumeManager({
    ...options,
    client,
    podsDir,
    drivers,
    random,
    signal,
    objects: new ObjectCache({ client, clock, random, logger, onChange: () => undefined }),
    localVolumes: new LocalVolumes(options),
    node: () => undefined,
    reportInUse: async () => {},
    onChange: () => undefined,
    recorder: { event: () => undefined },
  });
  return {
    podUids,
    async suspend(uid) {
      await registered;
      await volumes.suspend(uid);
    },
    inUse: () => volumes.inUse,
  };
}

/** Unmounts all remaining volumes; the next kubelet mounts them again. @returns error messages */
async function unmountVolumes(rootDir: string, access: VolumeAccess): Promise<readonly string[]> {
  const errors: string[] = [];
  const unmount = async (path: string): Promise<void> => {
    // The wait continues for as long as mounts disappear.
    const done = unmountTree(path).catch((error: unknown) => errors.push(messageOf(error).trim()));
    for (let before = Infinity, left = mountsAt(path).length; left < before; left = mountsAt(path).length) {
      before = left;
      if (await resolves(unlessAborted(done, AbortSignal.timeout(STUCK_MS)))) return;
    }
    errors.push(`failed to unmount the volumes in ${path}: ${new VolumeStuckError().message}`);
  };
  for (const directory of [join(rootDir, 'pods'), join(rootDir, 'plugins', 'kubernetes.io')]) {
    const mounted = new Set(mountsBelow(directory).map((path) => path.slice(directory.length).split('/')[1] ?? ''));
    await Promise.all(
      [...mounted].map(async (name) => await access.command(async () => await unmount(join(directory, name)))),
    );
  }
  return errors;
}
