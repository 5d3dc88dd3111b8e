import { keyOf, parseTime, podCertificateRequests } from '@naru/api';
import { getByKey, type ReconcileResult } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { deleteByUid } from '../writes.ts';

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
    const request = getByKey(this.#requests, key);
    if (request === undefined) return;
    const leftMs = parseTime(request.metadata.creationTimestamp) + LIFETIME_MS - clock.now();
    if (leftMs > 0) return { requeueAfterMs: leftMs };
    await deleteByUid(client, podCertificateRequests, request, signal);
  }
}
