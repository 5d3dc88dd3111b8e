import { setTimeout as delay } from 'node:timers/promises';
import { Client, Pool, type Dispatcher } from 'undici';
import {
  DynamicTls,
  RenewedConnections,
  cachedLookup,
  startTimeout,
  timeoutSignal,
  type Connect,
} from '@naru/component';
import { StreamDispatcher } from '@naru/component/stream-dispatcher';
import { EtcdError } from '@naru/etcd';
import { checkEndpoint, tlsOptionsFor, type EtcdTls } from './check-endpoint.ts';
import { HangDetector } from './hang-detector.ts';
import { StoreIdentity } from './store-identity.ts';
import { OtherStore } from './wire-error.ts';

/** How long a TCP and TLS handshake may take before the next endpoint is tried. */
const CONNECT_TIMEOUT_MS = 2000;
/** Timeout for the status probe that checks whether a member is responsive. */
const PROBE_TIMEOUT_MS = 3000;
/** The other members are probed too if a member has not answered its probe within this time. */
const PROBE_HEAD_START_MS = 200;
/** How long a probe waits for a member once another member has answered that it can serve. */
const PROBE_GRACE_MS = 1000;
/** Minimum interval between checks of whether the preferred endpoint works again. */
const RETURN_INTERVAL_MS = 5000;

export const STATUS_PATH = '/v3/maintenance/status';

export type MemberState = 'serving' | 'learner' | 'leaderless' | 'unreachable';

/** One member's client URL. */
export interface Endpoint {
  readonly url: string;
  readonly pool: RenewedConnections<Dispatcher>;
  readonly hangDetector: HangDetector;
  /** Separate from that of the calls, because a member without a leader still answers on its watch streams. */
  readonly watchHangDetector: HangDetector;
  /** Functions that fail the watch streams on this member. */
  readonly watches: Set<(reason: Error) => void>;
}

interface EndpointsOptions {
  readonly urls: readonly string[];
  readonly tls?: EtcdTls | undefined;
  readonly connect?: Connect | undefined;
  /** Maximum pooled connections per endpoint. */
  readonly connectionsMax: number;
  readonly clusterId?: bigint | undefined;
}

/** The cluster ID in a parsed response; 0 if it has none. */
export function clusterIdOf(response: unknown): bigint {
  return BigInt((response as { readonly header?: { readonly cluster_id?: string } } | null)?.header?.cluster_id ?? 0);
}

/**
 * The members' client URLs, each with a keep-alive pool. All calls use one endpoint until it fails. That keeps connections warm,
 * and a member that is down costs one failed attempt, rather than one per round-robin cycle.
 */
export class Endpoints implements AsyncDisposable {
  readonly #tls: DynamicTls;
  readonly #connect: Connect | undefined;
  readonly #connectionsMax: number;
  readonly #lookup = cachedLookup();
  #all: readonly Endpoint[] = [];
  /** Endpoints that have left the list, until their requests finish. */
  readonly #removed = new Set<Endpoint>();
  #current: Endpoint;
  #preferred: Endpoint | undefined;
  /** The earliest time of the next check of the preferred endpoint. */
  #returnAtMs = 0;
  readonly #identity: StoreIdentity;
  /** The endpoint that has answered for the client's store since the last failover. */
  #confirmed: Endpoint | undefined;
  #survey: Promise<void> | undefined;
  readonly #disposed = new AbortController();

  constructor(options: EndpointsOptions, random: () => number) {
    this.#tls = DynamicTls.of(options.tls ?? {});
    this.#connect = options.connect;
    this.#connectionsMax = options.connectionsMax;
    this.#identity = new StoreIdentity(options.clusterId);
    this.#all = this.#endpointsOf(options.urls);
    this.#current = this.#at(Math.floor(random() * this.#all.length));
  }

  get urls(): readonly string[] {
    return this.#all.map(({ url }) => url);
  }

  /** Whether the members are on several hosts, so that one can vanish without closing its connections. */
  get spansHosts(): boolean {
    return new Set(this.#all.map(({ url }) => new URL(url).hostname)).size > 1;
  }

  /** Replaces the list. Requests to a removed endpoint may finish, but its watches fail. */
  replace(urls: readonly string[], { prefersFirst }: { readonly prefersFirst: boolean }): void {
    const before = this.#all;
    const { spansHosts } = this;
    this.#all = this.#endpointsOf(urls);
    this.#preferred = prefersFirst ? this.#at(0) : undefined;
    this.#returnAtMs = 0;
    const isUnused = prefersFirst && this.#confirmed === undefined && this.#current.watches.size === 0;
    if (isUnused || !this.#all.includes(this.#current)) this.#current = this.#at(0);
    // A stream decides when it opens whether it pings its member.
    if (this.spansHosts && !spansHosts)
      for (const fail of this.#current.watches) fail(new Error('the store now has members on other hosts'));
    for (const endpoint of before.filter((each) => !this.#all.includes(each))) {
      for (const fail of endpoint.watches) fail(new Error('the member was removed from the endpoints'));
      this.#removed.add(endpoint);
      const forget = (): void => void this.#removed.delete(endpoint);
      endpoint.pool.current.close().then(forget, forget);
    }
  }

  #endpointsOf(urls: readonly string[]): readonly Endpoint[] {
    if (urls.length === 0) throw new EtcdError('unavailable', { message: 'etcdclient: no available endpoints' });
    return urls
      .map((url) => new URL(url).origin)
      .map((url) => this.#all.find((each) => each.url === url) ?? this.#newEndpoint(url));
  }

  #newEndpoint(url: string): Endpoint {
    const endpoint: Endpoint = {
      url,
      pool: new RenewedConnections(this.#tls, () => this.#newPool(url, this.#connectionsMax)),
      hangDetector: new HangDetector(async () => await this.#isResponsive(endpoint)),
      watchHangDetector: new HangDetector(async () => await this.#isResponsive(endpoint)),
      watches: new Set(),
    };
    return endpoint;
  }

  #at(index: number): Endpoint {
    const endpoint = this.#all[index % this.#all.length];
    if (endpoint === undefined) throw new RangeError('no such endpoint');
    return endpoint;
  }

  #newPool(url: string, connections: number): Dispatcher {
    if (this.#connect !== undefined) return new StreamDispatcher(this.#connect, connections);
    return new Pool(url, { connections, pipelining: 1, connect: this.#connectOptions(url) });
  }

  /** Creates a dispatcher with a connection of its own and no timeouts. The caller must destroy it. */
  newClient(url: string): Dispatcher {
    if (this.#connect !== undefined) return new StreamDispatcher(this.#connect);
    return new Client(url, { connect: this.#connectOptions(url), headersTimeout: 0, bodyTimeout: 0 });
  }

  /** undici's options for a new connection, with the current TLS material. */
  #connectOptions(url: string): Readonly<Record<string, unknown>> {
    return { timeout: CONNECT_TIMEOUT_MS, lookup: this.#lookup, ...tlsOptionsFor(url, this.#tls) };
  }

  /**
   * Whether to keep waiting for a member. One that is silent or leaderless may just be busy or in an election, but it is cut off if
   * another member serves meanwhile. That member then takes over.
   */
  async #isResponsive(endpoint: Endpoint): Promise<boolean> {
    // A store in this thread is slow only when its client is, too.
    if (this.#connect !== undefined) return true;
    const own = this.#stateOf(endpoint.url);
    const early = await Promise.race([own, delay(PROBE_HEAD_START_MS, undefined, { ref: false })]);
    if (early === 'serving' || early === 'learner') return true;
    const other = this.#firstServing(this.#all.filter((each) => each !== endpoint));
    const overtaken = other.then(async (found) => {
      if (found === undefined) return await own;
      await new Promise<void>((resolve) => void startTimeout(PROBE_GRACE_MS, resolve));
      return 'unreachable' as const;
    });
    const state = await Promise.race([own, overtaken]);
    if (state === 'serving' || state === 'learner') return true;
    const successor = await other;
    if (successor === undefined) return state === 'leaderless';
    // The election may have ended between the two answers.
    if (state === 'leaderless' && (await this.#stateOf(endpoint.url)) === 'serving') return true;
    if (this.#current === endpoint) this.#use(successor);
    return false;
  }

  async #firstServing(endpoints: readonly Endpoint[]): Promise<Endpoint | undefined> {
    const probes = endpoints.map(async (each) => {
      if ((await this.#stateOf(each.url)) !== 'serving') throw new Error('not serving');
      return each;
    });
    return await Promise.any(probes).catch(() => undefined);
  }

  /** Probes each member. The promises never reject. */
  states(): readonly Promise<MemberState>[] {
    return this.#all.map(async ({ url }) => await this.#stateOf(url));
  }

  /** A member of another store counts as unreachable. */
  async #stateOf(url: string): Promise<MemberState> {
    const { state, clusterId = 0n } = await this.#probe(url);
    return (await this.#isOwnStore(url, clusterId)) ? state : 'unreachable';
  }

  /** Probes a member's status over a new connection, because all pooled connections may be busy. */
  async #probe(url: string): Promise<{ readonly state: MemberState; readonly clusterId?: bigint | undefined }> {
    const client = this.newClient(url);
    try {
      // A store in this thread answers or refuses the connection, however long that takes.
      using timeout = this.#connect === undefined ? timeoutSignal(PROBE_TIMEOUT_MS) : undefined;
      const signal = AbortSignal.any([timeout ?? [], this.#disposed.signal].flat());
      const { statusCode, body } = await client.request({ method: 'POST', path: STATUS_PATH, body: '{}', signal });
      if (statusCode !== 200) return { state: 'serving' };
      const status = (await body.json()) as { readonly leader?: string; readonly isLearner?: boolean };
      const state = (status.leader ?? '0') === '0' ? 'leaderless' : status.isLearner === true ? 'learner' : 'serving';
      return { state, clusterId: clusterIdOf(status) || undefined };
    } catch {
      return { state: 'unreachable' };
    } finally {
      await client.destroy();
    }
  }

  /** Whether a write could reach another store at this endpoint, so that a read has to go first. */
  needsConfirmation(endpoint: Endpoint): boolean {
    const { id, mayChange } = this.#identity;
    return endpoint !== this.#confirmed && id !== undefined && (this.#all.length > 1 || !mayChange);
  }

  /** Whether a response needs no `confirm`, as almost none does. */
  isConfirmed(endpoint: Endpoint, clusterId: bigint): boolean {
    return endpoint === this.#confirmed && clusterId === this.#identity.id;
  }

  /** Checks the cluster ID of a response. @throws OtherStore */
  async confirm(endpoint: Endpoint, clusterId: bigint): Promise<void> {
    const { id: before } = this.#identity;
    if (!(await this.#isOwnStore(endpoint.url, clusterId))) throw new OtherStore(endpoint.url, clusterId, before);
    if (endpoint === this.#current) this.#confirmed = endpoint;
    // Learn which endpoints are members, because a later restore may bring back only one of them.
    if (before === undefined && clusterId !== 0n && this.#all.length > 1) void Promise.all(this.states());
  }

  async #isOwnStore(url: string, clusterId: bigint): Promise<boolean> {
    if (this.#identity.accepts(url, clusterId)) return true;
    if (!this.#identity.mayChange) return false;
    await (this.#survey ??= this.#reconsider().finally(() => (this.#survey = undefined)));
    return this.#identity.accepts(url, clusterId);
  }

  async #reconsider(): Promise<void> {
    const ids = this.#all.map(async ({ url }) => [url, (await this.#probe(url)).clusterId] as const);
    this.#identity.reconsider(new Map(await Promise.all(ids)), this.#preferred?.url);
  }

  /** Yields each endpoint once, in failover order. Each step starts at the current endpoint, which may have changed meanwhile. */
  *order(): Generator<Endpoint> {
    if (this.#preferred !== undefined && this.#preferred !== this.#current) void this.#tryToReturn(this.#preferred);
    const tried = [this.#current];
    yield this.#current;
    for (;;) {
      const first = this.#all.indexOf(this.#current);
      const next = this.#all.map((_, i) => this.#at(first + i)).find((each) => !tried.includes(each));
      if (next === undefined) return;
      tried.push(next);
      yield next;
    }
  }

  /** Returns to the preferred endpoint if it serves a linearizable read, which a learner or a lagging member does not. */
  async #tryToReturn(preferred: Endpoint): Promise<void> {
    if (performance.now() < this.#returnAtMs) return;
    this.#returnAtMs = performance.now() + RETURN_INTERVAL_MS;
    const problem = await checkEndpoint(preferred.url, { tls: this.#tls, signal: this.#disposed.signal }).catch(
      () => 'disposed',
    );
    const serves = problem === undefined && (await this.#stateOf(preferred.url)) === 'serving';
    if (serves && preferred === this.#preferred) this.#use(preferred);
  }

  /** Fails over from this endpoint to the next, unless another call already has. */
  markFailed(endpoint: Endpoint): void {
    if (this.#confirmed === endpoint) this.#confirmed = undefined;
    if (this.#current === endpoint) this.#use(this.#at(this.#all.indexOf(endpoint) + 1));
  }

  /** Watches move with the calls, because an idle watch is slow to notice that its member is gone. */
  #use(endpoint: Endpoint): void {
    const before = this.#current;
    if (endpoint === before || !this.#all.includes(endpoint)) return;
    this.#current = endpoint;
    this.#confirmed = undefined;
    if (before === this.#preferred) this.#returnAtMs = performance.now() + RETURN_INTERVAL_MS;
    for (const fail of before.watches) fail(new Error(`the client moved to ${endpoint.url}`));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#disposed.abort();
    const endpoints = [...this.#all, ...this.#removed];
    for (const each of endpoints.flatMap((each) => [each.hangDetector, each.watchHangDetector])) each[Symbol.dispose]();
    await Promise.all(endpoints.map(async ({ pool }) => await pool[Symbol.asyncDispose]()));
  }
}
