/** How the server keeps itself from more requests than it can work on: by priority and fairness, or by plain limits. */
import type { Clock, Logger } from '@naru/component';
import type { ObjectObserver } from '../cache/object-observer.ts';
import type { ResourceStack } from '../registry/resource-stack.ts';
import { InflightLimits } from './inflight-limits.ts';
import type { RequestInfo } from '../request/request-info.ts';
import type { LimiterMetrics, RequestLimiter } from './request-limiter.ts';
import { BootstrapConfiguration } from './bootstrap-configuration.ts';
import { PriorityAndFairness } from './priority-and-fairness.ts';

/** Share of the request timeout that may be spent queued, as upstream: a quarter. */
const QUEUE_WAIT_DIVISOR = 4;

interface FlowControlOptions {
  readonly config: {
    readonly priorityAndFairness: boolean;
    readonly maxRequestsInflight: number;
    readonly maxMutatingRequestsInflight: number;
    readonly requestTimeoutMs: number;
  };
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: LimiterMetrics;
  readonly stack: () => ResourceStack;
  readonly countOf: (info: RequestInfo) => number | undefined;
}

export class FlowControl {
  readonly limiter: RequestLimiter;
  readonly observers: readonly ObjectObserver[];
  readonly #configuration: BootstrapConfiguration;
  readonly #fairness: PriorityAndFairness | undefined;

  constructor(options: FlowControlOptions) {
    const { config, clock, metrics, countOf } = options;
    const { maxRequestsInflight, maxMutatingRequestsInflight } = config;
    this.#configuration = new BootstrapConfiguration(options);
    if (config.priorityAndFairness) {
      this.#fairness = new PriorityAndFairness({
        serverLimit: maxRequestsInflight + maxMutatingRequestsInflight,
        requestWaitLimitMs: config.requestTimeoutMs / QUEUE_WAIT_DIVISOR,
        clock,
        metrics,
        countOf,
      });
      this.limiter = this.#fairness;
      this.observers = [this.#fairness, this.#configuration];
    } else {
      this.limiter = new InflightLimits({ maxRequestsInflight, maxMutatingRequestsInflight, metrics });
      this.observers = [this.#configuration];
    }
  }

  /** Creates the objects that every cluster has. */
  async bootstrap(): Promise<void> {
    await this.#configuration.reconcile();
  }

  /** Ends when the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    await Promise.all([this.#configuration.run(signal), this.#fairness?.run(signal)]);
  }
}
