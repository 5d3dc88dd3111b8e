import { DynamicTls, systemClock, type Clock, type Component, type Logger, type TlsMaterial } from '@naru/component';
import type { FastifyInstance } from 'fastify';
import { MemberRemovedError, type Consensus } from './consensus.ts';
import { ScratchFile } from './disk/scratch-file.ts';
import { LazyGrpcServer } from './grpc/lazy-grpc-server.ts';
import { VersionArchive } from './mvcc/version-archive.ts';
import { ClientCredentials } from './server/client-credentials.ts';
import { sharePort } from './server/shared-port.ts';
import { createGateway, createMetricsServer, type GatewayOptions, type MonitoringOptions } from './server/gateway.ts';
import { startingHealth } from './server/health.ts';
import { Replica, Services, type ServicesOptions } from './server/services.ts';
import type { CommandResult, KvStateMachine } from './state-machine/state-machine.ts';

/** Where to listen; port 0 takes a free one. */
export interface ListenAddress {
  readonly host: string;
  readonly port: number;
  readonly tls: boolean;
}

export interface ServerOptions extends Omit<ServicesOptions, 'clock'> {
  readonly listenClient: readonly ListenAddress[];
  readonly listenMetrics: readonly ListenAddress[];
  /** For addresses with TLS. With a `ca`, clients need a certificate signed by it. */
  readonly tls?: TlsMaterial | DynamicTls;
  /** Whether the common name of a client's certificate is its user. Default: no. */
  readonly clientCertAuth?: boolean;
  /** Starts this member's consensus over its state machine; resolves when what was durable is restored. */
  readonly startConsensus: (
    machine: KvStateMachine,
    events: { readonly onSync: (ms: number) => void },
  ) => Promise<Consensus<CommandResult>>;
  /** Hands leadership over before a leader stops, while it still serves. Default: nothing. */
  readonly transferLeadership?: () => Promise<void>;
  /** How long a client may take to send a whole request. Default: 5 minutes. */
  readonly requestTimeoutMs?: number;
  /** How long a simple token lives without use. Default: 5 minutes. */
  readonly authTokenTtlMs?: number;
  /** Where superseded versions wait for their compaction. Default: in memory. */
  readonly scratchPath?: string;
  /** Called when an idle member can return memory that a compaction freed. Default: nothing is collected. */
  readonly collectGarbage?: () => void;
  /** Default: the system's. */
  readonly clock?: Clock;
}

/** How long requests may go on when the member stops. */
const DRAIN_TIMEOUT_MS = 2000;
const DRAIN_POLL_MS = 50;

/** Stops listening and waits for the requests in flight, but not for connections that carry none. */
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

/** @returns the address with its real port */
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

/** `services` gives undefined until the member has started. */
function monitoringOptions(
  options: ServerOptions,
  address: ListenAddress,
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

/** A running member: the store over its consensus, served by the gateway. */
export class Server implements Component {
  readonly #options: ServerOptions & ServicesOptions;
  readonly #consensus: Consensus<CommandResult>;
  readonly #services: Services;
  readonly #gateways: FastifyInstance[] = [];
  readonly #clientAddresses: ListenAddress[] = [];

  private constructor(
    options: ServerOptions & ServicesOptions,
    consensus: Consensus<CommandResult>,
    services: Services,
  ) {
    this.#options = options;
    this.#consensus = consensus;
    this.#services = services;
  }

  /** Starts the member and resolves when it listens; it need not know a leader yet. */
  static async start(options: ServerOptions): Promise<Server> {
    const clock = options.clock ?? systemClock;
    const { authTokenTtlMs, scratchPath, collectGarbage, logger } = options;
    const newArchive =
      scratchPath === undefined ? undefined : () => new VersionArchive(new ScratchFile(scratchPath, logger));
    const replica = new Replica(clock, { authTokenTtlMs, newArchive, collectGarbage });
    let services: Services | undefined;
    const monitors: FastifyInstance[] = [];
    let server: Server | undefined;
    try {
      // First, so that a liveness probe does not kill a member that takes long to start. Clients are better refused: they fail over.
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

  /** This member was removed from its cluster: it ends well, as etcd does. */
  get ended(): Promise<void> {
    return this.#consensus.failed.catch((error: unknown) => {
      if (!(error instanceof MemberRemovedError)) return new Promise<never>(() => {});
      this.#options.logger.warn('data-dir used by this member must be removed');
      return undefined;
    });
  }

  /** Where clients are served, in the order of `listenClient`, with real ports. */
  get clientAddresses(): readonly ListenAddress[] {
    return this.#clientAddresses;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#consensus.isLeader) await this.#options.transferLeadership?.();
    await Promise.all(this.#gateways.map(async (each) => await drain(each)));
    this.#services[Symbol.dispose]();
    await this.#consensus[Symbol.asyncDispose]();
    this.#services.replica.machine.store[Symbol.dispose]();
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
      requestBytesMax,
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

  #gatewayOptions(address: ListenAddress, credentials: ClientCredentials): GatewayOptions {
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
      credentialsOf: credentials.of,
      streams: { lease, watch, guard, leaderMonitor },
    };
  }
}
