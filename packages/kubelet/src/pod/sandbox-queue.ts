import type { Clock } from '@naru/component';
import { OperationQueue } from '../operation-queue.ts';

/** Each sandbox operation runs several processes, such as CNI plugins, which compete for the same kernel locks. */
const CONCURRENCY_MAX = 8;
/** Operations that take longer are bounded by their own timeouts. */
const SLOT_MS = 30_000;

/** The queue of sandbox operations. A pod has at most one waiting. */
export class SandboxQueue extends OperationQueue {
  constructor(options: { readonly clock: Clock; readonly signal?: AbortSignal }) {
    super({ ...options, concurrency: CONCURRENCY_MAX, slotMs: SLOT_MS });
  }
}
