import {
  keyOf,
  namespaceOf,
  persistentVolumeClaims,
  pods,
  splitKey,
  wellKnownFinalizers,
  type PersistentVolumeClaim,
  type Pod,
} from '@naru/api';
import { listAll, unlessGone, type Informer } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { BY_CLAIM, claimIndex, claimKeysOf } from '../persistentvolume/claim-index.ts';
import { isShutDown, planFinalizer, podUsesClaim, withFinalizer, withoutFinalizer } from './plan.ts';

/** Adds the protection finalizer to PVCs, and removes it from a terminating PVC once no pod uses it. */
export class PvcProtectionController extends KeyedLoop {
  readonly #claims: Informer<PersistentVolumeClaim>;
  readonly #pods: Informer<Pod>;

  constructor(context: ControllerContext) {
    super(context, { name: 'pvcprotection' });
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
        // The pod was recreated under the same name, and the watch missed the deletion.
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
    await unlessGone(
      this.context.client.update(persistentVolumeClaims, change(claim, wellKnownFinalizers.pvcProtection), {
        signal,
      }),
    );
  }

  /** Whether any pod uses the PVC. A negative answer from the cache is confirmed with a live list, as the cache may be stale. */
  async #isUsed(claim: PersistentVolumeClaim, signal: AbortSignal): Promise<boolean> {
    const uses = (pod: Pod): boolean => podUsesClaim(pod, claim);
    if (this.#pods.byIndex(BY_CLAIM, keyOf(claim)).some(uses)) return true;
    const namespace = namespaceOf(claim);
    const { items } = await listAll(this.context.client, pods, { namespace, signal });
    return items.some(uses);
  }
}
