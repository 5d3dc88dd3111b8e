import {
  boundToClaim,
  equalJson,
  keyOf,
  persistentVolumeClaims,
  persistentVolumes,
  pods,
  storageClasses,
  storageClassNameOf,
  volumeAnnotations,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type StorageClass,
  type Stored,
} from '@naru/api';
import { getByKey, unlessGone, type EventNote, type ReconcileResult } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { updateStatus } from '../writes.ts';
import { BY_CLAIM, claimIndex } from './claim-index.ts';
import { initialCapacity, planClaim, planVolume, reclaimFailure } from './plan.ts';

/** Index of volumes by claimRef. */
const BY_CLAIM_REF = 'claimRef';
/** Index of volumes without a claimRef, by storage class. */
const AVAILABLE = 'available';
/** Index of unbound claims by storage class. */
const UNBOUND = 'unbound';
/** Interval at which pending claims are resynced and their events repeated (upstream's resync period). */
const RESYNC_MS = 15_000;

const claimRefKeyOf = ({ spec }: Stored<PersistentVolume>): string[] =>
  spec?.claimRef === undefined ? [] : [`${spec.claimRef.namespace ?? ''}/${spec.claimRef.name ?? ''}`];

type VolumePhase = 'Available' | 'Bound' | 'Released' | 'Failed';

/**
 * Binds PersistentVolumeClaims to PersistentVolumes. The volume is written first, then the claim. A binding that is interrupted
 * in between resumes from the stored state.
 */
export class PersistentVolumeBinderController extends KeyedLoop {
  readonly #claims = this.context.informers.informer(persistentVolumeClaims, {
    indexers: {
      [UNBOUND]: (claim) => ((claim.spec?.volumeName ?? '') === '' ? [storageClassNameOf(claim) ?? ''] : []),
    },
  });
  readonly #volumes = this.context.informers.informer(persistentVolumes, {
    indexers: {
      [BY_CLAIM_REF]: claimRefKeyOf,
      [AVAILABLE]: (volume) => (volume.spec?.claimRef === undefined ? [storageClassNameOf(volume) ?? ''] : []),
    },
  });
  readonly #classes = this.context.informers.informer(storageClasses);
  readonly #pods = this.context.informers.informer(pods, { indexers: claimIndex });
  readonly #recorder = this.context.recorder('persistentvolume-controller');

  constructor(context: ControllerContext) {
    // A single worker, because two could pick the same volume for different claims.
    super(context, { name: 'claims' });
    this.#watchClaims();
    this.#watchVolumes();
    const classChanged = ({ metadata }: Stored<StorageClass>): void => {
      this.#enqueueUnbound(metadata.name);
      this.#enqueueUnbound('');
    };
    this.#classes.addHandlers({ added: classChanged, updated: classChanged });
  }

  #enqueueClaim(key: string): void {
    this.queue.add(`claims/${key}`);
  }

  #enqueueVolume(name: string): void {
    this.queue.add(`volumes/${name}`);
  }

  #enqueueUnbound(className: string): void {
    for (const claim of this.#claims.byIndex(UNBOUND, className)) this.#enqueueClaim(keyOf(claim));
  }

  #watchClaims(): void {
    const enqueue = (claim: PersistentVolumeClaim): void => this.#enqueueClaim(keyOf(claim));
    const enqueueVolumes = (claim: PersistentVolumeClaim): void => {
      for (const { metadata } of this.#volumes.byIndex(BY_CLAIM_REF, keyOf(claim))) this.#enqueueVolume(metadata.name);
    };
    this.#claims.addHandlers({
      added: enqueue,
      updated(claim, old) {
        if (claim.metadata.uid !== old.metadata.uid || claim.spec?.volumeName !== old.spec?.volumeName)
          enqueueVolumes(claim);
        enqueue(claim);
      },
      deleted: enqueueVolumes,
    });
  }

  #watchVolumes(): void {
    const enqueue = (volume: Stored<PersistentVolume>): void => {
      this.#enqueueVolume(volume.metadata.name);
      const keys = claimRefKeyOf(volume);
      for (const key of keys) this.#enqueueClaim(key);
      if (keys.length === 0) this.#enqueueUnbound(storageClassNameOf(volume) ?? '');
    };
    this.#volumes.addHandlers({
      added: enqueue,
      updated: enqueue,
      deleted: (volume) => {
        for (const key of claimRefKeyOf(volume)) this.#enqueueClaim(key);
      },
    });
  }

  protected async reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult | void> {
    const slash = key.indexOf('/');
    const name = key.slice(slash + 1);
    if (key.startsWith('volumes/')) return await this.#syncVolume(name, signal);
    return (await this.#syncClaim(name, signal)) === 'waits'
      ? { requeueAfterMs: RESYNC_MS, requeueKind: 'periodic' }
      : undefined;
  }

  async #syncClaim(key: string, signal: AbortSignal): Promise<'waits' | void> {
    const claim = getByKey(this.#claims, key);
    if (claim === undefined) return undefined;
    const plan = planClaim({
      claim,
      volume: (each) => this.#volumes.get('', each),
      reserved: this.#volumes.byIndex(BY_CLAIM_REF, key),
      available: (className) => this.#volumes.byIndex(AVAILABLE, className),
      storageClass: (each) => this.#classes.get('', each),
      storageClasses: () => this.#classes.list(),
      pods: this.#pods.byIndex(BY_CLAIM, key),
    });
    switch (plan.kind) {
      case 'bind':
        await this.#bind(plan.volume, claim, signal);
        return undefined;
      case 'pending':
        if (plan.event !== undefined) this.#recorder.event(claim, plan.event);
        await this.#setClaimStatus(claim, { phase: 'Pending' }, signal);
        return 'waits';
      case 'lost':
        if (claim.status?.phase === 'Lost') return undefined;
        await this.#setClaimStatus(claim, { phase: 'Lost' }, signal);
        this.#recorder.event(claim, plan.event);
        return undefined;
      case 'provision':
        await this.#requestProvisioning(claim, plan.provisioner, signal);
        return 'waits';
      case 'assign-class': {
        const spec = { ...claim.spec, storageClassName: plan.storageClassName };
        await unlessGone(this.context.client.update(persistentVolumeClaims, { ...claim, spec }, { signal }));
        return undefined;
      }
      default:
        return plan satisfies never;
    }
  }

  async #requestProvisioning(claim: PersistentVolumeClaim, provisioner: string, signal: AbortSignal): Promise<void> {
    const { storageProvisioner, betaStorageProvisioner } = volumeAnnotations;
    if (claim.metadata.annotations?.[storageProvisioner] !== provisioner) {
      const annotations = {
        ...claim.metadata.annotations,
        [betaStorageProvisioner]: provisioner,
        [storageProvisioner]: provisioner,
      };
      const asked = { ...claim, metadata: { ...claim.metadata, annotations } };
      await unlessGone(this.context.client.update(persistentVolumeClaims, asked, { signal }));
    }
    const message = `Waiting for a volume to be created either by the external provisioner '${provisioner}' or manually by the system administrator. If volume creation is delayed, please verify that the provisioner is running and correctly registered.`;
    this.#recorder.event(claim, { type: 'Normal', reason: 'ExternalProvisioning', message });
  }

  async #bind(
    volume: Stored<PersistentVolume>,
    claim: Stored<PersistentVolumeClaim>,
    signal: AbortSignal,
  ): Promise<void> {
    const { client } = this.context;
    const bound = boundToClaim(volume, claim);
    const written = bound === volume ? volume : await client.update(persistentVolumes, bound, { signal });
    await this.#setPhase(written, 'Bound', signal);
    const { bindCompleted, boundByController } = volumeAnnotations;
    const { annotations = {} } = claim.metadata;
    const volumeName = volume.metadata.name;
    let current = claim;
    if (claim.spec?.volumeName !== volumeName || annotations[bindCompleted] === undefined) {
      const chosen = claim.spec?.volumeName === volumeName ? {} : { [boundByController]: 'yes' };
      const metadata = { ...claim.metadata, annotations: { ...chosen, ...annotations, [bindCompleted]: 'yes' } };
      const next = { ...claim, metadata, spec: { ...claim.spec, volumeName } };
      current = await client.update(persistentVolumeClaims, next, { signal });
    }
    const { accessModes, volumeAttributesClassName } = volume.spec ?? {};
    const isNew = current.status?.phase !== 'Bound';
    // A bound claim keeps its capacity: it reports the file system's size, which lags behind the volume's during a resize.
    const amounts = isNew ? initialCapacity(volume) : current.status?.capacity;
    const attributes = isNew ? volumeAttributesClassName : current.status?.currentVolumeAttributesClassName;
    await this.#setClaimStatus(
      current,
      {
        phase: 'Bound',
        ...(accessModes === undefined ? {} : { accessModes }),
        ...(amounts === undefined ? {} : { capacity: amounts }),
        ...(attributes === undefined ? {} : { currentVolumeAttributesClassName: attributes }),
      },
      signal,
    );
  }

  /** Replaces the binding fields of the claim's status and keeps the others, such as the resize state. */
  async #setClaimStatus(
    claim: PersistentVolumeClaim,
    binding: NonNullable<PersistentVolumeClaim['status']>,
    signal: AbortSignal,
  ): Promise<void> {
    const {
      phase: _phase,
      accessModes: _accessModes,
      capacity: _capacity,
      currentVolumeAttributesClassName: _attributes,
      ...others
    } = claim.status ?? {};
    const status = { ...others, ...binding };
    if (equalJson(status, claim.status)) return;
    await updateStatus(this.context.client, persistentVolumeClaims, { ...claim, status }, signal);
  }

  async #setPhase(
    volume: Stored<PersistentVolume>,
    phase: VolumePhase,
    signal: AbortSignal,
    message?: string,
  ): Promise<Stored<PersistentVolume>> {
    if (volume.status?.phase === phase) return volume;
    const status = { phase, ...(message === undefined ? {} : { message }) };
    const options = { subresource: 'status', signal };
    return await this.context.client.update(persistentVolumes, { ...volume, status }, options);
  }

  async #syncVolume(name: string, signal: AbortSignal): Promise<void> {
    const volume = this.#volumes.get('', name);
    if (volume === undefined) return;
    const claim = await this.#claimOf(volume, signal);
    const plan = planVolume(volume, claim);
    switch (plan.kind) {
      case 'phase':
        await this.#setPhase(volume, plan.phase, signal);
        return;
      case 'sync-claim':
        if (claim === undefined) return;
        if (plan.mismatch) this.#recordVolumeModeMismatch(volume, claim);
        else this.#enqueueClaim(keyOf(claim));
        return;
      case 'unbind':
        await this.#unbind(volume, signal);
        return;
      case 'reclaim':
        await this.#reclaim(volume, signal);
        return;
      default:
        plan satisfies never;
    }
  }

  #recordVolumeModeMismatch(volume: Stored<PersistentVolume>, claim: PersistentVolumeClaim): void {
    const note = (message: string): EventNote => ({ type: 'Warning', reason: 'VolumeMismatch', message });
    const why = 'due to incompatible volumeMode.';
    this.#recorder.event(
      volume,
      note(`Cannot bind PersistentVolume to requested PersistentVolumeClaim "${claim.metadata.name}" ${why}`),
    );
    this.#recorder.event(
      claim,
      note(`Cannot bind PersistentVolume "${volume.metadata.name}" to requested PersistentVolumeClaim ${why}`),
    );
  }

  /** The claim that the volume's claimRef points to. A cache miss is confirmed with the API server, as the cache may be stale. */
  async #claimOf(
    { spec, status }: Stored<PersistentVolume>,
    signal: AbortSignal,
  ): Promise<PersistentVolumeClaim | undefined> {
    const { namespace = '', name = '', uid = '' } = spec?.claimRef ?? {};
    if (uid === '') return undefined;
    const cached = this.#claims.get(namespace, name);
    if (cached?.metadata.uid === uid) return cached;
    if (cached === undefined && (status?.phase === 'Released' || status?.phase === 'Failed')) return undefined;
    const claim = await unlessGone(this.context.client.get(persistentVolumeClaims, name, { namespace, signal }));
    return claim?.metadata.uid === uid ? claim : undefined;
  }

  /** Clears a claimRef that this controller set. A volume that the user pre-bound loses only the UID, and stays reserved. */
  async #unbind(volume: Stored<PersistentVolume>, signal: AbortSignal): Promise<void> {
    const { [volumeAnnotations.boundByController]: wasOurs, ...annotations } = volume.metadata.annotations ?? {};
    const { claimRef, ...spec } = volume.spec ?? {};
    const { uid: _uid, ...reserved } = claimRef ?? {};
    const free =
      wasOurs === undefined
        ? { ...volume, spec: { ...spec, claimRef: reserved } }
        : { ...volume, metadata: { ...volume.metadata, annotations }, spec };
    await this.#setPhase(await this.context.client.update(persistentVolumes, free, { signal }), 'Available', signal);
  }

  async #reclaim(volume: Stored<PersistentVolume>, signal: AbortSignal): Promise<void> {
    const phase = volume.status?.phase;
    const released =
      phase === 'Released' || phase === 'Failed' ? volume : await this.#setPhase(volume, 'Released', signal);
    const failure = reclaimFailure(released);
    if (failure === undefined || released.status?.phase === 'Failed') return;
    await this.#setPhase(released, 'Failed', signal, failure.message);
    this.#recorder.event(released, failure);
  }
}
