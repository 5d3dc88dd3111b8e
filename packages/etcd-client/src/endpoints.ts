import { Client, Pool, type Dispatcher } from 'undici';
import { DynamicTls, RenewedConnections, cachedLookup, type TlsMaterial } from '@naru/component';
import { EtcdError } from '@naru/etcd';
import { HangDetector } from './hang-detector.ts';
import { EndpointRefusal, isHttp2Response } from './wire-error.ts';

/** The client's TLS settings. `cert` and `key` are the client certificate, for mutual TLS. */
export type EtcdTls = TlsMaterial | DynamicTls;

/** How long a TCP and TLS handshake may take before the next endpoint is tried. */
const CONNECT_TIMEOUT_MS = 2000;
/** Timeout for the status probe that checks whether a member is responsive. */
const PROBE_TIMEOUT_MS = 3000;

/** Errors of a TLS handshake in which the server's certificate was rejected. */
export const untrustedServerCodes: ReadonlySet<string> = new Set([
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'CERT_HAS_EXPIRED',
  'ERR_TLS_CERT_ALTNAME_INVALID',
]);

/** Errors from establishing a connection. Nothing was sent, so even a write can be retried on another endpoint. */
const notConnected: ReadonlySet<string> = new Set([
  'ECONNREFUSED',
  'ENOTFOUND',
  'EAI_AGAIN',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'EADDRNOTAVAIL',
  'UND_ERR_CONNECT_TIMEOUT',
  ...untrustedServerCodes,
]);

/** True if the store never processed the request: no connection was established, or the endpoint refuses all requests. */
export function isNotConnected(error: unknown): boolean {
  if (error instanceof EndpointRefusal || isHttp2Response(error)) return true;
  return error instanceof Error && notConnected.has(String((error as NodeJS.ErrnoException).code));
}

type MemberState = 'serving' | 'leaderless' | 'unreachable';

interface EndpointsOptions {
  readonly urls: readonly string[];
  readonly tls?: EtcdTls | undefined;
  /** Maximum pooled connections per endpoint. */
  readonly connectionsMax: number;
}

/**
 * The members' client URLs, each with a keep-alive pool. All calls use one endpoint until it fails. That keeps connections warm,
 * and a member that is down costs one failed attempt, rather than one per round-robin cycle.
 */
export class Endpoints implements AsyncDisposable {
  readonly urls: readonly string[];
  readonly #tls: DynamicTls;
  readonly #lookup = cachedLookup();
  readonly #pools: readonly RenewedConnections<Pool>[];
  readonly #hangDetectors: readonly HangDetector[];
  #current: number;

  constructor(options: EndpointsOptions, random: () => number) {
    if (options.urls.length === 0)
      throw new EtcdError('unavailable', { message: 'etcdclient: no available endpoints' });
    this.urls = options.urls.map((url) => new URL(url).origin);
    this.#tls = DynamicTls.of(options.tls ?? {});
    const { connectionsMax: connections } = options;
    this.#pools = this.urls.map(
      (url) =>
        new RenewedConnections(this.#tls, () => new Pool(url, { connections, pipelining: 1, connect: this.connect })),
    );
    this.#hangDetectors = this.urls.map((url) => new HangDetector(async () => await this.#isResponsive(url)));
    this.#current = Math.floor(random() * this.urls.length);
  }

  /** undici's options for a new connection, with the current TLS material. */
  get connect(): Readonly<Record<string, unknown>> {
    return { timeout: CONNECT_TIMEOUT_MS, lookup: this.#lookup, ...this.#tls.current };
  }

  /**
   * Whether to keep waiting for a member. A leaderless member may just be in an election, but it is partitioned if another member
   * has a leader.
   */
  async #isResponsive(url: string): Promise<boolean> {
    const state = await this.#stateOf(url);
    if (state !== 'leaderless') return state === 'serving';
    const others = this.urls.filter((each) => each !== url).map(async (each) => await this.#stateOf(each));
    return await new Promise((resolve) => {
      for (const other of others) void other.then((each) => each === 'serving' && resolve(false));
      void Promise.all(others).then(() => resolve(true));
    });
  }

  /** Probes each member, and returns their states in the order of `urls`. */
  async states(): Promise<readonly MemberState[]> {
    return await Promise.all(this.urls.map(async (url) => await this.#stateOf(url)));
  }

  /** Probes a member's status over a new connection, because all pooled connections may be busy. */
  async #stateOf(url: string): Promise<MemberState> {
    const client = new Client(url, { connect: this.connect });
    try {
      const signal = AbortSignal.timeout(PROBE_TIMEOUT_MS);
      const { statusCode, body } = await client.request({
        method: 'POST',
        path: '/v3/maintenance/status',
        body: '{}',
        signal,
      });
      if (statusCode !== 200) return 'serving';
      const { leader = '0' } = (await body.json()) as { readonly leader?: string };
      return leader === '0' ? 'leaderless' : 'serving';
    } catch {
      return 'unreachable';
    } finally {
      await client.destroy();
    }
  }

  /** Yields the indexes of all endpoints in failover order, starting with the current one. */
  *order(): Generator<number> {
    const first = this.#current;
    for (let i = 0; i < this.urls.length; i++) yield (first + i) % this.urls.length;
  }

  pool(index: number): Dispatcher {
    const pool = this.#pools[index];
    if (pool === undefined) throw new RangeError('no such endpoint');
    return pool.current;
  }

  hangDetector(index: number): HangDetector {
    const hangDetector = this.#hangDetectors[index];
    if (hangDetector === undefined) throw new RangeError('no such endpoint');
    return hangDetector;
  }

  /** Fails over from this endpoint to the next, unless another call already has. */
  markFailed(index: number): void {
    if (this.#current === index) this.#current = (index + 1) % this.urls.length;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#pools.map(async (pool) => await pool[Symbol.asyncDispose]()));
  }
}
