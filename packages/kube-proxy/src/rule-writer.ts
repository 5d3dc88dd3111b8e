import { backoffMs, type Clock, type Logger } from '@naru/component';
import type { ProxyMetrics } from './metrics.ts';
import { deleteConntrackEntries } from './conntrack.ts';
import type { StaleFlows } from './plan/stale-flows.ts';

const RETRY = { baseMs: 250, maxMs: 30_000 } as const;

interface RuleWriterOptions {
  /** Gives the kernel what is due, all of it or nothing. */
  readonly write: () => Promise<void>;
  /** Called after a failure: nobody knows what the kernel has, so the next time it gets everything. */
  readonly reset: () => void;
  readonly metrics: ProxyMetrics;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Carries changes of rules out, one after the other and again until they have worked. */
export class RuleWriter implements AsyncDisposable {
  readonly #options: RuleWriterOptions;
  readonly #stop = new AbortController();
  #flows: StaleFlows[] = [];
  #running: Promise<void> | undefined;
  #isDue = false;
  #failures = 0;

  constructor(options: RuleWriterOptions) {
    this.#options = options;
  }

  get isStopped(): boolean {
    return this.#stop.signal.aborted;
  }

  /** Flows that the kernel is to forget once the rules have changed: until then, clients would be led to the same place again. */
  queueStaleFlows(flows: readonly StaleFlows[]): void {
    this.#flows.push(...flows);
  }

  /** Resolves when the kernel has all that was wanted when it was called. */
  async commit(): Promise<void> {
    this.#isDue = true;
    // What runs now may have begun before the change: it goes on with what is due.
    this.#running ??= this.#run();
    await this.#running;
  }

  /** Leaves the rules as they are: traffic goes on while this process is replaced. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { write, reset, clock, logger, metrics } = this.#options;
    const { signal } = this.#stop;
    while (this.#isDue && !signal.aborted) {
      this.#isDue = false;
      const flows = this.#flows;
      this.#flows = [];
      try {
        await write();
        this.#failures = 0;
        await deleteConntrackEntries(flows, logger);
      } catch (error) {
        metrics.syncFailures.inc();
        logger.warn({ err: error }, 'failed to sync rules, retrying with a full sync');
        reset();
        this.#flows.unshift(...flows);
        this.#isDue = true;
        await clock.sleep(backoffMs(this.#failures++, RETRY), { signal }).catch(() => undefined);
      }
    }
    this.#running = undefined;
  }
}
