import {
  endpointSlices,
  getOrInsert,
  ingressClasses,
  ingresses,
  keyOf,
  secrets,
  serviceKeyOf,
  services,
  type EndpointSlice,
  type Ingress,
  type IngressClass,
  type Secret,
  type Service,
  type Stored,
} from '@naru/api';
import { getByKey, type Informer, type InformerFactory } from '@naru/client';
import type { BackendCertificates } from './backend-certificates.ts';
import type { Authentication, BasicAuthenticator } from './basic-auth/basic-authenticator.ts';
import { tlsSecrets } from './certificates.ts';
import type { ExternalNames } from './external-names.ts';
import type { GatewayRouting } from './gateway-routing.ts';
import { isOwn } from './plan/ingress/ingress-class.ts';
import { RouteTable } from './plan/ingress/route-table.ts';
import type { BackendTls } from './plan/model/backend-tls.ts';
import { normalizeHost } from './plan/model/normal-url.ts';
import type { AuthServer, BasicAuth } from './plan/model/protection.ts';
import type { Backend, RequestAttributes, Route } from './plan/model/route.ts';
import { backendNamed, endpointsOf, type Endpoints } from './plan/request/endpoints.ts';
import type { Routing } from './proxy/routing.ts';
import type { TlsClient } from './proxy/tls-client.ts';

interface ClusterRoutingOptions {
  readonly informers: InformerFactory;
  readonly gateways: GatewayRouting;
  readonly authenticator: BasicAuthenticator;
  /** The Secrets of `proxy-ssl-secret`. */
  readonly backendSecrets: BackendCertificates;
  /** Undefined if ExternalName backends are disabled. */
  readonly externalNames: ExternalNames | undefined;
}

/** Routes and endpoints from informer caches, so that requests are still served while the API server is unreachable. */
export class ClusterRouting implements Routing {
  readonly #ingresses: Informer<Ingress>;
  readonly #classes: Informer<IngressClass>;
  readonly #services: Informer<Service>;
  readonly #slices: Informer<EndpointSlice>;
  readonly #secrets: Informer<Secret>;
  /** The Ingress route table, rebuilt lazily after an Ingress or IngressClass changes. */
  #table = new RouteTable([]);
  #isTableStale = true;
  #hasSynced = false;
  /** Cached endpoints by Service key and port, cleared when the Service or its EndpointSlices change. */
  readonly #endpoints = new Map<string, Map<number | string, Endpoints | undefined>>();
  /** `ExternalNames` caches its results by these objects. */
  readonly #authEndpoints = new WeakMap<AuthServer, Endpoints>();
  readonly #options: ClusterRoutingOptions;

  constructor(options: ClusterRoutingOptions) {
    this.#options = options;
    const { informers } = options;
    this.#ingresses = informers.informer(ingresses);
    this.#classes = informers.informer(ingressClasses);
    this.#services = informers.informer(services);
    this.#secrets = informers.informer(secrets, tlsSecrets);
    this.#slices = informers.informer(endpointSlices, {
      indexers: { service: (slice) => [serviceKeyOf(slice)] },
    });
    const tableChanged = (): void => void (this.#isTableStale = true);
    const ruleHandlers = { added: tableChanged, updated: tableChanged, deleted: tableChanged };
    this.#ingresses.addHandlers(ruleHandlers);
    this.#classes.addHandlers(ruleHandlers);
    const serviceChanged = (service: Service): void => void this.#endpoints.delete(keyOf(service));
    this.#services.addHandlers({ added: serviceChanged, updated: serviceChanged, deleted: serviceChanged });
    const sliceChanged = (slice: EndpointSlice): void => void this.#endpoints.delete(serviceKeyOf(slice));
    this.#slices.addHandlers({ added: sliceChanged, updated: sliceChanged, deleted: sliceChanged });
  }

  get hasSynced(): boolean {
    const { gateways } = this.#options;
    this.#hasSynced ||= [this.#ingresses, this.#classes, this.#services, this.#slices, this.#secrets, gateways].every(
      ({ hasSynced }) => hasSynced,
    );
    return this.#hasSynced;
  }

  /** The current route table of the Ingresses. Rebuilding it also updates which Secrets are watched. */
  get table(): RouteTable {
    if (this.#isTableStale) {
      this.#table = new RouteTable(this.own(), this.#table);
      this.#isTableStale = false;
      const rules = this.#table.ingresses.flatMap(({ settings }) => settings.protection?.basicAuth ?? []);
      this.#options.authenticator.watch(rules);
      const sources = this.#table.ingresses.flatMap(
        ({ settings }) => settings.forwarding.transport?.tls?.sources ?? [],
      );
      this.#options.backendSecrets.watch(sources);
    }
    return this.#table;
  }

  /** The Ingresses whose class belongs to this controller. */
  own(): readonly Stored<Ingress>[] {
    const classes = this.#classes.list();
    return this.#ingresses.list().filter((each) => isOwn(each, classes));
  }

  match(request: RequestAttributes): Route | undefined {
    const { host, path, isEncrypted } = request;
    const ofGateways = this.#prefersGateways(host, { isEncrypted }) ? this.#options.gateways.match(request) : undefined;
    return ofGateways ?? this.table.match(host, path);
  }

  /** Registers a listener for every event that may change a route, an endpoint or a certificate. */
  onChange(listener: () => void): void {
    for (const informer of [this.#ingresses, this.#classes, this.#services, this.#slices, this.#secrets])
      informer.addHandlers({ added: listener, updated: listener, deleted: listener });
    this.#options.gateways.onChange(listener);
  }

  /** The exact paths and prefixes on which `match` depends for a host; undefined if it depends on more. */
  pathsOf(host: string, isEncrypted: boolean): readonly string[] | undefined {
    const port = this.#prefersGateways(host, { isEncrypted })
      ? this.#options.gateways.sharedPort(isEncrypted)
      : undefined;
    const [ofGateways, ofIngresses] = [port === undefined ? [] : port.pathsOf(host), this.table.pathsOf(host)];
    return ofGateways && ofIngresses && [...ofGateways, ...ofIngresses];
  }

  endpoints(backend: Backend): Endpoints | undefined | Promise<Endpoints> {
    const endpoints = this.unresolvedEndpoints(backend);
    return endpoints?.external === undefined ? endpoints : this.#options.externalNames?.resolve(endpoints);
  }

  /** The endpoints as far as the caches know them. `external` is set if a name remains to be resolved. */
  unresolvedEndpoints(backend: Backend): Endpoints | undefined {
    const endpoints = this.#cachedEndpoints(backend);
    if (endpoints?.external === undefined) return endpoints;
    const { external, ...known } = endpoints;
    if (this.#options.externalNames === undefined) {
      const problem = 'ExternalName and FQDN backends need the ingress flag --enable-external-name-services';
      return { ...known, problem: known.problem === undefined ? problem : `${known.problem}; ${problem}` };
    }
    const [only] = external;
    if (only === undefined || external.length + known.addresses.length > 1) return endpoints;
    const named = backendNamed(only);
    if (named === undefined) return endpoints;
    const target = this.#cachedEndpoints(named);
    if (target === undefined || target.external !== undefined)
      return { ...known, problem: `${only.name}:${only.port} is not the port of a Service with endpoints` };
    return known.protocol === 'http' ? target : { ...target, protocol: known.protocol };
  }

  async authEndpoints(server: AuthServer): Promise<Endpoints> {
    const endpoints = this.unresolvedAuthEndpoints(server);
    return (endpoints.external && (await this.#options.externalNames?.resolve(endpoints))) ?? endpoints;
  }

  /** The endpoints of the server in an `auth-url`. Any name but a Service's is restricted like that of an ExternalName Service. */
  unresolvedAuthEndpoints(server: AuthServer): Endpoints {
    const none: Endpoints = { protocol: 'http', isSticky: false, addresses: [] };
    const backend = backendNamed(server);
    if (backend !== undefined)
      return (
        this.unresolvedEndpoints(backend) ?? {
          ...none,
          problem: `${server.name}:${server.port} is not the port of a Service`,
        }
      );
    if (this.#options.externalNames === undefined) {
      const problem = `${server.name} is neither NAME.NAMESPACE.svc nor a host of this Ingress, so it needs the ingress flag --enable-external-name-services`;
      return { ...none, problem };
    }
    return getOrInsert(this.#authEndpoints, server, () => ({ ...none, external: [server] }));
  }

  async authenticate(rule: BasicAuth, authorization: string): Promise<Authentication> {
    return await this.#options.authenticator.authenticate(rule, authorization);
  }

  async tlsClientFor(tls: BackendTls): Promise<TlsClient | undefined> {
    const { backendSecrets, gateways } = this.#options;
    return await (tls.sources[0]?.kind === 'ConfigMap' ? gateways.authorities : backendSecrets).clientFor(tls);
  }

  /** The TLS Secret for an SNI server name, if it exists. */
  secretFor(serverName: string): Secret | undefined {
    const { gateways } = this.#options;
    const ofGateways = this.#prefersGateways(serverName, { isEncrypted: true })
      ? gateways.secretFor(serverName)
      : undefined;
    const key = ofGateways ?? this.table.secretFor(serverName);
    return key === undefined ? undefined : getByKey(this.#secrets, key);
  }

  /**
   * Whether Gateway routes are tried before Ingresses. The more specific host wins, and the Ingress wins a tie between named hosts.
   * An Ingress's wildcard stands for one label, so only the exact name is more specific.
   */
  #prefersGateways(host: string, { isEncrypted }: { readonly isEncrypted: boolean }): boolean {
    const claim = this.table.claimOf(host);
    if (claim !== 'wildcard') return claim === undefined;
    return this.#options.gateways.hostnameFor(host, isEncrypted) === normalizeHost(host);
  }

  #cachedEndpoints({ namespace, service, port }: Backend): Endpoints | undefined {
    const key = `${namespace}/${service}`;
    const ports = getOrInsert(this.#endpoints, key, () => new Map<number | string, Endpoints | undefined>());
    if (!ports.has(port)) {
      const slices = this.#slices.byIndex('service', key);
      ports.set(port, endpointsOf(this.#services.get(namespace, service), slices, port));
    }
    return ports.get(port);
  }
}
