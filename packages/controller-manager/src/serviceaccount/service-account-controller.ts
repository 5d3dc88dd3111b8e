import { isAlreadyExists, namespaceOf, namespaces, serviceAccounts, type Namespace, type Stored } from '@naru/api';
import { ignoreErrors } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { isNamespaceTerminating } from '../namespace/terminating.ts';
import { DEFAULT_SERVICE_ACCOUNT, planServiceAccount } from './plan.ts';

/** Creates the `default` ServiceAccount in every namespace, and recreates it if it is deleted. */
export class ServiceAccountController extends KeyedLoop {
  readonly #namespaces = this.context.informers.informer(namespaces);
  readonly #serviceAccounts = this.context.informers.informer(serviceAccounts);

  constructor(context: ControllerContext) {
    super(context, { name: 'serviceaccount', workers: context.options.concurrentSyncs.serviceAccount });
    const { queue } = this;
    const enqueue = ({ metadata }: Stored<Namespace>): void => queue.add(metadata.name);
    this.#namespaces.addHandlers({ added: enqueue, updated: enqueue });
    this.#serviceAccounts.addHandlers({
      deleted: ({ metadata }) => {
        if (metadata.name === DEFAULT_SERVICE_ACCOUNT) queue.add(namespaceOf({ metadata }));
      },
    });
  }

  protected async reconcile(namespace: string, signal: AbortSignal): Promise<void> {
    const present = this.#serviceAccounts.get(namespace, DEFAULT_SERVICE_ACCOUNT);
    const wanted = planServiceAccount(this.#namespaces.get('', namespace), present);
    if (wanted === undefined) return;
    const request = this.context.client.create(serviceAccounts, wanted, { signal });
    await ignoreErrors(request, isAlreadyExists, isNamespaceTerminating);
  }
}
