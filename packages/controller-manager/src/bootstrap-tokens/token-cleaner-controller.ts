import { keyOf, secrets, secretTypes, type Secret } from '@naru/api';
import { getByKey, type ReconcileResult } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { deleteIfUnchanged } from '../writes.ts';
import { tokenOf } from './plan.ts';

/** Deletes bootstrap tokens that have expired. */
export class TokenCleanerController extends KeyedLoop {
  readonly #secrets = this.context.informers.informer(secrets, { fieldSelector: `type=${secretTypes.bootstrapToken}` });

  constructor(context: ControllerContext) {
    super(context, { name: 'token_cleaner' });
    const enqueue = (secret: Secret): void => {
      if (tokenOf(secret) !== undefined) this.queue.add(keyOf(secret));
    };
    this.#secrets.addHandlers({ added: enqueue, updated: enqueue });
  }

  protected async reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult> {
    const { client, clock } = this.context;
    const secret = getByKey(this.#secrets, key);
    const token = secret === undefined ? undefined : tokenOf(secret);
    if (secret === undefined || token === undefined || Number.isNaN(token.expirationMs)) return {};
    const leftMs = token.expirationMs - clock.now();
    if (leftMs > 0) return { requeueAfterMs: leftMs };
    await deleteIfUnchanged(client, secrets, secret, signal);
    return {};
  }
}
