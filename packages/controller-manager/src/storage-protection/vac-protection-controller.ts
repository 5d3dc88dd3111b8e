import {
  persistentVolumeClaims,
  persistentVolumes,
  volumeAttributesClasses,
  wellKnownFinalizers,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type VolumeAttributesClass,
} from '@naru/api';
import { unlessGone } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { attributesClassesOf, planFinalizer, withFinalizer, withoutFinalizer } from './plan.ts';

type User = PersistentVolume | PersistentVolumeClaim;

/** Adds the protection finalizer to VolumeAttributesClasses, and removes it from a terminating one that no PV or PVC uses. */
export class VacProtectionController extends KeyedLoop {
  readonly #classes = this.context.informers.informer(volumeAttributesClasses);
  readonly #volumes = this.context.informers.informer(persistentVolumes);
  readonly #claims = this.context.informers.informer(persistentVolumeClaims);

  constructor(context: ControllerContext) {
    super(context, { name: 'vacprotection' });
    const enqueue = ({ metadata }: VolumeAttributesClass): void => this.queue.add(metadata.name ?? '');
    this.#classes.addHandlers({ added: enqueue, updated: enqueue });
    const release = (user: User): void => {
      for (const name of attributesClassesOf(user)) this.queue.add(name);
    };
    const handlers = { updated: (_user: User, old: User) => release(old), deleted: release };
    this.#volumes.addHandlers(handlers);
    this.#claims.addHandlers(handlers);
  }

  protected async reconcile(name: string, signal: AbortSignal): Promise<void> {
    const { vacProtection } = wellKnownFinalizers;
    const found = this.#classes.get('', name);
    const step = found === undefined ? undefined : planFinalizer(found, vacProtection);
    if (found === undefined || step === undefined) return;
    const uses = (user: User): boolean => attributesClassesOf(user).includes(name);
    if (step === 'remove-if-unused' && (this.#volumes.list().some(uses) || this.#claims.list().some(uses))) return;
    const change = step === 'add' ? withFinalizer : withoutFinalizer;
    await unlessGone(this.context.client.update(volumeAttributesClasses, change(found, vacProtection), { signal }));
  }
}
