import { setTimeout as delay } from 'node:timers/promises';
import { messageOf, TurnBarrier, type Connect } from '@naru/component';
import * as etcd from '@naru/etcd';
import { EtcdError, isEtcdError, type EtcdErrorCode } from '@naru/etcd';
import type {
  CompactionRequest,
  CompactionResponse,
  DeleteRangeRequest,
  DeleteRangeResponse,
  LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseKeepAliveResponse,
  LeaseLeasesResponse,
  LeaseRevokeResponse,
  LeaseTimeToLiveResponse,
  MemberListResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  StatusResponse,
  TxnRequest,
  TxnResponse,
  WatchCreateRequest,
} from '@naru/etcd';
import type { EtcdTls } from './check-endpoint.ts';
import { clusterIdOf, Endpoints, STATUS_PATH, type Endpoint, type MemberState } from './endpoints.ts';
import { post, type PostResponse } from './post.ts';
import { withResponseLimit } from './response-limit.ts';
import { TXN_PATH, TxnBatcher } from './txn-batcher.ts';
import { WatchStream } from './watch-stream.ts';
import { errorOf, isNotConnected } from './wire-error.ts';

export interface EtcdClientOptions {
  /** The members' client URLs, such as `https://127.0.0.1:2379`. */
  readonly endpoints: readonly string[];
  readonly tls?: EtcdTls | undefined;
  /** The cluster ID of the only store to use. Default: the first store that responds, until a restore replaces it. */
  readonly clusterId?: bigint | undefined;
  /** Opens connections to a store in this thread: plain HTTP, without request timeouts. Default: TCP to the endpoints. */
  readonly connect?: Connect | undefined;
  /** Maximum connections per endpoint for unary requests. Each watch stream has its own connection. Default 64. */
  readonly connectionsMax?: number | undefined;
  /** Response timeout for each attempt of a request. Default 10 s, which exceeds the server's own 7 s timeout. */
  readonly requestTimeoutMs?: number | undefined;
  /** How long a call keeps trying while no endpoint can be reached, as during a restart of the only member. Default 0. */
  readonly waitForReadyMs?: number | undefined;
  /** The random source for choosing the initial endpoint. Default Math.random. */
  readonly random?: (() => number) | undefined;
}

export interface CallOptions {
  readonly signal?: AbortSignal | undefined;
  /** Aborts a response whose body is larger; see `isResponseTooLarge`. Default: 500 MiB for a multi-key range, otherwise none. */
  readonly responseBytesMax?: number | undefined;
}

export interface WatchOptions extends Pick<CallOptions, 'signal'> {
  /** An idle stream sends a progress request after this time, and fails after twice this time. Default 10 s. */
  readonly keepAliveMs?: number | undefined;
}

export interface MemberCount {
  readonly members: number;
  /** Number of members that do not respond. Once a majority has responded and has a leader, the others are not awaited. */
  readonly down: number;
  /** Whether any member reports a leader. */
  readonly hasLeader: boolean;
}

/** Decides how a lost response is handled: a read is retried on the next endpoint, and a write fails with `unknownFate`. */
type Effect = 'read' | 'write';

const CONNECTIONS_MAX = 64;
const REQUEST_TIMEOUT_MS = 10_000;
/** The pause between rounds over endpoints that cannot be reached. */
const RECONNECT_PAUSE_MS = 100;
/** A response is parsed as one string, and V8's longest is just under 512 MiB. */
const RANGE_RESPONSE_BYTES_MAX = 500 * 1024 * 1024;

/** Errors after which a write may or may not have been applied. */
const fateUnknown: ReadonlySet<EtcdErrorCode> = new Set([
  'timeout',
  'timeoutDueToLeaderFail',
  'timeoutDueToConnectionLost',
  'leaderChanged',
  'stopped',
]);

/**
 * An etcd v3 client for the JSON gateway. Calls reject with an EtcdError or the signal's reason. If a connection cannot be
 * established, any call fails over to the next endpoint. If a response is lost, only reads do: a write rejects with code
 * `unknownFate` and is never resent.
 */
export class EtcdClient implements AsyncDisposable {
  readonly #endpoints: Endpoints;
  readonly #requestTimeoutMs: number;
  readonly #waitForReadyMs: number;
  #isDisposed = false;
  readonly #barrier = new TurnBarrier();
  readonly #batchers = new WeakMap<Endpoint, TxnBatcher>();
  readonly #watches = new Set<WatchStream>();

  constructor(options: EtcdClientOptions) {
    this.#requestTimeoutMs = options.requestTimeoutMs ?? REQUEST_TIMEOUT_MS;
    this.#waitForReadyMs = options.waitForReadyMs ?? 0;
    this.#endpoints = new Endpoints(
      {
        urls: options.endpoints,
        tls: options.tls,
        connect: options.connect,
        connectionsMax: options.connectionsMax ?? CONNECTIONS_MAX,
        clusterId: options.clusterId,
      },
      options.random ?? Math.random,
    );
  }

  /** The current client URLs. */
  get endpoints(): readonly string[] {
    return this.#endpoints.urls;
  }

  /** Replaces the client URLs. With `prefersFirst`, the client returns to the first one whenever that can serve. */
  setEndpoints(urls: readonly string[], { prefersFirst = false }: { readonly prefersFirst?: boolean } = {}): void {
    this.#endpoints.replace(urls, { prefersFirst });
  }

  async range(request: RangeRequest, options: CallOptions = {}): Promise<RangeResponse> {
    const { responseBytesMax = request.rangeEnd === undefined ? undefined : RANGE_RESPONSE_BYTES_MAX } = options;
    const body = etcd.encodeRangeRequest(request);
    const response = await this.#call('/v3/kv/range', body, 'read', { ...options, responseBytesMax });
    return etcd.decodeRangeResponse(response);
  }

  async put(request: PutRequest, options: CallOptions = {}): Promise<PutResponse> {
    const response = await this.#call('/v3/kv/put', etcd.encodePutRequest(request), 'write', options);
    return etcd.decodePutResponse(response);
  }

  async deleteRange(request: DeleteRangeRequest, options: CallOptions = {}): Promise<DeleteRangeResponse> {
    const body = etcd.encodeDeleteRangeRequest(request);
    return etcd.decodeDeleteRangeResponse(await this.#call('/v3/kv/deleterange', body, 'write', options));
  }

  /** On kv-raft, concurrent transactions share a request, unless they have a signal or a response limit. */
  async txn(request: TxnRequest, options: CallOptions = {}): Promise<TxnResponse> {
    const response = await this.#call(TXN_PATH, etcd.encodeTxnRequest(request), 'write', options);
    return etcd.decodeTxnResponse(response);
  }

  async compact(request: CompactionRequest, options: CallOptions = {}): Promise<CompactionResponse> {
    const body = etcd.encodeCompactionRequest(request);
    return etcd.decodeHeaderResponse(await this.#call('/v3/kv/compaction', body, 'write', options));
  }

  /**
   * Opens a stream with one watch. Iterate over it for the responses; the first has `created` set. The iteration ends normally
   * only when `signal` aborts or the stream is disposed of. A lost connection throws `unavailable`, and the caller should watch
   * again from the last seen revision plus one.
   */
  watch(request: WatchCreateRequest, options: WatchOptions = {}): WatchStream {
    const stream = new WatchStream(this.#endpoints, request, {
      ...options,
      onClosed: (closed) => this.#watches.delete(closed),
    });
    this.#watches.add(stream);
    return stream;
  }

  async leaseGrant(request: LeaseGrantRequest, options: CallOptions = {}): Promise<LeaseGrantResponse> {
    const body = etcd.encodeLeaseGrantRequest(request);
    return etcd.decodeLeaseGrantResponse(await this.#call('/v3/lease/grant', body, 'write', options));
  }

  async leaseRevoke(id: bigint, options: CallOptions = {}): Promise<LeaseRevokeResponse> {
    const body = etcd.encodeLeaseRequest({ id });
    return etcd.decodeHeaderResponse(await this.#call('/v3/lease/revoke', body, 'write', options));
  }

  /** Renews the lease once. A `ttl` of 0 in the response means that the lease does not exist. */
  async leaseKeepAlive(id: bigint, options: CallOptions = {}): Promise<LeaseKeepAliveResponse> {
    const response = await this.#call('/v3/lease/keepalive', etcd.encodeLeaseRequest({ id }), 'read', options);
    return etcd.decodeLeaseKeepAliveResponse(response);
  }

  async leaseTimeToLive(
    request: { readonly id: bigint; readonly keys?: boolean },
    options: CallOptions = {},
  ): Promise<LeaseTimeToLiveResponse> {
    const body = etcd.encodeLeaseRequest(request);
    return etcd.decodeLeaseTimeToLiveResponse(await this.#call('/v3/lease/timetolive', body, 'read', options));
  }

  async leaseLeases(options: CallOptions = {}): Promise<LeaseLeasesResponse> {
    return etcd.decodeLeaseLeasesResponse(await this.#call('/v3/lease/leases', '{}', 'read', options));
  }

  /** Returns the status of the first member that responds. */
  async status(options: CallOptions = {}): Promise<StatusResponse> {
    return etcd.decodeStatusResponse(await this.#call(STATUS_PATH, '{}', 'read', options));
  }

  async memberList(options: CallOptions = {}): Promise<MemberListResponse> {
    return etcd.decodeMemberListResponse(await this.#call('/v3/cluster/member/list', '{}', 'read', options));
  }

  /** Probes all members, each over a new connection; never rejects. */
  async countMembers(): Promise<MemberCount> {
    const probes = this.#endpoints.states();
    const states: MemberState[] = [];
    return await new Promise((resolve) => {
      const add = (state: MemberState): void => {
        states.push(state);
        const members = probes.length;
        const down = states.filter((each) => each === 'unreachable').length;
        const hasLeader = states.includes('serving') || states.includes('learner');
        if (states.length === members || (hasLeader && states.length - down > members / 2))
          resolve({ members, down, hasLeader });
      };
      for (const probe of probes) void probe.then(add);
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isDisposed = true;
    for (const watch of this.#watches) watch.close();
    await this.#endpoints[Symbol.asyncDispose]();
  }

  async #call(path: string, body: string, effect: Effect, options: CallOptions): Promise<unknown> {
    const deadlineMs = performance.now() + this.#waitForReadyMs;
    for (;;) {
      try {
        return await this.#tryEach(path, body, effect, options);
      } catch (error) {
        // A write fails with these codes only if no member has received it.
        const isAway = isEtcdError(error, 'unavailable') || isEtcdError(error, 'stopped');
        if (!isAway || this.#isDisposed || performance.now() >= deadlineMs) throw error;
        await delay(RECONNECT_PAUSE_MS);
      }
    }
  }

  async #tryEach(path: string, body: string, effect: Effect, options: CallOptions): Promise<unknown> {
    options.signal?.throwIfAborted();
    let last: unknown;
    for (const endpoint of this.#endpoints.order()) {
      let isWriteSent = false;
      try {
        if (effect === 'write' && this.#endpoints.needsConfirmation(endpoint))
          await this.#send(endpoint, STATUS_PATH, '{}', { signal: options.signal });
        isWriteSent = effect === 'write';
        return await this.#send(endpoint, path, body, options);
      } catch (error) {
        if (options.signal?.aborted === true) throw options.signal.reason;
        if (isEtcdError(error)) {
          const lost = fateUnknown.has(error.code);
          // A partitioned member would return these errors indefinitely, so move to the next endpoint.
          if (error.code === 'noLeader' || (lost && error.code !== 'leaderChanged'))
            this.#endpoints.markFailed(endpoint);
          if (isWriteSent && lost)
            throw new EtcdError('unknownFate', { message: unknownFateMessage(error.message), cause: error });
          if (!lost && error.code !== 'noLeader') throw error;
          if (isWriteSent) throw error;
        } else if (!isNotConnected(error) && isWriteSent) {
          this.#endpoints.markFailed(endpoint);
          throw new EtcdError('unknownFate', { message: unknownFateMessage(messageOf(error)), cause: error });
        }
        this.#endpoints.markFailed(endpoint);
        last = error;
      }
    }
    if (isEtcdError(last)) throw last;
    throw new EtcdError('unavailable', {
      message: `etcdclient: all endpoints are unreachable (${this.#endpoints.urls.join(', ')}): ${messageOf(last)}`,
      cause: last,
    });
  }

  async #send(endpoint: Endpoint, path: string, body: string, options: CallOptions): Promise<unknown> {
    const mayBatch = path === TXN_PATH && options.signal === undefined && options.responseBytesMax === undefined;
    const response = await (mayBatch
      ? this.#batcherOf(endpoint).send(body)
      : this.#post(endpoint, path, body, options));
    await this.#barrier.wait();
    const value = parseResponse(response.body.toString(), response.statusCode);
    const clusterId = clusterIdOf(value);
    if (!this.#endpoints.isConfirmed(endpoint, clusterId)) await this.#endpoints.confirm(endpoint, clusterId);
    return value;
  }

  #batcherOf(endpoint: Endpoint): TxnBatcher {
    let batcher = this.#batchers.get(endpoint);
    if (batcher === undefined) {
      batcher = new TxnBatcher(async (path, body) => await this.#post(endpoint, path, body, {}));
      this.#batchers.set(endpoint, batcher);
    }
    return batcher;
  }

  async #post(endpoint: Endpoint, path: string, body: string, options: CallOptions): Promise<PostResponse> {
    const pool = endpoint.pool.current;
    const { responseBytesMax } = options;
    const response = await post(responseBytesMax === undefined ? pool : withResponseLimit(pool, responseBytesMax), {
      path,
      body,
      signal: options.signal,
      timeoutMs: this.#requestTimeoutMs,
      hangDetector: endpoint.hangDetector,
    });
    if (response.hasBatchCall) this.#batcherOf(endpoint).isSupported = true;
    return response;
  }
}

function unknownFateMessage(reason: string): string {
  return `etcdclient: the outcome of the write is unknown, it may or may not have been applied: ${reason}`;
}

/** Parses a gateway response body, and unwraps the `result` of a streaming method. @throws EtcdError for an error response */
function parseResponse(text: string, statusCode: number): unknown {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    throw new EtcdError('protocol', {
      message: `etcdclient: HTTP ${statusCode} with a non-JSON body: ${text.slice(0, 200)}`,
      cause: error,
    });
  }
  if (statusCode >= 400 || (typeof value === 'object' && value !== null && 'error' in value))
    throw errorOf(value, statusCode);
  return typeof value === 'object' && value !== null && 'result' in value ? value.result : value;
}
