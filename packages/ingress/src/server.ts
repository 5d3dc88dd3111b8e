import { createSecureServer } from 'node:http2';
import type { Server } from 'node:net';
import { createSecureContext, type SecureContext } from 'node:tls';
import { RestClient, SharedInformerFactory, withoutManagedFields, type RestClientOptions } from '@naru/client';
import {
  collectProcessMetrics,
  HealthServer,
  http,
  onUpgrade,
  refusePlainHttp,
  systemClock,
  type Clock,
  type Component,
  type HostPort,
  type Logger,
} from '@naru/component';
import { newSelfSignedCertificate } from '@naru/component/self-signed-certificate';
import { Registry } from 'prom-client';
import { SecretCertificates } from './certificates.ts';
import { ClusterRouting } from './cluster-routing.ts';
import { GatewayRouting } from './gateway-routing.ts';
import { GatewayStatusWriter } from './gateway-status-writer.ts';
import { IngressMetrics } from './metrics.ts';
import { EndpointPools } from './proxy/endpoint-pools.ts';
import { IngressProxy } from './proxy/ingress-proxy.ts';
import { StatusWriter } from './status-writer.ts';

/** How long a client has for the head of a request. */
const HEAD_TIMEOUT_MS = 60_000;
/** How long its connection is kept without requests, as nginx does. */
const KEEP_ALIVE_MS = 75_000;

export interface ServerOptions {
  readonly api: RestClientOptions;
  /** Port 0 takes a free one; undefined: not served. */
  readonly http: HostPort | undefined;
  readonly https: HostPort | undefined;
  /** Where clients reach this proxy, for the status of Ingresses; undefined: nothing is written. */
  readonly publishAddress: string | undefined;
  /** The IngressClass that is made if it is missing; undefined: none. */
  readonly ingressClass: string | undefined;
  /** How long a pod may say nothing. */
  readonly timeoutMs: number;
  readonly accessLog: boolean;
  /** Where health and metrics are served; undefined: nowhere. */
  readonly healthz: HostPort | undefined;
  readonly logger: Logger;
  readonly clock?: Clock;
}

/** Starts the proxy; resolves while it still waits for the first Ingresses. */
export async function startIngress(
  options: ServerOptions,
  signal: AbortSignal,
): Promise<Component & { readonly httpPort: number; readonly httpsPort: number }> {
  const { api, logger, timeoutMs, accessLog, publishAddress, ingressClass, clock = systemClock } = options;
  const stop = new AbortController();
  await using cleanup = new AsyncDisposableStack();
  const client = cleanup.use(new RestClient({ ...api, userAgent: 'naru-ingress' }));
  const informers = cleanup.use(new SharedInformerFactory({ client, clock, logger, transform: withoutManagedFields }));
  const registry = new Registry();
  collectProcessMetrics(registry);
  const certificates = new SecretCertificates(logger);
  // Their definitions may come and go with the users' wishes.
  const gatewayInformers = cleanup.use(
    new SharedInformerFactory({ client, clock, logger, transform: withoutManagedFields }),
  );
  const gateways = new GatewayRouting({
    informers,
    gatewayInformers,
    ports: { HTTP: portsOf(80, options.http), HTTPS: portsOf(443, options.https) },
    certificates,
  });
  const routing = new ClusterRouting(informers, gateways);
  const pools = cleanup.use(new EndpointPools({ clock, timeoutMs }));
  const metrics = new IngressMetrics(registry);
  const proxy = new IngressProxy({ routing, pools, metrics, logger, accessLog });
  const httpPort = await listen(options.http, () => plainServer(proxy), cleanup);
  const httpsPort = await listen(
    options.https,
    async () => await tlsServer(proxy, { certificateFor: (name) => certificates.of(routing.secretFor(name)), clock }),
    cleanup,
  );
  if (publishAddress !== undefined) {
    const writer = new StatusWriter({
      client,
      informers,
      routing,
      address: publishAddress,
      ingressClass,
      logger,
      clock,
    });
    cleanup.use(writer).start(stop.signal);
    const ofGateways = { client, routing: gateways, address: publishAddress, gatewayClass: ingressClass };
    cleanup.use(new GatewayStatusWriter({ ...ofGateways, logger, clock })).start(stop.signal);
  }
  cleanup.defer(() => stop.abort(new Error('ingress is shutting down')));
  informers.start(stop.signal);
  gateways.start(stop.signal);
  if (options.healthz !== undefined) {
    const synced = (): void => {
      if (!routing.hasSynced) throw new Error('informers have not synced');
    };
    const health = new HealthServer({ ...options.healthz, logger, registry, readyChecks: { 'informer-sync': synced } });
    await cleanup.use(health).start();
  }
  signal.throwIfAborted();
  const started = cleanup.move();
  return {
    httpPort,
    httpsPort,
    async [Symbol.asyncDispose]() {
      await started.disposeAsync();
    },
  };
}

/** Gateways name the usual port wherever the proxy listens, as Ingresses take it for granted; or the real one. */
const portsOf = (usual: number, bound: HostPort | undefined): readonly number[] =>
  bound === undefined ? [] : [...new Set([usual, bound.port])];

type Closable = Server & { closeAllConnections?(): void; closeIdleConnections?(): void };

/** Returns the port. */
async function listen(
  address: HostPort | undefined,
  newServer: () => Closable | Promise<Closable>,
  cleanup: AsyncDisposableStack,
): Promise<number> {
  if (address === undefined) return 0;
  const server = await newServer();
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  server.once('error', reject);
  server.listen(address.port, address.host, resolve);
  await promise;
  cleanup.defer(async () => {
    const closed = new Promise((done) => server.close(done));
    // What is under way may end, within the time that any process has to stop.
    server.closeIdleConnections?.();
    await closed;
  });
  const bound = server.address();
  return typeof bound === 'object' && bound !== null ? bound.port : 0;
}

function plainServer(proxy: IngressProxy): Closable {
  const options = { headersTimeout: HEAD_TIMEOUT_MS, requestTimeout: 0, keepAliveTimeout: KEEP_ALIVE_MS };
  const server = http.createServer(options, proxy.request);
  onUpgrade(server, proxy.upgrade);
  return server;
}

async function tlsServer(
  proxy: IngressProxy,
  options: { readonly certificateFor: (serverName: string) => SecureContext | undefined; readonly clock: Clock },
): Promise<Closable> {
  const names = { commonName: 'naru ingress', dnsNames: ['ingress.local'] };
  const own = await newSelfSignedCertificate({ ...names, nowMs: options.clock.now() });
  // For names that no secret is for, so that clients that do not care get their answer.
  const fallback = createSecureContext(own);
  const server = createSecureServer({
    ...own,
    allowHTTP1: true,
    SNICallback: (name, done) => done(null, options.certificateFor(name) ?? fallback),
  });
  server.on('request', proxy.request);
  onUpgrade(server, proxy.upgrade);
  refusePlainHttp(server as never);
  return server;
}
