import {
  defaultStorageClassOf,
  findCondition,
  hasFinalizer,
  isAlreadyExists,
  isLocalVolume,
  keyOf,
  LOCAL_PROVISIONER,
  nodes,
  persistentVolumeClaims,
  persistentVolumes,
  storageClasses,
  storageClassNameOf,
  volumeAnnotations,
  volumeMatchesNode,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type StorageClass,
  type Stored,
} from '@naru/api';
import { getByKey, ignoreErrors, unlessGone } from '@naru/client';
import { messageOf, timeoutSignal } from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { withoutFinalizer } from '../storage-protection/plan.ts';
import { updateStatus } from '../writes.ts';
import { newLocalVolume, planDeletion, planExpansion, planProvision, PROVISIONER_FINALIZER } from './plan.ts';

const WORKERS = 4;
/** Timeout for a request to a kubelet. */
const NODE_TIMEOUT_MS = 10_000;
/** A class's fields are immutable, so users change them by deleting the class and creating it again. This is the time for that. */
const RESTORE_DELAY_MS = 10_000;

/**
 * Provisions volumes as directories on nodes. It calls the kubelets through the API server's node proxy to create and delete the
 * directories.
 */
export class LocalVolumeProvisioner extends KeyedLoop {
  readonly #className: string;
  readonly #claims = this.context.informers.informer(persistentVolumeClaims);
  readonly #volumes = this.context.informers.informer(persistentVolumes);
  readonly #classes = this.context.informers.informer(storageClasses);
  readonly #nodes = this.context.informers.informer(nodes);
  readonly #recorder = this.context.recorder(LOCAL_PROVISIONER);

  constructor(context: ControllerContext, className: string) {
    super(context, { name: 'local-volume-provisioner', workers: WORKERS });
    this.#className = className;
    const claimChanged = (claim: PersistentVolumeClaim): void => this.queue.add(`claims/${keyOf(claim)}`);
    const volumeChanged = (volume: PersistentVolume): void => {
      if (isLocalVolume(volume)) this.queue.add(`volumes/${keyOf(volume)}`);
    };
    this.#claims.addHandlers({ added: claimChanged, updated: claimChanged });
    this.#volumes.addHandlers({ added: volumeChanged, updated: volumeChanged });
    if (context.options.createLocalStorageClass === 'always')
      this.#classes.addHandlers({ deleted: () => this.queue.addAfter('class', RESTORE_DELAY_MS) });
  }

  override start(signal: AbortSignal): void {
    super.start(signal);
    if (this.context.options.createLocalStorageClass !== 'never') this.queue.add('class');
  }

  protected async reconcile(key: string, signal: AbortSignal): Promise<void> {
    const name = key.slice(key.indexOf('/') + 1);
    if (key === 'class') await this.#ensureClass(signal);
    else if (key.startsWith('volumes/')) await this.#syncVolume(name, signal);
    else await this.#syncClaim(name, signal);
  }

  /** Creates the StorageClass if it is missing. An existing one belongs to the user and is never changed. */
  async #ensureClass(signal: AbortSignal): Promise<void> {
    if (this.#classes.get('', this.#className) !== undefined) return;
    const isDefault = defaultStorageClassOf(this.#classes.list()) === undefined;
    const storageClass: StorageClass = {
      apiVersion: 'storage.k8s.io/v1',
      kind: 'StorageClass',
      metadata: { name: this.#className, annotations: { [volumeAnnotations.isDefaultClass]: String(isDefault) } },
      provisioner: LOCAL_PROVISIONER,
      reclaimPolicy: 'Delete',
      volumeBindingMode: 'WaitForFirstConsumer',
      allowVolumeExpansion: true,
    };
    await ignoreErrors(this.context.client.create(storageClasses, storageClass, { signal }), isAlreadyExists);
  }

  async #syncClaim(key: string, signal: AbortSignal): Promise<void> {
    const claim = getByKey(this.#claims, key);
    if (claim === undefined) return;
    const storageClass = this.#classes.get('', storageClassNameOf(claim) ?? '');
    const plan = planProvision(claim, storageClass);
    if (plan.kind === 'refuse') this.#fail(claim, plan.message);
    if (plan.kind === 'provision' && storageClass !== undefined)
      await this.#provision(claim, storageClass, plan, signal);
    const volume = this.#volumes.get('', claim.spec?.volumeName ?? '');
    if (volume !== undefined && isLocalVolume(volume)) await this.#expand(claim, volume, signal);
  }

  #fail(claim: PersistentVolumeClaim, message: string): void {
    this.#recorder.event(claim, { type: 'Warning', reason: 'ProvisioningFailed', message });
  }

  async #provision(
    claim: Stored<PersistentVolumeClaim>,
    storageClass: Stored<StorageClass>,
    { nodeName, volumeName }: { readonly nodeName: string; readonly volumeName: string },
    signal: AbortSignal,
  ): Promise<void> {
    if (this.#volumes.get('', volumeName) !== undefined) return;
    const node = this.#nodes.get('', nodeName);
    try {
      if (node === undefined) throw new Error(`node "${nodeName}" not found`);
      const { path } = (await this.#callKubelet('PUT', nodeName, volumeName, signal)) as { readonly path: string };
      const volume = newLocalVolume(claim, storageClass, { name: volumeName, path, node });
      await ignoreErrors(this.context.client.create(persistentVolumes, volume, { signal }), isAlreadyExists);
    } catch (error) {
      if (signal.aborted) throw error;
      const { name } = storageClass.metadata;
      this.#fail(claim, `failed to provision volume with StorageClass "${name}": ${messageOf(error)}`);
      await this.#clearSelectedNode(claim, signal);
      return;
    }
    const message = `Successfully provisioned volume ${volumeName}`;
    this.#recorder.event(claim, { type: 'Normal', reason: 'ProvisioningSucceeded', message });
  }

  /** Removes the selected-node annotation, which signals the scheduler to choose a node again. */
  async #clearSelectedNode(claim: PersistentVolumeClaim, signal: AbortSignal): Promise<void> {
    const { [volumeAnnotations.selectedNode]: _node, ...annotations } = claim.metadata.annotations ?? {};
    const next = { ...claim, metadata: { ...claim.metadata, annotations } };
    await unlessGone(this.context.client.update(persistentVolumeClaims, next, { signal }));
  }

  async #callKubelet(method: 'PUT' | 'DELETE', node: string, volume: string, signal: AbortSignal): Promise<unknown> {
    // The API server counts a proxied request as long-running, which does not hold up virtual time.
    using _ = this.context.clock.virtual?.begin({ description: `${method} of volume ${volume} on ${node}` });
    return await this.context.client.raw(method, `/api/v1/nodes/${node}/proxy/localVolumes/${volume}`, {
      signal: AbortSignal.any([signal, timeoutSignal(NODE_TIMEOUT_MS)]),
    });
  }

  async #syncVolume(name: string, signal: AbortSignal): Promise<void> {
    const volume = this.#volumes.get('', name);
    const plan = volume === undefined ? 'none' : planDeletion(volume);
    if (volume === undefined || plan === 'none') return;
    // If the node was deleted, its data is considered gone too.
    const node = this.#nodes.list().find((each) => volumeMatchesNode(volume, each));
    if (plan === 'delete' && node !== undefined)
      try {
        // A restored copy of the cluster can reach the original's kubelets, but they do not report to it.
        if (findCondition(node.status?.conditions, 'Ready')?.status === 'Unknown')
          throw new Error(`node "${node.metadata.name}" does not report its status`);
        await this.#callKubelet('DELETE', node.metadata.name, name, signal);
      } catch (error) {
        if (!signal.aborted)
          this.#recorder.event(volume, { type: 'Warning', reason: 'VolumeFailedDelete', message: messageOf(error) });
        throw error;
      }
    const { client } = this.context;
    if (volume.metadata.deletionTimestamp === undefined)
      await unlessGone(client.delete(persistentVolumes, name, { signal }));
    await this.#removeFinalizer(name, signal);
  }

  async #removeFinalizer(name: string, signal: AbortSignal): Promise<void> {
    const { client } = this.context;
    const volume = await unlessGone(client.get(persistentVolumes, name, { signal }));
    if (volume === undefined || !hasFinalizer(volume, PROVISIONER_FINALIZER)) return;
    await unlessGone(client.update(persistentVolumes, withoutFinalizer(volume, PROVISIONER_FINALIZER), { signal }));
  }

  /** A directory has no size limit, so expansion only updates the recorded capacity. */
  async #expand(claim: PersistentVolumeClaim, volume: PersistentVolume, signal: AbortSignal): Promise<void> {
    const storage = planExpansion(claim, volume);
    if (storage === undefined) return;
    const { client } = this.context;
    if (volume.spec?.capacity?.['storage'] !== storage) {
      const spec = { ...volume.spec, capacity: { ...volume.spec?.capacity, storage } };
      await client.update(persistentVolumes, { ...volume, spec }, { signal });
    }
    const status = { ...claim.status, capacity: { ...claim.status?.capacity, storage } };
    await updateStatus(client, persistentVolumeClaims, { ...claim, status }, signal);
    const message = 'Resize volume succeeded';
    this.#recorder.event(claim, { type: 'Normal', reason: 'VolumeResizeSuccessful', message });
  }
}
