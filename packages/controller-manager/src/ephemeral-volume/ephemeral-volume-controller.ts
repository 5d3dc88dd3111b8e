import {
  claimReferencesOf,
  keyOf,
  namespaceOf,
  newControllerRef,
  ephemeralClaimOwnerError,
  persistentVolumeClaims,
  pods,
  type PersistentVolumeClaim,
  type Pod,
} from '@naru/api';
import { getByKey } from '@naru/client';
import { messageOf } from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { BY_CLAIM, claimIndex } from '../persistentvolume/claim-index.ts';

/** Creates the PVCs of generic ephemeral volumes. The pod owns each PVC, so they are garbage collected together. */
export class EphemeralVolumeController extends KeyedLoop {
  readonly #pods = this.context.informers.informer(pods, { indexers: claimIndex });
  readonly #claims = this.context.informers.informer(persistentVolumeClaims);
  readonly #recorder = this.context.recorder('ephemeral_volume');

  constructor(context: ControllerContext) {
    super(context, { name: 'ephemeral_volume', workers: context.options.concurrentSyncs.ephemeralVolume });
    const enqueue = (pod: Pod): void => {
      if (pod.spec?.volumes?.some(({ ephemeral }) => ephemeral !== undefined) === true) this.queue.add(keyOf(pod));
    };
    this.#pods.addHandlers({ added: enqueue });
    this.#claims.addHandlers({
      deleted: (claim) => {
        for (const pod of this.#pods.byIndex(BY_CLAIM, keyOf(claim))) enqueue(pod);
      },
    });
  }

  protected async reconcile(key: string, signal: AbortSignal): Promise<void> {
    const pod = getByKey(this.#pods, key);
    if (pod === undefined || pod.metadata.deletionTimestamp !== undefined) return;
    for (const { volume, claimName, isEphemeral } of claimReferencesOf(pod))
      if (isEphemeral)
        try {
          await this.#ensureClaim(pod, claimName, volume.ephemeral?.volumeClaimTemplate, signal);
        } catch (error) {
          const message = `ephemeral volume ${volume.name}: ${messageOf(error)}`;
          this.#recorder.event(pod, { type: 'Warning', reason: 'FailedBinding', message });
          throw error;
        }
  }

  async #ensureClaim(
    pod: Pod,
    name: string,
    template: (Pick<PersistentVolumeClaim, 'spec'> & { metadata?: PersistentVolumeClaim['metadata'] }) | undefined,
    signal: AbortSignal,
  ): Promise<void> {
    const namespace = namespaceOf(pod);
    const present = this.#claims.get(namespace, name);
    if (present !== undefined) {
      const foreign = ephemeralClaimOwnerError(pod, present);
      if (foreign !== undefined) throw new Error(foreign);
      return;
    }
    const { labels, annotations } = template?.metadata ?? {};
    await this.context.client.create(
      persistentVolumeClaims,
      {
        apiVersion: 'v1',
        kind: 'PersistentVolumeClaim',
        metadata: {
          name,
          namespace,
          ownerReferences: [newControllerRef(pod, pods)],
          ...(labels === undefined ? {} : { labels }),
          ...(annotations === undefined ? {} : { annotations }),
        },
        ...(template?.spec === undefined ? {} : { spec: template.spec }),
      },
      { namespace, signal },
    );
  }
}
