import { setImmediate } from 'node:timers/promises';
import { addonNames, nodes, type Cidr, type Service } from '@naru/api';
import {
  connectComponent,
  InstanceRegistry,
  newInstanceSlice,
  ServicePublisher,
  type RestClientOptions,
} from '@naru/client';
import { HealthServer, isPortInUse, type Component, type Environment, type HostPort } from '@naru/component';
import { allowedClients } from './allowed-clients.ts';
import { ClusterCache } from './cluster-cache.ts';
import { DnsServer } from './dns-server.ts';
import { Forwarder } from './forwarder.ts';
import { DnsMetrics } from './metrics.ts';
import { dnsService, type ZoneOptions } from './plan/cluster-names.ts';
import { Resolver } from './resolver.ts';

/** How long a server that hands over to others waits for its TCP connections and forwarded queries. */
const DRAIN_TIMEOUT_MS = 2000;
const DRAIN_POLL_MS = 20;
const MANAGED_BY = addonNames.dns.managedBy;
const dnsLabels = { 'k8s-app': 'kube-dns' } as const;
const DNS_PORT = 53;

export interface DnsOptions {
  readonly api: RestClientOptions;
  readonly zone: ZoneOptions;
  /** Addresses to serve UDP and TCP on; port 0 picks a free port. */
  readonly addresses: readonly HostPort[];
  /** If set, only these ranges and the Nodes' addresses are served. */
  readonly allowedClients?: readonly Cidr[] | undefined;
  /** Upstream resolvers for names outside the cluster. If empty, such queries are refused. */
  readonly forward: readonly HostPort[];
  /** Returns the current value of `forward`, if that comes from a file that may change. */
  readonly currentForward?: (() => readonly HostPort[]) | undefined;
  /** Resolvers for specific domains, used instead of `forward`. Keys are lower case, without a trailing dot. */
  readonly stubDomains?: ReadonlyMap<string, readonly HostPort[]>;
  /** The longest time for which a forwarded response is cached, in seconds; 0 disables the cache. Default: 30. */
  readonly cacheTtl?: number;
  /** ClusterIP and endpoint address of the kube-dns Service to publish; undefined publishes none. */
  readonly service: { readonly clusterIP: string; readonly address: string } | undefined;
  /** Shares the ports with the process that this one replaces, and with its own successor. Default false. */
  readonly reusePort?: boolean;
  /** Address of the health and metrics endpoints; undefined disables them. */
  readonly healthz: HostPort | undefined;
}

export interface RunningDns extends Component {
  /** The bound port of each of `addresses`. */
  readonly ports: readonly number[];
}

/** Starts the DNS server. Resolves once it listens. Unless it shares its ports, that is before the informers have synced. */
export async function start(options: DnsOptions, environment: Environment): Promise<RunningDns> {
  const { clock, logger, signal } = environment;
  const { api, zone, addresses, forward, currentForward, service, reusePort = false } = options;
  const stop = new AbortController();
  await using cleanup = new AsyncDisposableStack();
  const { registry, client, informers } = connectComponent(cleanup, { ...api, userAgent: 'cluster-dns' }, environment);
  const view = new ClusterCache(informers, logger);
  const forwarder =
    forward.length === 0 && currentForward === undefined ? undefined : new Forwarder(currentForward ?? forward);
  const stubDomains = new Map(
    Array.from(options.stubDomains ?? [], ([domain, servers]) => [domain, new Forwarder(servers)]),
  );
  const metrics = new DnsMetrics(registry);
  const resolver = new Resolver({
    view,
    zone,
    forwarder,
    stubDomains,
    cacheTtl: options.cacheTtl,
    metrics,
    clock,
    logger,
  });
  const resolve = resolver.resolve.bind(resolver);
  const isAllowed = options.allowedClients && allowedClients(options.allowedClients, informers);
  const admits = (address: string): boolean => {
    if (isAllowed?.(address) !== false) return true;
    metrics.dropped();
    return false;
  };
  const servers = addresses.map((address) => ({
    address,
    server: cleanup.use(new DnsServer({ resolve, admits, reusePort, logger })),
  }));
  const ports: number[] = [];
  const publish = ({ address, clusterIP }: NonNullable<DnsOptions['service']>) => {
    const shared = { client, informers, clock, logger, registry };
    const identity = { lease: dnsService, id: environment.uuid(), address };
    const instances = cleanup.use(
      new InstanceRegistry({
        ...shared,
        ...identity,
        details: () => null,
        isDetails: (_value): _value is unknown => true,
      }),
    );
    const published = newDnsService(clusterIP);
    const ofSlice = { service: published, managedBy: MANAGED_BY, labels: dnsLabels, instance: identity };
    const publisher = new ServicePublisher({
      ...shared,
      instances,
      service: published,
      slice: () => newInstanceSlice({ ...ofSlice, ports: dnsPorts(ports[0] ?? 0) }),
      managers: [MANAGED_BY],
      yieldsToSelector: true,
    });
    return { instances, publisher: cleanup.use(publisher) };
  };
  const publication = service && publish(service);
  cleanup.defer(() => stop.abort(new Error('cluster-dns is shutting down')));
  informers.start(stop.signal);
  // A server that shares its ports gets queries at once, so it must be able to answer them.
  if (reusePort && addresses[0] !== undefined && (await isPortInUse(addresses[0]))) await informers.synced({ signal });
  for (const { address, server } of servers) ports.push(await server.listen(address));
  publication?.publisher.start(stop.signal);
  informers.synced({ signal: stop.signal }).then(
    () => publication?.instances.start(stop.signal),
    () => undefined,
  );
  if (options.healthz !== undefined) {
    const readyChecks = {
      'informer-sync': () => {
        const knowsClients = isAllowed === undefined || informers.informer(nodes).hasSynced;
        if (!view.hasSynced || !knowsClients) throw new Error('informers have not synced');
      },
      published: () => {
        if (publication?.publisher.hasPublished === false) throw new Error('the Service is not published yet');
      },
    };
    await cleanup.use(new HealthServer({ ...options.healthz, reusePort, logger, registry, readyChecks })).start();
  }
  signal.throwIfAborted();
  const isBusy = (): boolean =>
    servers.some(({ server }) => server.hasConnections) ||
    [forwarder, ...stubDomains.values()].some((each) => each?.isIdle === false);
  cleanup.defer(async () => {
    const hasOthers = await publication?.instances.leave();
    if (hasOthers === true) await publication?.publisher.withdrawn();
    else if (!reusePort) return;
    for (const { server } of servers) server.stopAccepting();
    for (let ms = 0; ms < DRAIN_TIMEOUT_MS && isBusy(); ms += DRAIN_POLL_MS) await clock.sleep(DRAIN_POLL_MS);
    // Closing a UDP socket drops its queue, so close right after the event loop has read it.
    await setImmediate();
    await Promise.all(servers.map(async ({ server }) => await server[Symbol.asyncDispose]()));
  });
  return Object.assign(cleanup.move(), { ports });
}

const dnsPorts = (port: number) => [
  { name: 'dns', protocol: 'UDP', port },
  { name: 'dns-tcp', protocol: 'TCP', port },
];

function newDnsService(clusterIP: string): Service {
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: {
      ...dnsService,
      // Tools discover the cluster DNS by these labels, which match upstream's manifests.
      labels: { ...dnsLabels, 'kubernetes.io/cluster-service': 'true', 'kubernetes.io/name': 'CoreDNS' },
    },
    spec: { clusterIP, ports: dnsPorts(DNS_PORT) },
  };
}
