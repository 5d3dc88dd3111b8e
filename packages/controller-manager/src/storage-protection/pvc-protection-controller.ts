import {
  isNotFound,
  keyOf,
  namespaceOf,
  persistentVolumeClaims,
  pods,
  splitKey,
  wellKnownFinalizers,
  type PersistentVolumeClaim,
  type Pod,
} from '@naru/api';
import { listAll, type Informer } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { BY_CLAIM, claimIndex, claimKeysOf } from '../persistentvolume/claim-index.ts';
import { isShutDown, planFinalizer, podUsesClaim, withFinalizer, withoutFinalizer } from './plan.ts';

/** Lets go of a claim that is being deleted when no pod uses it any more. */
export class PvcProtectionController extends KeyedLoop {
  readonly #claims: Informer<PersistentVolumeClaim>;
  readonly #pods: Informer<Pod>;

  constructor(context: ControllerContext) {
    super(context, { name: 'persistentvolumeclaim-protection' });
    this.#claims = context.informers.informer(persistentVolumeClaims);
    this.#pods = context.informers.informer(pods, { indexers: claimIndex });
    const { queue } = this;
    const enqueue = (claim: PersistentVolumeClaim): void => {
      if (planFinalizer(claim, wellKnownFinalizers.pvcProtection) !== undefined) queue.add(keyOf(claim));
    };
    this.#claims.addHandlers({ added: enqueue, updated: enqueue });
    const podGone = (pod: Pod): void => {
      for (const key of claimKeysOf(pod)) queue.add(key);
    };
    this.#pods.addHandlers({
      updated: (pod, old) => {
        // Another pod of the same name: the end of the old one was not seen.
        if (pod.metadata.uid !== old.metadata.uid) podGone(old);
        if (isShutDown(pod)) podGone(pod);
      },
      deleted: podGone,
    });
  }

  protected async reconcile(key: string, signal: AbortSignal): Promise<void> {
    const { namespace, name } = splitKey(key);
    const claim = this.#claims.get(namespace, name);
    const step = claim === undefined ? undefined : planFinalizer(claim, wellKnownFinalizers.pvcProtection);
    if (claim === undefined || step === undefined) return;
    if (step === 'remove-if-unused' && (await this.#isUsed(claim, signal))) return;
    const change = step === 'add' ? withFinalizer : withoutFinalizer;
    try {
      await this.context.client.update(persistentVolumeClaims, change(claim, wellKnownFinalizers.pvcProtection), {
        signal,
      });
    } catch (error) {
      if (!isNotFound(error)) throw error;
    }
  }

  /** The cache may lack a pod that is there: that there is none is asked of the server. */
  async #isUsed(claim: PersistentVolumeClaim, signal: AbortSignal): Promise<boolean> {
    const uses = (pod: Pod): boolean => podUsesClaim(pod, claim);
    if (this.#pods.byIndex(BY_CLAIM, keyOf(claim)).some(uses)) return true;
    const namespace = namespaceOf(claim);
    const { items } = await listAll(this.context.client, pods, { namespace, signal });
    return items.some(uses);
  }
}
