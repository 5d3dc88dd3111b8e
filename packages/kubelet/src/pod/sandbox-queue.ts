import type { Clock } from '@naru/component';

/** Each sandbox operation runs several processes, such as CNI plugins, which compete for the same kernel locks. */
const CONCURRENCY_MAX = 8;
/** After this time, an operation gives up its slot, so that hung ones do not block other pods. Their own timeouts bound them. */
const SLOT_MS = 30_000;

/** Runs a bounded number of sandbox operations at once, in the order of their arrival. A pod has at most one waiting. */
export class SandboxQueue {
  readonly #clock: Clock;
  readonly #signal: AbortSignal | undefined;
  readonly #waiting = new Set<() => void>();
  #running = 0;

  /** After `signal` has aborted, operations reject at their turn. */
  constructor({ clock, signal }: { readonly clock: Clock; readonly signal?: AbortSignal }) {
    this.#clock = clock;
    this.#signal = signal;
  }

  /** @returns false, without running the operation, as soon as `cancel` aborts before its turn */
  async run(operation: () => Promise<void>, cancel?: AbortSignal): Promise<boolean> {
    if (cancel?.aborted === true) return false;
    if (this.#running < CONCURRENCY_MAX) this.#running++;
    else if (!(await this.#wait(cancel))) return false;
    using slot = new DisposableStack();
    slot.defer(() => this.#release());
    this.#signal?.throwIfAborted();
    slot.defer(this.#clock.after(SLOT_MS, () => slot.dispose()));
    await operation();
    return true;
  }

  async #wait(cancel: AbortSignal | undefined): Promise<boolean> {
    return await new Promise((resolve) => {
      const leave = (): void => {
        this.#waiting.delete(leave);
        cancel?.removeEventListener('abort', leave);
        resolve(cancel?.aborted !== true);
      };
      this.#waiting.add(leave);
      cancel?.addEventListener('abort', leave);
    });
  }

  /** Passes the slot to the next operation, if any. */
  #release(): void {
    const [next] = this.#waiting;
    if (next === undefined) this.#running--;
    else next();
  }
}
