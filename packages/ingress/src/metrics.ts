import { Counter, Histogram, type Registry } from 'prom-client';

export class IngressMetrics {
  readonly #requests: Counter;
  readonly #duration: Histogram;

  constructor(registry: Registry) {
    const registers = [registry];
    this.#requests = new Counter({
      name: 'naru_ingress_requests_total',
      help: 'Number of requests, by Ingress (empty if no rule matched) and status code (499 if the response was aborted).',
      labelNames: ['ingress', 'status'],
      registers,
    });
    this.#duration = new Histogram({
      name: 'naru_ingress_request_duration_seconds',
      help: 'Time from receiving the request headers to the end of the response, in seconds.',
      buckets: [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10],
      registers,
    });
  }

  observe(labels: { readonly ingress: string; readonly status: number }, seconds: number): void {
    this.#requests.inc(labels);
    this.#duration.observe(seconds);
  }
}
