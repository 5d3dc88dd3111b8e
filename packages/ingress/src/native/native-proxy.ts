/** Puts nginx or HAProxy in front of the built-in proxy, and keeps its configuration in step with the routes. */
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { backoffMs, formatHostPort, systemClock, type Cancel, type HostPort } from '@naru/component';
import { findProxy, type FoundProxy, type NativeProxyName } from '@naru/node';
import { Counter, Gauge, type Registry } from 'prom-client';
import type { IngressProxy } from '../proxy/ingress-proxy.ts';
import { HANDOVER_MS, openListener, type Listener, type ListenerOptions } from '../proxy/listener.ts';
import { trustForwarding, unmapped, type ClientRequest } from '../proxy/request-target.ts';
import { Configurator } from './configurator.ts';
import { LISTENER_HEADER, RELAY_SOCKET, type Dialect, type Settings } from './dialect.ts';
import { haproxy } from './haproxy.ts';
import { nginx } from './nginx.ts';
import { certificateOf, planSite, routeAt, type PlanOptions, type Site } from './plan.ts';
import { possibleConnections, ProxyProcess } from './proxy-process.ts';

const dialects: Readonly<Record<NativeProxyName, Dialect>> = { nginx, haproxy };
/** The pause after a reload, in which further changes are collected. */
const RELOAD_PAUSE_MS = 250;
const TOUCH_INTERVAL_MS = 3_600_000;
const INSPECTION_INTERVAL_MS = 1000;
/** A free port may be taken before the proxy binds it. */
const FREE_PORT_TRIES = 3;

export interface NativeProxyChoice {
  readonly name: NativeProxyName;
  /** Default: the name, on the PATH. */
  readonly program?: string | undefined;
  readonly workers: number;
}

type NativeProxyOptions = NativeProxyChoice &
  Pick<ListenerOptions, 'defaultCertificate' | 'clock' | 'logger'> &
  Pick<Settings, 'maxConnections' | 'reusePort' | 'accessLog' | 'trustedProxies'> &
  Omit<PlanOptions, 'unsupported'> & {
    /** Until then, the built-in proxy gets every request. */
    readonly hasSynced: () => boolean;
    readonly registry: Registry;
  };

interface Frontend extends HostPort {
  readonly site: Site;
  readonly proxy: IngressProxy;
}

/** Binds and releases an address, to resolve its name and port 0, and to fail as the built-in listener does. */
async function probe({ host, port }: HostPort, isShared: boolean): Promise<HostPort> {
  const server = createServer((socket) => socket.destroy());
  try {
    // With SO_REUSEPORT, the probe would take connections from the proxy that it shares the port with.
    await once(server.listen(port, host), 'listening');
  } catch (error) {
    const { code, address = host } = error as NodeJS.ErrnoException & Partial<AddressInfo>;
    if (isShared && code === 'EADDRINUSE') return { host: address, port };
    throw error;
  }
  const bound = server.address() as AddressInfo;
  await once(server.close(), 'close');
  return { host: bound.address, port: bound.port };
}

export class NativeProxy implements AsyncDisposable {
  readonly servesPlainHttp2: boolean;
  readonly #options: NativeProxyOptions;
  readonly #found: FoundProxy;
  readonly #dialect: Dialect;
  readonly #process: ProxyProcess;
  readonly #configurator: Configurator;
  readonly #reloads: Counter;
  readonly #frontends = new Set<Frontend>();
  #relay: Listener | undefined;
  /** By IP:PORT. */
  readonly #backups = new Map<string, Listener>();
  /** The end of the queue of synchronizations. */
  #last: Promise<unknown> = Promise.resolve();
  #cancelTimer: Cancel | undefined;
  readonly #repeating = new Map<unknown, Cancel>();
  #isBusy = false;
  #isStale = false;
  #failures = 0;
  #stopped: Promise<void> | undefined;

  private constructor(options: NativeProxyOptions, found: FoundProxy, process: ProxyProcess) {
    this.#options = options;
    this.#dialect = dialects[options.name];
    this.servesPlainHttp2 = found.withoutPlainHttp2 === undefined;
    this.#found = found;
    this.#process = process;
    const configurator = (this.#configurator = new Configurator(this.#dialect, process, options.logger));
    const registers = [options.registry];
    const help = 'Number of times that nginx or HAProxy has loaded a configuration.';
    this.#reloads = new Counter({ name: 'naru_ingress_proxy_reloads_total', help, registers });
    const hosts: Gauge = new Gauge({
      name: 'naru_ingress_host_native',
      help: '1 if nginx or HAProxy forwards the requests of a host itself, and 0 if it passes them to the built-in proxy.',
      labelNames: ['listener', 'host', 'reason'],
      registers,
      collect() {
        hosts.reset();
        for (const site of configurator.sites ?? [])
          for (const { name, paths, reason = '' } of site.hosts)
            if (paths.length > 0 || reason !== '')
              hosts.set({ listener: site.name, host: name || '*', reason }, Math.sign(paths.length));
      },
    });
  }

  /** The proxy starts with the first listener. @throws Error if the program is missing or too old */
  static async create(given: NativeProxyOptions): Promise<NativeProxy> {
    const { name } = given;
    const logger = given.logger.child({ proxy: name });
    const found = await findProxy(name, given.program);
    for (const limit of [found.withoutPlainHttp2, found.avoidsHttp2]) if (limit !== undefined) logger.info(limit);
    const maxConnections = await possibleConnections(given.maxConnections);
    await using cleanup = new AsyncDisposableStack();
    const process = await ProxyProcess.create({
      dialect: dialects[name],
      program: found.program,
      onRequest: (fields) => self.#record(fields),
      onExit(how) {
        if (self.#stopped === undefined) logger.error(`${name} ${how}; restarting it`);
        self.changed();
      },
      logger,
    });
    const self: NativeProxy = cleanup.use(new NativeProxy({ ...given, logger, maxConnections }, found, process));
    await self.#openRelay();
    await self.#openBackups();
    self.#repeat(TOUCH_INTERVAL_MS, async () => await process.touch());
    self.#repeat(INSPECTION_INTERVAL_MS, async () => await self.#inspect());
    cleanup.move();
    return self;
  }

  get isRunning(): boolean {
    return this.#process.isRunning;
  }

  /** Whether the last attempt to configure the proxy has failed. */
  get isOutOfDate(): boolean {
    return this.#failures > 0;
  }

  /** Like `openListener`. `proxy` gets the requests that pass through. */
  async open(address: HostPort, site: Site, proxy: IngressProxy): Promise<Listener> {
    const { reusePort, logger } = this.#options;
    for (let tries = 1; ; tries++) {
      const frontend = { ...(await probe(address, reusePort)), site, proxy };
      const close = (): void => {
        this.#frontends.delete(frontend);
        this.changed();
      };
      this.#frontends.add(frontend);
      this.#isStale = true;
      try {
        await this.configured();
      } catch (error) {
        close();
        if (address.port === 0 && tries < FREE_PORT_TRIES) continue;
        throw error;
      }
      logger.info({ host: frontend.host, port: frontend.port, purpose: site.name }, 'listening');
      return {
        port: frontend.port,
        handOver: async () => await this.#stop(HANDOVER_MS),
        [Symbol.asyncDispose]: async () => await Promise.resolve(close()),
      };
    }
  }

  /** Call when a route, endpoint or certificate may have changed. The first change applies at once, and a burst is coalesced. */
  readonly changed = (): void => {
    this.#isStale = true;
    if (!this.#isBusy) this.#pause(0);
  };

  /** Applies all changes so far, without a pause. @returns the number of reloads so far */
  async configured(): Promise<number> {
    const next = this.#last.then(async () => await this.#sync());
    this.#last = next.catch(() => undefined);
    await next;
    return this.#configurator.generation;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stop(0);
    // This ends the WebSockets, for which the proxy would wait.
    await Promise.all([this.#relay?.[Symbol.asyncDispose](), this.#process.drained()]);
    await this.#process[Symbol.asyncDispose]();
    for (const each of this.#backups.values()) await each[Symbol.asyncDispose]();
  }

  async #stop(handOverMs: number): Promise<void> {
    this.#cancelTimer?.();
    for (const cancel of this.#repeating.values()) cancel();
    await (this.#stopped ??= this.#last.then(async () => {
      await this.#process.drain(handOverMs / 4);
      await this.#process.exited(handOverMs);
    }));
  }

  #pause(ms: number): void {
    if (this.#stopped !== undefined) return;
    this.#isBusy = true;
    this.#cancelTimer?.();
    this.#cancelTimer = systemClock.after(ms, () => {
      this.#isBusy = this.#isStale;
      if (this.#isStale) this.configured().catch(() => undefined);
    });
  }

  async #sync(): Promise<void> {
    if (!this.#isStale || this.#stopped !== undefined) return;
    const { defaultCertificate, hasSynced, workers, maxConnections, reusePort, accessLog, logger } = this.#options;
    this.#cancelTimer?.();
    [this.#isStale, this.#isBusy] = [false, true];
    try {
      await this.#restoreFiles();
      const startedAt = systemClock.monotonic();
      const options = { ...this.#options, unsupported: this.#dialect.unsupported };
      const sites = [...Map.groupBy(this.#frontends, ({ site }) => site)].map(([site, frontends]) =>
        planSite(
          hasSynced() ? site : { ...site, match: () => undefined },
          frontends.map(({ host, port }) => ({ host, port })),
          options,
        ),
      );
      const planningMs = systemClock.monotonic() - startedAt;
      const { account } = this.#process;
      const settings = {
        workers,
        maxConnections,
        reusePort,
        accessLog,
        account,
        trustedProxies: this.#options.trustedProxies,
        backups: [...this.#backups.keys()],
        servesPlainHttp2: this.servesPlainHttp2,
        hidesAborts: this.#found.avoidsHttp2 !== undefined,
        defaultCertificate: certificateOf(defaultCertificate.current),
      };
      const hasReloaded = sites.length > 0 && (await this.#configurator.apply({ sites, settings }));
      if (hasReloaded) this.#reloads.inc();
      this.#failures = 0;
      this.#pause(hasReloaded ? RELOAD_PAUSE_MS : Math.min(5 * planningMs, RELOAD_PAUSE_MS));
    } catch (error) {
      logger.error({ err: error }, 'failed to configure the proxy');
      this.#isStale = true;
      this.#pause(backoffMs(this.#failures++, { baseMs: RELOAD_PAUSE_MS, maxMs: 10_000 }));
      throw error;
    }
  }

  #repeat(intervalMs: number, task: () => Promise<void>): void {
    const run = (): void => {
      task().catch(() => undefined);
      this.#repeat(intervalMs, task);
    };
    this.#repeating.set(task, systemClock.after(intervalMs, run));
  }

  async #inspect(): Promise<void> {
    if (this.#configurator.isReloadDue || !(await this.#process.hasItsFiles())) this.changed();
  }

  /** A proxy that has lost its working directory or its sockets cannot reload, and would keep its old rules. */
  async #restoreFiles(): Promise<void> {
    if (await this.#process.hasItsFiles()) return;
    this.#options.logger.warn({ dir: this.#process.dir }, "the proxy's files were removed; restarting it");
    await this.#process.reset();
    await this.#relay?.[Symbol.asyncDispose]();
    await this.#openRelay();
  }

  async #openRelay(): Promise<void> {
    this.#relay = await this.#listen(join(this.#process.dir, RELAY_SOCKET));
  }

  /** They use TCP, because nginx would bind the pods' source address to a Unix socket too. */
  async #openBackups(): Promise<void> {
    for (const host of ['127.0.0.1', '::1']) {
      const listener = await this.#listen({ host, port: 0 }).catch((error: unknown) => {
        if (host !== '::1') throw error;
      });
      if (listener !== undefined) this.#backups.set(formatHostPort({ host, port: listener.port }), listener);
    }
  }

  async #listen(address: string | HostPort): Promise<Listener> {
    const { defaultCertificate, clock, logger } = this.#options;
    const proxyOf = (request: ClientRequest): IngressProxy | undefined => {
      const frontend = this.#frontendAt(String(request.headers[LISTENER_HEADER]));
      if (frontend !== undefined)
        trustForwarding(request, {
          port: frontend.port,
          isEncrypted: frontend.site.isEncrypted,
          isBackup: typeof address !== 'string',
        });
      return frontend?.proxy;
    };
    const proxy: ListenerOptions['proxy'] = {
      request: (request, response) => (proxyOf(request)?.request ?? (() => void response.destroy()))(request, response),
      upgrade: (request, socket, head) =>
        (proxyOf(request)?.upgrade ?? (() => void socket.destroy()))(request, socket, head),
    };
    return await openListener({ address, proxy, defaultCertificate, purpose: 'relay', clock, logger });
  }

  /** @param listener IP:PORT, without brackets */
  #frontendAt(listener: string): Frontend | undefined {
    let wildcard: Frontend | undefined;
    for (const each of this.#frontends) {
      if (listener === `${each.host}:${each.port}`) return each;
      if ((each.host === '0.0.0.0' || each.host === '::') && listener.endsWith(`:${each.port}`)) wildcard = each;
    }
    return wildcard;
  }

  #record([
    status,
    duration = '',
    client = '',
    listener = '',
    method,
    host = '',
    target = '',
  ]: readonly string[]): void {
    const frontend = this.#frontendAt(listener);
    if (frontend === undefined) return;
    const url = target.replace(/^https?:\/\/[^/]*/u, '');
    const ms = duration.endsWith('s') ? 1000 * parseFloat(duration) : Number(duration);
    const ingress = routeAt(frontend.site, host, url.split('?')[0] ?? '')?.ingress;
    // HAProxy logs -1 if the client has left.
    const isWhole = Number(status) > 0 && status !== '499';
    frontend.proxy.record({
      client: unmapped(client),
      method,
      host,
      url,
      status: isWhole ? Number(status) : 499,
      isWhole,
      ms: Math.max(ms || 0, 0),
      ingress,
      proxy: this.#options.name,
    });
  }
}
