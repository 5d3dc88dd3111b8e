/** Wires the API server: store, caches, registries, security, HTTP. */
import type { Duplex } from 'node:stream';
import {
  builtInResources,
  customResourceDefinitions,
  newStatusError,
  podDisruptionBudgets,
  pushAll,
  services,
} from '@naru/api';
import {
  acceptStream,
  backoffMs,
  DynamicTls,
  formatHostPort,
  HealthServer,
  MEMORY_BUDGET_PATH,
  kubernetesVersion,
  pingChecks,
  realTime,
  ServerList,
  startTimeout,
  type Component,
  type Environment,
  type HealthCheck,
  type HealthEndpoint,
} from '@naru/component';
import type { Http2Server } from '@naru/component/http2';
import { EtcdClient } from '@naru/etcd-client';
import { Aggregator } from './aggregation/aggregator.ts';
import { ServiceResolver } from './webhook/service-resolver.ts';
import { WebhookClient } from './webhook/webhook-client.ts';
import { AuditLog } from './audit/audit-log.ts';
import { Auditor } from './audit/auditor.ts';
import { identityHeaders } from './authentication/request-header-authenticator.ts';
import { publishAuthentication } from './authentication-config-map.ts';
import type { Authorizer } from './authorization/authorizer.ts';
import { AddonPolicy } from './addon-policy.ts';
import { createBootstrapObjects } from './bootstrap.ts';
import { FlowControl } from './flowcontrol/flow-control.ts';
import { PolicyTypeChecks } from './admission/policies/policy-type-checks.ts';
import { CustomResources } from './custom-resources/custom-resources.ts';
import {
  defaultEnabledGates,
  tlsCredentialsOf,
  withDynamicTls,
  type ApiserverConfig,
  type ApiserverStartOptions,
} from './config.ts';
import { checkStoreEndpoints } from './endpoint-check.ts';
import { KubernetesService } from './kubernetes-service.ts';
import { createServiceAllocation, type ServiceAllocation } from './registry/allocator/service-allocation.ts';
import { readyServiceCidrs } from './registry/allocator/service-cidrs.ts';
import { createComponentStatuses } from './registry/component-statuses.ts';
import { bootstrapObjects } from './registry/bootstrap-objects.ts';
import type { ObjectObserver } from './cache/object-observer.ts';
import { registrationFor, ResourceStack } from './registry/resource-stack.ts';
import { toStoredJson } from './registry/stored-formats.ts';
import { runCompactor } from './storage/compactor.ts';
import { isUnreadable } from './storage/corrupt-object.ts';
import { ObjectStore } from './storage/object-store.ts';
import { isStoreFull } from './storage/storage-errors.ts';
import type { WriteGate } from './storage/write-gate.ts';
import { createAccessControl, createIdentity, type Identity } from './security.ts';
import { serveResources } from './served-resources.ts';
import { CacheReads } from './server/handlers/cache-reads.ts';
import type { ApiRequest, ApiResponse } from './server/api-request.ts';
import { ApiDocuments } from './server/handlers/api-documents.ts';
import { createHttpServer, isWrite, type HttpServer } from './server/http-server.ts';
import { createHttp2Server } from './server/http2-server.ts';
import { Listeners } from './server/listeners.ts';
import { leavePortWhileBehind } from './server/port-sharing.ts';
import { KubeletProxy } from './server/proxy/kubelet-proxy.ts';
import { ServerMetrics } from './server/metrics.ts';
import { NonResourceHandler } from './server/handlers/non-resource-handler.ts';
import { ProtobufItems } from './server/handlers/protobuf-response.ts';
import { ResourceHandler } from './server/handlers/resource-handler.ts';
import type { ServedResources } from './server/handlers/served-resource.ts';
import { SubresourceHandler } from './server/handlers/subresource-handler.ts';
import { viewOf } from './server/negotiation/version-view.ts';
import { SlowClients } from './server/handlers/slow-clients.ts';
import { startupChecks } from './server/startup-checks.ts';

interface ServerOptions extends Omit<Environment, 'signal'> {
  readonly config: ApiserverConfig;
}

/** Interval between watch bookmarks. It is short enough that clients see a live connection within upstream's 45 s. */
const BOOKMARK_INTERVAL_MS = 15_000;

/** Grace period for in-flight requests at shutdown. */
const DRAIN_MS = 5000;
/**
 * How long connections stay open at shutdown when another server can share the port. A response in this time closes its
 * connection, so the client reconnects. Closing an idle connection immediately could race with a new request.
 */
const HANDOVER_MS = 1000;
/** Timeout of the etcd health check. */
const STORE_CHECK_MS = 2000;
/** How long a request waits while no member of the store can be reached, as during a restart of the only one. */
const STORE_RESTART_MS = 3000;
/** How long a request waits for a starting server to become ready. */
const READY_WAIT_MS = 10_000;

function notReady(): Error {
  return newStatusError('ServiceUnavailable', 'the server is not ready yet, please try again', {
    retryAfterSeconds: 1,
  });
}

/**
 * Starts an API server and resolves when it is ready. It waits for the store until `environment.signal` aborts.
 * @throws UsageError for an invalid option, or if no store endpoint can ever be used.
 */
export async function start(options: ApiserverStartOptions, environment: Environment): Promise<KubeApiserver> {
  const { signal, ...dependencies } = environment;
  const server = new KubeApiserver({ ...dependencies, config: withDynamicTls(options) });
  try {
    await server.followStoreServers();
    await server.start(AbortSignal.any([signal, server.checkEndpoints()]));
  } catch (error) {
    await server[Symbol.asyncDispose]();
    throw error;
  }
  return server;
}

export class KubeApiserver implements Component {
  readonly #options: ServerOptions;
  readonly #client: EtcdClient;
  readonly #stack: ResourceStack;
  readonly #documents: ApiDocuments;
  readonly #custom: CustomResources;
  readonly #addonPolicy: AddonPolicy;
  readonly #policyTypes: PolicyTypeChecks;
  readonly #aggregator: Aggregator;
  readonly #webhooks: WebhookClient;
  readonly #watchConfiguration: (signal: AbortSignal) => Promise<void>;
  readonly #allocation: ServiceAllocation;
  readonly #handler: ResourceHandler;
  readonly #protobufItems = new ProtobufItems();
  readonly #kubelets: KubeletProxy;
  readonly #metrics = new ServerMetrics();
  readonly #flowControl: FlowControl;
  readonly #http: HttpServer;
  readonly #http2: Http2Server;
  readonly #listeners: Listeners;
  readonly #metricsServer: HealthServer | undefined;
  #auditLog: AuditLog | undefined;
  readonly #stop = new AbortController();
  /** Aborts when shutdown begins, which makes /readyz fail. */
  readonly #shutdown = new AbortController();
  /** Aborts after the shutdown delay. Watches then end, and new API requests are rejected. */
  readonly #draining = new AbortController();
  /** True once the listeners are closing. Each response then closes its connection. */
  #closing = false;
  /** Background tasks, which shutdown awaits after aborting `#stop`. */
  readonly #running: Promise<void>[] = [];
  #bootstrapped = false;
  readonly #ready = Promise.withResolvers<void>();
  #port = 0;
  /** This server's entry in the endpoints of the kubernetes Service. */
  #endpoint: { readonly leave: AbortController; readonly left: Promise<void> } | undefined;

  constructor(options: ServerOptions) {
    this.#options = options;
    const { config, logger, clock, random, uuid } = options;
    const { etcdServers, etcdTls, etcdConnect } = config;
    this.#client = new EtcdClient({
      endpoints: etcdServers,
      clusterId: config.etcdClusterId,
      tls: etcdTls,
      connect: etcdConnect,
      waitForReadyMs: etcdConnect === undefined ? STORE_RESTART_MS : 0,
      random,
    });
    const store = new ObjectStore(this.#client, clock, config.encryption, toStoredJson);
    this.#allocation = createServiceAllocation({
      store,
      etcdPrefix: config.etcdPrefix,
      clusterIpRange: config.serviceClusterIpRange,
      serviceCidrs: () => readyServiceCidrs(this.#stack.caches),
      nodePortRange: config.serviceNodePortRange,
      preferredNodePortRange: config.serviceNodePortPreferredRange,
      random,
      uuid,
      clock,
      logger,
    });
    this.#webhooks = new WebhookClient({
      endpointRouting: config.aggregator.endpointRouting,
      redirect: config.aggregator.redirect,
      random,
      uuid,
      now: () => realTime(clock).now(),
      virtualTime: clock.virtual,
      metrics: this.#metrics.webhookCalls,
    });
    const { authorizer, admission, follow } = createAccessControl(options, this.#webhooks);
    this.#flowControl = new FlowControl({
      ...options,
      metrics: this.#metrics,
      stack: () => this.#stack,
      sizeOf: (info) => resources.get(info.group, info.version, info.resource)?.registry?.cache,
    });
    this.#addonPolicy = new AddonPolicy(config.disabledAddons ?? [], { clock, logger });
    this.#stack = new ResourceStack({
      client: this.#client,
      store,
      clock,
      logger,
      random,
      uuid,
      eventTtlMs: config.eventTtlMs,
      memoryBudgetBytes: config.memoryBudgetBytes,
      largeObjects: config.largeObjects,
      mayCompact: config.compactionIntervalMs > 0,
      enabledGates: config.enabledGates ?? defaultEnabledGates,
      etcdPrefix: config.etcdPrefix,
      registrations: builtInResources.filter((each) => each.stored && viewOf(each) === undefined).map(registrationFor),
      hooksOf: (resource) => (resource === services ? this.#allocation.hooks : undefined),
      admission,
      observers: [authorizer, ...this.#observers()],
    });
    if (this.#stack.budget !== undefined) this.#metrics.reportMemoryBudget(this.#stack.budget);
    const identity = createIdentity(options, authorizer, this.#stack.caches);
    const statuses = createComponentStatuses({
      etcdServers: () => this.#client.endpoints,
      etcdTls,
      etcdConnect,
      store: this.#stack.caches,
      clock,
      random,
    });
    const resources = serveResources(this.#stack, identity, clock, [statuses]);
    this.#watchConfiguration = async (signal) => {
      await Promise.all([follow(signal), identity.follow(signal)]);
    };
    this.#custom = this.#newCustomResources(resources);
    this.#policyTypes = new PolicyTypeChecks({ stack: this.#stack, clock, logger, registry: this.#metrics.registry });
    this.#aggregator = this.#newAggregator();
    this.#documents = new ApiDocuments({
      resources: () => [...resources.all()].map((each) => each.resource),
      remotes: () => this.#aggregator.groupVersions(),
      version: kubernetesVersion,
    });
    resources.onChange(() => this.#documents.invalidate());
    this.#kubelets = new KubeletProxy({
      store: this.#stack.caches,
      random,
      isIdentityHeader: identityHeaders(config.requestHeader),
      ...config.kubelet,
    });
    const reads = new CacheReads(this.#stack.feed, store);
    const slowClients = new SlowClients({ clock: realTime(clock), logger, bytesMax: config.backlogBytesMax });
    this.#handler = new ResourceHandler({
      resources,
      reads,
      slowClients,
      protobufItems: this.#protobufItems,
      metrics: this.#metrics,
      admission: this.#stack.admission,
      clock,
      random,
      minRequestTimeoutMs: config.minRequestTimeoutMs,
      shutdown: this.#draining.signal,
      subresources: new SubresourceHandler({
        reads,
        kubelets: this.#kubelets,
        budgets: this.#stack.registryOf(podDisruptionBudgets),
      }),
      untilServed: async (group, resource) => await this.#custom.untilServed(group, resource),
    });
    this.#http2 = createHttp2Server({
      streamsMax: config.http2MaxStreamsPerConnection ?? 0,
      backlogLimit: slowClients,
      clock: realTime(clock),
      handle: (request, response) => this.#http.routing(request, response),
    });
    this.#http = this.#createHttp(identity, authorizer);
    slowClients.trackServer(this.#http);
    this.#listeners = new Listeners(this.#http.server);
    const { budget } = this.#stack;
    const usage = () => ({ status: 200, type: 'application/json', body: JSON.stringify(budget?.usage()) });
    this.#metricsServer =
      config.metricsAddress &&
      new HealthServer({
        ...config.metricsAddress,
        // The API server that this one replaces may still hold the port.
        reusePort: process.platform === 'linux',
        registry: this.#metrics.registry,
        routes: budget === undefined ? {} : { [MEMORY_BUDGET_PATH]: usage },
        liveChecks: Object.fromEntries(this.#checks('livez')),
        readyChecks: Object.fromEntries(this.#checks('readyz')),
        logger,
      });
  }

  #createHttp({ authenticator, issuerDiscovery }: Identity, authorizer: Authorizer): HttpServer {
    const { config, logger, clock } = this.#options;
    const nonResources = new NonResourceHandler({
      documents: this.#documents,
      metrics: this.#metrics.registry,
      budget: this.#stack.budget,
      address: () => formatHostPort({ host: config.advertiseAddress, port: this.#port }),
      checks: (endpoint) => this.#checks(endpoint),
      dumpFlowControl: (path, query) => this.#flowControl.dump(path, query),
      remoteOpenApiV3: async (path) => await this.#aggregator.openApiV3(path),
      issuerDiscovery,
    });
    return createHttpServer({
      tls: config.tls && { ...config.tls, requestHeaderCa: config.requestHeader?.clientCa, policy: config.tlsPolicy },
      http2: config.disableHttp2Serving === true ? undefined : this.#http2,
      authenticator,
      authorizer,
      logger,
      clock,
      metrics: this.#metrics,
      auditor: this.#newAuditor(),
      requestTimeoutMs: config.requestTimeoutMs,
      isClosing: () => this.#closing || this.#listeners.isSuspended,
      isDraining: () => this.#draining.signal.aborted,
      limiter: this.#flowControl.limiter,
      whenReady: () => (this.#bootstrapped ? undefined : this.#untilReady()),
      delegate: this.#aggregator,
      handleApi: async (request) =>
        request.info.isResourceRequest ? await this.#handleResource(request) : nonResources.discover(request),
      handlePath: async (request) => await nonResources.handle(request),
    });
  }

  async #handleResource(request: ApiRequest): Promise<ApiResponse> {
    const { info, user, response, releaseSeats } = request;
    const handle = async (): Promise<ApiResponse> => await this.#handler.handle(request);
    if (!isWrite(info)) return await handle();
    return await this.writes.request({ user: user.name, resource: info.resource, response, releaseSeats }, handle);
  }

  #newAggregator(): Aggregator {
    const { config, logger, clock, random } = this.#options;
    const { endpointRouting, redirect, certificate = new DynamicTls({}) } = config.aggregator;
    const resolver = new ServiceResolver({ store: this.#stack.caches, endpointRouting, redirect, random });
    const onChange = (): void => this.#documents.invalidate();
    const isIdentityHeader = identityHeaders(config.requestHeader);
    return new Aggregator({
      stack: this.#stack,
      clock,
      logger,
      registry: this.#metrics.registry,
      certificate,
      resolver,
      isIdentityHeader,
      onChange,
    });
  }

  /** The cache observers. Most are wrappers, because their targets are constructed after the caches. */
  #observers(): readonly ObjectObserver[] {
    return [
      { resources: [customResourceDefinitions], observe: (change) => this.#custom.observe(change) },
      { resources: Aggregator.observed, observe: (change) => this.#aggregator.observe(change) },
      { resources: PolicyTypeChecks.observed, observe: (change) => this.#policyTypes.observe(change) },
      ...this.#flowControl.observers,
      this.#addonPolicy,
    ];
  }

  #newCustomResources(resources: ServedResources): CustomResources {
    const { config, logger, clock } = this.#options;
    const { etcdPrefix } = config;
    return new CustomResources({
      stack: this.#stack,
      resources,
      clock,
      logger,
      etcdPrefix,
      webhooks: this.#webhooks,
    });
  }

  #newAuditor(): Auditor | undefined {
    const { config, logger, clock, uuid } = this.#options;
    if (config.audit === undefined) return undefined;
    const { policy, log } = config.audit;
    this.#auditLog = new AuditLog({ ...log, clock, logger });
    return new Auditor(policy, this.#auditLog, { clock, uuid });
  }

  get stopDelayMs(): number {
    return this.#options.config.shutdownDelayMs;
  }

  get port(): number {
    return this.#port;
  }

  /** Serves plain HTTP on a connection that the caller opened. Its requests are authenticated and authorized like any other. */
  accept(stream: Duplex): void {
    acceptStream(this.#http.server, stream);
  }

  /** Holds back writes, for a caller that replaces the contents of the store. */
  get writes(): WriteGate {
    return this.#stack.writes;
  }

  /** Fails the webhook calls in flight with `reason`, and new calls too until the result is disposed. */
  interruptWebhooks(reason: Error): Disposable {
    return this.#webhooks.interrupt(reason);
  }

  /** Resolves when the caches and the served custom resources reflect all earlier writes to the store. */
  async caughtUp(): Promise<void> {
    const { feed } = this.#stack;
    await feed.waitFor(await feed.storeRevision());
    await this.#custom.settled();
  }

  /** Applies `etcdServersFile`, now and whenever it changes. */
  async followStoreServers(): Promise<void> {
    const { config, clock, logger } = this.#options;
    if (config.etcdServersFile === undefined) return;
    await ServerList.follow(config.etcdServersFile, { clock, logger, signal: this.#stop.signal }, (servers) =>
      this.#client.setEndpoints(servers ?? config.etcdServers, { prefersFirst: servers !== undefined }),
    );
  }

  /** Diagnoses the store's endpoints in the background. The returned signal aborts if none of them can ever be used. */
  checkEndpoints(): AbortSignal {
    const unusable = new AbortController();
    this.#running.push(
      checkStoreEndpoints({ ...this.#options, client: this.#client }, this.#stop.signal).catch((error: unknown) =>
        unusable.abort(error),
      ),
    );
    return unusable.signal;
  }

  /** Listens immediately, so that health checks work, unless `listenWhenReady` is set. The API is served once the caches have synced. */
  async start(abort?: AbortSignal): Promise<void> {
    const { config, logger, clock } = this.#options;
    const { signal } = this.#stop;
    pushAll(this.#running, [
      this.#stack.run(signal),
      this.#custom.run(signal),
      this.#watchConfiguration(signal),
      this.#maintainCaches(signal),
      runCompactor({ client: this.#client, clock, logger, intervalMs: config.compactionIntervalMs }, signal),
      ...tlsCredentialsOf(config).map(async (each) => await each.follow({ clock, logger }, signal)),
    ]);
    await this.#http.ready();
    if (config.listenWhenReady !== true) await this.#listen();
    await this.#metricsServer?.start();
    await this.#bootstrap(abort);
    this.#running.push(
      this.#allocation.repair.run(signal, this.writes),
      this.#aggregator.run(signal),
      this.#flowControl.run(signal),
      this.#addonPolicy.run(this.#stack, signal),
    );
    this.#running.push(this.#policyTypes.run(signal));
    this.#joinService();
    if (this.#listeners.isShared) this.#running.push(this.#sharePort());
    this.#republishAuthentication();
    logger.info('ready');
  }

  async #listen(): Promise<void> {
    const { config, logger } = this.#options;
    const [host = '0.0.0.0', ...others] = config.bindAddresses;
    this.#port = await this.#listeners.listen([host, ...others], config.port);
    logger.info({ host: config.bindAddresses.join(','), port: this.#port, purpose: 'api' }, 'listening');
  }

  async #sharePort(): Promise<void> {
    const { clock, logger } = this.#options;
    const { feed, store } = this.#stack;
    const dismissClients = (): void => {
      this.#endpoint?.leave.abort();
      this.#http2.drain();
    };
    const onResume = (): void => this.#joinService();
    const options = { listeners: this.#listeners, feed, store, dismissClients, onResume, clock, logger };
    await leavePortWhileBehind(options, this.#shutdown.signal);
  }

  /** Starts to serve the API. Idempotent. */
  async #serve(): Promise<void> {
    if (this.#bootstrapped) return;
    if (this.#options.config.listenWhenReady === true) await this.#listen();
    this.#bootstrapped = true;
    this.#ready.resolve();
  }

  /** Creates the bootstrap objects. It retries indefinitely, because the store may start after this server. */
  async #bootstrap(abort: AbortSignal | undefined): Promise<void> {
    const { logger, clock } = this.#options;
    for (let failures = 0; ; failures++) {
      try {
        await this.#stack.feed.waitFor(0);
        await this.#custom.settled();
        const objects = [...bootstrapObjects().filter(this.#addonPolicy.isWanted), this.#allocation.defaultCidr];
        await this.#unlessUnreadable(createBootstrapObjects(this.#stack, objects, { clock, logger }));
        await this.#unlessUnreadable(this.#flowControl.bootstrap());
        await this.#unlessUnreadable(this.#publishAuthentication());
        break;
      } catch (error) {
        abort?.throwIfAborted();
        // Only deletes can free space in a full store, and they need this server. Start serving, and keep retrying.
        if (isStoreFull(error)) await this.#serve();
        logger.warn({ err: error }, 'waiting for the store');
        const delay = backoffMs(failures, { baseMs: 100, maxMs: 2000 });
        await clock.sleep(delay, abort === undefined ? {} : { signal: abort }).catch(() => undefined);
        abort?.throwIfAborted();
      }
    }
    await this.#serve();
  }

  /**
   * Skips a bootstrap step that hits an unreadable object. The server must start so that the object can be deleted through it.
   */
  async #unlessUnreadable(step: Promise<void>): Promise<void> {
    try {
      await step;
    } catch (error) {
      if (!isUnreadable(error)) throw error;
      this.#options.logger.error({ err: error }, 'skipped a bootstrap step because of an unreadable object');
    }
  }

  async #publishAuthentication(): Promise<void> {
    await publishAuthentication(this.#stack, this.#options.config, this.#options.clock.now());
  }

  /** Republishes the CA bundles to extension API servers whenever they are reloaded. */
  #republishAuthentication(): void {
    const { config, logger } = this.#options;
    const publish = (): void => {
      this.#publishAuthentication().catch((error: unknown) =>
        logger.error({ err: error }, 'failed to publish the new CA bundles to extension API servers'),
      );
    };
    for (const ca of [config.tls?.clientCa, config.requestHeader?.clientCa]) ca?.onChange(publish);
  }

  /** Waits until the server is ready. @throws StatusError ServiceUnavailable after READY_WAIT_MS. */
  async #untilReady(): Promise<void> {
    const late = Promise.withResolvers<never>();
    const cancel = startTimeout(READY_WAIT_MS, () => late.reject(notReady()), this.#options.clock);
    await Promise.race([this.#ready.promise, late.promise]).finally(cancel);
  }

  #joinService(): void {
    const { config, logger, clock, uuid } = this.#options;
    if (!config.reconcilesEndpoints || this.#shutdown.signal.aborted) return;
    const service = new KubernetesService({
      stack: this.#stack,
      client: this.#client,
      clock,
      logger,
      etcdPrefix: config.etcdPrefix,
      id: uuid(),
      address: config.advertiseAddress,
      port: () => this.#port,
      clusterIp: this.#allocation.kubernetesServiceAddress,
      sharesPort: this.#listeners.isShared,
    });
    const leave = new AbortController();
    const run = async (): Promise<void> => await service.run(leave.signal);
    this.#endpoint = { leave, left: this.#endpoint?.left.then(run) ?? run() };
  }

  async #maintainCaches(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    while (!signal.aborted) {
      await clock.sleep(BOOKMARK_INTERVAL_MS, { signal }).catch(() => undefined);
      this.#protobufItems.clear();
      for (const { cache } of this.#stack.registries()) {
        cache.bookmark(this.#stack.feed.revision);
        cache.evictStale(clock.monotonic());
      }
    }
  }

  #checks(endpoint: HealthEndpoint): ReadonlyMap<string, HealthCheck> {
    const checks = new Map(pingChecks);
    const fail = (condition: boolean, what: string): void => {
      if (!condition) throw new Error(what);
    };
    const checkStore = async (): Promise<void> => await this.#checkStore();
    const checkBootstrap = (): void => fail(this.#bootstrapped, 'bootstrap objects are missing');
    checks.set('log', () => this.#options.logger.flush());
    if (endpoint === 'livez') return checks;
    checks.set('etcd', checkStore);
    for (const name of startupChecks) checks.set(name, checkBootstrap);
    checks.set('informer-sync', () => fail(this.#stack.feed.synced, 'the caches have not synced'));
    checks.set('poststarthook/start-bootstrap', checkBootstrap);
    for (const [name, check] of this.#options.config.healthChecks ?? []) checks.set(name, check);
    if (endpoint === 'healthz') return checks;
    checks.set('etcd-readiness', checkStore);
    // Like a consistent read, wait for the caches to reach the revision that the etcd check just saw.
    const { feed, store } = this.#stack;
    checks.set('watch-cache', async () => {
      fail(feed.synced, 'the caches have not synced');
      await feed.waitFor(store.seenRevision);
    });
    checks.set('shutdown', () => fail(!this.#shutdown.signal.aborted, 'shutting down'));
    return checks;
  }

  async #checkStore(): Promise<void> {
    const late = Promise.withResolvers<never>();
    const cancel = startTimeout(
      STORE_CHECK_MS,
      () => late.reject(new Error('the store is not responding')),
      this.#options.clock,
    );
    await Promise.race([this.#stack.feed.storeRevision(), late.promise]).finally(cancel);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const { config, clock } = this.#options;
    // Fail /readyz first, so that no new clients are routed here. Then end watches and finish in-flight requests.
    this.#shutdown.abort();
    this.#endpoint?.leave.abort();
    if (config.shutdownDelayMs > 0 && this.#bootstrapped) await clock.sleep(config.shutdownDelayMs);
    // Stop accepting connections. Another server that shares the port takes the new ones.
    this.#closing = true;
    // Yield one event loop turn to accept pending connections, which closing the listeners would reset.
    await new Promise(setImmediate);
    const closed = this.#listeners.close();
    // Send GOAWAY before the handover, so that the requests on their way are served, and watches restart on another server.
    this.#http2.close();
    await this.#metricsServer?.[Symbol.asyncDispose]();
    if (config.port !== 0 && this.#bootstrapped) await clock.sleep(HANDOVER_MS);
    this.#draining.abort();
    // After the grace period, close long-running requests such as followed logs.
    const cancel = clock.after(DRAIN_MS, () => {
      this.#kubelets.closeStreams();
      this.#aggregator.closeStreams();
      this.#http.server.closeAllConnections();
      this.#http2.closeAllConnections();
    });
    await this.#http.close();
    await closed;
    cancel();
    this.#stop.abort();
    await Promise.all(this.#running);
    await this.#endpoint?.left;
    await this.#kubelets[Symbol.asyncDispose]();
    await this.#webhooks[Symbol.asyncDispose]();
    await this.#auditLog?.[Symbol.asyncDispose]();
    this.#stack.store[Symbol.dispose]();
    await this.#client[Symbol.asyncDispose]();
  }
}
