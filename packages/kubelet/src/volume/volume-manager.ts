import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { claimNameOf, type Node, type Pod, type Stored, type Volume } from '@naru/api';
import { messageOf } from '@naru/component';
import { removeTree } from '@naru/node';
import type { KubeletMetrics } from '../kubelet-metrics.ts';
import { CsiPlugin, type CsiPluginOptions } from './csi/csi-plugin.ts';
import type { LocalVolumes } from './local-volumes.ts';
import type { DownwardFacts } from '../plan/downward-api.ts';
import { usedVolumesOf } from '../plan/pod-spec.ts';
import type { ObjectCache } from '../object-cache.ts';
import type { VolumeUsage } from '../plan/usage.ts';
import { isWritten, writeAtomically } from './atomic-writer.ts';
import { makeEmptyDir, mountTmpfs, tmpfsBytes } from './empty-dir.ts';
import { setUpHostPath } from './host-path.ts';
import { LocalPlugin } from './local-plugin.ts';
import { NfsPlugin } from './nfs-plugin.ts';
import type { NodePaths } from './node-paths.ts';
import { paced } from './paced.ts';
import { ProjectedFiles } from './projected-files.ts';
import { ServiceAccountTokens } from './service-account-token.ts';
import { measureOperation, volumeStates, type VolumeState } from './volume-metrics.ts';
import { applyFsGroup, fsGroupOf } from './volume-ownership.ts';
import { ActualState, runStep } from './volume-plugin.ts';
import { VolumeReconciler } from './volume-reconciler.ts';
import { noPluginError, unresolvedError, VolumeResolver } from './volume-resolver.ts';
import { PodCertificates } from './pod-certificates.ts';
import { TrustAnchors } from './trust-anchors.ts';

/** The volumes whose files the kubelet owns, with upstream's names for their directories. */
const pluginNames = {
  emptyDir: 'empty-dir',
  configMap: 'configmap',
  secret: 'secret',
  downwardAPI: 'downward-api',
  projected: 'projected',
} as const;

const VOLUMES_PER_TURN = 8;

type OwnKind = keyof typeof pluginNames;

const ownKinds = Object.keys(pluginNames) as readonly OwnKind[];
const ownKindOf = (volume: Volume): OwnKind | undefined => ownKinds.find((kind) => volume[kind] !== undefined);

/**
 * Whether the reconciler mounts the volume in the background. It handles claims, NFS and CSI volumes, which are shared, slow
 * or stateful.
 */
const isReconciled = ({ csi, nfs, persistentVolumeClaim, ephemeral }: Volume): boolean =>
  (csi ?? nfs ?? persistentVolumeClaim ?? ephemeral) !== undefined;

interface VolumeManagerOptions extends Omit<CsiPluginOptions, 'actual' | 'tokens'> {
  readonly node: () => Node | undefined;
  readonly objects: ObjectCache;
  readonly localVolumes: Pick<LocalVolumes, 'pathOf'>;
  /** Default: a hostPath is used as it is. */
  readonly nodePaths?: NodePaths | undefined;
  /** Called when one of the pod's volumes has been mounted or unmounted in the background, or must be updated. */
  readonly onChange: (podUid: string) => void;
  readonly metrics?: KubeletMetrics | undefined;
  readonly random: () => number;
  readonly signal: AbortSignal;
}

interface DirectVolume {
  readonly plugin: string;
  isMounted: boolean;
}

interface SetUpOptions {
  /** Whether the pod has a running sandbox, which is created only after all its volumes are set up. */
  readonly isRunning: boolean;
}

/** Sets up and tears down the volumes of the node's pods (upstream's volume manager). */
export class VolumeManager {
  readonly #options: VolumeManagerOptions;
  readonly #tokens: ServiceAccountTokens;
  readonly #anchors: TrustAnchors;
  readonly #certificates: PodCertificates;
  readonly #files: ProjectedFiles;
  readonly #reconciler: VolumeReconciler;
  /** By pod uid: the paths from the last complete `setUp`. */
  readonly #paths = new Map<string, ReadonlyMap<string, string>>();
  /** The volumes that the reconciler does not handle, by pod uid and name. */
  readonly #direct = new Map<string, Map<string, DirectVolume>>();

  constructor(options: VolumeManagerOptions) {
    this.#options = options;
    const tokens = new ServiceAccountTokens(options);
    this.#tokens = tokens;
    this.#anchors = new TrustAnchors(options);
    this.#certificates = new PodCertificates(options);
    this.#files = new ProjectedFiles({ ...options, tokens, anchors: this.#anchors, certificates: this.#certificates });
    const actual = new ActualState();
    const plugins = {
      local: new LocalPlugin({ ...options, actual }),
      nfs: new NfsPlugin({ ...options, actual }),
      csi: new CsiPlugin({ ...options, actual, tokens }),
    };
    const resolver = new VolumeResolver({ ...options, ...plugins, actual });
    this.#reconciler = new VolumeReconciler({
      ...options,
      actual,
      resolve: async (pod, volume, signal) => await resolver.resolve(pod, volume, signal),
      warn: (pod, reason, message) => this.#warn(pod, reason, message),
      // A failure is only logged, since the periodic node status update retries it.
      onInUseChange: () =>
        void options.reportInUse().catch((error: unknown) => {
          options.logger.warn({ err: messageOf(error) }, 'failed to report volumes in use');
        }),
    });
  }

  /** The volumes that must stay attached to this node: a Node's `status.volumesInUse`. */
  get inUse(): readonly string[] {
    return this.#reconciler.inUse;
  }

  get states(): readonly VolumeState[] {
    const direct = [...this.#direct.values()].flatMap((volumes) => [...volumes.values()]);
    const desired = direct.map(({ plugin }) => plugin);
    const mounted = direct.filter(({ isMounted }) => isMounted).map(({ plugin }) => plugin);
    return [...volumeStates(desired, mounted), ...this.#reconciler.states];
  }

  /**
   * Sets up or updates a pod's used volumes, and resolves with their host paths by name; image volumes have none. Resolves with undefined
   * while a claim or CSI volume is not mounted yet: `onChange` follows. A volume whose update fails keeps its content. Each failure is
   * a FailedMount event.
   * @throws Error for the first volume that cannot be set up
   */
  async setUp(facts: DownwardFacts, options: SetUpOptions): Promise<ReadonlyMap<string, string> | undefined> {
    const { pod } = facts;
    const { uid } = pod.metadata;
    // The runtime mounts image volumes.
    const volumes = usedVolumesOf(pod).filter(({ image }) => image === undefined || !this.#options.isolates);
    const before = this.#paths.get(uid);
    // A volume that an ephemeral container is the first to use is set up as for a new pod.
    const isRunning = ({ name }: Volume): boolean => options.isRunning && (before?.has(name) ?? true);
    for (const [key, group] of Map.groupBy(volumes.filter(isReconciled), isRunning))
      this.#reconciler.want(pod, group, { isRunning: key });
    const paths = new Map<string, string>();
    const errors: unknown[] = [];
    for await (const volume of paced(volumes, VOLUMES_PER_TURN)) {
      this.#options.signal.throwIfAborted();
      const path = await this.#setUpVolume(facts, volume, { isRunning: isRunning(volume) }).catch((error: unknown) => {
        this.#warn(pod, 'FailedMount', messageOf(error));
        const stale = this.#stalePath(uid, volume);
        if (stale === undefined) errors.push(error);
        return stale;
      });
      if (path !== undefined) paths.set(volume.name, path);
    }
    if (errors.length > 0) throw errors[0];
    if (paths.size < volumes.length) return undefined;
    this.#paths.set(uid, paths);
    return paths;
  }

  /** Where a pod's claim or inline CSI volume is mounted; undefined while it is not. */
  pathOf(pod: Stored<Pod>, name: string): string | undefined {
    return this.#reconciler.pathOf(pod.metadata.uid, name);
  }

  /** The usage of a pod's claims and inline CSI volumes, without those that cannot be measured now. */
  async claimUsage(pod: Stored<Pod>): Promise<readonly VolumeUsage[]> {
    const read = usedVolumesOf(pod)
      .filter(isReconciled)
      .map(async (volume) => {
        const usage = await this.#reconciler.measure(pod, volume.name);
        return usage === undefined ? [] : [{ name: volume.name, claimName: claimNameOf(pod, volume), ...usage }];
      });
    return (await Promise.all(read)).flat();
  }

  /** The directories of the volumes that the kubelet itself creates, by volume name. */
  ownDirectories(pod: Stored<Pod>): ReadonlyMap<string, string> {
    return new Map(
      usedVolumesOf(pod).flatMap((volume) => {
        const kind = ownKindOf(volume);
        return kind === undefined
          ? []
          : [[volume.name, join(this.#kindDirectory(pod.metadata.uid, kind), volume.name)] as const];
      }),
    );
  }

  emptyDirPath(pod: Stored<Pod>, name: string): string {
    return join(this.#kindDirectory(pod.metadata.uid, 'emptyDir'), name);
  }

  /** When a token or certificate in the pod's volumes must be renewed. */
  nextCredentialRenewal(podUid: string): number | undefined {
    const times = [this.#tokens.renewAt(podUid), this.#certificates.refreshAt(podUid)].filter((at) => at !== undefined);
    return times.length === 0 ? undefined : Math.min(...times);
  }

  /** For `--cleanup`: unmounts a stopped pod's volumes, and unstages those that no other pod uses. Files on disk are kept. */
  async suspend(podUid: string): Promise<void> {
    await this.#release(podUid, { unstage: true });
  }

  /** Unmounts and deletes the volumes of a pod whose containers will not run again. Claims and hostPath volumes keep their data. */
  async unmount(podUid: string): Promise<void> {
    await this.#release(podUid, { unstage: false });
    for (const name of ['volume-subpaths', 'volumes']) {
      const directory = join(this.#options.podsDir, podUid, name);
      if (existsSync(directory)) await removeTree(directory);
    }
  }

  /** Like `unmount`, then deletes the pod's directory. */
  async tearDown(podUid: string): Promise<void> {
    await this.unmount(podUid);
    const directory = join(this.#options.podsDir, podUid);
    if (existsSync(directory)) await removeTree(directory);
  }

  async #release(podUid: string, options: { readonly unstage: boolean }): Promise<void> {
    this.#tokens.forget(podUid);
    await Promise.all([this.#anchors.forget(podUid), this.#certificates.forget(podUid)]);
    this.#paths.delete(podUid);
    // Unmount subPaths first, since they keep their volumes busy. CSI volumes are unmounted only by their drivers.
    const { access, podsDir, metrics } = this.#options;
    const subPaths = join(podsDir, podUid, 'volume-subpaths');
    if (existsSync(subPaths)) await access.unmount(subPaths);
    for (const kind of ownKinds) {
      const [directory, plugin] = [this.#kindDirectory(podUid, kind), `kubernetes.io/${pluginNames[kind]}`];
      if (existsSync(directory))
        await measureOperation(metrics, 'volume_unmount', plugin, async () => await access.unmount(directory));
    }
    this.#direct.delete(podUid);
    await this.#reconciler.release(podUid, options);
  }

  async #setUpVolume(facts: DownwardFacts, volume: Volume, options: SetUpOptions): Promise<string | undefined> {
    const { uid } = facts.pod.metadata;
    const { name, hostPath } = volume;
    if (isReconciled(volume)) return this.#reconciler.pathOf(uid, name);
    // As upstream, these are not set up again for a running pod.
    const known = options.isRunning ? this.#paths.get(uid)?.get(name) : undefined;
    if (known !== undefined && (hostPath ?? volume.emptyDir) !== undefined) return known;
    const { access, nodePaths } = this.#options;
    if (hostPath !== undefined)
      return await this.#mount(uid, name, 'host-path', async () => await setUpHostPath(access, hostPath, nodePaths));
    const kind = ownKindOf(volume);
    if (kind === undefined) throw unresolvedError(name, noPluginError(name));
    const directory = join(this.#kindDirectory(uid, kind), name);
    await this.#mount(uid, name, pluginNames[kind], async () => {
      if (kind === 'emptyDir') await this.#setUpEmptyDir(facts, volume, { ...options, directory });
      else await this.#writeFiles(facts, volume, { ...options, directory });
    });
    return directory;
  }

  /** Runs a volume's setup, and records it for the metrics. */
  async #mount<T>(podUid: string, name: string, pluginName: string, setUp: () => Promise<T>): Promise<T> {
    const volumes = this.#direct.get(podUid) ?? new Map<string, DirectVolume>();
    const volume = volumes.get(name) ?? { plugin: `kubernetes.io/${pluginName}`, isMounted: false };
    this.#direct.set(podUid, volumes.set(name, volume));
    const step = async (): Promise<T> => await runStep('MountVolume.SetUp', name, setUp);
    const result = await measureOperation(this.#options.metrics, 'volume_mount', volume.plugin, step);
    volume.isMounted = true;
    return result;
  }

  async #setUpEmptyDir(
    facts: DownwardFacts,
    { emptyDir: { medium = '', sizeLimit } = {} }: Volume,
    { directory, isRunning }: SetUpOptions & { readonly directory: string },
  ): Promise<void> {
    const { access, isolates, signal } = this.#options;
    const { pod } = facts;
    if (medium.startsWith('HugePages')) throw new Error(`storage medium "${medium}" is not supported`);
    if (medium !== '' && medium !== 'Memory') throw new Error(`unknown storage medium "${medium}"`);
    // A container has mounted something over the volume, as FUSE sidecars do.
    if (access.locator.isExternalMountPoint(directory)) return;
    makeEmptyDir(directory);
    if (!isolates) return;
    if (medium === 'Memory')
      await mountTmpfs(access, directory, { sizeBytes: tmpfsBytes(facts, sizeLimit), isRunning });
    // fsGroup is applied only to a new, empty volume, so that files created by the pod keep their modes.
    if (!isRunning && readdirSync(directory).length === 0)
      await applyFsGroup(access, directory, {
        pod,
        signal,
        warn: (reason, message) => this.#warn(pod, reason, message),
      });
  }

  async #writeFiles(
    facts: DownwardFacts,
    volume: Volume,
    { directory, isRunning }: SetUpOptions & { readonly directory: string },
  ): Promise<void> {
    const { access, isolates, signal, clock } = this.#options;
    const payload = await this.#files.payloadOf(facts, volume, signal);
    makeEmptyDir(directory);
    if (isolates && volume.configMap === undefined)
      await mountTmpfs(access, directory, { sizeBytes: tmpfsBytes(facts), isRunning });
    await writeAtomically(directory, payload, new Date(clock.now()), isolates ? fsGroupOf(facts.pod) : undefined);
  }

  /** The path of a volume that was set up before, by this kubelet or an earlier one. */
  #stalePath(podUid: string, volume: Volume): string | undefined {
    const kind = ownKindOf(volume);
    if (kind === undefined || kind === 'emptyDir') return this.#paths.get(podUid)?.get(volume.name);
    const directory = join(this.#kindDirectory(podUid, kind), volume.name);
    return isWritten(directory) ? directory : undefined;
  }

  #kindDirectory(podUid: string, kind: OwnKind): string {
    return join(this.#options.podsDir, podUid, 'volumes', `kubernetes.io~${pluginNames[kind]}`);
  }

  #warn(pod: Stored<Pod>, reason: string, message: string): void {
    this.#options.recorder.event(pod, { type: 'Warning', reason, message });
  }
}
