import {
  endpointSlices,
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
import type { Informer, InformerFactory } from '@naru/client';
import { tlsSecrets } from './certificates.ts';
import type { GatewayRouting } from './gateway-routing.ts';
import { endpointsOf, type Endpoints } from './plan/endpoints.ts';
import { isOwn } from './plan/ingress-class.ts';
import type { RequestAttributes } from './plan/gateway/http-route-table.ts';
import { RouteTable, type Backend, type Route } from './plan/route-table.ts';
import type { Routing } from './proxy/ingress-proxy.ts';

/** Routes and endpoints from informer caches, so that requests are still served while the API server is unreachable. */
export class ClusterRouting implements Routing {
  readonly #ingresses: Informer<Ingress>;
  readonly #classes: Informer<IngressClass>;
  readonly #services: Informer<Service>;
  readonly #slices: Informer<EndpointSlice>;
  readonly #secrets: Informer<Secret>;
  /** The Ingress route table, built lazily and cleared when an Ingress or IngressClass changes. */
  #table: RouteTable | undefined;
  /** Cached endpoints by Service key and port, cleared when the Service or its EndpointSlices change. */
  readonly #endpoints = new Map<string, Map<number | string, Endpoints | undefined>>();

  readonly #gateways: GatewayRouting;

  constructor(informers: InformerFactory, gateways: GatewayRouting) {
    this.#gateways = gateways;
    this.#ingresses = informers.informer(ingresses);
    this.#classes = informers.informer(ingressClasses);
    this.#services = informers.informer(services);
    this.#secrets = informers.informer(secrets, tlsSecrets);
    this.#slices = informers.informer(endpointSlices, {
      indexers: { service: (slice) => [serviceKeyOf(slice)] },
    });
    const tableChanged = (): void => void (this.#table = undefined);
    const ruleHandlers = { added: tableChanged, updated: tableChanged, deleted: tableChanged };
    this.#ingresses.addHandlers(ruleHandlers);
    this.#classes.addHandlers(ruleHandlers);
    const serviceChanged = (service: Service): void => void this.#endpoints.delete(keyOf(service));
    this.#services.addHandlers({ added: serviceChanged, updated: serviceChanged, deleted: serviceChanged });
    const sliceChanged = (slice: EndpointSlice): void => void this.#endpoints.delete(serviceKeyOf(slice));
    this.#slices.addHandlers({ added: sliceChanged, updated: sliceChanged, deleted: sliceChanged });
  }

  get hasSynced(): boolean {
    return [this.#ingresses, this.#classes, this.#services, this.#slices, this.#secrets, this.#gateways].every(
      ({ hasSynced }) => hasSynced,
    );
  }

  /** The Ingresses whose class belongs to this controller. */
  own(): readonly Stored<Ingress>[] {
    const classes = this.#classes.list();
    return this.#ingresses.list().filter((each) => isOwn(each, classes));
  }

  /** A host named in an Ingress rule is routed by Ingresses only. For other hosts, HTTPRoutes take precedence. */
  match(request: RequestAttributes): Route | undefined {
    const ingressRoutes = this.#routes();
    const { host, path } = request;
    const isOfIngress = ingressRoutes.hasRulesFor(host);
    return (isOfIngress ? undefined : this.#gateways.match(request)) ?? ingressRoutes.match(host, path);
  }

  endpoints({ namespace, service, port }: Backend): Endpoints | undefined {
    const key = `${namespace}/${service}`;
    const ports = this.#endpoints.get(key) ?? new Map<number | string, Endpoints | undefined>();
    this.#endpoints.set(key, ports);
    if (!ports.has(port)) {
      const slices = this.#slices.byIndex('service', key);
      ports.set(port, endpointsOf(this.#services.get(namespace, service), slices, port));
    }
    return ports.get(port);
  }

  /** The TLS Secret for an SNI server name, if it exists. */
  secretFor(serverName: string): Secret | undefined {
    const ingressRoutes = this.#routes();
    const ofGateways = ingressRoutes.hasRulesFor(serverName) ? undefined : this.#gateways.secretFor(serverName);
    const key = ofGateways ?? ingressRoutes.secretFor(serverName);
    return key === undefined ? undefined : this.#secrets.get(...(key.split('/') as [string, string]));
  }

  #routes(): RouteTable {
    return (this.#table ??= new RouteTable(this.own()));
  }
}
