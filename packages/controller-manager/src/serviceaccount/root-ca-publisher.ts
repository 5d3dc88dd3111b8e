import {
  configMaps,
  isAlreadyExists,
  isNotFound,
  namespaceOf,
  namespaces,
  type ConfigMap,
  type Namespace,
  type Stored,
} from '@naru/api';
import { ignoreErrors } from '@naru/client';
import type { DynamicTls } from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { isNamespaceTerminating } from '../namespace/terminating.ts';
import { planRootCa, ROOT_CA_CONFIG_MAP } from './plan.ts';

/** Publishes the cluster's CA as the ConfigMap `kube-root-ca.crt` in every namespace. */
export class RootCaPublisher extends KeyedLoop {
  readonly #rootCa: DynamicTls;
  readonly #namespaces = this.context.informers.informer(namespaces);
  readonly #configMaps = this.context.informers.informer(configMaps, {
    fieldSelector: `metadata.name=${ROOT_CA_CONFIG_MAP}`,
  });

  constructor(context: ControllerContext, rootCa: DynamicTls) {
    super(context, { name: 'root_ca_cert_publisher' });
    this.#rootCa = rootCa;
    const { queue } = this;
    const enqueue = ({ metadata }: Stored<Namespace>): void => queue.add(metadata.name);
    this.#namespaces.addHandlers({ added: enqueue, updated: enqueue });
    const changed = ({ metadata }: ConfigMap): void => {
      if (metadata.name === ROOT_CA_CONFIG_MAP) queue.add(namespaceOf({ metadata }));
    };
    this.#configMaps.addHandlers({ updated: changed, deleted: changed });
    const enqueueAll = (): void => {
      for (const namespace of this.#namespaces.list()) enqueue(namespace);
    };
    this.disposables.defer(rootCa.onChange(enqueueAll));
  }

  protected async reconcile(namespace: string, signal: AbortSignal): Promise<void> {
    const { client } = this.context;
    const present = this.#configMaps.get(namespace, ROOT_CA_CONFIG_MAP);
    const plan = planRootCa(this.#namespaces.get('', namespace), present, this.#rootCa.current.ca ?? '');
    if (plan.type === 'none') return;
    const request = client[plan.type](configMaps, plan.configMap, { signal });
    await ignoreErrors(request, isAlreadyExists, isNamespaceTerminating, isNotFound);
  }
}
