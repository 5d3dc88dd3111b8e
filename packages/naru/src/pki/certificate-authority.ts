import { createPrivateKey, X509Certificate } from 'node:crypto';
import {
  alternativeNames,
  CertificateSigner,
  certificatesOf,
  selfSign,
  type CertificateProfile,
  type KeyPairPem,
} from '@naru/component';

const CA_VALIDITY_MS = 10 * 365 * 24 * 3_600_000;
/** Default lifetime of the certificates that a CA issues. */
export const CERTIFICATE_VALIDITY_MS = 365 * 24 * 3_600_000;
/** Certificates are backdated to allow for clock skew, by at most a tenth of their lifetime. */
const BACKDATE_MS = 5 * 60_000;

export interface CertificateRequest {
  readonly commonName: string;
  /** The user's groups in Kubernetes. */
  readonly organizations?: readonly string[];
  /** DNS names and IP addresses of a serving certificate. */
  readonly hosts?: readonly string[];
  readonly usages: readonly ('server' | 'client')[];
}

const profile = (nowMs: number, lifeMs: number): CertificateProfile => ({
  notBeforeMs: nowMs - Math.min(BACKDATE_MS, lifeMs / 10),
  notAfterMs: nowMs + lifeMs,
  hasKeyIdentifier: true,
  serialBytes: 8,
});

const caProfile = (nowMs: number): CertificateProfile => ({
  ...profile(nowMs, CA_VALIDITY_MS),
  isCa: true,
  usages: ['cert sign', 'crl sign', 'digital signature'],
});

/** The CA of one trust domain: the cluster, the store or the front proxy. */
export class CertificateAuthority {
  readonly pem: KeyPairPem;
  readonly #signer: CertificateSigner;

  private constructor(pem: KeyPairPem, signer: CertificateSigner) {
    this.pem = pem;
    this.#signer = signer;
  }

  static async create(commonName: string, nowMs = Date.now()): Promise<CertificateAuthority> {
    return await CertificateAuthority.load(await selfSign({ subject: [{ CN: [commonName] }], ...caProfile(nowMs) }));
  }

  /** Uses the first certificate of a bundle. @throws Error if the key does not match it, or cannot sign certificates */
  static async load(pem: KeyPairPem): Promise<CertificateAuthority> {
    if (!new X509Certificate(pem.cert).checkPrivateKey(createPrivateKey(pem.key)))
      throw new Error('the private key does not match the certificate');
    return new CertificateAuthority(pem, await CertificateSigner.load(pem));
  }

  /**
   * The same CA with a new validity period. The certificates that it has issued stay valid. The period never ends earlier than
   * before, since the clock may be behind. The other certificates of a bundle stay.
   */
  async renewed(nowMs: number): Promise<CertificateAuthority> {
    const renewal = caProfile(nowMs);
    const notAfterMs = Math.max(renewal.notAfterMs, Date.parse(new X509Certificate(this.pem.cert).validTo));
    const others = certificatesOf(this.pem.cert).slice(1);
    const cert = [await this.#signer.renew({ ...renewal, notAfterMs }), ...others].join('');
    return await CertificateAuthority.load({ cert, key: this.pem.key });
  }

  /** Whether this CA signed the certificate. */
  issued(cert: string): boolean {
    return new X509Certificate(cert).verify(new X509Certificate(this.pem.cert).publicKey);
  }

  async issue(
    { commonName, organizations = [], hosts = [], usages }: CertificateRequest,
    nowMs = Date.now(),
    lifeMs: number = CERTIFICATE_VALIDITY_MS,
  ): Promise<KeyPairPem> {
    return await this.#signer.issue({
      subject: [...organizations.map((each) => ({ O: [each] })), { CN: [commonName] }],
      names: alternativeNames(hosts),
      ...profile(nowMs, lifeMs),
      isCa: false,
      usages: ['digital signature', 'key encipherment', ...usages.map((each) => `${each} auth`)],
    });
  }
}
