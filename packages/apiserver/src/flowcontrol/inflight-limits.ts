import {
  type LimiterMetrics,
  requestKindOf,
  TooManyRequests,
  type LimitedRequest,
  type RequestLimiter,
} from './request-limiter.ts';

interface InflightLimitsOptions {
  readonly maxRequestsInflight: number;
  readonly maxMutatingRequestsInflight: number;
  readonly metrics: LimiterMetrics;
}

/**
 * Enforces `--max-requests-inflight` and `--max-mutating-requests-inflight` when priority and fairness is disabled. Long-running
 * requests are not counted.
 */
export class InflightLimits implements RequestLimiter {
  readonly #options: InflightLimitsOptions;
  readonly #counts = { mutating: 0, readOnly: 0 };

  constructor(options: InflightLimitsOptions) {
    this.#options = options;
  }

  flowOf({ name }: LimitedRequest['user']): readonly [string, string] {
    return ['users', name];
  }

  acquire({ info, user, longRunning }: LimitedRequest): () => void {
    if (longRunning) return () => undefined;
    const { maxRequestsInflight, maxMutatingRequestsInflight, metrics } = this.#options;
    const kind = requestKindOf(info.verb);
    const max = kind === 'readOnly' ? maxRequestsInflight : maxMutatingRequestsInflight;
    // system:masters is never rejected, so that administrators can repair an overloaded cluster.
    if (max > 0 && this.#counts[kind] >= max && !user.groups.includes('system:masters')) throw new TooManyRequests();
    metrics.setInflight(kind, ++this.#counts[kind]);
    let isTaken = true;
    return () => {
      if (!isTaken) return;
      isTaken = false;
      metrics.setInflight(kind, --this.#counts[kind]);
    };
  }
}
