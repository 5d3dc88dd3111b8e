/**
 * Creates certificates and certificate signing requests. The X.509 library is loaded on first use, because it is large and most
 * processes never need it. All PEM output ends with a newline, so files can be concatenated.
 */
import {
  createPrivateKey,
  createPublicKey,
  randomBytes,
  webcrypto,
  X509Certificate,
  type KeyObject,
} from 'node:crypto';
import { isIP } from 'node:net';
import type * as X509 from '@peculiar/x509';
import type { CertificateRequest } from './certificate-request.ts';

/** A certificate and its private key, in PEM. */
export interface KeyPairPem {
  readonly cert: string;
  readonly key: string;
}

/** A distinguished name, such as `[{ O: ['devs'] }, { CN: ['jane'] }]`. An object value sets the encoding: `{ bmpString: 'jane' }`. */
export type SubjectFields = readonly Readonly<Record<string, readonly (string | Readonly<Record<string, string>>)[]>>[];

/** A subject alternative name. */
export type AlternativeName = X509.JsonGeneralName;

/** The validity and constraints of a certificate. */
export interface CertificateProfile {
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  /** Key usages and extended key usages, named as in a CertificateSigningRequest's `spec.usages`. Unknown names are ignored. */
  readonly usages?: readonly string[];
  /** The basic constraints extension, which is omitted if this is undefined. */
  readonly isCa?: boolean;
  /** Adds the signing key's identifier: as the subject key identifier if self-signed, otherwise as the authority key identifier. */
  readonly hasKeyIdentifier?: boolean;
  /** Length of the random serial number. Default: 16. */
  readonly serialBytes?: number;
}

export interface CertificateTemplate extends CertificateProfile {
  readonly subject: SubjectFields;
  readonly names?: readonly AlternativeName[];
}

const keyUsageFlags: Readonly<Record<string, keyof typeof X509.KeyUsageFlags>> = {
  signing: 'digitalSignature',
  'digital signature': 'digitalSignature',
  'content commitment': 'nonRepudiation',
  'key encipherment': 'keyEncipherment',
  'data encipherment': 'dataEncipherment',
  'key agreement': 'keyAgreement',
  'cert sign': 'keyCertSign',
  'crl sign': 'cRLSign',
  'encipher only': 'encipherOnly',
  'decipher only': 'decipherOnly',
};

const extendedKeyUsageOids: Readonly<Record<string, string>> = {
  any: '2.5.29.37.0',
  'server auth': '1.3.6.1.5.5.7.3.1',
  'client auth': '1.3.6.1.5.5.7.3.2',
  'code signing': '1.3.6.1.5.5.7.3.3',
  'email protection': '1.3.6.1.5.5.7.3.4',
  's/mime': '1.3.6.1.5.5.7.3.4',
  'ipsec end system': '1.3.6.1.5.5.7.3.5',
  'ipsec tunnel': '1.3.6.1.5.5.7.3.6',
  'ipsec user': '1.3.6.1.5.5.7.3.7',
  timestamping: '1.3.6.1.5.5.7.3.8',
  'ocsp signing': '1.3.6.1.5.5.7.3.9',
  'microsoft sgc': '1.3.6.1.4.1.311.10.3.3',
  'netscape sgc': '2.16.840.1.113730.4.1',
};

const p256 = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const;

interface SigningKey extends webcrypto.CryptoKeyPair {
  readonly algorithm: { readonly name: string; readonly hash: string; readonly namedCurve?: string };
  readonly pem: string;
}

interface Issuer {
  /** The issuer's own encoding of its name. Go compares issuer and subject names byte for byte. */
  readonly name: X509.Name;
  readonly key: SigningKey;
  /** In hex. Default: the SHA-1 hash of the public key. */
  readonly keyId?: string | undefined;
}

interface Subject {
  readonly name: X509.Name;
  readonly publicKey: X509.PublicKey | webcrypto.CryptoKey;
  readonly names: readonly AlternativeName[];
}

async function loadX509(): Promise<typeof X509> {
  await import('reflect-metadata');
  return await import('@peculiar/x509');
}

function algorithmOf(key: KeyObject): SigningKey['algorithm'] {
  if (key.asymmetricKeyType === 'rsa') return { name: 'RSASSA-PKCS1-v1_5', hash: 'SHA-256' };
  const curve = key.asymmetricKeyDetails?.namedCurve;
  if (curve === 'prime256v1') return p256;
  if (curve === 'secp384r1') return { name: 'ECDSA', namedCurve: 'P-384', hash: 'SHA-384' };
  if (curve === 'secp521r1') return { name: 'ECDSA', namedCurve: 'P-521', hash: 'SHA-512' };
  throw new Error('the signing key must be RSA, or EC with curve P-256, P-384 or P-521');
}

async function generateKey(): Promise<SigningKey> {
  const x509 = await loadX509();
  const keys = await webcrypto.subtle.generateKey(p256, true, ['sign', 'verify']);
  const pkcs8 = await webcrypto.subtle.exportKey('pkcs8', keys.privateKey);
  return { ...keys, algorithm: p256, pem: `${x509.PemConverter.encode(pkcs8, 'PRIVATE KEY')}\n` };
}

async function importKey(pem: string): Promise<SigningKey> {
  const key = createPrivateKey(pem);
  const algorithm = algorithmOf(key);
  const pkcs8 = key.export({ type: 'pkcs8', format: 'der' });
  const spki = createPublicKey(key).export({ type: 'spki', format: 'der' });
  const privateKey = await webcrypto.subtle.importKey('pkcs8', pkcs8, algorithm, false, ['sign']);
  const publicKey = await webcrypto.subtle.importKey('spki', spki, algorithm, true, ['verify']);
  return { privateKey, publicKey, algorithm, pem };
}

/** Signs a certificate for `subject`, or for the issuer itself if `subject` has the issuer's public key object. */
async function signCertificate(issuer: Issuer, subject: Subject, profile: CertificateProfile): Promise<string> {
  const x509 = await loadX509();
  const { usages = [], isCa, hasKeyIdentifier = false, serialBytes = 16 } = profile;
  const extensions: X509.Extension[] = [];
  const flags = usages.flatMap((each) => keyUsageFlags[each] ?? []).map((name) => x509.KeyUsageFlags[name]);
  if (flags.length > 0) {
    const keyUsage = flags.reduce((all, each) => all | each);
    extensions.push(new x509.KeyUsagesExtension(keyUsage, true));
  }
  const oids = new Set(usages.flatMap((each) => extendedKeyUsageOids[each] ?? []));
  if (oids.size > 0) extensions.push(new x509.ExtendedKeyUsageExtension([...oids]));
  if (isCa !== undefined) extensions.push(new x509.BasicConstraintsExtension(isCa, undefined, true));
  if (hasKeyIdentifier) {
    const keyId = issuer.keyId ?? (await x509.SubjectKeyIdentifierExtension.create(issuer.key.publicKey)).keyId;
    const isSelfSigned = subject.publicKey === issuer.key.publicKey;
    extensions.push(
      isSelfSigned ? new x509.SubjectKeyIdentifierExtension(keyId) : new x509.AuthorityKeyIdentifierExtension(keyId),
    );
  }
  if (subject.names.length > 0) extensions.push(new x509.SubjectAlternativeNameExtension([...subject.names]));
  const certificate = await x509.X509CertificateGenerator.create({
    serialNumber: randomBytes(serialBytes).toString('hex'),
    subject: subject.name,
    issuer: issuer.name,
    notBefore: new Date(profile.notBeforeMs),
    notAfter: new Date(profile.notAfterMs),
    signingAlgorithm: issuer.key.algorithm,
    publicKey: subject.publicKey,
    signingKey: issuer.key.privateKey,
    extensions,
  });
  return `${certificate.toString('pem')}\n`;
}

async function subjectOf({ subject, names = [] }: CertificateTemplate, { publicKey }: SigningKey): Promise<Subject> {
  const x509 = await loadX509();
  return { name: new x509.Name(subject), publicKey, names };
}

/** Classifies each host as an IP address or a DNS name. */
export function alternativeNames(hosts: readonly string[]): AlternativeName[] {
  return hosts.map((value) => ({ type: isIP(value) === 0 ? 'dns' : 'ip', value }));
}

/** Creates a self-signed certificate for `privateKey` (PEM), by default for a new P-256 key. */
export async function selfSign(template: CertificateTemplate, privateKey?: string): Promise<KeyPairPem> {
  const key = privateKey === undefined ? await generateKey() : await importKey(privateKey);
  const subject = await subjectOf(template, key);
  return { cert: await signCertificate({ name: subject.name, key }, subject, template), key: key.pem };
}

/** Creates a P-256 key and a PKCS #10 request for it, both in PEM. */
export async function newCertificateRequest(
  subject: SubjectFields,
  names: readonly AlternativeName[] = [],
): Promise<{ readonly request: string; readonly key: string }> {
  const x509 = await loadX509();
  const key = await generateKey();
  const request = await x509.Pkcs10CertificateRequestGenerator.create({
    name: subject as X509.JsonName,
    keys: key,
    signingAlgorithm: key.algorithm,
    extensions: names.length === 0 ? [] : [new x509.SubjectAlternativeNameExtension([...names])],
  });
  return { request: `${request.toString('pem')}\n`, key: key.pem };
}

async function issuerOf(pem: KeyPairPem): Promise<Issuer> {
  const x509 = await loadX509();
  const certificate = new x509.X509Certificate(pem.cert);
  const keyId = certificate.getExtension(x509.SubjectKeyIdentifierExtension)?.keyId;
  return { name: certificate.subjectName, key: await importKey(pem.key), keyId };
}

/** Issues certificates with a CA's key. */
export class CertificateSigner {
  /** When the CA certificate expires. */
  readonly notAfterMs: number;
  readonly #pem: KeyPairPem;
  #parsed: Promise<Issuer> | undefined;

  private constructor(pem: KeyPairPem, notAfterMs: number) {
    this.#pem = pem;
    this.notAfterMs = notAfterMs;
  }

  /**
   * Uses the first certificate of a bundle.
   * @throws Error if the certificate or key is malformed, or the key is neither RSA nor EC with a NIST curve
   */
  static async load(pem: KeyPairPem): Promise<CertificateSigner> {
    algorithmOf(createPrivateKey(pem.key));
    return await Promise.resolve(new CertificateSigner(pem, new X509Certificate(pem.cert).validToDate.getTime()));
  }

  /** Parsed at the first signature, so that checking a CA does not load the X.509 library. */
  get #issuer(): Promise<Issuer> {
    return (this.#parsed ??= issuerOf(this.#pem));
  }

  /** Creates a P-256 key and a certificate for it. */
  async issue(template: CertificateTemplate): Promise<KeyPairPem> {
    const key = await generateKey();
    return { cert: await signCertificate(await this.#issuer, await subjectOf(template, key), template), key: key.pem };
  }

  /** Issues a certificate with the request's subject, alternative names and key. The caller has verified and approved the request. */
  async sign(request: CertificateRequest, profile: CertificateProfile): Promise<string> {
    const names = request.names.map((each) => each.toJSON());
    return await signCertificate(
      await this.#issuer,
      { name: request.subject, publicKey: request.publicKey, names },
      profile,
    );
  }

  /** Self-signs a new CA certificate with the same name and key, so that the certificates issued so far stay valid. */
  async renew(profile: CertificateProfile): Promise<string> {
    const { name, key } = await this.#issuer;
    return await signCertificate(await this.#issuer, { name, publicKey: key.publicKey, names: [] }, profile);
  }
}
