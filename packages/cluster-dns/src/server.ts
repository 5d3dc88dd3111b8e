import { RestClient, SharedInformerFactory, withoutManagedFields, type RestClientOptions } from '@naru/client';
import {
  collectProcessMetrics,
  HealthServer,
  systemClock,
  type Clock,
  type Component,
  type HostPort,
  type Logger,
} from '@naru/component';
import { Registry } from 'prom-client';
import { ClusterCache } from './cluster-cache.ts';
import { DnsServer } from './dns-server.ts';
import { Forwarder } from './forwarder.ts';
import { DnsMetrics } from './metrics.ts';
import type { ZoneOptions } from './plan/cluster-names.ts';
import { Resolver } from './resolver.ts';
import { ServicePublisher } from './service-publisher.ts';

export interface ServerOptions {
  readonly api: RestClientOptions;
  readonly zone: ZoneOptions;
  /** Port 0 takes a free one. */
  readonly addresses: readonly HostPort[];
  /** Whom to ask for other names; nobody: they are refused. */
  readonly forward: readonly HostPort[];
  /** Servers that are asked in their place for names in these domains, by `nameKey`. */
  readonly stubDomains?: ReadonlyMap<string, readonly HostPort[]>;
  /** The Service that is to lead here; undefined: it is somebody else's business. */
  readonly service: { readonly clusterIP: string; readonly address: string } | undefined;
  /** Where health and metrics are served; undefined: nowhere. */
  readonly healthz: HostPort | undefined;
  readonly logger: Logger;
  readonly clock?: Clock;
}

/** Starts the cluster's DNS; resolves while it still waits for the first Services. */
export async function startDns(
  options: ServerOptions,
  signal: AbortSignal,
): Promise<Component & { readonly ports: readonly number[] }> {
  const { api, zone, addresses, forward, service, logger, clock = systemClock } = options;
  const stop = new AbortController();
  await using cleanup = new AsyncDisposableStack();
  const client = cleanup.use(new RestClient({ ...api, userAgent: 'cluster-dns' }));
  const informers = cleanup.use(new SharedInformerFactory({ client, clock, logger, transform: withoutManagedFields }));
  const registry = new Registry();
  collectProcessMetrics(registry);
  const view = new ClusterCache(informers);
  const resolver = new Resolver({
    view,
    zone,
    forwarder: forward.length === 0 ? undefined : new Forwarder(forward),
    stubDomains: new Map(
      Array.from(options.stubDomains ?? [], ([domain, servers]) => [domain, new Forwarder(servers)]),
    ),
    metrics: new DnsMetrics(registry),
    clock,
    logger,
  });
  const resolve = resolver.resolve.bind(resolver);
  const ports: number[] = [];
  for (const address of addresses) {
    const server = cleanup.use(new DnsServer({ resolve, logger }));
    ports.push(await server.listen(address));
  }
  if (service !== undefined) {
    const publication = { ...service, port: ports[0] ?? 0 };
    const publisher = new ServicePublisher({ client, informers, view, publication, logger, clock });
    cleanup.use(publisher).start(stop.signal);
  }
  cleanup.defer(() => stop.abort(new Error('cluster-dns is shutting down')));
  informers.start(stop.signal);
  if (options.healthz !== undefined) {
    const synced = (): void => {
      if (!view.hasSynced) throw new Error('informers have not synced');
    };
    const health = new HealthServer({ ...options.healthz, logger, registry, readyChecks: { 'informer-sync': synced } });
    await cleanup.use(health).start();
  }
  signal.throwIfAborted();
  const started = cleanup.move();
  return {
    ports,
    async [Symbol.asyncDispose]() {
      await started.disposeAsync();
    },
  };
}
