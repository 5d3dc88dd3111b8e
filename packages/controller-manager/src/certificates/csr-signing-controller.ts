import { certificateSigningRequests, formatTime, type CertificateSigningRequest, type Stored } from '@naru/api';
import {
  CertificateSigner,
  parseCertificateRequest,
  realTime,
  requestProblem,
  type TlsMaterial,
} from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { updateStatus } from '../writes.ts';
import { awaitsSignature, durationMs, signerRefusal, validity, withCondition } from './plan.ts';
import type { SigningOptions } from './signing-flags.ts';

/** Issues certificates for approved CSRs addressed to the built-in signers. */
export class CsrSigningController extends KeyedLoop {
  readonly #options: SigningOptions;
  /** Loaded signers, cached by their CA certificate and key. */
  readonly #signers = new WeakMap<TlsMaterial, Promise<CertificateSigner>>();
  readonly #requests = this.context.informers.informer(certificateSigningRequests);

  constructor(context: ControllerContext, options: SigningOptions) {
    super(context, { name: 'csrsigning' });
    this.#options = options;
    const enqueue = (request: Stored<CertificateSigningRequest>): void => {
      if (options.signers.has(request.spec.signerName) && awaitsSignature(request))
        this.queue.add(request.metadata.name);
    };
    this.#requests.addHandlers({ added: enqueue, updated: enqueue });
  }

  protected async reconcile(name: string, signal: AbortSignal): Promise<void> {
    const request = this.#requests.get('', name);
    if (request === undefined || !awaitsSignature(request)) return;
    using _ = this.context.clock.virtual?.begin({ description: `signing of ${request.metadata.name}` });
    const { usages = [], signerName } = request.spec;
    const asked = parseCertificateRequest(request.spec.request);
    const signer = await this.#signerOf(signerName);
    const refusal =
      requestProblem(request.spec.request) === undefined
        ? signerRefusal(signerName, asked.requested, usages)
        : 'unable to verify certificate request signature';
    const { client, clock } = this.context;
    let changed: CertificateSigningRequest;
    if (refusal === undefined) {
      const lasting = durationMs(request, this.#options.durationMs);
      const pem = await signer.sign(asked, {
        ...validity(lasting, realTime(clock).now(), signer.notAfterMs),
        usages,
        isCa: false,
        hasKeyIdentifier: true,
      });
      changed = { ...request, status: { ...request.status, certificate: Buffer.from(pem).toString('base64') } };
    } else {
      const condition = { type: 'Failed', reason: 'SignerValidationFailure', message: refusal } as const;
      changed = withCondition(request, condition, formatTime(clock.now()));
    }
    await updateStatus(client, certificateSigningRequests, changed, signal);
  }

  async #signerOf(signerName: string): Promise<CertificateSigner> {
    const pem = this.#options.signers.get(signerName)?.current;
    if (pem === undefined) throw new Error(`no signer ${signerName}`);
    let signer = this.#signers.get(pem);
    if (signer === undefined) {
      const { cert = '', key = '' } = pem;
      signer = CertificateSigner.load({ cert, key });
      this.#signers.set(pem, signer);
    }
    return await signer;
  }
}
