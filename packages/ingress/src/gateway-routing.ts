import {
  customResourceDefinitions,
  isConditionTrue,
  namespaces,
  secrets,
  services,
  type CustomResourceDefinition,
  type KubeObject,
  type Resource,
} from '@naru/api';
import { withoutManagedFields, type Informer, type InformerFactory } from '@naru/client';
import { tlsSecrets, type SecretCertificates } from './certificates.ts';
import { backendProblem, planGateways, type GatewayPlan, type GatewayInput } from './plan/gateway/attachment.ts';
import { hostPatterns, HttpRouteTable, type RequestAttributes } from './plan/gateway/http-route-table.ts';
import { GATEWAY_GROUP, gatewayClasses, gateways, httpRoutes, referenceGrants } from './plan/gateway/objects.ts';
import { normalizeHost } from './plan/normal-url.ts';
import type { Route } from './plan/route-table.ts';

const gatewayResources: readonly Resource[] = [gatewayClasses, gateways, httpRoutes, referenceGrants];

interface GatewayRoutingOptions {
  readonly informers: InformerFactory;
  /** A separate factory for the Gateway API informers, which can start only once the CRDs are installed. */
  readonly gatewayInformers: InformerFactory;
  readonly ports: GatewayInput['ports'];
  readonly certificates: SecretCertificates;
  readonly random: () => number;
}

interface Computed {
  readonly plan: GatewayPlan;
  readonly table: HttpRouteTable;
  /** TLS Secret keys by listener hostname. */
  readonly secrets: ReadonlyMap<string, string>;
}

/** Routes requests by Gateways and HTTPRoutes, once the Gateway API CRDs are installed. */
export class GatewayRouting {
  readonly #options: GatewayRoutingOptions;
  readonly #definitions: Informer<CustomResourceDefinition>;
  readonly #listeners: (() => void)[] = [];
  #isStarted = false;
  /** The plan and its lookup tables, computed lazily and cleared on every change. */
  #computed: Computed | undefined;

  constructor(options: GatewayRoutingOptions) {
    this.#options = options;
    const { informers, gatewayInformers } = options;
    this.#definitions = informers.informer(customResourceDefinitions, { transform: withoutSchemas });
    const follow = (informer: Informer<KubeObject>): void =>
      informer.addHandlers({ added: this.#changed, updated: this.#changed, deleted: this.#changed });
    for (const resource of gatewayResources) follow(gatewayInformers.informer(resource));
    follow(gatewayInformers.informer(namespaces));
    follow(informers.informer(services));
    follow(informers.informer(secrets, tlsSecrets));
  }

  readonly #changed = (): void => {
    this.#computed = undefined;
    for (const listener of this.#listeners) listener();
  };

  /** Starts the Gateway API informers as soon as their CRDs are established. Returns immediately. */
  start(signal: AbortSignal): void {
    const look = (): void => {
      if (this.#isStarted || !gatewayResources.every((each) => this.#isDefined(each))) return;
      this.#isStarted = true;
      this.#options.gatewayInformers.start(signal);
      this.#options.gatewayInformers.synced({ signal }).then(this.#changed, () => undefined);
    };
    this.#definitions.addHandlers({ added: look, updated: look });
  }

  /** Registers a listener for every event that may change the plan. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  get hasSynced(): boolean {
    return !this.#isStarted || this.#informers().every(({ hasSynced }) => hasSynced);
  }

  /** The current plan; undefined until the CRDs are installed and the informers have synced. */
  get plan(): GatewayPlan | undefined {
    return this.#isStarted && this.hasSynced ? this.#compute().plan : undefined;
  }

  match(request: RequestAttributes): Route | undefined {
    return this.#isStarted ? this.#compute().table.match(request) : undefined;
  }

  /** The TLS Secret for an SNI server name, as NAMESPACE/NAME. */
  secretFor(serverName: string): string | undefined {
    if (!this.#isStarted) return undefined;
    const { secrets: known } = this.#compute();
    const pattern = hostPatterns(normalizeHost(serverName)).find((each) => known.has(each));
    return pattern === undefined ? undefined : known.get(pattern);
  }

  #informers(): readonly Informer<KubeObject>[] {
    return [...gatewayResources, namespaces as Resource].map((each) => this.#options.gatewayInformers.informer(each));
  }

  #isDefined({ resource, version }: Resource): boolean {
    const definition = this.#definitions.get('', `${resource}.${GATEWAY_GROUP}`);
    return (
      isConditionTrue(definition?.status?.conditions, 'Established') &&
      definition?.spec.versions.some(({ name, served }) => name === version && served) === true
    );
  }

  #compute(): Computed {
    if (this.#computed !== undefined) return this.#computed;
    const { gatewayInformers, informers, ports, certificates, random } = this.#options;
    const input: GatewayInput = {
      classes: gatewayInformers.informer(gatewayClasses).list(),
      gateways: gatewayInformers.informer(gateways).list(),
      routes: gatewayInformers.informer(httpRoutes).list(),
      grants: gatewayInformers.informer(referenceGrants).list(),
      labelsOf: (namespace) => {
        const found = gatewayInformers.informer(namespaces).get('', namespace);
        return found === undefined ? undefined : (found.metadata.labels ?? {});
      },
      hasCertificate: (namespace, name) =>
        certificates.of(informers.informer(secrets, tlsSecrets).get(namespace, name)) !== undefined,
      hasPort: (namespace, name, port) =>
        informers
          .informer(services)
          .get(namespace, name)
          ?.spec?.ports?.some((each) => each.port === port) === true,
      ports,
    };
    const plan = planGateways(input);
    const table = new HttpRouteTable(plan.attachments, {
      random,
      isResolved: (route, backend) => backendProblem(route, backend, input) === undefined,
    });
    const secretNames = new Map<string, string>();
    for (const { listener, secret, isServed } of plan.listeners)
      if (isServed && secret !== undefined && !secretNames.has(listener.hostname ?? ''))
        secretNames.set(listener.hostname ?? '', secret);
    return (this.#computed = { plan, table, secrets: secretNames });
  }
}

/** Drops a CRD's schemas before it is cached, because they can be large and are not needed. */
function withoutSchemas(definition: CustomResourceDefinition): CustomResourceDefinition {
  const { spec } = definition;
  const versions = spec.versions.map(({ name, served, storage }) => ({ name, served, storage }));
  return { ...withoutManagedFields(definition), spec: { ...spec, versions } };
}
