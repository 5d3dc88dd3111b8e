import {
  csiDrivers,
  equalJson,
  isAlreadyExists,
  isConditionTrue,
  keyOf,
  nodes,
  persistentVolumeClaims,
  persistentVolumes,
  pods,
  volumeAttachments,
  wellKnownAnnotations,
  type CSIDriver,
  type Node,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  type Stored,
  type VolumeAttachment,
} from '@naru/api';
import { getByKey, ignoreErrors, unlessGone } from '@naru/client';
import { attachmentNameOf, uniqueVolumeNameOf } from '@naru/node';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { BY_CLAIM, claimIndex, claimKeysOf } from '../persistentvolume/claim-index.ts';
import { isPodTerminated } from '../pod/plan/pod-state.ts';
import { multiAttachMessage, planAttachments } from './plan.ts';

const BY_VOLUME = 'volume';
const BY_NODE = 'node';
const BY_DRIVER = 'driver';
/** Index of the pods that have claims, by node. */
const CLAIMS_ON_NODE = 'claimsOnNode';

/**
 * Maintains a VolumeAttachment for each node whose pods use a CSI volume that requires attachment. The driver's external attacher
 * performs the attach. Queue keys are `volumes/NAME` and `nodes/NAME`.
 */
export class AttachDetachController extends KeyedLoop {
  readonly #pods = this.context.informers.informer(pods, {
    indexers: {
      ...claimIndex,
      [CLAIMS_ON_NODE]: (pod) => (claimKeysOf(pod).length > 0 ? [pod.spec?.nodeName ?? ''] : []),
    },
  });
  readonly #claims = this.context.informers.informer(persistentVolumeClaims);
  readonly #volumes = this.context.informers.informer(persistentVolumes, {
    indexers: { [BY_DRIVER]: ({ spec }) => (spec?.csi === undefined ? [] : [spec.csi.driver]) },
  });
  readonly #attachments = this.context.informers.informer(volumeAttachments, {
    indexers: {
      [BY_VOLUME]: ({ spec }) => [spec.source.persistentVolumeName ?? ''],
      [BY_NODE]: ({ spec }) => [spec.nodeName],
    },
  });
  readonly #drivers = this.context.informers.informer(csiDrivers);
  readonly #nodes = this.context.informers.informer(nodes);
  readonly #recorder = this.context.recorder('attachdetach-controller');
  /** Monotonic time since which no pod has needed an attachment, by attachment name. */
  readonly #unwantedSince = new Map<string, number>();
  /** `volume/node` pairs for which a Multi-Attach error was already reported. */
  readonly #blocked = new Set<string>();
  /** Deleted volumes that are still attached, by name. Only their PersistentVolume had the handle that nodes report as in use. */
  readonly #deleted = new Map<string, Stored<PersistentVolume>>();
  /** The name of each volume's newest attachment, until the cache has it. */
  readonly #created = new Map<string, string>();

  constructor(context: ControllerContext) {
    // A single worker, so that a single-node volume is never attached to two nodes.
    super(context, { name: 'attachdetach' });
    this.#watch();
  }

  #watch(): void {
    const enqueueVolume = ({ metadata, spec }: Stored<PersistentVolume>): void => {
      if (spec?.csi !== undefined) this.queue.add(`volumes/${metadata.name}`);
    };
    const enqueueClaim = ({ spec }: Stored<PersistentVolumeClaim>): void => {
      const volume = this.#volumes.get('', spec?.volumeName ?? '');
      if (volume !== undefined) enqueueVolume(volume);
    };
    const enqueuePod = (pod: Stored<Pod>): void => {
      if ((pod.spec?.nodeName ?? '') === '') return;
      for (const key of claimKeysOf(pod)) {
        const claim = getByKey(this.#claims, key);
        if (claim !== undefined) enqueueClaim(claim);
      }
    };
    const enqueueAttachment = ({ spec }: Stored<VolumeAttachment>): void => {
      this.queue.add(`volumes/${spec.source.persistentVolumeName}`);
      this.queue.add(`nodes/${spec.nodeName}`);
    };
    this.#pods.addHandlers({ added: enqueuePod, updated: enqueuePod, deleted: enqueuePod });
    this.#claims.addHandlers({ added: enqueueClaim, updated: enqueueClaim });
    this.#volumes.addHandlers({
      added: enqueueVolume,
      updated: enqueueVolume,
      deleted: (volume) => {
        if (volume.spec?.csi !== undefined) this.#deleted.set(volume.metadata.name, volume);
        enqueueVolume(volume);
      },
    });
    const enqueueDriver = ({ metadata }: Stored<CSIDriver>): void => {
      for (const volume of this.#volumes.byIndex(BY_DRIVER, metadata.name)) enqueueVolume(volume);
    };
    this.#drivers.addHandlers({ added: enqueueDriver, updated: enqueueDriver, deleted: enqueueDriver });
    this.#attachments.addHandlers({
      added: enqueueAttachment,
      updated: (attachment, old) => {
        this.#recordAttachResult(attachment, old);
        enqueueAttachment(attachment);
      },
      deleted: enqueueAttachment,
    });
    const enqueueNode = ({ metadata }: Stored<Node>): void => {
      for (const attachment of this.#attachments.byIndex(BY_NODE, metadata.name)) enqueueAttachment(attachment);
      for (const pod of this.#pods.byIndex(CLAIMS_ON_NODE, metadata.name)) enqueuePod(pod);
      this.queue.add(`nodes/${metadata.name}`);
    };
    this.#nodes.addHandlers({
      added: enqueueNode,
      updated(node, old) {
        // Ignore heartbeats: only these fields affect attachments.
        const facts = ({ metadata, spec, status }: Node): unknown => [
          metadata.uid,
          metadata.annotations?.[wellKnownAnnotations.controllerManagedAttachDetach],
          spec?.taints,
          status?.volumesInUse,
          isConditionTrue(status?.conditions, 'Ready'),
        ];
        if (!equalJson(facts(node), facts(old))) enqueueNode(node);
      },
      deleted: enqueueNode,
    });
  }

  protected async reconcile(key: string, signal: AbortSignal): Promise<{ requeueAfterMs: number } | void> {
    const name = key.slice(key.indexOf('/') + 1);
    if (key.startsWith('nodes/')) return await this.#syncNode(name, signal);
    return await this.#syncVolume(name, signal);
  }

  async #syncVolume(name: string, signal: AbortSignal): Promise<{ requeueAfterMs: number } | void> {
    const attachments = await this.#attachmentsOf(name, signal);
    if (attachments.length === 0) this.#deleted.delete(name);
    const volume = this.#volumeNamed(name);
    const source = volume?.spec?.csi;
    if (volume === undefined || source === undefined) return undefined;
    const { client, clock } = this.context;
    const users = this.#usersOf(volume);
    const wanted = this.#drivers.get('', source.driver)?.spec.attachRequired === false ? [] : nodesOf(users);
    const plan = planAttachments({
      volume,
      wanted,
      attachments,
      node: (each) => this.#nodes.get('', each),
      uniqueName: uniqueVolumeNameOf(source),
      unwantedMs: ({ metadata }) => {
        const since = this.#unwantedSince.get(metadata.name) ?? clock.monotonic();
        this.#unwantedSince.set(metadata.name, since);
        return clock.monotonic() - since;
      },
    });
    for (const { metadata, spec } of attachments)
      if (wanted.includes(spec.nodeName)) this.#unwantedSince.delete(metadata.name);
    for (const { metadata } of plan.detach) {
      await unlessGone(client.delete(volumeAttachments, metadata.name, { signal }));
      this.#unwantedSince.delete(metadata.name);
    }
    for (const node of wanted) if (!plan.blocked.includes(node)) this.#blocked.delete(`${name}/${node}`);
    for (const node of plan.blocked) this.#recordMultiAttachError(volume, node, users);
    for (const node of plan.attach) await this.#attach(name, node, source, signal);
    return plan.requeueAfterMs === undefined ? undefined : { requeueAfterMs: plan.requeueAfterMs };
  }

  /** Includes an attachment that the cache lacks so far, or a single-node volume could be attached to a second node. */
  async #attachmentsOf(volume: string, signal: AbortSignal): Promise<readonly Stored<VolumeAttachment>[]> {
    const cached = this.#attachments.byIndex(BY_VOLUME, volume);
    const name = this.#created.get(volume);
    if (name !== undefined && this.#attachments.get('', name) === undefined) {
      const created = await unlessGone(this.context.client.get(volumeAttachments, name, { signal }));
      if (created !== undefined) return [...cached, created];
    }
    this.#created.delete(volume);
    return cached;
  }

  #volumeNamed(name: string): Stored<PersistentVolume> | undefined {
    return this.#volumes.get('', name) ?? this.#deleted.get(name);
  }

  async #attach(
    volume: string,
    nodeName: string,
    source: { readonly driver: string; readonly volumeHandle: string },
    signal: AbortSignal,
  ): Promise<void> {
    const name = attachmentNameOf(source, nodeName);
    this.#created.set(volume, name);
    const attachment: VolumeAttachment = {
      apiVersion: 'storage.k8s.io/v1',
      kind: 'VolumeAttachment',
      metadata: { name },
      spec: { attacher: source.driver, nodeName, source: { persistentVolumeName: volume } },
    };
    await ignoreErrors(this.context.client.create(volumeAttachments, attachment, { signal }), isAlreadyExists);
  }

  /** The non-terminated pods that use the volume on nodes with controller-managed attachment, oldest first. */
  #usersOf(volume: PersistentVolume): readonly Pod[] {
    const { namespace = '', name = '' } = volume.spec?.claimRef ?? {};
    // A released volume still names its claim, which may have been created again for another volume.
    const claim = this.#claims.get(namespace, name);
    if (claim !== undefined && claim.spec?.volumeName !== volume.metadata.name) return [];
    const created = ({ metadata }: Pod): string => metadata.creationTimestamp ?? '';
    return this.#pods
      .byIndex(BY_CLAIM, `${namespace}/${name}`)
      .filter((pod) => this.#isManaged(pod.spec?.nodeName ?? '') && !isPodTerminated(pod))
      .toSorted((a, b) => created(a).localeCompare(created(b)) || keyOf(a).localeCompare(keyOf(b)));
  }

  #isManaged(node: string): boolean {
    return (
      node !== '' &&
      this.#nodes.get('', node)?.metadata.annotations?.[wellKnownAnnotations.controllerManagedAttachDetach] !==
        undefined
    );
  }

  /** Records a Multi-Attach error on the waiting pods. It is reported once per node, because the wait can be long. */
  #recordMultiAttachError(volume: PersistentVolume, node: string, users: readonly Pod[]): void {
    const key = `${volume.metadata.name}/${node}`;
    if (this.#blocked.has(key)) return;
    this.#blocked.add(key);
    const holders = users.filter(({ spec }) => spec?.nodeName !== node);
    for (const pod of users)
      if (pod.spec?.nodeName === node)
        this.#recorder.event(pod, {
          type: 'Warning',
          reason: 'FailedAttachVolume',
          message: multiAttachMessage(volume, pod, holders),
        });
  }

  /** Records an event on the volume's pods when the attach succeeds or its error changes. */
  #recordAttachResult({ spec, status }: Stored<VolumeAttachment>, old: Stored<VolumeAttachment>): void {
    const name = spec.source.persistentVolumeName ?? '';
    const volume = this.#volumes.get('', name);
    if (volume === undefined) return;
    const error = status?.attachError?.message;
    const hasChanged =
      status?.attached === true ? old.status?.attached !== true : error !== old.status?.attachError?.message;
    if (!hasChanged || (status?.attached !== true && error === undefined)) return;
    const note =
      status?.attached === true
        ? {
            type: 'Normal' as const,
            reason: 'SuccessfulAttachVolume',
            message: `AttachVolume.Attach succeeded for volume "${name}"`,
          }
        : {
            type: 'Warning' as const,
            reason: 'FailedAttachVolume',
            message: `AttachVolume.Attach failed for volume "${name}" : ${error}`,
          };
    for (const pod of this.#usersOf(volume)) if (pod.spec?.nodeName === spec.nodeName) this.#recorder.event(pod, note);
  }

  /** Updates the node's `status.volumesAttached`. */
  async #syncNode(name: string, signal: AbortSignal): Promise<void> {
    const node = this.#nodes.get('', name);
    if (node === undefined) return;
    const volumesAttached = this.#attachments
      .byIndex(BY_NODE, name)
      .filter(({ metadata, status }) => status?.attached === true && metadata.deletionTimestamp === undefined)
      .flatMap(({ spec }) => {
        const source = this.#volumeNamed(spec.source.persistentVolumeName ?? '')?.spec?.csi;
        return source === undefined ? [] : [{ name: uniqueVolumeNameOf(source), devicePath: '' }];
      })
      .toSorted((a, b) => a.name.localeCompare(b.name));
    if (equalJson(volumesAttached, node.status?.volumesAttached ?? [])) return;
    const patch = { status: { volumesAttached } };
    await unlessGone(this.context.client.patch(nodes, name, 'merge', patch, { subresource: 'status', signal }));
  }
}

const nodesOf = (users: readonly Pod[]): readonly string[] => [
  ...new Set(users.map(({ spec }) => spec?.nodeName ?? '')),
];
