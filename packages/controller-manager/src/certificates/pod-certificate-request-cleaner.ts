import { keyOf, parseTime, podCertificateRequests, splitKey } from '@naru/api';
import { unlessGone, type ReconcileResult } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';

const LIFETIME_MS = 15 * 60_000;

/** Deletes old PodCertificateRequests, answered or not. A kubelet that still waits makes a new one. */
export class PodCertificateRequestCleaner extends KeyedLoop {
  readonly #requests = this.context.informers.informer(podCertificateRequests);

  constructor(context: ControllerContext) {
    super(context, { name: 'podcertificaterequestcleaner' });
    this.#requests.addHandlers({ added: (request) => this.queue.add(keyOf(request)) });
  }

  protected async reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult | void> {
    const { client, clock } = this.context;
    const { namespace, name } = splitKey(key);
    const { uid, creationTimestamp } = this.#requests.get(namespace, name)?.metadata ?? {};
    if (uid === undefined) return;
    const leftMs = parseTime(creationTimestamp) + LIFETIME_MS - clock.now();
    if (leftMs > 0) return { requeueAfterMs: leftMs };
    await unlessGone(
      client.delete(podCertificateRequests, name, { namespace, signal, body: { preconditions: { uid } } }),
    );
  }
}
