import { configMaps, formatCidr, maskedCidr, secrets, type Cidr } from '@naru/api';
import {
  connectComponent,
  newInstanceSlice,
  ServicePublisher,
  SharedInformerFactory,
  withoutManagedFields,
  type RestClientOptions,
} from '@naru/client';
import {
  formatHostPort,
  HealthServer,
  isPortInUse,
  realTime,
  type Component,
  type DynamicTls,
  type Environment,
  type HostPort,
  type TlsMaterial,
} from '@naru/component';
import { renewingCertificate } from '@naru/component/self-signed-certificate';
import { BackendCertificates } from './backend-certificates.ts';
import { BasicAuthenticator } from './basic-auth/basic-authenticator.ts';
import { SecretCertificates } from './certificates.ts';
import { ClusterRouting } from './cluster-routing.ts';
import { ExternalNames, type ExternalNameOptions } from './external-names.ts';
import { GatewayAddresses } from './gateway-addresses.ts';
import { GatewayController } from './gateway-controller.ts';
import { GatewayListeners } from './gateway-listeners.ts';
import { GatewayRouting } from './gateway-routing.ts';
import { IngressEvents } from './ingress-events.ts';
import { hasListener, IngressListeners } from './ingress-listeners.ts';
import { IngressLoadBalancer } from './ingress-load-balancer.ts';
import { ProxyInstances, type ProxyDetails } from './instances.ts';
import { IngressMetrics } from './metrics.ts';
import { NativeProxy, type NativeProxyChoice } from './native/native-proxy.ts';
import {
  MANAGED_BY as GATEWAY_MANAGED_BY,
  standardHttpsPort,
  type GatewayPort,
} from './plan/gateway/gateway-service.ts';
import {
  INGRESS_MANAGED_BY,
  ingressSliceLabels,
  newIngressService,
  slicePortsOf,
  sourceAddressFor,
} from './plan/published-addresses.ts';
import { RequestLimiter } from './plan/request/request-limiter.ts';
import { ConnectionLimit } from './proxy/connection-limit.ts';
import { EndpointPools } from './proxy/endpoint-pools.ts';
import { IngressProxy } from './proxy/ingress-proxy.ts';
import { CONNECTIONS_MAX } from './proxy/limits.ts';
import { openListener, type Listener } from './proxy/listener.ts';
import type { Routing } from './proxy/routing.ts';
import { gatewaySite, sharedSite } from './sites.ts';
import { FIELD_MANAGER, StatusWriter, withOwnStatusFields } from './status-writer.ts';

export interface IngressOptions {
  readonly api: RestClientOptions;
  /** Port 0 picks a free port; undefined disables the protocol. */
  readonly http: HostPort | undefined;
  readonly https: HostPort | undefined;
  /** The certificate for hosts without a TLS Secret. Default: a self-signed one. */
  readonly defaultCertificate?: DynamicTls | undefined;
  /** More IP addresses to serve, on the same ports and, where possible, on 80 and 443. */
  readonly extraBindAddresses?: readonly string[];
  /** The ports at which clients reach `http` and `https`, if they are behind a port forward. */
  readonly publishedHttpPort?: number | undefined;
  readonly publishedHttpsPort?: number | undefined;
  /** Address to publish in the status of Ingresses and Gateways; undefined writes no status. */
  readonly publishAddress: string | undefined;
  /** The IP address at which pods reach this proxy. */
  readonly podNetworkAddress?: string | undefined;
  /** The same in the other IP family. The Services of Gateways have only the family of `podNetworkAddress`. */
  readonly secondaryPodNetworkAddress?: string | undefined;
  /** The node that has `podNetworkAddress`, if any. Load balancers lead to the proxy only there with the client's address. */
  readonly nodeName?: string | undefined;
  /** Connections to backends in these ranges come from the pod network address. */
  readonly podCidrs?: readonly Cidr[];
  /** Name of the IngressClass and the GatewayClass to create if missing; undefined creates neither. */
  readonly ingressClass: string | undefined;
  /** Timeout for a backend's response headers, and between two reads of its response body. */
  readonly timeoutMs: number;
  /** The proxies in front of this one whose X-Forwarded-For and X-Forwarded-Proto count. Default: none. */
  readonly trustedProxies?: readonly Cidr[];
  /** Enables backends that are ExternalName Services. */
  readonly externalNames?: ExternalNameOptions | undefined;
  /** nginx or HAProxy, to serve the ports in front of the built-in proxy. */
  readonly nativeProxy?: NativeProxyChoice | undefined;
  readonly accessLog: boolean;
  /** The limit of client connections, on all listeners together; 0 means none. Default: CONNECTIONS_MAX. */
  readonly maxConnections?: number;
  /** Shares the ports with the process that this one replaces, and with its own successor. Default false. */
  readonly reusePort?: boolean;
  /** Address of the health and metrics endpoints; undefined disables them. */
  readonly healthz: HostPort | undefined;
}

export interface RunningIngress extends Component {
  /** The bound ports; 0 for a disabled protocol. */
  readonly httpPort: number;
  readonly httpsPort: number;
  /** Resolves once nginx or HAProxy, if there is one, has every change that the controller has seen. @returns its reloads so far */
  configured(): Promise<number>;
}

/** Starts the ingress controller. Resolves once it listens. Unless it shares its ports, that is before the informers have synced. */
export async function start(options: IngressOptions, environment: Environment): Promise<RunningIngress> {
  const { clock, random, logger, signal } = environment;
  const {
    api,
    timeoutMs,
    accessLog,
    publishAddress,
    podNetworkAddress,
    nodeName,
    ingressClass,
    reusePort = false,
  } = options;
  const podAddresses = distinct([podNetworkAddress, options.secondaryPodNetworkAddress]);
  const subject = { commonName: 'naru ingress', dnsNames: ['ingress.local'] };
  const defaultCertificate =
    options.defaultCertificate ??
    (await renewingCertificate(
      () => subject,
      () => realTime(clock).now(),
    ));
  const stop = new AbortController();
  await using cleanup = new AsyncDisposableStack();
  const { registry, client, informers } = connectComponent(
    cleanup,
    { ...api, userAgent: FIELD_MANAGER },
    environment,
    withOwnStatusFields,
  );
  const certificates = new SecretCertificates(logger);
  // The Gateway API informers start separately, because users may install the CRDs at any time.
  const gatewayInformers = cleanup.use(
    new SharedInformerFactory({ client, clock, random, logger, transform: withoutManagedFields }),
  );
  const sharedAddresses = [publishAddress, options.http?.host, options.https?.host].flatMap((each) => each ?? []);
  const details = (): ProxyDetails => ({
    published: distinct(publishAddress === undefined ? [] : [publishAddress, ...podAddresses]).map((ip) => ({
      ip,
      ports: listeners.portsAt(ip),
    })),
    shared: sharedAddresses,
    standardPorts: listeners.standardPorts,
  });
  const ownAddress = podNetworkAddress ?? publishAddress;
  const dependencies = { client, informers, logger, clock, registry };
  const instances =
    ownAddress === undefined
      ? undefined
      : cleanup.use(new ProxyInstances({ ...dependencies, id: environment.uuid(), address: ownAddress, details }));
  const ofWatches = { client, clock, random, logger, transform: withoutManagedFields };
  const gateways = new GatewayRouting({
    informers,
    gatewayInformers,
    exposure: () => ({
      ports: { HTTP: portsOf(80, options.http), HTTPS: portsOf(443, options.https) },
      sharedAddresses: [...sharedAddresses, ...(instances?.details ?? []).flatMap(({ shared }) => shared)],
      hasOwnAddresses: podNetworkAddress !== undefined,
    }),
    podNetworkAddress,
    podCidrs: options.podCidrs ?? [],
    certificates,
    authorities: cleanup.use(new BackendCertificates(configMaps, ofWatches)),
    random,
  });
  instances?.onChange(gateways.invalidate);
  const authenticator = cleanup.use(new BasicAuthenticator(ofWatches));
  const backendSecrets = cleanup.use(new BackendCertificates(secrets, ofWatches));
  const externalNames = options.externalNames && new ExternalNames(options.externalNames, clock);
  const routing = new ClusterRouting({ informers, gateways, authenticator, backendSecrets, externalNames });
  const loadBalancer = new IngressLoadBalancer(informers);
  const ofEvents = { ...dependencies, routing, authenticator, backendSecrets, loadBalancer, instances };
  const createdClass = publishAddress === undefined ? undefined : ingressClass;
  cleanup.use(new IngressEvents({ ...ofEvents, ingressClass: createdClass })).start(stop.signal);
  const localAddressFor = (host: string): string | undefined =>
    sourceAddressFor(host, podAddresses, options.podCidrs ?? []);
  const pools = cleanup.use(new EndpointPools({ clock, timeoutMs, localAddressFor }));
  const { maxConnections = CONNECTIONS_MAX, trustedProxies = [] } = options;
  const connectionLimit = new ConnectionLimit(maxConnections, logger);
  const native = cleanup.use(
    options.nativeProxy &&
      (await NativeProxy.create({
        ...options.nativeProxy,
        defaultCertificate,
        maxConnections,
        reusePort,
        accessLog,
        trustedProxies: trustedProxies.map((each) => formatCidr(maskedCidr(each))),
        timeoutMs,
        registry,
        clock,
        logger,
        hasSynced: () => routing.hasSynced,
        endpoints: (backend) => routing.unresolvedEndpoints(backend),
        sourceFor: localAddressFor,
      })),
  );
  if (native !== undefined) {
    routing.onChange(native.changed);
    cleanup.defer(defaultCertificate.onChange(native.changed));
  }
  const sources = { routing, gateways, certificates };
  const sites = { http: sharedSite('http', sources), https: sharedSite('https', sources) };
  const metrics = new IngressMetrics(registry);
  const ofProxies = { pools, limiter: new RequestLimiter(), metrics, random, logger, accessLog, trustedProxies };
  const certificateFor = (name: string): TlsMaterial | undefined => certificates.of(routing.secretFor(name));
  /** The standard ports of the process that this one replaces. */
  const inherited = new Set<string>();
  const listeners: IngressListeners = cleanup.use(
    new IngressListeners({
      http: options.http,
      https: options.https,
      extraHosts: distinct([...(options.extraBindAddresses ?? []), ...podAddresses]),
      publishedPorts: { http: options.publishedHttpPort, https: options.publishedHttpsPort },
      open: async (scheme, address, ports) => {
        const proxy = new IngressProxy({ ...ofProxies, routing, ports });
        if (native !== undefined) return await native.open(address, sites[scheme], proxy);
        return await openListener({
          address,
          proxy,
          certificateFor: scheme === 'https' ? certificateFor : undefined,
          defaultCertificate,
          reusePort,
          connectionLimit,
          clock,
          logger,
        });
      },
      // Another cluster's ingress may serve port 80 of the same address, and must not get half of the requests.
      checkStandardPort: async (address) => {
        if (!reusePort || inherited.has(formatHostPort(address))) return;
        // The second probe spares nginx and HAProxy a reload that fails.
        if ((await hasListener(address)) || (await isPortInUse(address, { reusePort })))
          throw Object.assign(new Error('address already in use'), { code: 'EADDRINUSE' });
      },
      logger,
    }),
  );
  const service = newIngressService();
  const ofSlice = { service, managedBy: INGRESS_MANAGED_BY, labels: ingressSliceLabels };
  const publisher =
    podNetworkAddress === undefined || instances === undefined
      ? undefined
      : cleanup.use(
          new ServicePublisher({
            ...dependencies,
            instances,
            service,
            slice: () => [
              ...podAddresses.map((address, i) =>
                newInstanceSlice({
                  ...ofSlice,
                  instance: instances,
                  secondaryAddress: i === 0 ? undefined : address,
                  ports: slicePortsOf(listeners.portsAt(address)),
                }),
              ),
              ...loadBalancer.slicesOf(
                instances,
                podAddresses.map((ip) => ({ ip, ports: listeners.portsAt(ip) })),
                nodeName,
              ),
            ],
            managers: [INGRESS_MANAGED_BY, GATEWAY_MANAGED_BY],
            yieldsToSelector: false,
          }),
        );
  loadBalancer.onServiceChange(() => publisher?.requeue());
  const gatewayListeners = (host: string): GatewayListeners => {
    const open = async (gateway: string, port: GatewayPort): Promise<Listener> => {
      const own: Routing = {
        get hasSynced() {
          return routing.hasSynced;
        },
        match: (request) =>
          gateways
            .tableOf(gateway, request.isEncrypted === port.isEncrypted ? port : standardHttpsPort)
            ?.match(request),
        endpoints: (backend) => routing.endpoints(backend),
        tlsClientFor: async (tls) => await routing.tlsClientFor(tls),
      };
      const { hidesClients } = gateways;
      const proxy = new IngressProxy({ ...ofProxies, routing: own, publicPort: port.port, hidesClients });
      const address = { host, port: 0 };
      const site = gatewaySite(gateway, port, sources);
      // GRPCRoutes need HTTP/2 also without TLS.
      if (native !== undefined && (port.isEncrypted || native.servesPlainHttp2))
        return await native.open(address, site, proxy);
      return await openListener({
        address,
        proxy,
        certificateFor: port.isEncrypted
          ? (name) => certificates.of(gateways.ownSecretFor(gateway, port, name))
          : undefined,
        defaultCertificate,
        purpose: site.name,
        connectionLimit,
        clock,
        logger,
      });
    };
    return cleanup.use(new GatewayListeners({ open, logger }));
  };
  const sockets = podNetworkAddress === undefined ? undefined : gatewayListeners(podNetworkAddress);
  const controllers: { start(signal: AbortSignal): void }[] = publisher === undefined ? [] : [publisher];
  if (publishAddress !== undefined && instances !== undefined) {
    const openStandardPorts = async (): Promise<boolean> => {
      const before = listeners.standardPorts.length;
      const isComplete = await listeners.openStandardPorts();
      if (listeners.standardPorts.length > before) instances.requeue();
      return isComplete;
    };
    const writer = new StatusWriter({
      ...dependencies,
      routing,
      instances,
      loadBalancer,
      openStandardPorts,
      ingressClass,
    });
    const addresses =
      sockets === undefined || podNetworkAddress === undefined
        ? undefined
        : new GatewayAddresses({
            client,
            informers,
            gatewayInformers,
            instances,
            listeners: sockets,
            podNetworkAddress,
            nodeName,
          });
    const ofGateways = { client, gatewayInformers, routing: gateways, addresses, instances, logger, clock, registry };
    const controller = new GatewayController({ ...ofGateways, gatewayClass: ingressClass });
    controllers.push(cleanup.use(writer), cleanup.use(controller));
  }
  cleanup.defer(() => stop.abort(new Error('ingress is shutting down')));
  void defaultCertificate.follow(environment, stop.signal);
  informers.start(stop.signal);
  gateways.start(stop.signal);
  const synced = async (until: AbortSignal): Promise<void> => {
    await informers.synced({ signal: until });
    await gateways.synced({ signal: until });
  };
  const main = options.http ?? options.https;
  if (reusePort && main !== undefined && (await hasListener(main))) {
    // A proxy that shares its ports gets requests at once, so it must be able to route them.
    await synced(signal);
    for (const each of instances?.predecessors ?? [])
      for (const port of each.details.standardPorts) inherited.add(port);
  }
  await listeners.start();
  if (inherited.size > 0) await listeners.openStandardPorts();
  const { http: httpPort = 0, https: httpsPort = 0 } = listeners.boundPorts;
  for (const controller of controllers) controller.start(stop.signal);
  synced(stop.signal).then(
    () => {
      native?.changed();
      instances?.start(stop.signal);
    },
    () => undefined,
  );
  if (options.healthz !== undefined) {
    const readyChecks = {
      'informer-sync': () => {
        if (!routing.hasSynced) throw new Error('informers have not synced');
      },
      ...(native && {
        proxy: () => {
          if (!native.isRunning) throw new Error(`${options.nativeProxy?.name} is not running`);
        },
        'proxy-configuration': () => {
          if (native.isOutOfDate)
            throw new Error(`${options.nativeProxy?.name} has not loaded the latest configuration`);
        },
      }),
      published: () => {
        if (publisher?.hasPublished === false) throw new Error('the Service is not published yet');
      },
    };
    await cleanup.use(new HealthServer({ ...options.healthz, reusePort, logger, registry, readyChecks })).start();
  }
  signal.throwIfAborted();
  cleanup.defer(async () => {
    const hasOthers = await instances?.leave();
    if (hasOthers === true) await publisher?.withdrawn();
    if (hasOthers === true || reusePort) await Promise.all([listeners.handOver(), sockets?.handOver()]);
    // The listeners must stay known until their last request.
    await native?.[Symbol.asyncDispose]();
  });
  return Object.assign(cleanup.move(), {
    httpPort,
    httpsPort,
    configured: async () => (await native?.configured()) ?? 0,
  });
}

const distinct = (hosts: readonly (string | undefined)[]): string[] => [
  ...new Set(hosts.filter((each) => each !== undefined)),
];

/** The ports that a Gateway listener may specify: the standard port, which Ingresses also imply, or the configured one. */
const portsOf = (usual: number, bound: HostPort | undefined): readonly number[] =>
  bound === undefined ? [] : [...new Set([usual, bound.port])];
