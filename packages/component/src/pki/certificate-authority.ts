import type { X509Certificate } from 'node:crypto';
import { getOrInsert } from '@naru/api';
import type { DynamicTls } from './dynamic-tls.ts';
import { certificatesOf } from './tls.ts';

/** The maximum number of certificates of a client's chain that are considered. */
const CHAIN_LENGTH_MAX = 10;

/** The client's certificate, followed by the others that it sent. Despite its name, `issuerCertificate` is just the next one. */
export function presentedChain(certificate: X509Certificate): readonly X509Certificate[] {
  const chain: X509Certificate[] = [];
  let next: X509Certificate | undefined = certificate;
  for (; next !== undefined && chain.length < CHAIN_LENGTH_MAX; next = next.issuerCertificate) chain.push(next);
  return chain;
}

function isIssuedBy(subject: X509Certificate, issuer: X509Certificate): boolean {
  return subject.checkIssued(issuer) && subject.verify(issuer.publicKey);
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
   * Whether the certificate is in the bundle, or a CA in the bundle issued it, directly or through the chain that the client
   * presented. Validity periods and key usages are left to the TLS handshake.
   */
  signed(certificate: X509Certificate): boolean {
    return getOrInsert(this.#answers, certificate, () => this.#hasSigned(certificate));
  }

  /** The client chooses what else it presents, so every link is verified. The order of the chain does not matter. */
  #hasSigned(certificate: X509Certificate): boolean {
    const intermediates = presentedChain(certificate).filter((each) => each.ca);
    // A Set's iteration also visits the issuers that the loop adds.
    const verified = new Set([certificate]);
    for (const subject of verified) {
      if (this.#certificates.some((each) => each.raw.equals(subject.raw) || isIssuedBy(subject, each))) return true;
      for (const each of intermediates) if (!verified.has(each) && isIssuedBy(subject, each)) verified.add(each);
    }
    return false;
  }
}
