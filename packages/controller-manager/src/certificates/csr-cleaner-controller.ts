import { certificateSigningRequests, type CertificateSigningRequest, type Stored } from '@naru/api';
import type { ReconcileResult } from '@naru/client';
import { X509Certificate } from 'node:crypto';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { deleteIfUnchanged } from '../writes.ts';
import { deletionMs } from './plan.ts';

/** Deletes old CSRs that are denied, failed, issued or still pending. */
export class CsrCleanerController extends KeyedLoop {
  readonly #requests = this.context.informers.informer(certificateSigningRequests);

  constructor(context: ControllerContext) {
    super(context, { name: 'csrcleaner' });
    const enqueue = ({ metadata }: Stored<CertificateSigningRequest>): void => this.queue.add(metadata.name);
    this.#requests.addHandlers({ added: enqueue, updated: enqueue });
  }

  protected async reconcile(name: string, signal: AbortSignal): Promise<ReconcileResult> {
    const { client, clock } = this.context;
    const request = this.#requests.get('', name);
    if (request === undefined) return {};
    const leftMs = deletionMs(request, certificateExpiryMs(request)) - clock.now();
    if (!Number.isFinite(leftMs)) return {};
    if (leftMs > 0) return { requeueAfterMs: leftMs };
    await deleteIfUnchanged(client, certificateSigningRequests, request, signal);
    return {};
  }
}

function certificateExpiryMs({ status }: CertificateSigningRequest): number | undefined {
  const pem = Buffer.from(status?.certificate ?? '', 'base64').toString();
  if (pem === '') return undefined;
  try {
    return Date.parse(new X509Certificate(pem).validTo);
  } catch {
    // A third-party signer may write an unparsable certificate. The CSR is still deleted an hour after approval.
    return undefined;
  }
}
