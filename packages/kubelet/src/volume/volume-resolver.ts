import {
  claimReferencesOf,
  volumeMatchesNode,
  type Node,
  type PersistentVolume,
  type Pod,
  type Stored,
  type Volume,
} from '@naru/api';
import type { Client } from '@naru/client';
import { messageOf } from '@naru/component';
import { ephemeralCsiVolume, persistentCsiVolume } from './csi/csi-volume.ts';
import type { CsiPlugin } from './csi/csi-plugin.ts';
import { findClaimedVolume, mountOptionsOf, type ClaimedVolume } from './claimed-volumes.ts';
import type { LocalPlugin } from './local-plugin.ts';
import type { NfsPlugin } from './nfs-plugin.ts';
import { VolumeError, type ActualState, type Mounter } from './volume-plugin.ts';

interface VolumeResolverOptions {
  readonly client: Client;
  readonly node: () => Node | undefined;
  readonly actual: ActualState;
  readonly local: LocalPlugin;
  readonly nfs: NfsPlugin;
  readonly csi: CsiPlugin;
}

/** The error for a volume whose source cannot be determined, in upstream's format. */
export function unresolvedError(name: string, cause: unknown): Error {
  const lists = `unmounted volumes=[${name}], unattached volumes=[], failed to process volumes=[${name}]`;
  return new Error(`Unable to attach or mount volumes: ${lists}: ${messageOf(cause)}`, { cause });
}

export const noPluginError = (name: string): Error =>
  new Error(`failed to get Plugin from volumeSpec for volume "${name}" err=no volume plugin matched`);

/** Finds the plugin for a pod's claim, or its inline NFS or CSI volume, and adds the checks that hold for every PersistentVolume. */
export class VolumeResolver {
  readonly #options: VolumeResolverOptions;

  constructor(options: VolumeResolverOptions) {
    this.#options = options;
  }

  /** @throws Error for the FailedMount event */
  async resolve(pod: Stored<Pod>, volume: Volume, signal: AbortSignal): Promise<Mounter> {
    try {
      if (volume.nfs !== undefined)
        return this.#options.nfs.mounter({ ...volume.nfs, name: volume.name }, pod.metadata.uid);
      if (volume.csi === undefined) return await this.#resolveClaim(pod, volume, signal);
      return await this.#options.csi.mounter(ephemeralCsiVolume(pod, volume.name, volume.csi), { signal });
    } catch (error) {
      throw unresolvedError(volume.name, error);
    }
  }

  async #resolveClaim(pod: Stored<Pod>, volume: Volume, signal: AbortSignal): Promise<Mounter> {
    const references = claimReferencesOf(pod);
    const reference = references.find((each) => each.volume.name === volume.name);
    if (reference === undefined) throw noPluginError(volume.name);
    const { claimName } = reference;
    const claimed = await findClaimedVolume(this.#options.client, pod, reference, signal);
    // A claim that a pod lists twice is mounted once, read-only only if all references are. Each container mount keeps its own
    // setting.
    const readOnly = references.every(
      (each) => each.claimName !== claimName || each.volume.persistentVolumeClaim?.readOnly === true,
    );
    const mounter = await this.#mounterOf(pod, claimed, { readOnly, signal });
    return {
      ...mounter,
      mount: async (request) => {
        this.#checkNodeAffinity(claimed.volume);
        this.#checkExclusive(pod, claimed.volume, mounter.uniqueName);
        return await mounter.mount(request);
      },
    };
  }

  async #mounterOf(
    pod: Stored<Pod>,
    claimed: ClaimedVolume,
    { readOnly, signal }: { readonly readOnly: boolean; readonly signal: AbortSignal },
  ): Promise<Mounter> {
    const { local, nfs, csi } = this.#options;
    const {
      metadata: { name },
      spec = {},
    } = claimed.volume;
    if (spec.local !== undefined || spec.hostPath !== undefined) return local.mounter(claimed.volume, { readOnly });
    // As upstream, only the pod's reference makes the mount read-only, and not the PersistentVolume's own field.
    if (spec.nfs !== undefined)
      return nfs.mounter(
        { ...spec.nfs, name, readOnly, mountOptions: mountOptionsOf(claimed.volume) },
        pod.metadata.uid,
      );
    if (spec.csi === undefined) throw noPluginError(name);
    return await csi.mounter(persistentCsiVolume(claimed.volume, spec.csi, { readOnly }), { claimed, signal });
  }

  #checkNodeAffinity(volume: Stored<PersistentVolume>): void {
    if (volume.spec?.nodeAffinity?.required === undefined) return;
    const node = this.#options.node();
    if (node !== undefined && volumeMatchesNode(volume, node)) return;
    const problem = node === undefined ? 'the node is not registered yet' : 'no matching NodeSelectorTerms';
    throw new VolumeError('MountVolume.NodeAffinity check', volume.metadata.name, problem);
  }

  /** The scheduler enforces ReadWriteOncePod too, but a force-deleted pod may still be running here. */
  #checkExclusive(pod: Stored<Pod>, { metadata, spec }: Stored<PersistentVolume>, uniqueName: string): void {
    const { accessModes = [] } = spec ?? {};
    if (accessModes.length !== 1 || accessModes[0] !== 'ReadWriteOncePod') return;
    const users = [...this.#options.actual.mounts.values()].filter((each) => each.uniqueName === uniqueName);
    if (users.length === 0 || users.some(({ podUid }) => podUid === pod.metadata.uid)) return;
    const problem = 'volume uses the ReadWriteOncePod access mode and is already in use by another pod';
    throw new VolumeError(
      spec?.volumeMode === 'Block' ? 'MapVolume.SetUpDevice' : 'MountVolume.SetUp',
      metadata.name,
      problem,
    );
  }
}
