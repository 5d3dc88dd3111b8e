import { Controller, type ControllerOptions, type ReconcileResult } from '@naru/client';
import type { WorkQueue } from '@naru/component';
import type { ControllerContext, ControlLoop } from './controller-context.ts';

/** A sync that reads fewer objects than this never delays the next one. */
const PACED_OBJECTS_MIN = 100;
const PACE_MS_PER_OBJECT = 0.2;
const PACE_MS_MAX = 500;

type QueueOptions = Pick<ControllerOptions, 'name' | 'workers' | 'backoff'>;

/** Base class for controllers that reconcile keys from a work queue. */
export abstract class KeyedLoop implements ControlLoop {
  protected readonly context: ControllerContext;
  /** Disposed after the last sync has ended. */
  protected readonly disposables = new AsyncDisposableStack();
  readonly #controller: Controller;
  readonly #loops: ControlLoop[] = [];
  /** The monotonic time before which `enqueuePaced` starts no sync, by key. */
  readonly #pausedUntilMs = new Map<string, number>();

  constructor(context: ControllerContext, options: QueueOptions) {
    this.context = context;
    this.#controller = this.addQueue(options, async (key, signal) => await this.reconcile(key, signal));
  }

  protected get queue(): WorkQueue<string> {
    return this.#controller.queue;
  }

  /** Adds a loop that starts and stops with this one. */
  protected addLoop<T extends ControlLoop>(loop: T): T {
    this.#loops.push(loop);
    return loop;
  }

  /** Adds a work queue that has its own workers. */
  protected addQueue(
    options: QueueOptions,
    sync: (key: string, signal: AbortSignal) => Promise<ReconcileResult | void>,
  ): Controller {
    const { clock, logger, registry } = this.context;
    const reconcile: ControllerOptions['reconcile'] = async (key, { signal }) => await sync(key, signal);
    return this.addLoop(new Controller({ ...options, clock, logger, registry, reconcile }));
  }

  /** Records that the key's sync has read this many objects. */
  protected pace(key: string, objects: number): void {
    if (objects < PACED_OBJECTS_MIN) return;
    const nowMs = this.context.clock.monotonic();
    for (const [each, untilMs] of this.#pausedUntilMs) if (untilMs <= nowMs) this.#pausedUntilMs.delete(each);
    this.#pausedUntilMs.set(key, nowMs + Math.min(objects * PACE_MS_PER_OBJECT, PACE_MS_MAX));
  }

  /**
   * Enqueues a key after a pause that is proportional to the size of its last sync. A single change is handled at once, and a burst
   * in batches, so that the cost of a change does not grow with the number of objects.
   */
  protected enqueuePaced(key: string): void {
    const leftMs = (this.#pausedUntilMs.get(key) ?? -Infinity) - this.context.clock.monotonic();
    if (leftMs > 0) this.queue.addAfter(key, leftMs, 'retry');
    else this.queue.add(key);
  }

  start(signal: AbortSignal): void {
    for (const loop of this.#loops) loop.start(signal);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#loops.map(async (loop) => await loop[Symbol.asyncDispose]()));
    await this.disposables.disposeAsync();
  }

  /** Level-based: the triggering event is not passed. If the promise rejects, the key is requeued with backoff. */
  protected abstract reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult | void>;
}
