import {
  csiDrivers,
  csiNodes,
  csiStorageCapacities,
  keyOf,
  persistentVolumeClaims,
  persistentVolumes,
  storageClasses,
  storageClassNameOf,
  volumeAttachments,
  type CSIDriver,
  type CSINode,
  type CSIStorageCapacity,
  type KubeObject,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type StorageClass,
  type Stored,
  type VolumeAttachment,
} from '@naru/api';
import type { Informer, InformerFactory } from '@naru/client';
import type { StorageEventKind } from '../framework/cluster-event.ts';
import type { VolumeSnapshot } from '../framework/plugin.ts';
import type { SchedulingQueue } from '../queue/scheduling-queue.ts';

/** Index of PersistentVolumes by their claimRef. */
const BY_CLAIM_REF = 'claimRef';
/** Index of the PersistentVolumes without a claimRef, by storage class. */
const AVAILABLE = 'available';
const BY_CLASS = 'class';
const BY_NODE = 'node';

/** An assume cache: holds the scheduler's own changes to objects until the informer delivers a newer version. */
class Assumed<T extends KubeObject> {
  readonly #objects = new Map<string, T>();

  set(object: T): void {
    this.#objects.set(keyOf(object), object);
  }

  forget(object: T): void {
    this.#objects.delete(keyOf(object));
  }

  /** Returns the assumed object, unless the informer's copy is newer or has another UID. */
  latest(cached: T): T {
    const assumed = this.#objects.get(keyOf(cached));
    if (assumed === undefined) return cached;
    if (isLater(cached, assumed) || cached.metadata.uid !== assumed.metadata.uid) {
      this.#objects.delete(keyOf(cached));
      return cached;
    }
    return assumed;
  }
}

export function isLater(a: KubeObject, b: KubeObject): boolean {
  return BigInt(a.metadata.resourceVersion ?? 0) > BigInt(b.metadata.resourceVersion ?? 0);
}

/** Informer caches of the storage objects, overlaid with the volume bindings that the scheduler has assumed. */
export class VolumeCache implements VolumeSnapshot {
  readonly claims: Informer<PersistentVolumeClaim>;
  readonly volumes: Informer<PersistentVolume>;
  readonly assumedClaims = new Assumed<PersistentVolumeClaim>();
  readonly assumedVolumes = new Assumed<PersistentVolume>();
  readonly #classes: Informer<StorageClass>;
  readonly #csiNodes: Informer<CSINode>;
  readonly #csiDrivers: Informer<CSIDriver>;
  readonly #capacities: Informer<CSIStorageCapacity>;
  readonly #attachments: Informer<VolumeAttachment>;

  constructor(informers: InformerFactory) {
    this.claims = informers.informer(persistentVolumeClaims);
    this.volumes = informers.informer(persistentVolumes, {
      indexers: {
        [BY_CLAIM_REF]: ({ spec }) =>
          spec?.claimRef === undefined ? [] : [`${spec.claimRef.namespace}/${spec.claimRef.name}`],
        [AVAILABLE]: (volume) => (volume.spec?.claimRef === undefined ? [storageClassNameOf(volume) ?? ''] : []),
      },
    });
    this.#classes = informers.informer(storageClasses);
    this.#csiNodes = informers.informer(csiNodes);
    this.#csiDrivers = informers.informer(csiDrivers);
    this.#capacities = informers.informer(csiStorageCapacities, {
      indexers: { [BY_CLASS]: ({ storageClassName }) => [storageClassName] },
    });
    this.#attachments = informers.informer(volumeAttachments, {
      indexers: { [BY_NODE]: ({ spec }) => [spec.nodeName] },
    });
  }

  claim(namespace: string, name: string): PersistentVolumeClaim | undefined {
    const cached = this.claims.get(namespace, name);
    return cached && this.assumedClaims.latest(cached);
  }

  volume(name: string): PersistentVolume | undefined {
    const cached = name === '' ? undefined : this.volumes.get('', name);
    return cached && this.assumedVolumes.latest(cached);
  }

  candidates(claim: PersistentVolumeClaim): readonly PersistentVolume[] {
    return [
      ...this.volumes.byIndex(BY_CLAIM_REF, keyOf(claim)),
      ...this.volumes.byIndex(AVAILABLE, storageClassNameOf(claim) ?? ''),
    ].map((volume) => this.assumedVolumes.latest(volume));
  }

  storageClass(name: string): Stored<StorageClass> | undefined {
    return name === '' ? undefined : this.#classes.get('', name);
  }

  csiNode(name: string): CSINode | undefined {
    return this.#csiNodes.get('', name);
  }

  csiDriver(name: string): CSIDriver | undefined {
    return this.#csiDrivers.get('', name);
  }

  capacities(storageClassName: string): readonly CSIStorageCapacity[] {
    return this.#capacities.byIndex(BY_CLASS, storageClassName);
  }

  attachments(nodeName: string): readonly VolumeAttachment[] {
    return this.#attachments.byIndex(BY_NODE, nodeName);
  }

  /** Forwards storage events to the queue, because they may make pending pods schedulable. */
  attach(queue: Pick<SchedulingQueue, 'moveOnEvent'>): void {
    const claimChanged = (claim: PersistentVolumeClaim): void =>
      queue.moveOnEvent({ kind: 'PersistentVolumeClaimChange', claim });
    this.claims.addHandlers({ added: claimChanged, updated: claimChanged, deleted: claimChanged });
    const change = (kind: StorageEventKind) => {
      const changed = (): void => queue.moveOnEvent({ kind });
      return { added: changed, updated: changed, deleted: changed };
    };
    this.volumes.addHandlers(change('PersistentVolumeChange'));
    this.#classes.addHandlers(change('StorageClassChange'));
    this.#csiNodes.addHandlers(change('CSINodeChange'));
    this.#csiDrivers.addHandlers(change('CSIDriverChange'));
    this.#attachments.addHandlers({ deleted: () => queue.moveOnEvent({ kind: 'VolumeAttachmentDelete' }) });
    this.#capacities.addHandlers(change('CSIStorageCapacityChange'));
  }
}
