import {
  addonNames,
  apiServices,
  equalJson,
  isAlreadyExists,
  services,
  type APIService,
  type Service,
} from '@naru/api';
import { Controller, unlessGone, type Client, type Informer, type InformerFactory } from '@naru/client';
import {
  encodePem,
  pemBlocks,
  type Cancel,
  type Clock,
  type DynamicTls,
  type HostPort,
  type Logger,
  type Registry,
} from '@naru/component';

export const serviceName = { namespace: 'kube-system', name: addonNames.metrics.service } as const;
const { v1: copyName, v1beta1: apiServiceName } = addonNames.metrics.apiServices;
/** Marks the APIService for v1 as this server's. */
const COPY_LABEL = 'naru.dev/copy-of';
const apiServiceType = { apiVersion: 'apiregistration.k8s.io/v1', kind: 'APIService' };
/** The most instances that can share an APIService. Beyond it, the oldest certificate is dropped, usually that of an ended process. */
const CERTIFICATES_MAX = 16;

interface RegistrationOptions {
  readonly client: Client;
  readonly informers: InformerFactory;
  /** The address at which API servers reach this server; they verify it by the certificate of `tls`. */
  readonly address: HostPort;
  readonly tls: DynamicTls;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly registry?: Registry;
}

/**
 * Registers this server with the aggregation layer through a Service and an APIService for v1beta1. If the Service has a selector,
 * as in upstream's metrics-server manifest, another server provides the API and both objects are left alone. The APIService for v1
 * is a copy, and is then deleted, because that server may lack the version.
 *
 * Each instance adds its certificate to the APIService's CA bundle, when it starts and after each renewal. The address is that of
 * the instance that did so last.
 */
export class Registration implements AsyncDisposable {
  readonly #options: RegistrationOptions;
  readonly #services: Informer<Service>;
  readonly #apiServices: Informer<APIService>;
  readonly #copies: Informer<APIService>;
  readonly #controller: Controller;
  readonly #unsubscribe: Cancel;
  /** The certificate that this instance has last added. */
  #published: string | undefined;

  constructor(options: RegistrationOptions) {
    this.#options = options;
    const { clock, logger, informers } = options;
    this.#controller = new Controller({
      name: 'registration',
      clock,
      logger,
      registry: options.registry,
      reconcile: async (_key, { signal }) => await this.#reconcile(signal),
    });
    const changed = (): void => this.#controller.queue.add(apiServiceName);
    const handlers = { added: changed, updated: changed, deleted: changed };
    const only = (name: string): string => `metadata.name=${name}`;
    const { namespace, name } = serviceName;
    this.#services = informers.informer(services, { namespace, fieldSelector: only(name) });
    this.#apiServices = informers.informer(apiServices, { fieldSelector: only(apiServiceName) });
    this.#copies = informers.informer(apiServices, { fieldSelector: only(copyName) });
    for (const informer of [this.#services, this.#apiServices, this.#copies]) informer.addHandlers(handlers);
    this.#unsubscribe = options.tls.onChange(changed);
  }

  start(signal: AbortSignal): void {
    Promise.all(
      [this.#services, this.#apiServices, this.#copies].map(async (each) => await each.synced({ signal })),
    ).then(
      () => {
        this.#controller.queue.add(apiServiceName);
        this.#controller.start(signal);
      },
      () => undefined,
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#unsubscribe();
    await this.#controller[Symbol.asyncDispose]();
  }

  async #reconcile(signal: AbortSignal): Promise<void> {
    try {
      const service = this.#services.get(serviceName.namespace, serviceName.name);
      const isReplaced = Object.keys(service?.spec?.selector ?? {}).length > 0;
      if (!isReplaced) await this.#register(service, signal);
      await this.#copy(isReplaced ? undefined : this.#apiServices.get('', apiServiceName)?.spec, signal);
    } catch (error) {
      // The object exists but is not cached yet; its informer event triggers another reconcile.
      if (!isAlreadyExists(error)) throw error;
    }
  }

  async #copy(original: APIService['spec'], signal: AbortSignal): Promise<void> {
    const { client } = this.#options;
    const copy = this.#copies.get('', copyName);
    if (copy !== undefined && copy.metadata.labels?.[COPY_LABEL] === undefined) return;
    if (original === undefined) {
      if (copy !== undefined) await unlessGone(client.delete(apiServices, copyName, { signal }));
      return;
    }
    const spec = { ...original, version: 'v1' };
    const metadata = { name: copyName, labels: { [COPY_LABEL]: apiServiceName } };
    if (copy === undefined) await client.create(apiServices, { ...apiServiceType, metadata, spec }, { signal });
    else if (!equalJson(copy.spec, spec)) await client.update(apiServices, { ...copy, spec }, { signal });
  }

  async #register(service: Service | undefined, signal: AbortSignal): Promise<void> {
    const { client, address, tls } = this.#options;
    const [certificate = ''] = certificatesIn(tls.current.cert ?? '');
    const apiService = this.#apiServices.get('', apiServiceName);
    const known = certificatesIn(Buffer.from(apiService?.spec?.caBundle ?? '', 'base64').toString());
    const isNewest = certificate !== this.#published || !known.slice(0, -1).includes(certificate);
    if (!isNewest && service !== undefined) return;
    const spec = { type: 'ExternalName', externalName: address.host };
    const options = { namespace: serviceName.namespace, signal };
    if (service === undefined)
      await client.create(services, { apiVersion: 'v1', kind: 'Service', metadata: { ...serviceName }, spec }, options);
    else if (service.spec?.externalName !== address.host)
      await client.update(services, { ...service, spec: { ...service.spec, ...spec } }, options);
    if (!isNewest) return;
    const bundle = [...known.filter((each) => each !== certificate), certificate].slice(-CERTIFICATES_MAX);
    const wanted = {
      group: 'metrics.k8s.io',
      version: 'v1beta1',
      service: { ...serviceName, port: address.port },
      caBundle: Buffer.from(bundle.join('')).toString('base64'),
      groupPriorityMinimum: 100,
      versionPriority: 100,
    };
    if (apiService === undefined)
      await client.create(
        apiServices,
        { ...apiServiceType, metadata: { name: apiServiceName }, spec: wanted },
        { signal },
      );
    else if (!equalJson(apiService.spec, wanted))
      await client.update(apiServices, { ...apiService, spec: wanted }, { signal });
    this.#published = certificate;
  }
}

const certificatesIn = (bundle: string): readonly string[] => pemBlocks(bundle).map(encodePem);
