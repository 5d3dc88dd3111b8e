import assert from 'node:assert';
import type { Duplex } from 'node:stream';
import {
  acceptStream,
  BacklogLimit,
  DynamicTls,
  realTime,
  systemClock,
  type Clock,
  type Component,
  type Logger,
  type TlsMaterial,
  sharePort,
} from '@naru/component';
import type { FastifyInstance } from 'fastify';
import { MemberRemovedError, type Consensus } from './consensus.ts';
import { LazyGrpcServer } from './grpc/lazy-grpc-server.ts';
import { VersionArchive } from './mvcc/version-archive.ts';
import type { Version } from './mvcc/version.ts';
import { registerPeerMetrics, type PeerStats } from './peer/peer-metrics.ts';
import { ClientCredentials } from './server/client-credentials.ts';
import { createGateway, createMetricsServer, type GatewayOptions, type MonitoringOptions } from './server/gateway.ts';
import { startingHealth } from './server/health.ts';
import { RpcMetrics } from './server/rpc-metrics.ts';
import { Replica, Services, type ServicesOptions } from './server/services.ts';
import type { CommandResult, KvStateMachine } from './state-machine/state-machine.ts';

/** An address to listen on. Port 0 selects a free port. */
export interface ListenAddress {
  readonly host: string;
  readonly port: number;
  readonly tls: boolean;
}

export interface ServerOptions extends Omit<ServicesOptions, 'clock'> {
  readonly listenClient: readonly ListenAddress[];
  readonly listenMetrics: readonly ListenAddress[];
  /** Whether to measure the latency of calls, as etcd's `--metrics=extensive`. Default: false. */
  readonly extensiveMetrics?: boolean;
  /** The traffic with each peer, for the metrics. */
  readonly peerStats?: () => ReadonlyMap<bigint, PeerStats>;
  /** Whether `accept` may be called. Default: false. */
  readonly acceptsStreams?: boolean;
  /** For addresses with TLS. With a `ca`, clients need a certificate signed by it. */
  readonly tls?: TlsMaterial | DynamicTls;
  /** Whether to use the client certificate's common name as the user name. Default: false. */
  readonly clientCertAuth?: boolean;
  /** Starts this member's consensus module on its state machine. Resolves when the persisted state is loaded. */
  readonly startConsensus: (
    machine: KvStateMachine,
    events: { readonly onSync: (ms: number) => void },
  ) => Promise<Consensus<CommandResult>>;
  /** Transfers leadership on shutdown, while the member still serves requests. Default: no transfer. */
  readonly transferLeadership?: () => Promise<void>;
  /** How long a client may take to send a whole request. Default: 5 minutes. */
  readonly requestTimeoutMs?: number;
  /** Idle time after which a simple token expires. Default: 5 minutes. */
  readonly authTokenTtlMs?: number;
  /** Whether large values and superseded versions are read from the consensus module's files. Default: they stay on the heap. */
  readonly keepsValuesOnDisk?: boolean;
  /** Called when an idle member can return memory that a compaction freed. Default: nothing is collected. */
  readonly collectGarbage?: () => void;
  /** Called synchronously with the writes of each transaction. */
  readonly onChanged?: ((changes: readonly Version[]) => void) | undefined;
  /** Limits the memory that all stalled watch streams together hold. Default: a share of the machine's. */
  readonly backlogBytesMax?: number;
  /** Default: the system clock. */
  readonly clock?: Clock;
}

/** How long in-flight requests may take to finish on shutdown. */
const DRAIN_TIMEOUT_MS = 2000;
const DRAIN_POLL_MS = 50;

/** Stops listening, closes idle connections, and waits up to DRAIN_TIMEOUT_MS for in-flight requests. */
async function drain(app: FastifyInstance): Promise<void> {
  const idle = setInterval(() => app.server.closeIdleConnections(), DRAIN_POLL_MS);
  const force = setTimeout(() => app.server.closeAllConnections(), DRAIN_TIMEOUT_MS);
  try {
    await app.close();
  } finally {
    clearInterval(idle);
    clearTimeout(force);
  }
}

/** @returns the address with its bound port */
async function listen(
  app: FastifyInstance,
  address: ListenAddress,
  purpose: 'client' | 'metrics',
  logger: Logger,
): Promise<ListenAddress> {
  await app.listen({ host: address.host, port: address.port });
  const bound = app.server.address();
  const port = typeof bound === 'object' && bound !== null ? bound.port : address.port;
  logger.info({ host: address.host, port, purpose }, 'listening');
  return { ...address, port };
}

/** Builds the health and metrics options for one address. `services` returns undefined until the member has started. */
function monitoringOptions(
  options: ServerOptions,
  address: Pick<ListenAddress, 'tls'>,
  services: () => Services | undefined,
): MonitoringOptions {
  const { requestBytesMax, requestTimeoutMs, logger, clientCertAuth = false } = options;
  const tls = DynamicTls.of(options.tls ?? {});
  const { ca, cert, key } = tls.current;
  const requestCert = clientCertAuth || ca !== undefined;
  const https = address.tls && cert !== undefined && key !== undefined ? { tls, requestCert } : undefined;
  return {
    health: {
      overall: async (query) => await (services()?.health ?? startingHealth).overall(query),
      check: async (type, name) => await (services()?.health ?? startingHealth).check(type, name),
    },
    metrics: async () => (await services()?.metrics.text()) ?? { contentType: 'text/plain', text: '' },
    requestBytesMax,
    requestTimeoutMs,
    ...(https === undefined ? {} : { https }),
    logger,
  };
}

/** A running member: the replicated store, served over gRPC and the JSON gateway. */
export class Server implements Component {
  readonly #options: ServerOptions & ServicesOptions;
  readonly #backlogLimit: BacklogLimit;
  readonly #consensus: Consensus<CommandResult>;
  readonly #services: Services;
  readonly #rpcs: RpcMetrics;
  readonly #gateways: FastifyInstance[] = [];
  readonly #clientAddresses: ListenAddress[] = [];
  #streamGateway: FastifyInstance | undefined;

  private constructor(
    options: ServerOptions & ServicesOptions,
    consensus: Consensus<CommandResult>,
    services: Services,
  ) {
    this.#options = options;
    const { clock, logger, backlogBytesMax } = options;
    this.#backlogLimit = new BacklogLimit({ clock: realTime(clock), logger, bytesMax: backlogBytesMax });
    this.#consensus = consensus;
    this.#services = services;
    const { registry } = services.metrics;
    this.#rpcs = new RpcMetrics(registry, options.extensiveMetrics === true ? clock : undefined);
    if (options.peerStats !== undefined) registerPeerMetrics(registry, options.peerStats);
  }

  /** Starts the member and resolves when it is listening. It may not know a leader yet. */
  static async start(options: ServerOptions): Promise<Server> {
    const clock = options.clock ?? systemClock;
    const { authTokenTtlMs, keepsValuesOnDisk = false, collectGarbage, logger } = options;
    const newArchive = keepsValuesOnDisk ? () => new VersionArchive() : undefined;
    const replica = new Replica(clock, { authTokenTtlMs, newArchive, collectGarbage });
    if (options.onChanged !== undefined) replica.onChanged = options.onChanged;
    let services: Services | undefined;
    const monitors: FastifyInstance[] = [];
    let server: Server | undefined;
    try {
      // Open the metrics ports first, so that a liveness probe does not kill a member that starts slowly. The client ports stay
      // closed until it has started, so that clients fail over.
      for (const address of options.listenMetrics) {
        const app = createMetricsServer(monitoringOptions(options, address, () => services));
        monitors.push(app);
        await listen(app, address, 'metrics', logger);
      }
      const consensus = await options.startConsensus(replica.machine, {
        onSync: (ms) => services?.metrics.walSynced(ms),
      });
      services = new Services(replica, consensus, { ...options, clock });
      server = new Server({ ...options, clock }, consensus, services);
      server.#gateways.push(...monitors);
      for (const address of options.listenClient) server.#clientAddresses.push(await server.#listen(address));
      if (options.acceptsStreams === true) await server.#startStreamGateway();
      return server;
    } catch (error) {
      await (server?.[Symbol.asyncDispose]() ?? Promise.all(monitors.map(drain)));
      throw error;
    }
  }

  get failed(): Promise<never> {
    return this.#consensus.failed.catch((error: unknown) => {
      if (error instanceof MemberRemovedError) return new Promise<never>(() => {});
      throw error;
    });
  }

  /** Resolves when this member is removed from the cluster. As in etcd, that is a clean exit. */
  get ended(): Promise<void> {
    return this.#consensus.failed.catch((error: unknown) => {
      if (!(error instanceof MemberRemovedError)) return new Promise<never>(() => {});
      this.#options.logger.warn('data-dir used by this member must be removed');
      return undefined;
    });
  }

  /** The client addresses with their bound ports, in the order of `listenClient`. */
  get clientAddresses(): readonly ListenAddress[] {
    return this.#clientAddresses;
  }

  /** Serves the JSON gateway on a connection that the caller opened, and must close. Requires `acceptsStreams`. */
  accept(stream: Duplex): void {
    assert(this.#streamGateway !== undefined, 'the server does not accept streams');
    acceptStream(this.#streamGateway.server, stream);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#consensus.isLeader) await this.#options.transferLeadership?.();
    await Promise.all(this.#gateways.map(async (each) => await drain(each)));
    this.#services[Symbol.dispose]();
    await this.#consensus[Symbol.asyncDispose]();
    // A hash that is still running has pinned the store. It fails at its next read, instead of keeping the files open.
    this.#services.replica.machine.store.archive?.[Symbol.dispose]();
  }

  async #startStreamGateway(): Promise<void> {
    this.#streamGateway = createGateway(this.#gatewayOptions({ tls: false }, new ClientCredentials()));
    this.#gateways.push(this.#streamGateway);
    await this.#streamGateway.ready();
  }

  async #listen(address: ListenAddress): Promise<ListenAddress> {
    const credentials = new ClientCredentials();
    const options = this.#gatewayOptions(address, credentials);
    const app = createGateway(options);
    this.#gateways.push(app);
    this.#addGrpc(app, options);
    if (this.#options.clientCertAuth === true) credentials.acceptCertificates(app.server);
    return await listen(app, address, 'client', this.#options.logger);
  }

  #addGrpc(app: FastifyInstance, options: GatewayOptions): void {
    const { cluster, auth, guard, kv, lease, maintenance, requestBytesMax, streams } = options;
    const services = { cluster, auth, guard, kv, lease, maintenance, watch: streams.watch };
    const grpc = new LazyGrpcServer({
      ...services,
      leaderMonitor: streams.leaderMonitor,
      backlogLimit: streams.backlogLimit,
      requestBytesMax,
      rpcs: this.#rpcs,
      credentialsOf: options.credentialsOf,
      clock: this.#options.clock,
      logger: this.#options.logger,
    });
    const shared = sharePort(app.server, (socket) => grpc.accept(socket));
    app.addHook('preClose', async () => {
      shared[Symbol.dispose]();
      await grpc[Symbol.asyncDispose]();
    });
  }

  #gatewayOptions(address: Pick<ListenAddress, 'tls'>, credentials: ClientCredentials): GatewayOptions {
    const { cluster, auth, guard, kv, lease, maintenance, proposer, replica, leaderMonitor } = this.#services;
    const watch = {
      hub: replica.hub,
      header: (revision: number) => proposer.header(revision),
      currentRevision: () => replica.machine.store.revision,
      fragmentBytesMax: this.#options.requestBytesMax,
    };
    return {
      ...monitoringOptions(this.#options, address, () => this.#services),
      cluster,
      auth,
      guard,
      kv,
      lease,
      maintenance,
      rpcs: this.#rpcs,
      credentialsOf: credentials.of,
      streams: { lease, watch, guard, leaderMonitor, backlogLimit: this.#backlogLimit },
    };
  }
}
