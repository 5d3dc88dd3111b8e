import { persistentVolumes, wellKnownFinalizers, type PersistentVolume, type Stored } from '@naru/api';
import { unlessGone } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { isVolumeBound, planFinalizer, withFinalizer, withoutFinalizer } from './plan.ts';

/** Adds the protection finalizer to PVs, and removes it from a terminating PV once it is not bound. */
export class PvProtectionController extends KeyedLoop {
  readonly #volumes = this.context.informers.informer(persistentVolumes);

  constructor(context: ControllerContext) {
    super(context, { name: 'pvprotection' });
    const enqueue = (volume: Stored<PersistentVolume>): void => {
      if (planFinalizer(volume, wellKnownFinalizers.pvProtection) !== undefined) this.queue.add(volume.metadata.name);
    };
    this.#volumes.addHandlers({ added: enqueue, updated: enqueue });
  }

  protected async reconcile(name: string, signal: AbortSignal): Promise<void> {
    const volume = this.#volumes.get('', name);
    const step = volume === undefined ? undefined : planFinalizer(volume, wellKnownFinalizers.pvProtection);
    if (volume === undefined || step === undefined) return;
    if (step === 'remove-if-unused' && isVolumeBound(volume)) return;
    const change = step === 'add' ? withFinalizer : withoutFinalizer;
    await unlessGone(
      this.context.client.update(persistentVolumes, change(volume, wellKnownFinalizers.pvProtection), { signal }),
    );
  }
}
