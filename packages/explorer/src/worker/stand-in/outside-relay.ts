import { connect, isIP, type Server, type Socket } from 'node:net';
import { isLoopback } from '@naru/api';
import { formatHostPort, relaySockets } from '@naru/component';
import { messageOf } from '@naru/component/message-of';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import { ClusterError } from '@naru/testing-core';
import type { OutsideService } from '../../outside-service.ts';
import type { Namespaces } from './namespaces.ts';

/** Gives each name a loopback address of its own, so that names can share a port. */
function addressesOfNames(services: readonly OutsideService[]): ReadonlyMap<string, string> {
  const names = new Set(services.map(({ alias }) => alias.host).filter((each) => isIP(each) === 0));
  return new Map(
    Array.from(names, (name, i) => [
      name,
      name === 'localhost' ? LOOPBACK : `127.0.${128 + Math.floor(i / 256)}.${i % 256}`,
    ]),
  );
}

/** Listens at each outside service's alias in a stand-in's network, and relays the connections. That network gets no route to the host. */
export class OutsideRelay implements Disposable {
  /** The targets to which a connection has failed. */
  readonly warnings = new Set<string>();
  readonly #services: readonly OutsideService[];
  /** Undefined if the process shares the host's network. */
  readonly #namespaces: Namespaces | undefined;
  readonly #addresses: ReadonlyMap<string, string>;
  readonly #servers = new Map<string, Server>();
  readonly #sockets = new Set<Socket>();

  constructor(services: readonly OutsideService[], namespaces: Namespaces | undefined) {
    this.#services = services;
    this.#namespaces = namespaces?.hasNetwork === true ? namespaces : undefined;
    this.#addresses = addressesOfNames(services);
  }

  /** The contents of the process's /etc/hosts. Undefined if it keeps the host's. */
  get hostsFile(): string | undefined {
    if (this.#namespaces === undefined || this.#addresses.size === 0) return undefined;
    const entries = [...new Map(this.#addresses).set('localhost', LOOPBACK), ['localhost', '::1']];
    return entries.map(([name, ip]) => `${ip} ${name}\n`).join('');
  }

  /** @throws ClusterError */
  async start(): Promise<void> {
    for (const service of this.#services)
      await this.#listen(service).catch((error: unknown) => {
        throw new ClusterError(`cannot relay the outside service ${service.text}: ${messageOf(error)}`, {
          cause: error,
        });
      });
  }

  /** @throws ClusterError if an alias would keep the process from binding one of its ports */
  checkFree(ports: ReadonlySet<number>): void {
    const clash = this.#services.find(({ alias }) => ports.has(alias.port));
    if (clash !== undefined)
      throw new ClusterError(
        `the outside service ${clash.text} uses the operator's own port ${clash.alias.port}; choose another port`,
      );
  }

  [Symbol.dispose](): void {
    for (const server of this.#servers.values()) server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  async #listen(service: OutsideService): Promise<void> {
    const { alias, target } = service;
    if (this.#namespaces === undefined) {
      if (formatHostPort(alias) === formatHostPort(target)) return;
      throw new Error(
        "an alias needs the operator's own network, which it has only on Linux, with user namespaces, the program ip and no hostNetwork",
      );
    }
    const address = { host: this.#addresses.get(alias.host) ?? alias.host, port: alias.port };
    const key = formatHostPort(address);
    if (this.#servers.has(key)) throw new Error('another one has the same address');
    if (!isLoopback(address.host)) await this.#namespaces.addAddress(address.host);
    const server = await this.#namespaces.listen(address);
    server.on('connection', (socket) => this.#relay(socket, service));
    this.#servers.set(key, server);
  }

  #relay(inner: Socket, { target }: OutsideService): void {
    const fail = ({ code }: NodeJS.ErrnoException): void => {
      this.warnings.add(`the operator could not connect to the outside service ${formatHostPort(target)}: ${code}`);
      if (!inner.destroyed) inner.resetAndDestroy();
    };
    const outer = connect(target).on('error', fail);
    inner.allowHalfOpen = true;
    inner.on('error', () => undefined);
    for (const socket of [inner, outer])
      this.#sockets.add(socket.setNoDelay().on('close', () => this.#sockets.delete(socket)));
    // While Node tries a name's several addresses, it can lose the end of the stream.
    outer.once('connect', () => relaySockets(inner, outer.off('error', fail), { reset: true }));
  }
}
