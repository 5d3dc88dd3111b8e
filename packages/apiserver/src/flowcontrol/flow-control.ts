/** Overload protection by API Priority and Fairness or, if that is disabled, by the max-in-flight limits. */
import type { Clock, Logger } from '@naru/component';
import type { ObjectObserver } from '../cache/object-observer.ts';
import type { ResourceStack } from '../registry/resource-stack.ts';
import { InflightLimits } from './inflight-limits.ts';
import type { RequestInfo } from '../request/request-info.ts';
import type { LimiterMetrics, RequestLimiter } from './request-limiter.ts';
import { BootstrapConfiguration } from './bootstrap-configuration.ts';
import { PriorityAndFairness } from './priority-and-fairness.ts';
import type { ResourceSize } from './queuing/work-estimate.ts';

/** A request may be queued for a quarter of the request timeout, as upstream. */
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
  readonly sizeOf: (info: RequestInfo) => ResourceSize | undefined;
}

export class FlowControl {
  readonly limiter: RequestLimiter;
  readonly observers: readonly ObjectObserver[];
  readonly #configuration: BootstrapConfiguration;
  readonly #fairness: PriorityAndFairness | undefined;

  constructor(options: FlowControlOptions) {
    const { config, clock, metrics, sizeOf } = options;
    const { maxRequestsInflight, maxMutatingRequestsInflight } = config;
    this.#configuration = new BootstrapConfiguration(options);
    if (config.priorityAndFairness) {
      this.#fairness = new PriorityAndFairness({
        serverLimit: maxRequestsInflight + maxMutatingRequestsInflight,
        requestWaitLimitMs: config.requestTimeoutMs / QUEUE_WAIT_DIVISOR,
        clock,
        metrics,
        sizeOf,
      });
      this.limiter = this.#fairness;
      this.observers = [this.#fairness, this.#configuration];
    } else {
      this.limiter = new InflightLimits({ maxRequestsInflight, maxMutatingRequestsInflight, metrics });
      this.observers = [this.#configuration];
    }
  }

  /** Undefined for an unknown path, and without priority and fairness. */
  dump(path: string, query: URLSearchParams): string | undefined {
    return this.#fairness?.dump(path, query);
  }

  /** Creates the default FlowSchemas and PriorityLevelConfigurations. */
  async bootstrap(): Promise<void> {
    await this.#configuration.reconcile();
  }

  /** Runs configuration reconciliation and seat borrowing until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    await Promise.all([this.#configuration.run(signal), this.#fairness?.run(signal)]);
  }
}
