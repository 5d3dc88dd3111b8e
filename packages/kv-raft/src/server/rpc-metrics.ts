import {
  PlainHistogram,
  registerPlainHistograms,
  registerPlainValues,
  type Clock,
  type Registry,
} from '@naru/component';
import { grpcCodes, type GrpcCodeName } from '@naru/etcd';

/** The default buckets of Prometheus clients, as in etcd. */
const BUCKETS = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];

const streamTypes: ReadonlyMap<string, string> = new Map([
  ['/etcdserverpb.Watch/Watch', 'bidi_stream'],
  ['/etcdserverpb.Lease/LeaseKeepAlive', 'bidi_stream'],
  ['/etcdserverpb.Maintenance/Snapshot', 'server_stream'],
  ['/grpc.health.v1.Health/Watch', 'server_stream'],
]);

/** Records the status of a call. Only the first status counts. */
export type EndRpc = (code: GrpcCodeName) => void;

interface MethodStats {
  readonly labels: Readonly<Record<string, string>>;
  started: number;
  readonly handled: Map<string, number>;
  readonly durations: PlainHistogram;
}

/** The metrics of client calls. As in etcd, a request to the JSON gateway counts as a call of its gRPC method. */
export class RpcMetrics {
  /** The sizes of messages, as protobuf or as JSON. */
  readonly bytes = { received: 0, sent: 0 };
  readonly #methods = new Map<string, MethodStats>();
  readonly #clock: Clock | undefined;

  /** Latency is measured only with a clock. */
  constructor(registry: Registry, clock: Clock | undefined) {
    this.#clock = clock;
    const methods = (): MethodStats[] => [...this.#methods.values()];
    const type = 'counter';
    registerPlainValues(registry, { name: 'grpc_server_started_total', type, help: 'Calls that have started.' }, () =>
      methods().map(({ labels, started }) => [labels, started]),
    );
    // Each code starts at 0, because a rate misses the increase with which a series appears.
    registerPlainValues(registry, { name: 'grpc_server_handled_total', type, help: 'Calls that have ended.' }, () =>
      methods().flatMap(({ labels, handled }) =>
        Object.keys(grpcCodes).map((code) => [{ grpc_code: code, ...labels }, handled.get(code) ?? 0] as const),
      ),
    );
    for (const direction of ['received', 'sent'] as const) {
      const name = `etcd_network_client_grpc_${direction}_bytes_total`;
      registerPlainValues(registry, { name, type, help: `Bytes ${direction} in client calls.` }, () => [
        [{}, this.bytes[direction]],
      ]);
    }
    if (clock !== undefined)
      registerPlainHistograms(registry, { name: 'grpc_server_handling_seconds', help: 'Duration of calls.' }, () =>
        methods().map(({ labels, durations }) => [labels, durations]),
      );
    for (const path of streamTypes.keys()) this.#statsOf(path);
  }

  /** `path` must be that of a known method, which bounds the number of series. */
  start(path: string): EndRpc {
    const stats = this.#statsOf(path);
    const startMs = this.#clock?.monotonic() ?? 0;
    stats.started++;
    let hasEnded = false;
    return (code) => {
      if (hasEnded) return;
      hasEnded = true;
      stats.handled.set(code, (stats.handled.get(code) ?? 0) + 1);
      if (this.#clock !== undefined) stats.durations.observe((this.#clock.monotonic() - startMs) / 1000);
    };
  }

  /** Counts a JSON message for a client, and returns it. */
  sending<T extends string | Buffer>(text: T): T {
    this.bytes.sent += Buffer.byteLength(text);
    return text;
  }

  #statsOf(path: string): MethodStats {
    let stats = this.#methods.get(path);
    if (stats === undefined) {
      const [, service = '', method = ''] = path.split('/');
      const labels = { grpc_method: method, grpc_service: service, grpc_type: streamTypes.get(path) ?? 'unary' };
      stats = { labels, started: 0, handled: new Map(), durations: new PlainHistogram(BUCKETS) };
      this.#methods.set(path, stats);
    }
    return stats;
  }
}
