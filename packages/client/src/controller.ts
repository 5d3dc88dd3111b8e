import { isConflict } from '@naru/api';
import {
  systemClock,
  WorkQueue,
  WorkQueueMetrics,
  type Clock,
  type Logger,
  type Registry,
  type TimerKind,
} from '@naru/component';

/** The result of a reconcile. `requeueAfterMs` schedules another one, for work that depends on time. */
export interface ReconcileResult {
  readonly requeueAfterMs?: number | undefined;
  /** Set it to `periodic` if the requeues can go on for ever in an idle cluster, and only a change to an object gives them work. */
  readonly requeueKind?: TimerKind | undefined;
}

export interface ControllerOptions {
  /** Also the `name` label of the queue's metrics. */
  readonly name: string;
  /** The number of keys reconciled concurrently; default 1. */
  readonly workers?: number;
  /**
   * Moves the actual state toward the desired state of the key's object. It is level-based: it reads the current state and is not
   * given the triggering event. If it rejects, the key is requeued with exponential backoff.
   */
  reconcile(key: string, context: { readonly signal: AbortSignal }): Promise<ReconcileResult | void>;
  /** The first and the longest delay before the retry of a failed key. Default: the work queue's. */
  readonly backoff?: { readonly baseDelayMs: number; readonly maxDelayMs: number };
  readonly logger: Logger;
  readonly clock?: Clock;
  /** Receives the `workqueue_*` metrics. */
  readonly registry?: Registry | undefined;
}

/** Runs a reconcile function over a queue of keys. */
export class Controller implements AsyncDisposable {
  readonly queue: WorkQueue<string>;
  readonly #options: ControllerOptions;
  readonly #stop = new AbortController();
  #workers: Promise<unknown> | undefined;

  constructor(options: ControllerOptions) {
    this.#options = options;
    const { name, registry, backoff, clock = systemClock } = options;
    this.queue = new WorkQueue<string>({
      ...backoff,
      clock,
      metrics: registry && new WorkQueueMetrics({ registry, name, clock }),
    });
  }

  get name(): string {
    return this.#options.name;
  }

  /** Starts the workers and returns immediately. They stop when the signal aborts or on disposal. */
  start(signal: AbortSignal): void {
    const stop = AbortSignal.any([signal, this.#stop.signal]);
    const { workers = 1, logger } = this.#options;
    this.#workers = this.queue.run(
      {
        workers,
        reconcile: async (key) => await this.#options.reconcile(key, { signal: stop }),
        failed: (key, err) => {
          // A conflict means that the cache is stale, which is routine and resolved by the retry.
          logger[isConflict(err) ? 'debug' : 'warn'](
            { key, err, retries: this.queue.numRequeues(key) },
            'reconcile failed',
          );
        },
      },
      stop,
    );
  }

  /** Stops the workers and waits for the reconciles in progress. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error(`${this.name} is disposed`));
    this.queue.shutDown();
    await this.#workers;
  }
}
