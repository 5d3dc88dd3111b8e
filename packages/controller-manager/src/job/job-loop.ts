import { isConflict } from '@naru/api';
import type { ReconcileResult } from '@naru/client';
import { backoffMs } from '@naru/component';
import { KeyedLoop } from '../keyed-loop.ts';

/** The backoff after a failed sync, such as on an exceeded quota (upstream's values). */
const retryBackoff = { baseMs: 1000, maxMs: 60_000 } as const;

/** Base class for the Job controller's two queues, which retry with their own backoff. */
export abstract class JobLoop extends KeyedLoop {
  /** Consecutive failed syncs, by key. */
  readonly #failures = new Map<string, number>();

  protected override async reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult | void> {
    const retries = this.#failures.get(key) ?? 0;
    this.#failures.delete(key);
    try {
      return await this.sync(key, signal);
    } catch (err) {
      signal.throwIfAborted();
      this.context.logger[isConflict(err) ? 'debug' : 'warn']({ key, err, retries }, 'reconcile failed');
      this.#failures.set(key, retries + 1);
      return { requeueAfterMs: backoffMs(retries, retryBackoff), requeueKind: 'retry' };
    }
  }

  protected abstract sync(key: string, signal: AbortSignal): Promise<ReconcileResult | void>;
}
