import { createHash } from 'node:crypto';
import { mkdirSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { csiDrivers, formatTime, isNotFound, secrets, volumeAttachments, type CSIDriver, type Pod } from '@naru/api';
import type { Client } from '@naru/client';
import { attachmentNameOf, removeFolder, uniqueVolumeNameOf, type Clock } from '@naru/component';
import type { ServiceAccountTokens } from '../volume/service-account-token.ts';
import { belongsToGroup, giveToGroup } from '../volume/volume-ownership.ts';
import type { CsiDriver } from './csi-driver.ts';
import type { CsiDrivers } from './csi-drivers.ts';
import {
  belongsToFsGroup,
  checkLifecycle,
  podInfo,
  volumeCapability,
  type CsiVolume,
  type SecretReference,
} from './csi-volume.ts';
import { stagedVolumes, volumesOfPod, writeRecord } from './volume-records.ts';

type Strings = Readonly<Record<string, string>>;

/** So long a pod's start waits for its volume to be attached before it says so and tries again. */
const ATTACH_MS = 10_000;
const ATTACH_POLL_MS = 250;
interface CsiVolumesOptions {
  readonly rootDir: string;
  readonly podsFolder: string;
  readonly nodeName: string;
  readonly client: Client;
  readonly drivers: Pick<CsiDrivers, 'get'>;
  readonly tokens: ServiceAccountTokens;
  readonly clock: Clock;
  /** Whether containers run as the groups that pods name. */
  readonly isolates: boolean;
  /** Resolves when the Node's status says which volumes are in use here: nobody detaches those. */
  readonly reportInUse: () => Promise<void>;
}

interface MountOptions {
  readonly fsGroup: number | undefined;
  readonly onlyOnMismatch: boolean;
  readonly signal?: AbortSignal | undefined;
}

/** Volumes of CSI drivers: staged once for the node, published for each pod, and the way back. */
export class CsiVolumes {
  readonly #options: CsiVolumesOptions;
  readonly #folder: string;
  /** Volumes that this kubelet has staged, and those that it has published, by their folders. */
  readonly #ready = new Set<string>();
  readonly #inUse: Set<string>;
  readonly #turns = new Map<string, Promise<unknown>>();

  constructor(options: CsiVolumesOptions) {
    this.#options = options;
    this.#folder = join(options.rootDir, 'plugins', 'kubernetes.io', 'csi');
    this.#inUse = new Set(
      stagedVolumes(this.#folder).map(({ record: { driverName: driver, volumeHandle } }) =>
        uniqueVolumeNameOf({ driver, volumeHandle }),
      ),
    );
  }

  /** As a Node's status names them. */
  get inUse(): readonly string[] {
    return [...this.#inUse].toSorted();
  }

  /** Makes the volume ready for the pod, or looks after it again. Resolves with its place. */
  async mount(pod: Pod, volume: CsiVolume, options: MountOptions): Promise<string> {
    const driver = this.#options.drivers.get(volume.driver);
    const settings = await this.#settingsOf(volume.driver, options.signal);
    checkLifecycle(volume, settings);
    return await this.#inTurn(volume, async () => {
      const isStaged = volume.lifecycle === 'Persistent';
      const publishContext = isStaged ? await this.#attached(volume, settings, options.signal) : {};
      const place = this.#placeOf(pod.metadata.uid ?? '', volume.specName, { isBlock: volume.isBlock });
      const canStage = isStaged && (await driver.can('STAGE_UNSTAGE_VOLUME'));
      const stagingTargetPath = canStage ? this.#stagingPath(volume) : '';
      const byDriver = await driver.can('VOLUME_MOUNT_GROUP');
      const { fsGroup } = options;
      const capability = volumeCapability(volume, {
        tellsWritersApart: await driver.can('SINGLE_NODE_MULTI_WRITER'),
        mountGroup: byDriver && fsGroup !== undefined ? String(fsGroup) : undefined,
      });
      const request = { volumeId: volume.volumeHandle, publishContext, volumeCapability: capability };
      if (isStaged) await this.#stage(driver, volume, { ...request, stagingTargetPath });
      if (this.#ready.has(place.path) && settings?.spec.requiresRepublish !== true) return place.path;
      writeRecord(place.record, volume);
      mkdirSync(dirname(place.path), { recursive: true, mode: 0o750 });
      await driver.call('NodePublishVolume', {
        ...request,
        stagingTargetPath,
        targetPath: place.path,
        readonly: volume.readOnly,
        secrets: await this.#secretsOf(volume.publishSecret, options.signal),
        volumeContext: {
          ...volume.attributes,
          ...podInfo(pod, volume, settings),
          ...(await this.#tokensFor(pod, settings)),
        },
      });
      if (fsGroup !== undefined && this.#options.isolates && !byDriver && belongsToFsGroup(volume, settings))
        if (!options.onlyOnMismatch || !belongsToGroup(place.path, fsGroup))
          giveToGroup(place.path, fsGroup, { readOnly: false });
      this.#ready.add(place.path);
      return place.path;
    });
  }

  /** Enlarges what is on the volume when the volume has grown. */
  async expand(pod: Pod, volume: CsiVolume, requiredBytes: number, signal?: AbortSignal): Promise<void> {
    const driver = this.#options.drivers.get(volume.driver);
    if (!(await driver.can('EXPAND_VOLUME'))) return;
    const { path } = this.#placeOf(pod.metadata.uid ?? '', volume.specName, { isBlock: volume.isBlock });
    await driver.call('NodeExpandVolume', {
      volumeId: volume.volumeHandle,
      volumePath: path,
      capacityRange: { requiredBytes },
      stagingTargetPath: (await driver.can('STAGE_UNSTAGE_VOLUME')) ? this.#stagingPath(volume) : '',
      volumeCapability: volumeCapability(volume, {
        tellsWritersApart: await driver.can('SINGLE_NODE_MULTI_WRITER'),
      }),
      secrets: await this.#secretsOf(volume.expandSecret, signal),
    });
  }

  /** Gives back all CSI volumes of a pod. Repeated until it succeeds. @throws Error when a driver cannot, or is not there */
  async unmountPod(podUid: string): Promise<void> {
    for (const { folder, record } of volumesOfPod(join(this.#options.podsFolder, podUid))) {
      const volume = { driver: record.driverName, volumeHandle: record.volumeHandle };
      await this.#inTurn(volume, async () => {
        const isBlock = folder.includes('/volumeDevices/');
        const { path } = this.#placeOf(podUid, record.specVolID, { isBlock });
        const driver = this.#options.drivers.get(record.driverName);
        await driver.call('NodeUnpublishVolume', { volumeId: record.volumeHandle, targetPath: path });
        this.#ready.delete(path);
        removeFolder(path);
        removeFolder(folder);
        if (record.volumeLifecycleMode === 'Persistent' && !this.#isUsed(volume)) await this.#unstage(driver, volume);
      });
    }
  }

  /** One thing at a time for each volume: a pod may come while another one goes. */
  async #inTurn<T>(volume: Pick<CsiVolume, 'driver' | 'volumeHandle'>, work: () => Promise<T>): Promise<T> {
    const name = uniqueVolumeNameOf(volume);
    const turn = (this.#turns.get(name) ?? Promise.resolve()).then(work, work);
    this.#turns.set(name, turn);
    try {
      return await turn;
    } finally {
      if (this.#turns.get(name) === turn) this.#turns.delete(name);
    }
  }

  /** A driver that is not described has the defaults. */
  async #settingsOf(name: string, signal?: AbortSignal): Promise<CSIDriver | undefined> {
    try {
      return await this.#options.client.get(csiDrivers, name, signal === undefined ? {} : { signal });
    } catch (error) {
      if (isNotFound(error)) return undefined;
      throw error;
    }
  }

  /** Waits until the volume is attached to this node, if it needs to be. Resolves with what its attacher says of it. */
  async #attached(volume: CsiVolume, settings: CSIDriver | undefined, signal?: AbortSignal): Promise<Strings> {
    if (settings?.spec.attachRequired === false) return {};
    const { client, clock, nodeName, reportInUse } = this.#options;
    const name = uniqueVolumeNameOf(volume);
    if (!this.#inUse.has(name)) {
      this.#inUse.add(name);
      await reportInUse();
    }
    const attachment = attachmentNameOf(volume, nodeName);
    const options = signal === undefined ? {} : { signal };
    for (const end = clock.monotonic() + ATTACH_MS; ; await clock.sleep(ATTACH_POLL_MS, options)) {
      const found = await client.get(volumeAttachments, attachment, options).catch((error: unknown) => {
        if (isNotFound(error)) return undefined;
        throw error;
      });
      const { attached = false, attachError, attachmentMetadata = {} } = found?.status ?? {};
      if (found?.metadata.deletionTimestamp === undefined && attached) return attachmentMetadata;
      if (attachError?.message !== undefined) throw new Error(attachError.message);
      if (clock.monotonic() >= end)
        throw new Error(
          `timed out waiting for external-attacher of ${volume.driver} CSI driver to attach volume ${volume.volumeHandle}`,
        );
    }
  }

  async #stage(
    driver: CsiDriver,
    volume: CsiVolume,
    request: { readonly stagingTargetPath: string } & object,
  ): Promise<void> {
    const path = this.#stagingPath(volume);
    if (this.#ready.has(path)) return;
    writeRecord(dirname(path), volume);
    if (request.stagingTargetPath !== '') {
      mkdirSync(path, { recursive: true, mode: 0o750 });
      await driver.call('NodeStageVolume', {
        ...request,
        secrets: await this.#secretsOf(volume.stageSecret),
        volumeContext: volume.attributes,
      });
    }
    this.#ready.add(path);
  }

  async #unstage(driver: CsiDriver, volume: Pick<CsiVolume, 'driver' | 'volumeHandle'>): Promise<void> {
    const path = this.#stagingPath(volume);
    if (await driver.can('STAGE_UNSTAGE_VOLUME'))
      await driver.call('NodeUnstageVolume', { volumeId: volume.volumeHandle, stagingTargetPath: path });
    this.#ready.delete(path);
    removeFolder(dirname(path));
    if (this.#inUse.delete(uniqueVolumeNameOf(volume))) await this.#options.reportInUse();
  }

  /** Whether a pod on this node has the volume. */
  #isUsed({ driver, volumeHandle }: Pick<CsiVolume, 'driver' | 'volumeHandle'>): boolean {
    const { podsFolder } = this.#options;
    return readdirSync(podsFolder).some((uid) =>
      volumesOfPod(join(podsFolder, uid)).some(
        ({ record }) => record.driverName === driver && record.volumeHandle === volumeHandle,
      ),
    );
  }

  #stagingPath({ driver, volumeHandle }: Pick<CsiVolume, 'driver' | 'volumeHandle'>): string {
    const id = createHash('sha256').update(volumeHandle).digest('hex');
    return join(this.#folder, driver, id, 'globalmount');
  }

  /** Where a pod has a volume, and where that is written down. */
  #placeOf(
    podUid: string,
    specName: string,
    { isBlock }: { readonly isBlock: boolean },
  ): { readonly path: string; readonly record: string } {
    const kind = isBlock ? 'volumeDevices' : 'volumes';
    const record = join(this.#options.podsFolder, podUid, kind, 'kubernetes.io~csi', specName);
    const path = isBlock ? join(this.#folder, 'volumeDevices', 'publish', specName, podUid) : join(record, 'mount');
    return { path, record };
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

  /** Tokens of the pod's account, for drivers that act in its name. */
  async #tokensFor(pod: Pod, settings: CSIDriver | undefined): Promise<Strings> {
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
