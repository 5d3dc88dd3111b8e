import type { Logger } from '@naru/component';
import type { GatewayPort } from './plan/gateway/gateway-service.ts';
import type { Listener } from './proxy/listener.ts';

interface GatewayListenersOptions {
  /** Serves one port of the Gateway with this key, on a free port of the proxy's address. */
  readonly open: (gateway: string, port: GatewayPort) => Promise<Listener>;
  readonly logger: Logger;
}

/** The sockets behind the Gateways' own addresses: one for each port of each Gateway. */
export class GatewayListeners implements AsyncDisposable {
  readonly #options: GatewayListenersOptions;
  /** By Gateway key and port name. */
  readonly #open = new Map<string, Map<string, Listener>>();
  readonly #draining = new Set<Promise<void>>();

  constructor(options: GatewayListenersOptions) {
    this.#options = options;
  }

  /** Opens these ports of a Gateway and closes its others. Calls for one Gateway must not overlap. @returns the local ports by name */
  async set(gateway: string, ports: readonly GatewayPort[]): Promise<ReadonlyMap<string, number>> {
    const listeners = this.#open.get(gateway) ?? new Map<string, Listener>();
    if (ports.length === 0) this.#open.delete(gateway);
    else this.#open.set(gateway, listeners);
    for (const [name, listener] of listeners)
      if (!ports.some((each) => each.name === name)) {
        listeners.delete(name);
        this.#drain(listener);
      }
    for (const port of ports)
      if (!listeners.has(port.name)) listeners.set(port.name, await this.#options.open(gateway, port));
    return new Map([...listeners].map(([name, { port }]) => [name, port]));
  }

  /** See `Listener.handOver`. */
  async handOver(): Promise<void> {
    const listeners = [...this.#open.values()].flatMap((each) => [...each.values()]);
    await Promise.all(listeners.map(async (listener) => await listener.handOver?.()));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const listeners of this.#open.values()) for (const listener of listeners.values()) this.#drain(listener);
    this.#open.clear();
    await Promise.all(this.#draining);
  }

  /** Does not wait, because a long request must not hold up the Gateway's next change. */
  #drain(listener: Listener): void {
    const drained: Promise<void> = Promise.resolve(listener[Symbol.asyncDispose]())
      .catch((err: unknown) => this.#options.logger.warn({ err }, 'failed to close a gateway listener'))
      .finally(() => this.#draining.delete(drained));
    this.#draining.add(drained);
  }
}
