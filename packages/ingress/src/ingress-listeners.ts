import { formatHostPort, isPortInUse, type HostPort, type Logger } from '@naru/component';
import { schemes, type Ports, type Scheme } from './plan/model/route.ts';
import { standardPorts } from './plan/published-addresses.ts';
import type { Listener } from './proxy/listener.ts';

const isWildcard = (host: string): boolean => host === '::' || host === '0.0.0.0';

/**
 * Whether a listener with SO_REUSEPORT would split the connections of this address with another one. The kernel prefers a specific
 * address to a wildcard, so a wildcard splits them only with another wildcard, which also occupies 127.0.0.1.
 */
export const hasListener = async ({ host, port }: HostPort): Promise<boolean> =>
  await isPortInUse({ host: isWildcard(host) ? '127.0.0.1' : host, port });

interface IngressListenersOptions {
  /** The bind address of each protocol; undefined disables it. */
  readonly http: HostPort | undefined;
  readonly https: HostPort | undefined;
  /**
   * More addresses to serve, on the ports of the bind addresses and, where possible, on 80 and 443. If a wildcard cannot have a
   * standard port, because another program has it on one address, the others still get it.
   */
  readonly extraHosts: readonly string[];
  /** The ports that clients use if a port forward is in front of the bind addresses. */
  readonly publishedPorts: Readonly<Record<Scheme, number | undefined>>;
  /** Opens a listener. `ports` returns the ports at which its clients reach both protocols, for redirects. */
  readonly open: (scheme: Scheme, address: HostPort, ports: () => Ports) => Promise<Listener>;
  /** Rejects if a standard port belongs to another program. Needed only if `open` would share the port. */
  readonly checkStandardPort?: (address: HostPort) => Promise<void>;
  readonly logger: Logger;
}

/** The listeners that serve Ingresses. */
export class IngressListeners implements AsyncDisposable {
  readonly #options: IngressListenersOptions;
  readonly #listeners: (HostPort & { readonly scheme: Scheme; readonly listener: Listener })[] = [];
  readonly #bound: Partial<Record<Scheme, number>> = {};
  /** The standard ports whose failure has been logged, as `HOST SCHEME`. */
  readonly #reported = new Set<string>();

  constructor(options: IngressListenersOptions) {
    const extraHosts = options.extraHosts.toSorted((a, b) => Number(isWildcard(b)) - Number(isWildcard(a)));
    this.#options = { ...options, extraHosts };
  }

  /** The ports of the bind addresses. */
  get boundPorts(): Ports {
    return this.#bound;
  }

  /** The addresses that are served on port 80 or 443, as HOST:PORT. */
  get standardPorts(): readonly string[] {
    return this.#listeners.filter(({ scheme, port }) => port === standardPorts[scheme]).map(formatHostPort);
  }

  /** Opens the bind addresses, and the extra addresses on the same ports. */
  async start(): Promise<void> {
    const { extraHosts, publishedPorts } = this.#options;
    const published: Partial<Record<Scheme, number>> = {};
    for (const scheme of schemes) {
      const address = this.#options[scheme];
      if (address === undefined) continue;
      const port = await this.#open(scheme, address, () => published);
      published[scheme] = publishedPorts[scheme] ?? port;
      this.#bound[scheme] = port;
      for (const host of extraHosts)
        if (!this.#serves(scheme, { host, port })) await this.#open(scheme, { host, port }, () => this.#bound);
    }
  }

  /** Tries to open ports 80 and 443 of the extra addresses. @returns whether all of them are open */
  async openStandardPorts(): Promise<boolean> {
    const { extraHosts, logger } = this.#options;
    let isComplete = true;
    for (const host of extraHosts)
      for (const scheme of schemes) {
        const address = { host, port: standardPorts[scheme] };
        if (this.#bound[scheme] === undefined || this.#serves(scheme, address)) continue;
        try {
          await this.#options.checkStandardPort?.(address);
          await this.#open(scheme, address, () => this.portsAt(host));
        } catch (error) {
          isComplete = false;
          if (this.#reported.has(`${host} ${scheme}`)) continue;
          this.#reported.add(`${host} ${scheme}`);
          const details = { ...address, code: (error as NodeJS.ErrnoException).code };
          if (isWildcard(host)) logger.warn(details, 'cannot listen on a standard port of all addresses');
          else
            logger.info(
              { ...details, publishedPort: this.#bound[scheme] },
              'cannot listen on a standard port; publishing another port',
            );
        }
      }
    return isComplete;
  }

  /** The ports that clients should use at an address. Unless told otherwise, an address that is not ours uses the standard ports. */
  portsAt(host: string): Ports {
    const { extraHosts, publishedPorts } = this.#options;
    const ports: Partial<Record<Scheme, number>> = {};
    for (const scheme of schemes) {
      const [bound, standard] = [this.#bound[scheme], standardPorts[scheme]];
      if (bound === undefined) continue;
      if (extraHosts.includes(host)) ports[scheme] = this.#serves(scheme, { host, port: standard }) ? standard : bound;
      else ports[scheme] = publishedPorts[scheme] ?? (this.#options[scheme]?.host === host ? bound : standard);
    }
    return ports;
  }

  /** See `Listener.handOver`. */
  async handOver(): Promise<void> {
    await Promise.all(this.#listeners.map(async ({ listener }) => await listener.handOver?.()));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#listeners.map(async ({ listener }) => await listener[Symbol.asyncDispose]()));
  }

  async #open(scheme: Scheme, address: HostPort, ports: () => Ports): Promise<number> {
    const { open } = this.#options;
    const listener = await open(scheme, address, ports).catch(async (error: unknown) => {
      // The kernel has no IPv6.
      if (address.host !== '::' || (error as NodeJS.ErrnoException).code !== 'EAFNOSUPPORT') throw error;
      return await open(scheme, { ...address, host: '0.0.0.0' }, ports);
    });
    this.#listeners.push({ scheme, host: address.host, port: listener.port, listener });
    return listener.port;
  }

  #serves(scheme: Scheme, { host, port }: HostPort): boolean {
    const covering = [host, '::', ...(host.includes(':') ? [] : ['0.0.0.0'])];
    return this.#listeners.some((each) => each.scheme === scheme && each.port === port && covering.includes(each.host));
  }
}
