import { Counter, Histogram, type Registry } from 'prom-client';

const DURATION_BUCKETS = [0.005, 0.025, 0.1, 0.25, 0.5, 1, 2, 4, 8, 15, 30, 60];
const SIZE_BUCKETS = [64, 256, 512, 1024, 4096, 16_384, 65_536, 262_144, 1_048_576, 4_194_304, 16_777_216];

/** A request to an API server that has ended, or a watch that has got its response headers. */
export interface RestRequest {
  /** The server's HOST:PORT. */
  readonly host: string;
  readonly method: string;
  /** Undefined if there was no response. */
  readonly statusCode: number | undefined;
  /** Undefined for a watch, which upstream only counts. */
  readonly cost:
    | {
        readonly seconds: number;
        readonly requestBytes: number;
        /** Undefined if no response was read completely. */
        readonly responseBytes: number | undefined;
      }
    | undefined;
}

/** The `rest_client_*` metrics, as in client-go. The clients of one component share an instance. */
export class RestClientMetrics {
  readonly #requests: Counter<'code' | 'host' | 'method'>;
  readonly #duration: Histogram<'host' | 'verb'>;
  readonly #requestSize: Histogram<'host' | 'verb'>;
  readonly #responseSize: Histogram<'host' | 'verb'>;

  constructor(registry: Registry) {
    const registers = [registry];
    this.#requests = new Counter({
      name: 'rest_client_requests_total',
      help: 'Requests to API servers, by status code, server and method. The code is <error> if there was no response.',
      labelNames: ['code', 'host', 'method'],
      registers,
    });
    const histogram = (name: string, help: string, buckets: number[]): Histogram<'host' | 'verb'> =>
      new Histogram({ name, help, buckets, labelNames: ['host', 'verb'], registers });
    this.#duration = histogram('rest_client_request_duration_seconds', 'Latency of API requests.', DURATION_BUCKETS);
    this.#requestSize = histogram('rest_client_request_size_bytes', 'Size of API request bodies.', SIZE_BUCKETS);
    this.#responseSize = histogram('rest_client_response_size_bytes', 'Size of API response bodies.', SIZE_BUCKETS);
  }

  record({ host, method, statusCode, cost }: RestRequest): void {
    this.#requests.inc({ code: statusCode ?? '<error>', host, method });
    if (cost === undefined) return;
    const labels = { host, verb: method };
    this.#duration.observe(labels, cost.seconds);
    this.#requestSize.observe(labels, cost.requestBytes);
    if (cost.responseBytes !== undefined) this.#responseSize.observe(labels, cost.responseBytes);
  }
}
