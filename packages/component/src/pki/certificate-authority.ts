import { X509Certificate } from 'node:crypto';
import type { DynamicTls } from './dynamic-tls.ts';

/** The maximum length of a client's certificate chain. Longer chains are rejected. */
const CHAIN_LENGTH_MAX = 10;

const pemBlock = /-----BEGIN CERTIFICATE-----[\s\S]+?-----END CERTIFICATE-----/gu;

function certificatesOf(pem: string): X509Certificate[] {
  const certificates = [...pem.matchAll(pemBlock)].map(([block]) => new X509Certificate(block));
  if (certificates.length === 0) throw new Error('no certificate found');
  return certificates;
}

/** A reloadable client CA bundle, used to check which CA issued a client certificate. */
export class CertificateAuthority {
  #certificates: readonly X509Certificate[];
  /** Caches the result per certificate, because every request on a connection repeats the check. */
  #answers = new WeakMap<X509Certificate, boolean>();

  /** @throws Error if the `ca` bundle contains no certificate. */
  constructor(tls: DynamicTls) {
    this.#certificates = certificatesOf(tls.current.ca ?? '');
    tls.onChange(() => {
      this.#certificates = certificatesOf(tls.current.ca ?? '');
      this.#answers = new WeakMap();
    });
  }

  /**
   * Whether a CA in the bundle issued the certificate, directly or through the chain that the client presented. Validity periods
   * and key usages are left to the TLS handshake.
   */
  signed(certificate: X509Certificate): boolean {
    let answer = this.#answers.get(certificate);
    if (answer === undefined) {
      answer = this.#hasSigned(certificate);
      this.#answers.set(certificate, answer);
    }
    return answer;
  }

  #hasSigned(certificate: X509Certificate): boolean {
    let current: X509Certificate | undefined = certificate;
    for (let length = 0; current !== undefined && length < CHAIN_LENGTH_MAX; length++) {
      const subject: X509Certificate = current;
      if (this.#certificates.some((each) => subject.checkIssued(each) && subject.verify(each.publicKey))) return true;
      current = subject.issuerCertificate;
    }
    return false;
  }
}
