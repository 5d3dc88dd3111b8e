import { webcrypto } from 'node:crypto';
import type * as X509 from '@peculiar/x509';

/** PEM texts. */
export interface CertifiedKey {
  readonly cert: string;
  readonly key: string;
}

/** `[{ O: ['devs'] }, { CN: ['jane'] }]`; an object as a value says its encoding: `{ bmpString: 'jane' }`. */
export type SubjectFields = readonly Readonly<Record<string, readonly (string | Readonly<Record<string, string>>)[]>>[];

export interface IssueOptions {
  readonly subject: SubjectFields;
  /** DNS names and addresses of a server. */
  readonly hosts?: readonly string[];
  /** Default: from a minute ago for an hour. */
  readonly notBefore?: Date;
  readonly notAfter?: Date;
}

const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const;

/** Loaded on first use: it takes half a second, and most tests that import the testkit need no certificate. */
async function loadX509(): Promise<typeof X509> {
  await import('reflect-metadata');
  return await import('@peculiar/x509');
}

const newKeys = async (): Promise<webcrypto.CryptoKeyPair> =>
  await webcrypto.subtle.generateKey(algorithm, true, ['sign', 'verify']);

async function pemOf(key: webcrypto.CryptoKey): Promise<string> {
  const x509 = await loadX509();
  return x509.PemConverter.encode(await webcrypto.subtle.exportKey('pkcs8', key), 'PRIVATE KEY');
}

function namesOf(hosts: readonly string[]): X509.JsonGeneralNames {
  return hosts.map((value) => ({ type: /^[\d.]+$|:/u.test(value) ? 'ip' : 'dns', value }));
}

/** Signs certificates for tests: for any subject and time. */
export class TestAuthority {
  /** Its own certificate, in PEM. */
  readonly cert: string;
  readonly #keys: webcrypto.CryptoKeyPair;
  readonly #certificate: X509.X509Certificate;

  private constructor(keys: webcrypto.CryptoKeyPair, certificate: X509.X509Certificate) {
    this.#keys = keys;
    this.#certificate = certificate;
    this.cert = certificate.toString('pem');
  }

  static async create(commonName: string): Promise<TestAuthority> {
    const x509 = await loadX509();
    const keys = await newKeys();
    const certificate = await x509.X509CertificateGenerator.createSelfSigned({
      name: [{ CN: [commonName] }],
      notBefore: new Date('2020-01-01'),
      notAfter: new Date('2090-01-01'),
      signingAlgorithm: algorithm,
      keys,
      extensions: [new x509.BasicConstraintsExtension(true, undefined, true)],
    });
    return new TestAuthority(keys, certificate);
  }

  async issue({ subject, hosts = [], notBefore, notAfter }: IssueOptions): Promise<CertifiedKey> {
    const x509 = await loadX509();
    const keys = await newKeys();
    const certificate = await x509.X509CertificateGenerator.create({
      subject: subject as X509.JsonName,
      issuer: this.#certificate.subjectName,
      notBefore: notBefore ?? new Date(Date.now() - 60_000),
      notAfter: notAfter ?? new Date(Date.now() + 3_600_000),
      signingAlgorithm: algorithm,
      publicKey: keys.publicKey,
      signingKey: this.#keys.privateKey,
      extensions: hosts.length === 0 ? [] : [new x509.SubjectAlternativeNameExtension(namesOf(hosts))],
    });
    return { cert: certificate.toString('pem'), key: await pemOf(keys.privateKey) };
  }
}

/** A certificate that is its own CA, valid from a minute ago for a day. `hosts` are DNS names and addresses. */
export async function selfSignedCertificate(commonName: string, hosts: readonly string[] = []): Promise<CertifiedKey> {
  const x509 = await loadX509();
  const keys = await newKeys();
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    name: [{ CN: [commonName] }],
    notBefore: new Date(Date.now() - 60_000),
    notAfter: new Date(Date.now() + 86_400_000),
    signingAlgorithm: algorithm,
    keys,
    extensions: [
      new x509.BasicConstraintsExtension(true, undefined, true),
      ...(hosts.length === 0 ? [] : [new x509.SubjectAlternativeNameExtension(namesOf(hosts))]),
    ],
  });
  return { cert: `${certificate.toString('pem')}\n`, key: `${await pemOf(keys.privateKey)}\n` };
}

/** A PKCS #10 request as the field `spec.request` has it, PEM in base64, and its private key in PEM. */
export async function newSigningRequest(
  name: SubjectFields,
  hosts: readonly string[] = [],
): Promise<{ readonly request: string; readonly key: string }> {
  const x509 = await loadX509();
  const keys = await newKeys();
  const request = await x509.Pkcs10CertificateRequestGenerator.create({
    name: name as X509.JsonName,
    keys,
    signingAlgorithm: algorithm,
    extensions: hosts.length === 0 ? [] : [new x509.SubjectAlternativeNameExtension(namesOf(hosts))],
  });
  return { request: Buffer.from(request.toString('pem')).toString('base64'), key: await pemOf(keys.privateKey) };
}

/** The request of `newSigningRequest` alone. */
export async function signingRequestFor(name: SubjectFields, hosts: readonly string[] = []): Promise<string> {
  return (await newSigningRequest(name, hosts)).request;
}
