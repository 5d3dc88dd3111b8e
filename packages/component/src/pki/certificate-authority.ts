import { X509Certificate } from 'node:crypto';
import type { DynamicTls } from './dynamic-tls.ts';

/** Certificates between a client's and its root; longer chains are refused. */
const CHAIN_LENGTH_MAX = 10;

const pemBlock = /-----BEGIN CERTIFICATE-----[\s\S]+?-----END CERTIFICATE-----/gu;

function certificatesOf(pem: string): X509Certificate[] {
  const certificates = [...pem.matchAll(pemBlock)].map(([block]) => new X509Certificate(block));
  if (certificates.length === 0) throw new Error('no certificate found');
  return certificates;
}

/** The certificates that sign clients, out of a bundle in PEM. */
export class CertificateAuthority {
  #certificates: readonly X509Certificate[];
  /** Of clients that were asked about: each connection asks with every request. */
  #answers = new WeakMap<X509Certificate, boolean>();

  /** @throws Error where `ca` is no bundle. */
  constructor(tls: DynamicTls) {
    this.#certificates = certificatesOf(tls.current.ca ?? '');
    tls.onChange(() => {
      this.#certificates = certificatesOf(tls.current.ca ?? '');
      this.#answers = new WeakMap();
    });
  }

  /**
   * Whether a client's certificate is one of this authority's, directly or by the chain that came with it. Times and purposes
   * are TLS' affair.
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
