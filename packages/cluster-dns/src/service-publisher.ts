import { endpointSlices, services, type EndpointSlice, type Service } from '@naru/api';
import { Controller, type Client, type InformerFactory } from '@naru/client';
import type { Clock, Logger } from '@naru/component';
import { dnsService, type ClusterView } from './plan/cluster-names.ts';
import { planPublication, type Publication } from './plan/publication.ts';

interface ServicePublisherOptions {
  readonly client: Client;
  readonly informers: InformerFactory;
  readonly view: ClusterView;
  readonly publication: Publication;
  readonly logger: Logger;
  readonly clock: Clock;
}

/** Maintains the kube-dns Service and the EndpointSlice that points to this server, unless the Service has a selector. */
export class ServicePublisher implements AsyncDisposable {
  readonly #options: ServicePublisherOptions;
  readonly #controller: Controller;

  constructor(options: ServicePublisherOptions) {
    this.#options = options;
    const { clock, logger } = options;
    this.#controller = new Controller({
      name: 'kube-dns',
      clock,
      logger,
      reconcile: async (_key, { signal }) => await this.#reconcile(signal),
    });
  }

  start(signal: AbortSignal): void {
    const changed = ({ metadata }: Service | EndpointSlice): void => {
      if (metadata.namespace === dnsService.namespace) this.#controller.queue.add(dnsService.name);
    };
    const handlers = { added: changed, updated: changed, deleted: changed };
    this.#options.informers.informer(services).addHandlers(handlers);
    this.#options.informers.informer(endpointSlices).addHandlers(handlers);
    this.#options.informers.synced({ signal }).then(
      () => {
        this.#controller.queue.add(dnsService.name);
        this.#controller.start(signal);
      },
      () => undefined,
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#controller[Symbol.asyncDispose]();
  }

  async #reconcile(signal: AbortSignal): Promise<void> {
    const { client, view, publication } = this.#options;
    const { namespace, name } = dnsService;
    const slice = view.endpointSlices(namespace, name).find(({ metadata }) => metadata.name === name);
    const action = planPublication({ service: view.service(namespace, name), slice }, publication);
    const options = { namespace, signal };
    switch (action.kind) {
      case 'none':
        return;
      case 'createService':
        await client.create(services, action.service, options);
        return;
      case 'createSlice':
        await client.create(endpointSlices, action.slice, options);
        return;
      case 'updateSlice':
        await client.update(endpointSlices, action.slice, options);
        return;
      case 'deleteSlice':
        await client.delete(endpointSlices, name, options);
        return;
      default:
        action satisfies never;
    }
  }
}
