import {
  findCondition,
  formatTime,
  keyOf,
  namespaceOf,
  persistentVolumeClaims,
  pods,
  setCondition,
  wellKnownFinalizers,
  type PersistentVolumeClaim,
  type Pod,
} from '@naru/api';
import { getByKey, listAll, unlessGone } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { BY_CLAIM, claimIndex, claimKeysOf } from '../persistentvolume/claim-index.ts';
import { isPodTerminated } from '../pod/plan/pod-state.ts';
import { updateStatus } from '../writes.ts';
import { isShutDown, planFinalizer, podUsesClaim, unusedCondition, withFinalizer, withoutFinalizer } from './plan.ts';

/** Tracks which PVCs are in use: it maintains their `Unused` condition, and the finalizer that keeps a used PVC from being deleted. */
export class PvcProtectionController extends KeyedLoop {
  readonly #claims = this.context.informers.informer(persistentVolumeClaims);
  readonly #pods = this.context.informers.informer(pods, { indexers: claimIndex });

  constructor(context: ControllerContext) {
    super(context, { name: 'pvcprotection' });
    const { queue } = this;
    const enqueue = (claim: PersistentVolumeClaim): void => queue.add(keyOf(claim));
    this.#claims.addHandlers({ added: enqueue, updated: enqueue });
    const podChanged = (pod: Pod): void => {
      for (const key of claimKeysOf(pod)) queue.add(key);
    };
    this.#pods.addHandlers({
      added: podChanged,
      updated: (pod, old) => {
        // The pod was recreated under the same name, and the watch missed the deletion.
        if (pod.metadata.uid !== old.metadata.uid) podChanged(old);
        if (isShutDown(pod) || isPodTerminated(pod) !== isPodTerminated(old)) podChanged(pod);
      },
      deleted: podChanged,
    });
  }

  protected async reconcile(key: string, signal: AbortSignal): Promise<void> {
    const claim = getByKey(this.#claims, key);
    if (claim === undefined) return;
    const step = planFinalizer(claim, wellKnownFinalizers.pvcProtection);
    if (step === undefined) return await this.#reportUse(claim, signal);
    if (step === 'remove-if-unused' && (await this.#isUsed(claim, signal))) return;
    const change = step === 'add' ? withFinalizer : withoutFinalizer;
    await unlessGone(
      this.context.client.update(persistentVolumeClaims, change(claim, wellKnownFinalizers.pvcProtection), {
        signal,
      }),
    );
  }

  async #reportUse(claim: PersistentVolumeClaim, signal: AbortSignal): Promise<void> {
    const { client, clock } = this.context;
    const condition = unusedCondition(claim, this.#pods.byIndex(BY_CLAIM, keyOf(claim)));
    if (condition === undefined || findCondition(claim.status?.conditions, 'Unused')?.status === condition.status)
      return;
    const conditions = [...setCondition(claim.status?.conditions, condition, formatTime(clock.now()))];
    await updateStatus(client, persistentVolumeClaims, { ...claim, status: { ...claim.status, conditions } }, signal);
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
