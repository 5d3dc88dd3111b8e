import { createHash } from 'node:crypto';
import { basename, dirname, join } from 'node:path';
import {
  csiDrivers,
  formatTime,
  secrets,
  succeeds,
  volumeAttachments,
  type CSIDriver,
  type Pod,
  type Stored,
} from '@naru/api';
import { unlessGone, type Client, type EventRecorder } from '@naru/client';
import { messageOf, type Clock, type Logger } from '@naru/component';
import { attachmentNameOf, uniqueVolumeNameOf } from '@naru/node';
import type { VolumeAccess } from '../access/volume-access.ts';
import type { ClaimedVolume } from '../claimed-volumes.ts';
import type { ServiceAccountTokens } from '../service-account-token.ts';
import { createMountPoint, directoriesIn } from '../volume-directories.ts';
import { applyFsGroup, fsGroupOf } from '../volume-ownership.ts';
import { runStep, VolumeError, type ActualState, type Mounter, type MountRequest } from '../volume-plugin.ts';
import { isFinalError, type CsiDriver } from './csi-driver.ts';
import type { CsiDrivers } from './csi-drivers.ts';
import {
  belongsToFsGroup,
  checkLifecycle,
  podInfo,
  volumeCapability,
  type CsiVolume,
  type SecretReference,
} from './csi-volume.ts';
import { NodeExpander, type Expand } from './node-expander.ts';
import { VolumeStats } from './volume-stats.ts';
import { readRecord, RECORD_FILE, removeRecord, writeRecord, type VolumeIdentity } from './volume-records.ts';

type Strings = Readonly<Record<string, string>>;

/** How long one attempt waits for the volume to be attached. */
const ATTACH_MS = 10_000;
const ATTACH_POLL_MS = 250;

/** Upstream's names for the steps of a mount, which events show. */
const fileSystemSteps = {
  attach: 'MountVolume.WaitForAttach',
  stage: 'MountVolume.MountDevice',
  publish: 'MountVolume.SetUp',
  expand: 'MountVolume.Setup',
};
const blockSteps = {
  attach: 'MapVolume.WaitForAttach',
  stage: 'MapVolume.SetUpDevice',
  publish: 'MapVolume.MapPodDevice',
  expand: 'MapVolume.MarkVolumeAsMounted',
};
const stepsOf = ({ isBlock }: CsiVolume) => (isBlock ? blockSteps : fileSystemSteps);

export interface CsiPluginOptions {
  readonly rootDir: string;
  /** Holds a directory per pod, named for its uid. */
  readonly podsDir: string;
  readonly nodeName: string;
  readonly actual: ActualState;
  readonly access: VolumeAccess;
  readonly client: Client;
  readonly drivers: Pick<CsiDrivers, 'get'>;
  readonly tokens: ServiceAccountTokens;
  readonly recorder: Pick<EventRecorder, 'event'>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Whether the runtime isolates containers, so that the kubelet creates mounts and applies fsGroup and file ownership. */
  readonly isolates: boolean;
  /** Resolves when the Node's status lists the volumes in use, which keeps the controller from detaching them. */
  readonly reportInUse: () => Promise<void>;
}

/** Where a volume is published for one pod. */
interface Target {
  readonly podUid: string;
  /** The directory that holds `vol_data.json`. */
  readonly directory: string;
  readonly path: string;
}

/** One attempt to mount a volume. */
interface Attempt extends MountRequest {
  readonly volume: CsiVolume;
  /** The driver's CSIDriver object; if undefined, the defaults apply. */
  readonly settings: CSIDriver | undefined;
  readonly driver: CsiDriver;
  /** The fields that the stage and the publish request share. */
  readonly common: { readonly stagingTargetPath: string };
}

const needsAttach = ({ lifecycle }: CsiVolume, settings: CSIDriver | undefined): boolean =>
  lifecycle === 'Persistent' && settings?.spec.attachRequired !== false;

/** CSI volumes: staged once for the node, and published for each pod. The reconciler serializes the operations on each volume. */
export class CsiPlugin {
  readonly #options: CsiPluginOptions;
  readonly #directory: string;
  /** The volumes that this process has staged completely, by staging path. */
  readonly #staged = new Map<string, NodeExpander>();
  /** The volumes that this process has published completely, by target path. */
  readonly #published = new Map<string, VolumeStats>();
  /** The staging and target paths that this process has added, and for which no call has succeeded yet. */
  readonly #unconfirmed = new Set<string>();

  constructor(options: CsiPluginOptions) {
    this.#options = options;
    this.#directory = join(options.rootDir, 'plugins', 'kubernetes.io', 'csi');
    this.#reconstruct();
  }

  /** @param options.claimed undefined for an inline volume */
  async mounter(
    volume: CsiVolume,
    { claimed, signal }: { readonly claimed?: ClaimedVolume; readonly signal: AbortSignal },
  ): Promise<Mounter> {
    const settings = await unlessGone(this.#options.client.get(csiDrivers, volume.driver, { signal }));
    return {
      uniqueName: uniqueVolumeNameOf(volume),
      isAttachable: needsAttach(volume, settings),
      isRefreshed: true,
      mount: async (request) => {
        const path = await runStep(
          stepsOf(volume).publish,
          volume.specName,
          async () => await this.#mount(volume, settings, request),
        );
        if (claimed !== undefined) await this.#expand(volume, claimed, { ...request, path });
        return path;
      },
      measure: async (path) => await this.#published.get(path)?.read(),
    };
  }

  async #expand(
    volume: CsiVolume,
    claimed: ClaimedVolume,
    request: MountRequest & { readonly path: string },
  ): Promise<void> {
    const prepare = async () => await this.#prepareExpansion(volume, request.path, request.signal);
    try {
      await this.#staged.get(this.#stagingPath(volume))?.sync(claimed, { ...request, volume, prepare });
    } catch (error) {
      throw request.isRemount
        ? new VolumeError('NodeExpandVolume.NodeExpandVolume', volume.specName, error)
        : new VolumeError(stepsOf(volume).expand, volume.specName, error, 'failed while expanding volume');
    }
  }

  async #prepareExpansion(volume: CsiVolume, path: string, signal: AbortSignal): Promise<Expand | undefined> {
    const driver = this.#options.drivers.get(volume.driver);
    if (!(await driver.hasCapability('EXPAND_VOLUME'))) return undefined;
    const request = {
      volumeId: volume.volumeHandle,
      volumePath: path,
      stagingTargetPath: (await driver.hasCapability('STAGE_UNSTAGE_VOLUME')) ? this.#stagingPath(volume) : '',
      volumeCapability: volumeCapability(volume, {
        supportsSingleNodeMultiWriter: await driver.hasCapability('SINGLE_NODE_MULTI_WRITER'),
      }),
      secrets: await this.#secretsOf(volume.expandSecret, signal),
    };
    return async (requiredBytes) =>
      await driver.call('NodeExpandVolume', { ...request, capacityRange: { requiredBytes } });
  }

  /** Rebuilds the actual state from the records of volumes that an earlier kubelet staged or published, even partially. */
  #reconstruct(): void {
    const { podsDir, logger } = this.#options;
    for (const pod of directoriesIn(podsDir))
      for (const isBlock of [false, true])
        for (const directory of directoriesIn(pluginDirectory(pod, { isBlock }))) {
          const volume = readRecord(directory);
          if (volume === undefined) logger.warn({ file: join(directory, RECORD_FILE) }, 'unreadable volume record');
          // The pod's record also stands in for a damaged staging record.
          if (volume?.lifecycle === 'Persistent') this.#addDevice(volume, { isAttachable: true });
          this.#addMount(this.#targetOf(basename(pod), { specName: basename(directory), isBlock }), volume);
        }
    for (const directory of directoriesIn(this.#directory).flatMap(directoriesIn)) {
      const volume = readRecord(directory);
      if (volume !== undefined) this.#addDevice(volume, { isAttachable: true });
    }
  }

  async #mount(volume: CsiVolume, settings: CSIDriver | undefined, request: MountRequest): Promise<string> {
    const { drivers, isolates, access } = this.#options;
    const { specName, lifecycle } = volume;
    const { pod, signal } = request;
    const target = this.#targetOf(pod.metadata.uid, volume);
    if (this.#published.has(target.path) && settings?.spec.requiresRepublish !== true) return target.path;
    checkLifecycle(volume, settings);
    const steps = stepsOf(volume);
    const publishContext = needsAttach(volume, settings)
      ? await runStep(steps.attach, specName, async () => await this.#waitForAttach(volume, signal))
      : {};
    const isPersistent = lifecycle === 'Persistent';
    const firstStep = isPersistent ? steps.stage : steps.publish;
    const driver = await runStep(firstStep, specName, () => drivers.get(volume.driver));
    const fsGroup = isolates ? fsGroupOf(pod) : undefined;
    const driverSetsGroup = await runStep(
      firstStep,
      specName,
      async () => await driver.hasCapability('VOLUME_MOUNT_GROUP'),
    );
    const common = {
      volumeId: volume.volumeHandle,
      publishContext,
      stagingTargetPath:
        isPersistent && (await driver.hasCapability('STAGE_UNSTAGE_VOLUME')) ? this.#stagingPath(volume) : '',
      volumeCapability: volumeCapability(volume, {
        supportsSingleNodeMultiWriter: await driver.hasCapability('SINGLE_NODE_MULTI_WRITER'),
        mountGroup: driverSetsGroup ? fsGroup?.toString() : undefined,
      }),
    };
    const attempt = { ...request, volume, settings, driver, common };
    if (isPersistent) await runStep(firstStep, specName, async () => await this.#stage(attempt));
    await this.#publish(attempt, target);
    if (this.#published.has(target.path)) return target.path;
    // fsGroup is not applied again for a running pod after a kubelet restart.
    if (!request.isRunning && fsGroup !== undefined && !driverSetsGroup && belongsToFsGroup(volume, settings))
      await applyFsGroup(access, target.path, request);
    this.#published.set(target.path, new VolumeStats(volume, target.path, this.#options));
    return target.path;
  }

  /** Waits for the VolumeAttachment, and resolves with its metadata, which is the driver's publish context. */
  async #waitForAttach(volume: CsiVolume, signal: AbortSignal): Promise<Strings> {
    const { client, clock, nodeName, reportInUse } = this.#options;
    await reportInUse();
    const attachment = attachmentNameOf(volume, nodeName);
    for (const end = clock.monotonic() + ATTACH_MS; ; await clock.sleep(ATTACH_POLL_MS, { signal })) {
      const found = await unlessGone(client.get(volumeAttachments, attachment, { signal }));
      const { attached = false, attachError, attachmentMetadata = {} } = found?.status ?? {};
      if (found?.metadata.deletionTimestamp === undefined && attached) return attachmentMetadata;
      if (attachError?.message !== undefined) throw new Error(attachError.message);
      if (clock.monotonic() >= end)
        throw new Error(
          `timed out waiting for external-attacher of ${volume.driver} CSI driver to attach volume ${volume.volumeHandle}`,
        );
    }
  }

  async #stage({ volume, settings, driver, common, signal }: Attempt): Promise<void> {
    const { devices } = this.#options.actual;
    const path = this.#stagingPath(volume);
    if (this.#staged.has(path)) return;
    const stageSecrets = common.stagingTargetPath === '' ? {} : await this.#secretsOf(volume.stageSecret, signal);
    if (!devices.has(uniqueVolumeNameOf(volume))) this.#unconfirmed.add(path);
    this.#addDevice(volume, { isAttachable: needsAttach(volume, settings) });
    await writeRecord(dirname(path), volume);
    if (common.stagingTargetPath !== '') {
      createMountPoint(path);
      try {
        await driver.call('NodeStageVolume', { ...common, secrets: stageSecrets, volumeContext: volume.attributes });
      } catch (error) {
        if (this.#wasUndone(error, dirname(path), path)) devices.delete(uniqueVolumeNameOf(volume));
        throw error;
      }
    }
    this.#unconfirmed.delete(path);
    this.#staged.set(path, new NodeExpander(this.#options));
  }

  async #publish({ pod, volume, settings, driver, common, signal }: Attempt, target: Target): Promise<void> {
    const { mounts } = this.#options.actual;
    const tokens = await this.#tokensFor(pod, settings);
    const inSecrets = settings?.spec.serviceAccountTokenInSecrets === true;
    const request = {
      ...common,
      targetPath: target.path,
      readonly: volume.readOnly,
      secrets: { ...(await this.#secretsOf(volume.publishSecret, signal)), ...(inSecrets ? tokens : {}) },
      volumeContext: {
        ...volume.attributes,
        ...podInfo(pod, volume, settings),
        ...(inSecrets ? {} : tokens),
      },
    };
    if (!mounts.has(target.directory)) this.#unconfirmed.add(target.path);
    this.#addMount(target, volume);
    if (!this.#published.has(target.path)) await writeRecord(target.directory, volume);
    createMountPoint(dirname(target.path));
    try {
      await driver.call('NodePublishVolume', request);
    } catch (error) {
      if (this.#wasUndone(error, target.directory, target.path)) mounts.delete(target.directory);
      throw error;
    }
    this.#unconfirmed.delete(target.path);
  }

  /**
   * Removes the record after a stage or publish call that has never succeeded fails with a final error, as upstream, because the
   * reverse call might fail forever too. Returns false if the outcome is uncertain or the driver left files behind.
   */
  #wasUndone(error: unknown, directory: string, mountPoint: string): boolean {
    if (!isFinalError(error) || !this.#unconfirmed.delete(mountPoint)) return false;
    return succeeds(() => removeRecord(directory, mountPoint));
  }

  #addMount(target: Target, volume: VolumeIdentity | undefined): void {
    const { podUid, directory } = target;
    this.#options.actual.mounts.set(directory, {
      podUid,
      directory,
      uniqueName: volume === undefined ? undefined : uniqueVolumeNameOf(volume),
      unmount: async () =>
        await runStep('UnmountVolume.TearDown', basename(directory), async () => await this.#unpublish(target, volume)),
    });
  }

  async #unpublish({ directory, path }: Target, volume: VolumeIdentity | undefined): Promise<void> {
    this.#published.delete(path);
    this.#unconfirmed.delete(path);
    if (volume !== undefined) {
      const driver = this.#options.drivers.get(volume.driver);
      await driver.call('NodeUnpublishVolume', { volumeId: volume.volumeHandle, targetPath: path });
    }
    try {
      removeRecord(directory, path);
    } catch (error) {
      const context =
        volume === undefined
          ? `${join(directory, RECORD_FILE)} is unreadable, so the volume must be unmounted manually`
          : `driver ${volume.driver} reported the volume as unpublished`;
      throw new Error(`${context}: ${messageOf(error)}`, { cause: error });
    }
  }

  #addDevice(volume: VolumeIdentity, { isAttachable }: { readonly isAttachable: boolean }): void {
    const uniqueName = uniqueVolumeNameOf(volume);
    const unstage = async (): Promise<void> =>
      await runStep('UnmountDevice', uniqueName, async () => await this.#unstage(volume));
    this.#options.actual.devices.set(uniqueName, { uniqueName, isAttachable, unstage });
  }

  async #unstage(volume: VolumeIdentity): Promise<void> {
    const path = this.#stagingPath(volume);
    this.#staged.delete(path);
    this.#unconfirmed.delete(path);
    const driver = this.#options.drivers.get(volume.driver);
    if (await driver.hasCapability('STAGE_UNSTAGE_VOLUME'))
      await driver.call('NodeUnstageVolume', { volumeId: volume.volumeHandle, stagingTargetPath: path });
    removeRecord(dirname(path), path);
  }

  #stagingPath({ driver, volumeHandle }: VolumeIdentity): string {
    const id = createHash('sha256').update(volumeHandle).digest('hex');
    return join(this.#directory, driver, id, 'globalmount');
  }

  #targetOf(podUid: string, { specName, isBlock }: Pick<CsiVolume, 'specName' | 'isBlock'>): Target {
    const directory = join(pluginDirectory(join(this.#options.podsDir, podUid), { isBlock }), specName);
    const path = isBlock
      ? join(this.#directory, 'volumeDevices', 'publish', specName, podUid)
      : join(directory, 'mount');
    return { podUid, directory, path };
  }

  async #secretsOf(reference: SecretReference | undefined, signal?: AbortSignal): Promise<Strings> {
    if (reference === undefined) return {};
    const { namespace, name } = reference;
    const options = signal === undefined ? { namespace } : { namespace, signal };
    const { data = {} } = await this.#options.client.get(secrets, name, options);
    return Object.fromEntries(
      Object.entries(data).map(([key, value]) => [key, Buffer.from(value, 'base64').toString()]),
    );
  }

  /** The volume context or secrets entry with the service account tokens that the CSIDriver's tokenRequests ask for. */
  async #tokensFor(pod: Stored<Pod>, settings: CSIDriver | undefined): Promise<Strings> {
    const { tokenRequests = [] } = settings?.spec ?? {};
    if (tokenRequests.length === 0) return {};
    const tokens = await Promise.all(
      tokenRequests.map(async ({ audience, expirationSeconds }) => {
        const { token, expiresAt } = await this.#options.tokens.issue(pod, { audience, expirationSeconds });
        return [audience, { token, expirationTimestamp: formatTime(expiresAt) }];
      }),
    );
    return { 'csi.storage.k8s.io/serviceAccount.tokens': JSON.stringify(Object.fromEntries(tokens)) };
  }
}

/** Whether a CSI volume is, or may be, published in a pod's directory. */
export function hasCsiVolumes(podDirectory: string): boolean {
  return [false, true].some((isBlock) => directoriesIn(pluginDirectory(podDirectory, { isBlock })).length > 0);
}

function pluginDirectory(podDirectory: string, { isBlock }: { readonly isBlock: boolean }): string {
  return join(podDirectory, isBlock ? 'volumeDevices' : 'volumes', 'kubernetes.io~csi');
}
