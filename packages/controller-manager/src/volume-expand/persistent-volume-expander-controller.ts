import { keyOf, persistentVolumeClaims, storageOf, type PersistentVolumeClaim } from '@naru/api';
import { getByKey } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';

/** Records an ExternalExpanding event on PVCs that request more storage. The resize itself is left to the provisioner. */
export class PersistentVolumeExpanderController extends KeyedLoop {
  readonly #claims = this.context.informers.informer(persistentVolumeClaims);
  readonly #recorder = this.context.recorder('volume_expand');

  constructor(context: ControllerContext) {
    super(context, { name: 'volume_expand' });
    this.#claims.addHandlers({
      updated: (claim, old) => {
        if (requestOf(claim).compare(requestOf(old)) > 0) this.queue.add(keyOf(claim));
      },
    });
  }

  protected async reconcile(key: string): Promise<void> {
    const claim = getByKey(this.#claims, key);
    if (claim?.status?.phase !== 'Bound') return;
    if (requestOf(claim).compare(storageOf(claim.status.capacity)) <= 0) return;
    const message = 'waiting for an external controller to expand this PVC';
    this.#recorder.event(claim, { type: 'Normal', reason: 'ExternalExpanding', message });
  }
}

const requestOf = ({ spec }: PersistentVolumeClaim) => storageOf(spec?.resources?.requests);
