import {
  addonNames,
  apiServices,
  equalJson,
  isAlreadyExists,
  services,
  type APIService,
  type Service,
} from '@naru/api';
import { Controller, type Client, type Informer, type InformerFactory } from '@naru/client';
import type { Cancel, Clock, DynamicTls, HostPort, Logger, Registry } from '@naru/component';
import { apiVersion } from './plan/usage.ts';

export const serviceName = { namespace: 'kube-system', name: addonNames.metrics.service } as const;
const [group = '', version = ''] = apiVersion.split('/');
const apiServiceName = `${version}.${group}`;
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
 * Registers this server with the aggregation layer through a Service and an APIService. If the Service has a selector, as in
 * upstream's metrics-server manifest, another server provides the API and both objects are left alone.
 *
 * Each instance adds its certificate to the APIService's CA bundle, when it starts and after each renewal. The address is that of
 * the instance that did so last.
 */
export class Registration implements AsyncDisposable {
  readonly #options: RegistrationOptions;
  readonly #services: Informer<Service>;
  readonly #apiServices: Informer<APIService>;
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
    this.#services.addHandlers(handlers);
    this.#apiServices.addHandlers(handlers);
    this.#unsubscribe = options.tls.onChange(changed);
  }

  start(signal: AbortSignal): void {
    Promise.all([this.#services.synced({ signal }), this.#apiServices.synced({ signal })]).then(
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
      await this.#register(signal);
    } catch (error) {
      // The object exists but is not cached yet; its informer event triggers another reconcile.
      if (!isAlreadyExists(error)) throw error;
    }
  }

  async #register(signal: AbortSignal): Promise<void> {
    const { client, address, tls } = this.#options;
    const [certificate = ''] = pemBlocks(tls.current.cert ?? '');
    const { namespace, name } = serviceName;
    const service = this.#services.get(namespace, name);
    if (Object.keys(service?.spec?.selector ?? {}).length > 0) return;
    const apiService = this.#apiServices.get('', apiServiceName);
    const known = pemBlocks(Buffer.from(apiService?.spec?.caBundle ?? '', 'base64').toString());
    const isNewest = certificate !== this.#published || !known.slice(0, -1).includes(certificate);
    if (!isNewest && service !== undefined) return;
    const spec = { type: 'ExternalName', externalName: address.host };
    const options = { namespace, signal };
    if (service === undefined)
      await client.create(services, { apiVersion: 'v1', kind: 'Service', metadata: { ...serviceName }, spec }, options);
    else if (service.spec?.externalName !== address.host)
      await client.update(services, { ...service, spec: { ...service.spec, ...spec } }, options);
    if (!isNewest) return;
    const bundle = [...known.filter((each) => each !== certificate), certificate].slice(-CERTIFICATES_MAX);
    const wanted = {
      group,
      version,
      service: { ...serviceName, port: address.port },
      caBundle: Buffer.from(`${bundle.join('\n')}\n`).toString('base64'),
      groupPriorityMinimum: 100,
      versionPriority: 100,
    };
    if (apiService === undefined) {
      const metadata = { name: apiServiceName };
      const object: APIService = {
        apiVersion: 'apiregistration.k8s.io/v1',
        kind: 'APIService',
        metadata,
        spec: wanted,
      };
      await client.create(apiServices, object, { signal });
    } else if (!equalJson(apiService.spec, wanted))
      await client.update(apiServices, { ...apiService, spec: wanted }, { signal });
    this.#published = certificate;
  }
}

function pemBlocks(bundle: string): readonly string[] {
  return bundle.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/gu) ?? [];
}
