import 'reflect-metadata';
import { createPrivateKey, createPublicKey, webcrypto, X509Certificate } from 'node:crypto';
import * as x509 from '@peculiar/x509';

const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const;
const CA_VALIDITY_MS = 10 * 365 * 24 * 3_600_000;
/** How long certificates are good unless their maker wants something else. */
export const CERTIFICATE_VALIDITY_MS = 365 * 24 * 3_600_000;
/** Certificates are valid from a little earlier, for clocks that differ; this, or a tenth of their life. */
const BACKDATE_MS = 5 * 60_000;

/** PEM texts of a certificate and its private key (PKCS #8). */
export interface KeyPairPem {
  readonly cert: string;
  readonly key: string;
}

export interface CertificateRequest {
  readonly commonName: string;
  /** Groups in Kubernetes' sense. */
  readonly organizations?: readonly string[];
  /** DNS names and IP addresses that a server certificate is for. */
  readonly hosts?: readonly string[];
  readonly usages: readonly ('server' | 'client')[];
}

async function exportKey(key: webcrypto.CryptoKey): Promise<string> {
  return x509.PemConverter.encode(await webcrypto.subtle.exportKey('pkcs8', key), 'PRIVATE KEY');
}

function validity(lifeMs: number, nowMs: number): { notBefore: Date; notAfter: Date } {
  return { notBefore: new Date(nowMs - Math.min(BACKDATE_MS, lifeMs / 10)), notAfter: new Date(nowMs + lifeMs) };
}

const serialNumber = (): string => Buffer.from(webcrypto.getRandomValues(new Uint8Array(8))).toString('hex');
const isAddress = (host: string): boolean => /^[\d.]+$|:/u.test(host);

/** A certificate authority that signs the certificates of one trust domain (the cluster, the store). */
export class CertificateAuthority {
  readonly pem: KeyPairPem;
  readonly #certificate: x509.X509Certificate;
  readonly #signingKey: webcrypto.CryptoKey;

  private constructor(pem: KeyPairPem, certificate: x509.X509Certificate, signingKey: webcrypto.CryptoKey) {
    this.pem = pem;
    this.#certificate = certificate;
    this.#signingKey = signingKey;
  }

  static async create(commonName: string, nowMs = Date.now()): Promise<CertificateAuthority> {
    const keys = await webcrypto.subtle.generateKey(algorithm, true, ['sign', 'verify']);
    return await CertificateAuthority.#signItself(commonName, keys, nowMs);
  }

  /** The same authority for another while: its key stays, so what it has signed stays good. */
  async renewed(nowMs: number): Promise<CertificateAuthority> {
    const spki = createPublicKey(this.pem.cert).export({ type: 'spki', format: 'der' });
    const publicKey = await webcrypto.subtle.importKey('spki', spki, algorithm, true, ['verify']);
    const [commonName = ''] = this.#certificate.subjectName.getField('CN');
    return await CertificateAuthority.#signItself(commonName, { publicKey, privateKey: this.#signingKey }, nowMs);
  }

  static async #signItself(
    commonName: string,
    keys: webcrypto.CryptoKeyPair,
    nowMs: number,
  ): Promise<CertificateAuthority> {
    const certificate = await x509.X509CertificateGenerator.createSelfSigned({
      serialNumber: serialNumber(),
      name: [{ CN: [commonName] }],
      ...validity(CA_VALIDITY_MS, nowMs),
      signingAlgorithm: algorithm,
      keys,
      extensions: [
        new x509.BasicConstraintsExtension(true, undefined, true),
        new x509.KeyUsagesExtension(
          x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign | x509.KeyUsageFlags.digitalSignature,
          true,
        ),
        await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      ],
    });
    const pem = { cert: certificate.toString('pem'), key: await exportKey(keys.privateKey) };
    return new CertificateAuthority(pem, certificate, keys.privateKey);
  }

  /** Of a bundle the first certificate counts. @throws Error where the key is not its own. */
  static async load(pem: KeyPairPem): Promise<CertificateAuthority> {
    if (!new X509Certificate(pem.cert).checkPrivateKey(createPrivateKey(pem.key)))
      throw new Error('the private key does not match the certificate');
    const pkcs8 = createPrivateKey(pem.key).export({ type: 'pkcs8', format: 'der' });
    const key = await webcrypto.subtle.importKey('pkcs8', pkcs8, algorithm, true, ['sign']);
    return new CertificateAuthority(pem, new x509.X509Certificate(pem.cert), key);
  }

  /** Whether it has issued a certificate. */
  issued(cert: string): boolean {
    const certificate = new X509Certificate(cert);
    return certificate.verify(new X509Certificate(this.pem.cert).publicKey);
  }

  async issue(
    request: CertificateRequest,
    nowMs = Date.now(),
    lifeMs: number = CERTIFICATE_VALIDITY_MS,
  ): Promise<KeyPairPem> {
    const keys = await webcrypto.subtle.generateKey(algorithm, true, ['sign', 'verify']);
    const usage = { server: x509.ExtendedKeyUsage.serverAuth, client: x509.ExtendedKeyUsage.clientAuth } as const;
    const names = (request.hosts ?? []).map((host) => ({
      type: isAddress(host) ? ('ip' as const) : ('dns' as const),
      value: host,
    }));
    const organizations = (request.organizations ?? []).map((organization) => ({ O: [organization] }));
    const certificate = await x509.X509CertificateGenerator.create({
      serialNumber: serialNumber(),
      subject: [...organizations, { CN: [request.commonName] }],
      issuer: this.#certificate.subject,
      ...validity(lifeMs, nowMs),
      signingAlgorithm: algorithm,
      publicKey: keys.publicKey,
      signingKey: this.#signingKey,
      extensions: [
        new x509.BasicConstraintsExtension(false, undefined, true),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature | x509.KeyUsageFlags.keyEncipherment, true),
        new x509.ExtendedKeyUsageExtension(request.usages.map((each) => usage[each])),
        await x509.AuthorityKeyIdentifierExtension.create(this.#certificate),
        ...(names.length === 0 ? [] : [new x509.SubjectAlternativeNameExtension(names)]),
      ],
    });
    return { cert: certificate.toString('pem'), key: await exportKey(keys.privateKey) };
  }
}
