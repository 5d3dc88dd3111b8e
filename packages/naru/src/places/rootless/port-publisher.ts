/** Mirrors the listeners on 127.0.0.1 of the cluster's network namespace, such as NodePorts, to the host's 127.0.0.1. */
import { readFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import type { Logger } from '@naru/component';
import { Client } from 'undici';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';

const POLL_MS = 500;
const REQUEST_TIMEOUT_MS = 30_000;

export interface Port {
  readonly protocol: 'tcp' | 'udp';
  readonly port: number;
}

/** A client of RootlessKit's port API. */
export class RootlessKitPorts implements AsyncDisposable {
  readonly #client: Client;

  constructor(socketPath: string) {
    this.#client = new Client('http://rootlesskit', { socketPath, headersTimeout: REQUEST_TIMEOUT_MS });
  }

  /** @returns the ID of the published port, or the reason why the host refused it */
  async add({ protocol, port }: Port): Promise<{ readonly id: number } | { readonly refusal: string }> {
    const spec = { proto: `${protocol}4`, parentIP: LOOPBACK, parentPort: port, childPort: port };
    const { body } = await this.#client.request({ method: 'POST', path: '/v1/ports', body: JSON.stringify(spec) });
    const { id, message = '' } = (await body.json()) as { readonly id?: number; readonly message?: string };
    return id === undefined ? { refusal: message } : { id };
  }

  /** The IDs of the published ports, by `PORT/PROTOCOL`. */
  async list(): Promise<ReadonlyMap<string, number>> {
    const { body } = await this.#client.request({ method: 'GET', path: '/v1/ports' });
    const ports = (await body.json()) as readonly { id: number; spec: { proto: string; parentPort: number } }[] | null;
    return new Map(ports?.map(({ id, spec }) => [`${spec.parentPort}/${spec.proto.slice(0, 3)}`, id]));
  }

  async remove(id: number): Promise<void> {
    await (await this.#client.request({ method: 'DELETE', path: `/v1/ports/${id}` })).body.dump();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#client.destroy();
  }
}

/** The listening TCP sockets (state 0A) and the unconnected UDP sockets (state 07) of 127.0.0.1. See proc_net(5). */
async function loopbackListeners(): Promise<readonly Port[]> {
  const ports: Port[] = [];
  for (const protocol of ['tcp', 'udp'] as const) {
    const table = await readFile(`/proc/net/${protocol}`, 'latin1');
    for (const [, port = '', state] of table.matchAll(/: 0100007F:([\dA-F]{4}) 0{8}:0{4} (0A|07) /gu))
      if (state === (protocol === 'tcp' ? '0A' : '07')) ports.push({ protocol, port: Number.parseInt(port, 16) });
  }
  return ports;
}

interface PortPublisherOptions {
  readonly host: RootlessKitPorts;
  /** The TCP ports that RootlessKit's command line has published. */
  readonly fixed: readonly number[];
  /** Called once for a port that the host refuses. The port is retried for as long as it has a listener. */
  readonly onRefused: (port: Port, reason: string) => Promise<void>;
  readonly logger: Logger;
}

export class PortPublisher implements AsyncDisposable {
  readonly #options: PortPublisherOptions;
  readonly #stop = new AbortController();
  /** By `PORT/PROTOCOL`: RootlessKit's ID, or undefined if the host has refused the port. */
  readonly #ids = new Map<string, number | undefined>();
  #hasListed = false;
  readonly #running: Promise<void>;

  constructor(options: PortPublisherOptions) {
    this.#options = options;
    this.#running = this.#run(this.#stop.signal);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await this.#options.host[Symbol.asyncDispose]();
    await this.#running;
  }

  async #run(signal: AbortSignal): Promise<void> {
    let isFailing = false;
    while (!signal.aborted) {
      try {
        await delay(POLL_MS, undefined, { signal });
        await this.#sync();
        isFailing = false;
      } catch (error) {
        if (!isFailing && !signal.aborted)
          this.#options.logger.warn({ err: error }, 'failed to publish ports; retrying');
        isFailing = true;
      }
    }
  }

  async #sync(): Promise<void> {
    const { host, fixed, onRefused } = this.#options;
    // Before an upgrade, the previous supervisor has published ports.
    if (!this.#hasListed)
      for (const [key, id] of await host.list())
        if (!fixed.some((port) => key === `${port}/tcp`)) this.#ids.set(key, id);
    this.#hasListed = true;
    const listeners = (await loopbackListeners()).filter(
      ({ protocol, port }) => protocol !== 'tcp' || !fixed.includes(port),
    );
    const wanted = new Map(listeners.map((each) => [`${each.port}/${each.protocol}`, each]));
    for (const [key, id] of this.#ids) {
      if (wanted.has(key)) continue;
      if (id !== undefined) await host.remove(id);
      this.#ids.delete(key);
    }
    for (const [key, port] of wanted) {
      if (this.#ids.get(key) !== undefined) continue;
      const result = await host.add(port);
      if ('refusal' in result && !this.#ids.has(key)) await onRefused(port, result.refusal);
      this.#ids.set(key, 'id' in result ? result.id : undefined);
    }
  }
}
