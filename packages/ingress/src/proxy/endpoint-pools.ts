import type { ConnectionOptions } from 'node:tls';
import { getOrInsert } from '@naru/api';
import type { Cancel, Clock } from '@naru/component';
import type { BackendProtocol } from '../plan/model/route.ts';
import type { Pool } from './backend.ts';
import { Dialer } from './dialer.ts';
import { Http1Pool } from './http1-pool.ts';
import { Http2Endpoint } from './http2-endpoint.ts';
import { ENDPOINT_REQUESTS_MAX } from './limits.ts';
import { connectionOptionsOf, unverifiedClient, type TlsClient } from './tls-client.ts';

/** How often idle connections and empty pools are removed. */
const SWEEP_INTERVAL_MS = 2000;

const alpnOf = { http: undefined, h2c: undefined, https: 'http/1.1', h2: 'h2' } as const;

export interface EndpointPoolsOptions {
  readonly clock: Clock;
  /** The default read and send timeout. */
  readonly timeoutMs: number;
  /** The source address for connections to a backend's IP address or host name; undefined leaves it to the kernel. */
  readonly localAddressFor?: ((backendHost: string) => string | undefined) | undefined;
  /** Defaults to ENDPOINT_REQUESTS_MAX. */
  readonly requestsMax?: number;
}

/** Keeps one connection pool per backend endpoint, protocol and TLS client. */
export class EndpointPools implements AsyncDisposable {
  readonly clock: Clock;
  readonly timeoutMs: number;
  readonly #options: EndpointPoolsOptions;
  /** Pools by protocol, and then by address and TLS client. */
  readonly #pools: Readonly<Record<BackendProtocol, Map<string, Pool>>> = {
    http: new Map(),
    https: new Map(),
    h2c: new Map(),
    h2: new Map(),
  };
  /** Loading CAs is slow, so the pools of a client share its options. */
  readonly #tlsOptions = new WeakMap<TlsClient, ConnectionOptions>();
  #cancel: Cancel;

  constructor(options: EndpointPoolsOptions) {
    this.clock = options.clock;
    this.timeoutMs = options.timeoutMs;
    this.#options = options;
    this.#cancel = this.#sweepLater();
  }

  /** The endpoint's pool; undefined if it is at its limit of requests in flight. */
  get(protocol: BackendProtocol, address: string, tls?: TlsClient): Pool | undefined {
    const key = tls === undefined ? address : `${address} ${tls.id}`;
    let pool = this.#pools[protocol].get(key);
    if (pool === undefined) {
      const { clock, localAddressFor } = this.#options;
      const tlsOptions = (): ConnectionOptions => this.#tlsOptionsOf(tls ?? unverifiedClient);
      const dialer = new Dialer({ address, alpn: alpnOf[protocol], tlsOptions, localAddressFor, clock });
      pool = protocol === 'h2c' || protocol === 'h2' ? new Http2Endpoint(dialer, clock) : new Http1Pool(dialer, clock);
      this.#pools[protocol].set(key, pool);
    }
    return pool.active < (this.#options.requestsMax ?? ENDPOINT_REQUESTS_MAX) ? pool : undefined;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#cancel();
    for (const pools of Object.values(this.#pools)) for (const pool of pools.values()) pool.destroy();
  }

  #tlsOptionsOf(tls: TlsClient): ConnectionOptions {
    return getOrInsert(this.#tlsOptions, tls, () => connectionOptionsOf(tls));
  }

  #sweepLater(): Cancel {
    return this.clock.after(SWEEP_INTERVAL_MS, () => {
      for (const pools of Object.values(this.#pools))
        for (const [key, pool] of pools) {
          pool.sweep();
          if (pool.isEmpty) pools.delete(key);
        }
      this.#cancel = this.#sweepLater();
    });
  }
}
