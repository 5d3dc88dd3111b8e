import type { Server } from 'node:net';
import type { SecureContextOptions, Server as TlsServer } from 'node:tls';
import type { Logger } from '../process/logger.ts';
import { realTime, type Cancel, type Clock } from '../time/clock.ts';
import { checkTls, readTlsFiles, readTlsFilesOnce, type TlsFiles, type TlsMaterial } from './tls.ts';

/** How often the files are checked for changes. */
const POLL_INTERVAL_MS = 5000;

/**
 * A certificate, key and CA bundle that can be rotated while the process runs. Read `current` for each new connection, and use
 * `onChange` to refresh derived state.
 */
export class DynamicTls {
  readonly #read: (() => Promise<TlsMaterial>) | undefined;
  readonly #listeners = new Set<() => void>();
  #current: TlsMaterial;

  /**
   * Without `read`, the material changes only through `use`.
   * @throws InvalidTlsError if `read` is given, and `current` would be refused as a reload
   */
  constructor(current: TlsMaterial, read?: () => Promise<TlsMaterial>) {
    if (read !== undefined) checkTls(current);
    this.#current = current;
    this.#read = read;
  }

  /** @throws InvalidTlsError, or Error with the path when a file cannot be read. */
  static async ofFiles(files: TlsFiles): Promise<DynamicTls> {
    return new DynamicTls(await readTlsFiles(files), async () => await readTlsFilesOnce(files));
  }

  static of(tls: TlsMaterial | DynamicTls): DynamicTls {
    return tls instanceof DynamicTls ? tls : new DynamicTls(tls);
  }

  /** The current material. Each change replaces the object, so callers can compare by identity. */
  get current(): TlsMaterial {
    return this.#current;
  }

  /** Calls `listener` after each change, until the returned function is called. */
  onChange(listener: () => void): Cancel {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /**
   * Replaces the material.
   * @returns whether it changed
   * @throws Error if the new material is invalid; the previous material then stays in use.
   */
  use(tls: TlsMaterial): boolean {
    const { ca, cert, key } = this.#current;
    if (tls.ca === ca && tls.cert === cert && tls.key === key) return false;
    checkTls(tls);
    this.#current = tls;
    for (const listener of this.#listeners) listener();
    return true;
  }

  /** Reloads the files. @returns whether they changed. @throws Error if they are unreadable or invalid. */
  async refresh(): Promise<boolean> {
    return this.#read !== undefined && this.use(await this.#read());
  }

  /** Polls the files until the signal aborts. While they are invalid, the previous material stays in use. */
  async follow(
    { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
    signal: AbortSignal,
  ): Promise<void> {
    let failures = 0;
    while (this.#read !== undefined) {
      await realTime(clock)
        .sleep(POLL_INTERVAL_MS, { signal })
        .catch(() => undefined);
      if (signal.aborted) return;
      try {
        if (await this.refresh()) logger.info('certificates reloaded');
        failures = 0;
      } catch (error) {
        // A certificate and its key are written separately, so one mismatch can be transient. Warn only on the second failure.
        if (++failures === 2) logger.warn({ err: error }, 'failed to reload certificates, keeping the previous ones');
      }
    }
  }
}

/**
 * Updates a TLS server's certificate and client CAs for new connections whenever any of `tls` changes, until it closes. Every
 * certificate of a client CA bundle becomes a trust anchor, as in Go.
 */
export function renewServer(server: Server, tls: readonly DynamicTls[], options: () => SecureContextOptions): void {
  const update = (): void => {
    const current = options();
    (server as TlsServer).setSecureContext(current);
    if (current.ca !== undefined) allowPartialTrustChain(server);
  };
  if (options().ca !== undefined) allowPartialTrustChain(server);
  for (const each of tls) server.once('close', each.onChange(update));
}

/** Node's servers ignore the option of this name, so it is set on their context. */
function allowPartialTrustChain(
  server: Server & { readonly _sharedCreds?: { readonly context: { setAllowPartialTrustChain?(): void } } },
): void {
  server._sharedCreds?.context.setAllowPartialTrustChain?.();
}

interface Closable {
  close(): Promise<void>;
  destroy(): Promise<void>;
}

/**
 * A connection pool (an undici Agent or Pool) that is recreated when its TLS material changes, because the server may check
 * certificate expiry on every request. The old pool closes once its in-flight requests finish.
 */
export class RenewedConnections<T extends Closable> implements AsyncDisposable {
  readonly #tls: DynamicTls;
  readonly #make: (tls: TlsMaterial) => T;
  readonly #closing = new Set<T>();
  #madeOf: TlsMaterial;
  #current: T;

  constructor(tls: DynamicTls, make: (tls: TlsMaterial) => T) {
    this.#tls = tls;
    this.#make = make;
    this.#madeOf = tls.current;
    this.#current = make(tls.current);
  }

  get current(): T {
    if (this.#madeOf !== this.#tls.current) this.renew(this.#current);
    return this.#current;
  }

  /** Replaces the pool `old` with a new one. Does nothing if it has already been replaced. */
  renew(old: T): void {
    if (old !== this.#current) return;
    this.#madeOf = this.#tls.current;
    this.#current = this.#make(this.#madeOf);
    this.#closing.add(old);
    // `close` rejects if the pool is destroyed first, which is harmless.
    const forget = (): void => void this.#closing.delete(old);
    old.close().then(forget, forget);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.#current, ...this.#closing].map(async (each) => await each.destroy()));
  }
}
