import {
  customResourceDefinitions,
  endpoints,
  endpointSlices,
  hostCidrOf,
  nodes,
  parseCidr,
  sourceRangesOf,
  type Cidr,
  type Node,
  splitKey,
  equalJson,
  isConditionTrue,
  namespaces,
  secrets,
  services,
  type CustomResourceDefinition,
  type KubeObject,
  type Resource,
  type Secret,
  type Stored,
} from '@naru/api';
import { withoutManagedFields, type Informer, type InformerFactory } from '@naru/client';
import type { BackendCertificates } from './backend-certificates.ts';
import { tlsSecrets, type SecretCertificates } from './certificates.ts';
import { planGateways, type GatewayPlan } from './plan/gateway/attachment.ts';
import { gatewayKeyOf, ownedServicesOf, ownEndpoints, type GatewayPort } from './plan/gateway/gateway-service.ts';
import { HttpRouteTable } from './plan/gateway/http-route-table.ts';
import type { Exposure } from './plan/gateway/listeners.ts';
import {
  backendTlsPolicyVersions,
  GATEWAY_GROUP,
  gatewayClasses,
  gateways,
  grpcRoutes,
  httpRoutes,
  referenceGrants,
  routeResources,
  type BackendTLSPolicy,
  type RouteKind,
} from './plan/gateway/objects.ts';
import { SERVICE_TYPE_ANNOTATION } from './plan/gateway/restriction.ts';
import { SharedPort } from './plan/gateway/shared-port.ts';
import { PROXY_ANNOTATION, type RequestAttributes, type Route } from './plan/model/route.ts';

/** The Gateway API is served once these have CRDs. */
const requiredResources: readonly Resource[] = [gatewayClasses, gateways, httpRoutes, referenceGrants];
const optionalResources: readonly Resource[] = [grpcRoutes, ...backendTlsPolicyVersions];

interface GatewayRoutingOptions {
  readonly informers: InformerFactory;
  /** A separate factory for the Gateway API informers, which can start only once the CRDs are installed. */
  readonly gatewayInformers: InformerFactory;
  /** Call `invalidate` when it changes. */
  readonly exposure: () => Exposure;
  /** The address of the Gateways' sockets. */
  readonly podNetworkAddress: string | undefined;
  readonly podCidrs: readonly Cidr[];
  readonly certificates: SecretCertificates;
  /** The ConfigMaps of BackendTLSPolicies. */
  readonly authorities: BackendCertificates;
  readonly random: () => number;
}

interface Computed {
  readonly plan: GatewayPlan;
  readonly http: SharedPort;
  readonly https: SharedPort;
  /** The tables of the Gateways' own ports, by Gateway key and port name; each is built at first use. */
  readonly tables: Map<string, HttpRouteTable>;
  /** The addresses of the nodes and of the proxies' hosts, including loopback; undefined until the nodes are known. */
  readonly hosts: ReadonlySet<string | undefined> | undefined;
}

/** Routes requests by Gateways and their routes, once the Gateway API CRDs are installed. */
export class GatewayRouting {
  readonly authorities: BackendCertificates;
  readonly #options: GatewayRoutingOptions;
  readonly #definitions: Informer<CustomResourceDefinition>;
  /** The other informers that planning and reconciling read. */
  readonly #clusterInformers: readonly Informer<KubeObject>[];
  readonly #listeners: (() => void)[] = [];
  /** The Gateway API informers that have started. */
  readonly #started = new Set<Informer<KubeObject>>();
  #hasSynced = false;
  /** The last plan. It is recomputed lazily, and stays in use while the informer of a new CRD syncs. */
  #computed: Computed | undefined;
  #isOutdated = true;

  constructor(options: GatewayRoutingOptions) {
    this.#options = options;
    this.authorities = options.authorities;
    const { informers, gatewayInformers } = options;
    this.#definitions = informers.informer(customResourceDefinitions, { transform: withoutSchemas });
    this.#clusterInformers = [
      this.#definitions,
      informers.informer(services),
      informers.informer(endpointSlices),
      informers.informer(secrets, tlsSecrets),
    ];
    for (const resource of [...requiredResources, ...optionalResources])
      this.#follow(gatewayInformers.informer(resource as Resource<KubeObject & { spec?: unknown }>), (object) => [
        object.spec,
        object.metadata.generation,
        [PROXY_ANNOTATION, SERVICE_TYPE_ANNOTATION].map((key) => object.metadata.annotations?.[key] ?? null),
      ]);
    this.#follow(gatewayInformers.informer(namespaces), ({ metadata }) => metadata.labels);
    this.#follow(gatewayInformers.informer(nodes, { transform: withOnlyAddresses }), ({ status }) => status);
    this.#follow(informers.informer(services), (service) => [
      service.spec?.ports,
      gatewayKeyOf(service),
      sourceRangesOf(service),
    ]);
    this.#follow(informers.informer(secrets, tlsSecrets), ({ data }) => data);
  }

  /** @param planned the parts of an object that the plan depends on; other updates, such as those of a status, keep the plan */
  #follow<T extends KubeObject>(informer: Informer<T>, planned: (object: Stored<T>) => unknown): void {
    informer.addHandlers({
      added: this.invalidate,
      deleted: this.invalidate,
      updated: (object, old) => {
        if (object.metadata.uid !== old.metadata.uid || !equalJson(planned(object), planned(old))) this.invalidate();
      },
    });
  }

  /** Discards the plan. */
  readonly invalidate = (): void => {
    this.#isOutdated = true;
    for (const listener of this.#listeners) listener();
  };

  /** Starts the Gateway API informers as soon as their CRDs are established. Returns immediately. */
  start(signal: AbortSignal): void {
    const { gatewayInformers } = this.#options;
    const look = (): void => {
      if (!requiredResources.every((each) => this.#isDefined(each))) return;
      // Routing does not wait for these two.
      gatewayInformers.informer(nodes).start(signal);
      gatewayInformers.informer(endpoints, ownEndpoints).start(signal);
      const optional = [grpcRoutes, this.policyResource].flatMap((each) =>
        each && this.#isDefined(each) ? [each] : [],
      );
      for (const resource of [...requiredResources, namespaces, ...optional]) {
        const informer = gatewayInformers.informer(resource);
        if (this.#started.has(informer)) continue;
        this.#started.add(informer);
        informer.start(signal);
        informer.synced({ signal }).then(this.invalidate, () => undefined);
      }
    };
    this.#definitions.addHandlers({ added: look, updated: look });
    for (const informer of [...this.#clusterInformers, gatewayInformers.informer(nodes)])
      informer.synced({ signal }).then(this.invalidate, () => undefined);
  }

  /** Registers a listener for every event that may change the plan. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Whether the objects that existed at startup are known. It stays true when CRDs are installed later. */
  get hasSynced(): boolean {
    return (this.#hasSynced ||= this.#isComplete());
  }

  /** Resolves once the Gateway API informers that have started are synced. */
  async synced(options: { readonly signal: AbortSignal }): Promise<void> {
    for (const informer of this.#started) await informer.synced(options);
  }

  /** The current plan; undefined while the CRDs are not installed or a cache has not synced. */
  get plan(): GatewayPlan | undefined {
    return this.#isComplete() ? this.#current()?.plan : undefined;
  }

  /** The version of BackendTLSPolicies that the API serves, if any. */
  get policyResource(): Resource<BackendTLSPolicy> | undefined {
    return backendTlsPolicyVersions.find((each) => this.#isDefined(each));
  }

  /** The routes on a port that Gateways share with Ingresses. */
  sharedPort(isEncrypted: boolean): SharedPort | undefined {
    return this.#current()?.[isEncrypted ? 'https' : 'http'];
  }

  /** Routes a request on the ports that Gateways share with Ingresses. */
  match(request: RequestAttributes): Route | undefined {
    return this.sharedPort(request.isEncrypted)?.match(request);
  }

  /** The most specific route hostname that matches a host on the shared ports; '' for routes that match any host. */
  hostnameFor(host: string, isEncrypted: boolean): string | undefined {
    return this.sharedPort(isEncrypted)?.hostnameFor(host);
  }

  /** The TLS Secret for an SNI server name on the shared HTTPS port, as NAMESPACE/NAME. */
  secretFor(serverName: string): string | undefined {
    return this.#current()?.https.secretFor(serverName);
  }

  /** The routes on one port of a Gateway's own address. */
  tableOf(gateway: string, { name, port, isEncrypted }: GatewayPort): HttpRouteTable | undefined {
    const computed = this.#current();
    const key = `${gateway} ${name}`;
    if (computed !== undefined && !computed.tables.has(key)) {
      const protocol = isEncrypted ? 'HTTPS' : 'HTTP';
      const listeners = (computed.plan.gateways.get(gateway)?.listeners ?? []).filter(
        ({ listener, isServed }) => isServed && listener.port === port && listener.protocol === protocol,
      );
      computed.tables.set(key, new HttpRouteTable(listeners, this.#options.random));
    }
    return computed?.tables.get(key);
  }

  /** Whether kube-proxy may forward any client of a Gateway's Service from this address. */
  readonly hidesClients = (peer: string): boolean => this.#current()?.hosts?.has(peer) ?? true;

  /** The TLS Secret for an SNI server name on one port of a Gateway's own address. */
  ownSecretFor(gateway: string, port: GatewayPort, serverName: string): Secret | undefined {
    const key = this.tableOf(gateway, port)?.secretFor(serverName);
    return key === undefined ? undefined : this.#secret(splitKey(key));
  }

  #secret({ namespace, name }: { readonly namespace: string; readonly name: string }): Secret | undefined {
    return this.#options.informers.informer(secrets, tlsSecrets).get(namespace, name);
  }

  #isComplete(): boolean {
    return [...this.#clusterInformers, ...this.#started].every(({ hasSynced }) => hasSynced);
  }

  #isDefined({ resource, version }: Resource): boolean {
    const definition = this.#definitions.get('', `${resource}.${GATEWAY_GROUP}`);
    return (
      isConditionTrue(definition?.status?.conditions, 'Established') &&
      definition?.spec.versions.some(({ name, served }) => name === version && served) === true
    );
  }

  #current(): Computed | undefined {
    if (this.#isOutdated && this.#started.size > 0 && this.#isComplete()) {
      this.#computed = this.#compute();
      this.#isOutdated = false;
    }
    return this.#computed;
  }

  #nodeAddresses(): readonly string[] | undefined {
    const cache = this.#options.gatewayInformers.informer(nodes);
    if (!cache.hasSynced) return undefined;
    return cache.list().flatMap(({ status }) => (status?.addresses ?? []).map(({ address }) => address));
  }

  /** See `ListenerInput.clusterRanges`. Until the nodes are known, the proxy's address counts as a node's. */
  #clusterRanges(): readonly Cidr[] | undefined {
    const { podNetworkAddress, podCidrs } = this.#options;
    if (podNetworkAddress === undefined) return undefined;
    const addresses = this.#nodeAddresses() ?? [podNetworkAddress];
    if (!addresses.includes(podNetworkAddress)) return undefined;
    return [...podCidrs, ...addresses.flatMap((each) => parseCidr(hostCidrOf(each)) ?? [])];
  }

  #compute(): Computed {
    const { gatewayInformers, informers, exposure, podNetworkAddress, random } = this.#options;
    const serviceCache = informers.informer(services);
    const routeKinds = (Object.keys(routeResources) as RouteKind[]).filter((kind) =>
      this.#started.has(gatewayInformers.informer(routeResources[kind])),
    );
    const { policyResource } = this;
    const plan = planGateways({
      ...exposure(),
      routeKinds,
      serviceOf: (gateway) => ownedServicesOf(gateway, serviceCache)[0],
      clusterRanges: this.#clusterRanges(),
      classes: gatewayInformers.informer(gatewayClasses).list(),
      gateways: gatewayInformers.informer(gateways).list(),
      routes: routeKinds.flatMap((kind) =>
        gatewayInformers
          .informer(routeResources[kind])
          .list()
          .map((route) => ({ kind, route })),
      ),
      policies: policyResource === undefined ? [] : gatewayInformers.informer(policyResource).list(),
      grantsIn: (namespace) => gatewayInformers.informer(referenceGrants).list(namespace),
      labelsOf: (namespace) => {
        const found = gatewayInformers.informer(namespaces).get('', namespace);
        return found === undefined ? undefined : (found.metadata.labels ?? {});
      },
      hasCertificate: (namespace, name) =>
        this.#options.certificates.of(this.#secret({ namespace, name })) !== undefined,
      servicePort: (namespace, name, port) =>
        serviceCache
          .get(namespace, name)
          ?.spec?.ports?.find((each) => (typeof port === 'number' ? each.port : each.name) === port),
    });
    this.authorities.watch(
      [...plan.policies.values()].flatMap(({ ancestors, sources }) => (ancestors.size > 0 ? sources : [])),
    );
    const ofNodes = this.#nodeAddresses();
    return {
      plan,
      http: new SharedPort(plan.gateways.values(), 'HTTP', random),
      https: new SharedPort(plan.gateways.values(), 'HTTPS', random),
      tables: new Map(),
      hosts: ofNodes && new Set([...ofNodes, ...exposure().sharedAddresses, podNetworkAddress, '127.0.0.1', '::1']),
    };
  }
}

/** Drops a CRD's schemas before it is cached, because they can be large and are not needed. */
function withoutSchemas(definition: CustomResourceDefinition): CustomResourceDefinition {
  const { spec } = definition;
  const versions = spec.versions.map(({ name, served, storage }) => ({ name, served, storage }));
  return { ...withoutManagedFields(definition), spec: { ...spec, versions } };
}

function withOnlyAddresses(node: Node): Node {
  const { apiVersion, kind, metadata } = withoutManagedFields(node);
  return { apiVersion, kind, metadata, status: { addresses: node.status?.addresses ?? [] } };
}
