import { chmodSync, existsSync, mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import {
  claimReferencesOf,
  parseQuantity,
  persistentVolumeClaims,
  storageOf,
  type PersistentVolume,
  type Pod,
  type Volume,
} from '@naru/api';
import type { Client } from '@naru/client';
import { removeFolder, type Clock } from '@naru/component';
import { ephemeralCsiVolume, persistentCsiVolume, type CsiVolume } from '../csi/csi-volume.ts';
import type { CsiVolumes } from '../csi/csi-volumes.ts';
import { messageOf } from '../errors.ts';
import type { LocalVolumes } from '../node/local-volumes.ts';
import { fieldValue, resourceValue, type DownwardFacts } from '../plan/downward-api.ts';
import { allContainers, specOf } from '../plan/pod-spec.ts';
import { isWritten, writeAtomically, type ProjectedFile } from './atomic-writer.ts';
import { findClaimedVolume, locateVolume, type ClaimedVolume, type ClaimPlace } from './claimed-volumes.ts';
import { setUpHostPath } from './host-path.ts';
import { mountMemory } from './tmpfs.ts';
import type { ObjectCache } from '../pod/object-cache.ts';
import type { ServiceAccountTokens } from './service-account-token.ts';
import { belongsToGroup, giveToGroup } from './volume-ownership.ts';

const DEFAULT_MODE = 0o644;

interface PodVolumesOptions {
  /** Holds a folder per pod, named for its uid. */
  readonly podsFolder: string;
  readonly client: Client;
  readonly objects: ObjectCache;
  readonly tokens: ServiceAccountTokens;
  readonly clock: Clock;
  /** Whether containers run as the users and groups that pods name; else all files are the kubelet's own user's. */
  readonly isolates: boolean;
  readonly csi: CsiVolumes;
  readonly localVolumes: Pick<LocalVolumes, 'pathOf'>;
}

/** A volume outside of the pod's folder that was found as it should be. */
interface Found {
  readonly path: string;
  /** When to look after it again, on the monotonic clock; default never. */
  readonly again?: number;
}

/** Volumes of CSI drivers may grow, and some want to be published again; their pods are set up at least each minute. */
const CSI_LOOK_MS = 30_000;

/** A volume that cannot be set up; the message is upstream's, for the event FailedMount. */
class VolumeError extends Error {
  override readonly name = 'VolumeError';
}

type CsiSource = NonNullable<NonNullable<PersistentVolume['spec']>['csi']>;
/** What a claim says of itself while its volume grows. */
const resizing: readonly string[] = ['Resizing', 'FileSystemResizePending'];

const onlyOnMismatch = (pod: Pod): boolean => specOf(pod).securityContext?.fsGroupChangePolicy === 'OnRootMismatch';

interface KeyToPath {
  readonly key: string;
  readonly path: string;
  readonly mode?: number;
}

interface ObjectSource {
  readonly kind: 'configmap' | 'secret';
  readonly name: string;
  readonly items: readonly KeyToPath[] | undefined;
  readonly optional: boolean;
  readonly defaultMode: number;
}

/** The volumes of pods as folders under each pod's own, kept up to date by calling `setUp` again. */
export class PodVolumes {
  readonly #options: PodVolumesOptions;
  /** By pod uid and name. */
  readonly #found = new Map<string, Found>();

  constructor(options: PodVolumesOptions) {
    this.#options = options;
  }

  /** Volumes that must stay attached to this node, as its status names them. */
  get inUse(): readonly string[] {
    return this.#options.csi.inUse;
  }

  /**
   * Makes all volumes of a pod what they should be now. Resolves with each one's place on the host; images have none. One that was there
   * before stays as it is when what it shows has gone, and `onStale` is told.
   * @throws VolumeError for the first that cannot be
   */
  async setUp(
    facts: DownwardFacts,
    signal?: AbortSignal,
    onStale: (message: string) => void = () => undefined,
  ): Promise<ReadonlyMap<string, string>> {
    const places = new Map<string, string>();
    for (const volume of specOf(facts.pod).volumes ?? []) {
      // The runtime mounts it.
      if (volume.image !== undefined && this.#options.isolates) continue;
      try {
        places.set(volume.name, await this.#setUpVolume(facts, volume, signal));
      } catch (error) {
        const message = `MountVolume.SetUp failed for volume "${volume.name}" : ${messageOf(error)}`;
        const place = this.#mounted(facts.pod, volume);
        if (place === undefined) throw new VolumeError(message, { cause: error });
        places.set(volume.name, place);
        onStale(message);
      }
    }
    return places;
  }

  /** Where a volume is that was set up before, by this kubelet or an earlier one. */
  #mounted(pod: Pod, { name }: Volume): string | undefined {
    const found = this.#found.get(`${pod.metadata.uid}/${name}`);
    if (found !== undefined) return found.path;
    return ['configmap', 'secret', 'downward-api', 'projected']
      .map((plugin) => this.#folder(pod, plugin, name))
      .find((folder) => isWritten(folder));
  }

  /** Where the claims of a pod are that is set up. */
  claimPlaces(pod: Pod): readonly ClaimPlace[] {
    return claimReferencesOf(pod).flatMap(({ claimName, volume }) => {
      const path = this.#found.get(`${pod.metadata.uid}/${volume.name}`)?.path;
      return path === undefined ? [] : [{ name: volume.name, claimName, path }];
    });
  }

  /** When a token in the pod's volumes must be renewed. */
  tokensDue(podUid: string): number | undefined {
    return this.#options.tokens.renewAt(podUid);
  }

  /** Deletes the volumes of a pod whose containers will not run again. What hostPath volumes and claims name stays. */
  async unmount(podUid: string): Promise<void> {
    this.#options.tokens.forget(podUid);
    await this.#options.csi.unmountPod(podUid);
    for (const key of this.#found.keys()) if (key.startsWith(`${podUid}/`)) this.#found.delete(key);
    for (const folder of ['volumes', 'volume-subpaths']) removeFolder(join(this.#options.podsFolder, podUid, folder));
  }

  /** For a node that stops: unpublishes and unstages a stopped pod's CSI volumes. Its emptyDir volumes stay. */
  async suspend(podUid: string): Promise<void> {
    await this.#options.csi.unmountPod(podUid);
  }

  /** Deletes the pod's folder with all that is in it. */
  async tearDown(podUid: string): Promise<void> {
    await this.unmount(podUid);
    removeFolder(join(this.#options.podsFolder, podUid));
  }

  #fsGroup(pod: Pod): number | undefined {
    return this.#options.isolates ? specOf(pod).securityContext?.fsGroup : undefined;
  }

  emptyDirFolder(pod: Pod, name: string): string {
    return this.#folder(pod, 'empty-dir', name);
  }

  #folder(pod: Pod, plugin: string, name: string): string {
    return join(this.#options.podsFolder, pod.metadata.uid ?? '', 'volumes', `kubernetes.io~${plugin}`, name);
  }

  async #setUpVolume(facts: DownwardFacts, volume: Volume, signal?: AbortSignal): Promise<string> {
    const { pod } = facts;
    const { name } = volume;
    if (volume.hostPath !== undefined) {
      const path = setUpHostPath(volume.hostPath);
      this.#found.set(`${pod.metadata.uid}/${name}`, { path });
      return path;
    }
    if (volume.csi !== undefined || volume.persistentVolumeClaim !== undefined || volume.ephemeral !== undefined)
      return await this.#lookedUp(pod, volume, signal);
    if (volume.emptyDir !== undefined) {
      const folder = this.emptyDirFolder(pod, name);
      let isNew = !existsSync(folder);
      if (isNew) {
        mkdirSync(folder, { recursive: true });
        chmodSync(folder, 0o777);
      }
      const { medium = '', sizeLimit } = volume.emptyDir;
      // Also when the folder is older: the node may have been started anew.
      if (medium === 'Memory' && this.#options.isolates)
        isNew = mountMemory(folder, sizeLimit === undefined ? undefined : parseQuantity(sizeLimit).value());
      const fsGroup = this.#fsGroup(pod);
      if (isNew && fsGroup !== undefined) giveToGroup(folder, fsGroup, { readOnly: false });
      return folder;
    }
    const payload = new Map<string, ProjectedFile>();
    let plugin: string;
    if (volume.configMap !== undefined) {
      plugin = 'configmap';
      const { name: source = '', items, optional = false, defaultMode = DEFAULT_MODE } = volume.configMap;
      await this.#object(pod, { kind: 'configmap', name: source, items, optional, defaultMode }, payload, signal);
    } else if (volume.secret !== undefined) {
      plugin = 'secret';
      const { secretName: source = '', items, optional = false, defaultMode = DEFAULT_MODE } = volume.secret;
      await this.#object(pod, { kind: 'secret', name: source, items, optional, defaultMode }, payload, signal);
    } else if (volume.downwardAPI !== undefined) {
      plugin = 'downward-api';
      const { items = [], defaultMode = DEFAULT_MODE } = volume.downwardAPI;
      addDownward(facts, items, defaultMode, payload);
    } else if (volume.projected !== undefined) {
      plugin = 'projected';
      await this.#projected(facts, volume.projected, payload, signal);
    } else throw new Error('no volume plugin matched');
    const folder = this.#folder(pod, plugin, name);
    await writeAtomically(folder, payload, new Date(this.#options.clock.now()), this.#fsGroup(pod));
    return folder;
  }

  /** What a claim leads to does not change: it is asked once for each pod, and again only for volumes that have a driver. */
  async #lookedUp(pod: Pod, volume: Volume, signal?: AbortSignal): Promise<string> {
    const { clock } = this.#options;
    const key = `${pod.metadata.uid}/${volume.name}`;
    const known = this.#found.get(key);
    if (known !== undefined && (known.again === undefined || clock.monotonic() < known.again)) return known.path;
    const again = clock.monotonic() + CSI_LOOK_MS;
    if (volume.csi !== undefined) {
      const path = await this.#mountCsi(pod, ephemeralCsiVolume(pod, volume.name, volume.csi), signal);
      this.#found.set(key, { path, again });
      return path;
    }
    const reference = claimReferencesOf(pod).find((each) => each.volume === volume);
    if (reference === undefined) throw new Error('no volume plugin matched');
    try {
      const claimed = await findClaimedVolume(this.#options.client, pod, reference, signal);
      this.#takeAlone(pod, claimed.volume);
      const readOnly = volume.persistentVolumeClaim?.readOnly === true;
      const source = claimed.volume.spec?.csi;
      const found =
        source === undefined
          ? { path: this.#place(pod, claimed.volume, { readOnly }) }
          : { path: await this.#mountClaimed(pod, claimed, { source, readOnly }, signal), again };
      this.#found.set(key, found);
      return found.path;
    } catch (error) {
      const { namespace } = pod.metadata;
      throw new Error(`error processing PVC ${namespace}/${reference.claimName}: ${messageOf(error)}`, {
        cause: error,
      });
    }
  }

  /**
   * The scheduler sees to it that one pod alone has such a volume, but one that was deleted by force may still run here. Which pod has
   * it is on disk, as another kubelet must know, too; it goes with the pod's other volumes.
   * @throws Error while another pod has it, as upstream
   */
  #takeAlone(pod: Pod, { metadata: { name = '' }, spec }: PersistentVolume): void {
    const { accessModes = [] } = spec ?? {};
    if (accessModes.length !== 1 || accessModes[0] !== 'ReadWriteOncePod') return;
    const { podsFolder } = this.#options;
    const { uid = '' } = pod.metadata;
    const mark = (podUid: string): string => join(podsFolder, podUid, 'volumes', 'read-write-once-pod', name);
    if (readdirSync(podsFolder).some((each) => each !== uid && existsSync(mark(each))))
      throw new Error('volume uses the ReadWriteOncePod access mode and is already in use by another pod');
    mkdirSync(mark(uid), { recursive: true });
  }

  #place(pod: Pod, volume: PersistentVolume, { readOnly }: { readonly readOnly: boolean }): string {
    const { path, isOwned } = locateVolume(volume, this.#options.localVolumes);
    const fsGroup = this.#fsGroup(pod);
    if (isOwned && fsGroup !== undefined && !readOnly)
      if (!onlyOnMismatch(pod) || !belongsToGroup(path, fsGroup)) giveToGroup(path, fsGroup, { readOnly: false });
    return path;
  }

  async #mountCsi(pod: Pod, volume: CsiVolume, signal?: AbortSignal): Promise<string> {
    const options = { fsGroup: this.#fsGroup(pod), onlyOnMismatch: onlyOnMismatch(pod), signal };
    return await this.#options.csi.mount(pod, volume, options);
  }

  async #mountClaimed(
    pod: Pod,
    { claim, volume }: ClaimedVolume,
    { source, readOnly }: { readonly source: CsiSource; readonly readOnly: boolean },
    signal?: AbortSignal,
  ): Promise<string> {
    const { csi, client } = this.#options;
    const mounted = persistentCsiVolume(volume, source, { readOnly });
    const path = await this.#mountCsi(pod, mounted, signal);
    const wanted = storageOf(volume.spec?.capacity);
    if (storageOf(claim.status?.capacity).compare(wanted) >= 0) return path;
    await csi.expand(pod, mounted, wanted.toNumber(), signal);
    const conditions = claim.status?.conditions?.filter(({ type }) => !resizing.includes(type)) ?? [];
    const capacity = { ...claim.status?.capacity, storage: wanted.toString() };
    const status = { ...claim.status, capacity, conditions };
    await client.update(persistentVolumeClaims, { ...claim, status }, { subresource: 'status' });
    return path;
  }

  async #projected(
    facts: DownwardFacts,
    projected: NonNullable<Volume['projected']>,
    payload: Map<string, ProjectedFile>,
    signal?: AbortSignal,
  ): Promise<void> {
    const { defaultMode = DEFAULT_MODE, sources = [] } = projected;
    for (const { configMap, secret, downwardAPI, serviceAccountToken } of sources) {
      const base = { defaultMode };
      if (configMap !== undefined) {
        const { name = '', items, optional = false } = configMap;
        await this.#object(facts.pod, { ...base, kind: 'configmap', name, items, optional }, payload, signal);
      } else if (secret !== undefined) {
        const { name = '', items, optional = false } = secret;
        await this.#object(facts.pod, { ...base, kind: 'secret', name, items, optional }, payload, signal);
      } else if (downwardAPI !== undefined) addDownward(facts, downwardAPI.items ?? [], defaultMode, payload);
      else if (serviceAccountToken !== undefined) {
        const { audience, expirationSeconds, path } = serviceAccountToken;
        const token = await this.#options.tokens.token(facts.pod, { audience, expirationSeconds });
        payload.set(path, { data: Buffer.from(token), ...this.#tokenOwner(facts.pod, defaultMode) });
      }
    }
  }

  /** Only its user may read a token, where that can be known, as upstream. */
  #tokenOwner(pod: Pod, defaultMode: number): { readonly mode: number; readonly uid?: number } {
    const uid = this.#options.isolates ? onlyUser(pod) : undefined;
    if (uid !== undefined) return { mode: 0o600, uid };
    return { mode: this.#options.isolates && this.#fsGroup(pod) === undefined ? defaultMode : 0o600 };
  }

  async #object(
    pod: Pod,
    source: ObjectSource,
    payload: Map<string, ProjectedFile>,
    signal?: AbortSignal,
  ): Promise<void> {
    const { kind, name, items, optional, defaultMode } = source;
    const data = await this.#data(pod, source, signal);
    if (data === undefined) {
      if (optional) return;
      throw new Error(`${kind} "${name}" not found`);
    }
    if (items === undefined) {
      for (const [key, value] of data) payload.set(key, { data: value, mode: defaultMode });
      return;
    }
    for (const { key, path, mode = defaultMode } of items) {
      const value = data.get(key);
      if (value !== undefined) payload.set(path, { data: value, mode });
      else if (!optional)
        throw new Error(
          `${kind === 'secret' ? 'references non-existent secret key' : 'references non-existent config key'}: ${key}`,
        );
    }
  }

  async #data(
    pod: Pod,
    { kind, name }: ObjectSource,
    signal?: AbortSignal,
  ): Promise<ReadonlyMap<string, Buffer> | undefined> {
    const reference = { namespace: pod.metadata.namespace ?? '', uid: pod.metadata.uid ?? '' };
    const decoded = (data: Readonly<Record<string, string>> | undefined): [string, Buffer][] =>
      Object.entries(data ?? {}).map(([key, value]) => [key, Buffer.from(value, 'base64')]);
    if (kind === 'secret') {
      const secret = await this.#options.objects.secret(reference, name, signal);
      return secret === undefined ? undefined : new Map(decoded(secret.data));
    }
    const configMap = await this.#options.objects.configMap(reference, name, signal);
    if (configMap === undefined) return undefined;
    const text = Object.entries(configMap.data ?? {}).map(([key, value]): [string, Buffer] => [
      key,
      Buffer.from(value),
    ]);
    return new Map([...text, ...decoded(configMap.binaryData)]);
  }
}

/** The user that all containers of a pod run as, if the pod says so. */
function onlyUser(pod: Pod): number | undefined {
  const ofPod = specOf(pod).securityContext?.runAsUser;
  const users = new Set(allContainers(pod).map(({ securityContext }) => securityContext?.runAsUser ?? ofPod));
  return users.size === 1 ? [...users][0] : undefined;
}

type DownwardItems = NonNullable<NonNullable<Volume['downwardAPI']>['items']>;

function addDownward(
  facts: DownwardFacts,
  items: DownwardItems,
  defaultMode: number,
  payload: Map<string, ProjectedFile>,
): void {
  for (const { path, fieldRef, resourceFieldRef, mode = defaultMode } of items) {
    const value =
      fieldRef === undefined
        ? resourceFieldRef === undefined
          ? undefined
          : resourceValue(facts, resourceFieldRef)
        : fieldValue(facts, fieldRef.fieldPath);
    if (value === undefined) throw new Error(`unsupported downward API item for ${path}`);
    payload.set(path, { data: Buffer.from(value), mode });
  }
}
