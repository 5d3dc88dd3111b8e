import type { Server } from 'node:net';
import { createSecureContext, type SecureContextOptions, type Server as TlsServer } from 'node:tls';
import type { Cancel, Clock } from '../time/clock.ts';
import type { Logger } from '../process/logger.ts';
import { readTlsFiles, type TlsFiles, type TlsMaterial } from './tls.ts';

/** How often files are looked at. */
const POLL_INTERVAL_MS = 5000;

/**
 * Certificates, keys and CA bundles that somebody renews while the process runs. Who makes a connection takes what is `current`;
 * who keeps something made of it is told of changes.
 */
export class DynamicTls {
  readonly #read: (() => Promise<TlsMaterial>) | undefined;
  readonly #listeners = new Set<() => void>();
  #current: TlsMaterial;

  /** Without `read` it changes by `use` alone. */
  constructor(current: TlsMaterial, read?: () => Promise<TlsMaterial>) {
    this.#current = current;
    this.#read = read;
  }

  /** @throws Error with the path when a file cannot be read. */
  static async ofFiles(files: TlsFiles): Promise<DynamicTls> {
    const read = async (): Promise<TlsMaterial> => await readTlsFiles(files);
    return new DynamicTls(await read(), read);
  }

  static of(tls: TlsMaterial | DynamicTls): DynamicTls {
    return tls instanceof DynamicTls ? tls : new DynamicTls(tls);
  }

  /** Another object after each change. */
  get current(): TlsMaterial {
    return this.#current;
  }

  /** Calls `listener` after each change, until it is cancelled. */
  onChange(listener: () => void): Cancel {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** @returns whether it is something new. @throws Error for what no connection can be made with; then all stays as it was. */
  use(tls: TlsMaterial): boolean {
    const { ca, cert, key } = this.#current;
    if (tls.ca === ca && tls.cert === cert && tls.key === key) return false;
    // An empty bundle would do for OpenSSL.
    if (tls.ca !== undefined && !tls.ca.includes('-----BEGIN '))
      throw new Error('the CA bundle contains no certificate');
    createSecureContext(tls);
    this.#current = tls;
    for (const listener of this.#listeners) listener();
    return true;
  }

  /** Reads the files once more. @throws Error when they are not good. */
  async refresh(): Promise<boolean> {
    return this.#read !== undefined && this.use(await this.#read());
  }

  /** Looks at the files until the signal aborts; while they are not good, what was before goes on. */
  async follow(
    { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
    signal: AbortSignal,
  ): Promise<void> {
    let failures = 0;
    while (this.#read !== undefined) {
      await clock.sleep(POLL_INTERVAL_MS, { signal }).catch(() => undefined);
      if (signal.aborted) return;
      try {
        if (await this.refresh()) logger.info('certificates reloaded');
        failures = 0;
      } catch (error) {
        // A certificate and its key are written one after the other: what does not fit now may fit the next time.
        if (++failures === 2) logger.warn({ err: error }, 'failed to reload certificates, keeping the previous ones');
      }
    }
  }
}

/** Lets a server, which speaks TLS, show and trust what is current to those who connect from now on. */
export function renewServer(server: Server, tls: readonly DynamicTls[], options: () => SecureContextOptions): void {
  for (const each of tls) each.onChange(() => (server as TlsServer).setSecureContext(options()));
}

interface Closable {
  close(): Promise<void>;
  destroy(): Promise<void>;
}

/**
 * A client's connections (an undici Agent or Pool), made anew when its certificates have changed: the old ones end with the requests
 * that are on them, since the other side may look at the end of a certificate with each request.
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

  /** Makes the next ones anew, unless `old` are no longer the current ones. */
  renew(old: T): void {
    if (old !== this.#current) return;
    this.#madeOf = this.#tls.current;
    this.#current = this.#make(this.#madeOf);
    this.#closing.add(old);
    // It fails when all is destroyed meanwhile.
    const forget = (): void => void this.#closing.delete(old);
    old.close().then(forget, forget);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.#current, ...this.#closing].map(async (each) => await each.destroy()));
  }
}
