import { realTime, resolves, ServerList, startTimeout, type Clock, type Environment } from '@naru/component';
import { RestClient, type RestClientOptions, type Route, type ServerChoice } from './rest-client.ts';

/** The pause between probes of the current server. */
const PROBE_INTERVAL_MS = 1000;
const PROBE_TIMEOUT_MS = 3000;
/** The other servers are probed too if the current one has not answered within this time. */
const HEAD_START_MS = 500;
/** How long the current server may still answer once another is ready. A leader election in the store delays all servers alike. */
const GRACE_MS = 1000;
/** The pause between probes of the preferred server while another is in use. */
const RETURN_INTERVAL_MS = 10_000;

type Context = Pick<Environment, 'clock' | 'logger' | 'signal'>;

interface OpenRequest {
  readonly origin: string;
  readonly kind: 'call' | 'watch';
  readonly controller: AbortController;
}

/**
 * Chooses the API server for all clients of a process. It polls /readyz of the current server, which also fails if that server
 * has lost the store's quorum, and moves only to a server that is ready. With a single server it sends nothing.
 */
class Failover implements ServerChoice {
  readonly #access: RestClientOptions;
  readonly #list: ServerList;
  readonly #context: Context;
  readonly #clock: Clock;
  readonly #preferred: string;
  readonly #probeClients = new Map<string, RestClient>();
  readonly #open = new Set<OpenRequest>();
  #current: string;

  constructor(access: RestClientOptions, list: ServerList, context: Context) {
    this.#access = access;
    this.#list = list;
    this.#context = context;
    this.#clock = realTime(context.clock);
    this.#preferred = new URL(access.server).origin;
    this.#current = this.#preferred;
  }

  route(kind: OpenRequest['kind']): Route {
    const request = { origin: this.#current, kind, controller: new AbortController() };
    this.#open.add(request);
    const { origin, controller } = request;
    return { origin, signal: controller.signal, [Symbol.dispose]: () => void this.#open.delete(request) };
  }

  /** Probes until the signal aborts. The last choice then stays in effect, for the requests of the shutdown. */
  async run(): Promise<void> {
    await Promise.all([
      this.#every(PROBE_INTERVAL_MS, async () => await this.check()),
      this.#every(RETURN_INTERVAL_MS, async () => await this.#tryToReturn()),
    ]);
    await this.#closeProbeClients([]);
  }

  /** Moves to another server if that one is ready and the current one is not, or is no longer listed. */
  async check(): Promise<void> {
    const servers = [...new Set([this.#preferred, ...(this.#list.current ?? [])])];
    await this.#closeProbeClients(servers);
    const current = this.#current;
    const others = servers.filter((each) => each !== current);
    if (others.length === 0) return;
    const own = servers.includes(current) ? this.#isReady(current) : Promise.resolve(false);
    if (await this.#within(HEAD_START_MS, own)) return;
    const successor = await this.#firstReady(others);
    if (successor === undefined || (await this.#within(GRACE_MS, own)) || this.#current !== current) return;
    this.#context.logger.warn({ from: current, to: successor }, 'API server is not ready, failing over');
    this.#moveTo(successor);
    // A server that is only slow may finish its calls.
    if (!(await own) && this.#current !== current) this.#abort(({ origin }) => origin === current);
  }

  async #tryToReturn(): Promise<void> {
    const preferred = this.#preferred;
    if (this.#current === preferred || !(await this.#within(GRACE_MS, this.#isReady(preferred)))) return;
    this.#context.logger.info({ from: this.#current, to: preferred }, 'returning to the preferred API server');
    this.#moveTo(preferred);
  }

  /** Watches move at once, because their server is no longer probed. */
  #moveTo(server: string): void {
    this.#current = server;
    this.#abort(({ kind, origin }) => kind === 'watch' && origin !== server);
  }

  #abort(matches: (request: OpenRequest) => boolean): void {
    for (const request of this.#open)
      if (matches(request))
        request.controller.abort(new Error(`the client has moved from ${request.origin} to ${this.#current}`));
  }

  async #firstReady(servers: readonly string[]): Promise<string | undefined> {
    const probes = servers.map(async (server) => {
      if (!(await this.#isReady(server))) throw new Error('not ready');
      return server;
    });
    return await Promise.any(probes).catch(() => undefined);
  }

  async #isReady(origin: string): Promise<boolean> {
    const { signal } = this.#context;
    if (signal.aborted) return false;
    const client =
      this.#probeClients.get(origin) ??
      new RestClient({
        ...this.#access,
        server: `${origin}${new URL(this.#access.server).pathname}`,
        timeoutMs: PROBE_TIMEOUT_MS,
      });
    this.#probeClients.set(origin, client);
    return await resolves(client.raw('GET', '/readyz'));
  }

  async #closeProbeClients(kept: readonly string[]): Promise<void> {
    for (const [origin, client] of this.#probeClients) {
      if (kept.includes(origin)) continue;
      this.#probeClients.delete(origin);
      await client[Symbol.asyncDispose]();
    }
  }

  /** The probe's result, or false if it takes longer than `ms`. */
  async #within(ms: number, probe: Promise<boolean>): Promise<boolean> {
    const late = Promise.withResolvers<boolean>();
    const cancel = startTimeout(ms, () => late.resolve(false), this.#clock);
    return await Promise.race([probe, late.promise]).finally(cancel);
  }

  async #every(pauseMs: number, work: () => Promise<void>): Promise<void> {
    const { signal } = this.#context;
    for (;;) {
      await this.#clock.sleep(pauseMs, { signal }).catch(() => undefined);
      if (signal.aborted) return;
      await work();
    }
  }
}

/**
 * Adds failover between the servers in the file `path`, which need not exist, until the signal aborts. `access.server` stays
 * preferred. All servers must accept the same credentials.
 */
export async function withFailover<T extends RestClientOptions>(
  access: T,
  path: string | undefined,
  context: Context,
): Promise<T> {
  if (path === undefined) return access;
  const failover = new Failover(access, await ServerList.follow(path, context), context);
  await failover.check();
  void failover.run();
  return { ...access, serverChoice: failover };
}
