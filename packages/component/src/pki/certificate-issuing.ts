/**
 * Writes certificates (RFC 5280) and certificate signing requests (RFC 2986).
 * All PEM output ends with a newline, so files can be concatenated.
 */
import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  randomBytes,
  randomInt,
  sign,
  X509Certificate,
  type KeyObject,
} from 'node:crypto';
import { isIP } from 'node:net';
import {
  ATTRIBUTES_TAG,
  EXTENSION_REQUEST,
  nameTags,
  SUBJECT_ALT_NAME,
  type CertificateRequest,
} from './certificate-request.ts';
import { contentOf, der, membersOf, oid, type Tag } from './der.ts';
import { encodePrivateKey, keyTypeOf, type KeyType } from './keys.ts';
import { encodePem } from './pem.ts';

/** A certificate and its private key, in PEM. */
export interface KeyPairPem {
  readonly cert: string;
  readonly key: string;
}

/** A distinguished name, such as `[{ O: ['devs'] }, { CN: ['jane'] }]`. An object value sets the encoding: `{ bmpString: 'jane' }`. */
export type SubjectFields = readonly Readonly<Record<string, readonly (string | Readonly<Record<string, string>>)[]>>[];

/** A subject alternative name. */
export interface AlternativeName {
  readonly type: keyof typeof nameTags;
  readonly value: string;
}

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

type Subject = CertificateRequest['subject'];

interface Issuer {
  /** The issuer's own encoding of its name. Go compares issuer and subject names byte for byte. */
  readonly name: Buffer;
  readonly key: KeyObject;
  /** Default: the SHA-1 hash of the public key. */
  readonly keyId?: Buffer | undefined;
}

/** In the order of their bits. */
const keyUsages = [
  'digital signature',
  'content commitment',
  'key encipherment',
  'data encipherment',
  'key agreement',
  'cert sign',
  'crl sign',
  'encipher only',
  'decipher only',
];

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

const attributeOids: Readonly<Record<string, string>> = {
  CN: '2.5.4.3',
  SN: '2.5.4.4',
  C: '2.5.4.6',
  L: '2.5.4.7',
  ST: '2.5.4.8',
  O: '2.5.4.10',
  OU: '2.5.4.11',
  T: '2.5.4.12',
  G: '2.5.4.42',
  I: '2.5.4.43',
  DC: '0.9.2342.19200300.100.1.25',
  E: '1.2.840.113549.1.9.1',
};

const oids = {
  subjectKeyIdentifier: '2.5.29.14',
  keyUsage: '2.5.29.15',
  subjectAltName: SUBJECT_ALT_NAME,
  basicConstraints: '2.5.29.19',
  authorityKeyIdentifier: '2.5.29.35',
  extendedKeyUsage: '2.5.29.37',
} as const;

/** The hash and the algorithm's identifier, by key type. Ed25519 has no separate hash. */
const signatureAlgorithms: Readonly<Record<KeyType, readonly [string | null, string]>> = {
  rsa: ['sha256', '1.2.840.113549.1.1.11'],
  prime256v1: ['sha256', '1.2.840.10045.4.3.2'],
  secp384r1: ['sha384', '1.2.840.10045.4.3.3'],
  secp521r1: ['sha512', '1.2.840.10045.4.3.4'],
  ed25519: [null, '1.3.101.112'],
};

const contextTags = { keyIdentifier: 0x80, version: 0xa0, extensions: 0xa3 } as const;
const VERSION_3 = 2;
const TRUE = [0xff];

function algorithmOf(key: KeyObject): { readonly hash: string | null; readonly identifier: Buffer } {
  const [hash, id] = signatureAlgorithms[keyTypeOf(key)];
  return { hash, identifier: der('sequence', oid(id), key.asymmetricKeyType === 'rsa' ? der('null') : []) };
}

const generateKey = (): KeyObject => generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey;
const publicKeyOf = (key: KeyObject): Buffer => createPublicKey(key).export({ type: 'spki', format: 'der' });

function encodeString(type: string, value: SubjectFields[number][string][number]): Buffer {
  if (typeof value === 'string') {
    if (type === 'E' || type === 'DC') return der('ia5String', value);
    return der(/^[A-Za-z0-9 '()+,\-./:=?]*$/u.test(value) ? 'printableString' : 'utf8String', value);
  }
  const [tag, text] = Object.entries(value)[0] as [Tag, string];
  if (tag === 'bmpString') return der(tag, Buffer.from(text, 'utf16le').swap16());
  if (tag !== 'universalString') return der(tag, text);
  return der(tag, Buffer.from(Uint32Array.from(text, (each) => each.codePointAt(0) ?? 0).buffer).swap32());
}

function encodeName(subject: SubjectFields): Buffer {
  const attributesOf = (fields: SubjectFields[number]): Buffer[] =>
    Object.entries(fields).flatMap(([type, values]) =>
      values.map((value) => der('sequence', oid(attributeOids[type] ?? type), encodeString(type, value))),
    );
  return der('sequence', ...subject.map((fields) => der('set', ...attributesOf(fields))));
}

function addressBytes(ip: string): Buffer {
  if (isIP(ip) === 4) return Buffer.from(ip.split('.').map(Number));
  // URL validates the address, and rewrites an embedded IPv4 address in hex.
  const [head = '', tail = ''] = new URL(`http://[${ip.replace(/%.*/u, '')}]`).hostname.slice(1, -1).split('::');
  const hex = (groups: string): string => groups.replaceAll(/(\w+):?/gu, (_, group: string) => group.padStart(4, '0'));
  return Buffer.from(hex(head) + hex(tail).padStart(32 - hex(head).length, '0'), 'hex');
}

const encodeAlternativeName = ({ type, value }: AlternativeName): Buffer =>
  der(nameTags[type], type === 'ip' ? addressBytes(value) : value);

function encodeTime(ms: number): Buffer {
  const text = new Date(ms).toISOString().replaceAll(/[-:T]|\.\d+/gu, '');
  return text >= '1950' && text < '2050' ? der('utcTime', text.slice(2)) : der('generalizedTime', text);
}

function extension(type: keyof typeof oids, value: Buffer): Buffer {
  const isCritical = type === 'keyUsage' || type === 'basicConstraints';
  return der('sequence', oid(oids[type]), isCritical ? der('boolean', TRUE) : [], der('octetString', value));
}

function extensionsOf(
  issuer: Issuer,
  subject: Subject,
  { usages = [], isCa, hasKeyIdentifier }: CertificateProfile,
): Buffer[] {
  const extensions: Buffer[] = [];
  const named = usages.map((each) => (each === 'signing' ? 'digital signature' : each));
  const bitCount = keyUsages.findLastIndex((each) => named.includes(each)) + 1;
  if (bitCount > 0) {
    const bits = keyUsages.reduce((all, each, i) => (named.includes(each) ? all | (0x8000 >> i) : all), 0);
    const bytes = bitCount > 8 ? [bits >> 8, bits & 0xff] : [bits >> 8];
    extensions.push(extension('keyUsage', der('bitString', [8 * bytes.length - bitCount], bytes)));
  }
  const purposes = [...new Set(usages.flatMap((each) => extendedKeyUsageOids[each] ?? []))];
  if (purposes.length > 0) extensions.push(extension('extendedKeyUsage', der('sequence', ...purposes.map(oid))));
  if (isCa !== undefined)
    extensions.push(extension('basicConstraints', der('sequence', isCa ? der('boolean', TRUE) : [])));
  if (hasKeyIdentifier === true) {
    const publicKey = publicKeyOf(issuer.key);
    const [, keyBits = publicKey] = membersOf(publicKey);
    const keyId = issuer.keyId ?? createHash('sha1').update(contentOf(keyBits).content.subarray(1)).digest();
    extensions.push(
      subject.publicKey.equals(publicKey)
        ? extension('subjectKeyIdentifier', der('octetString', keyId))
        : extension('authorityKeyIdentifier', der('sequence', der(contextTags.keyIdentifier, keyId))),
    );
  }
  if (subject.names.length > 0) extensions.push(extension('subjectAltName', der('sequence', ...subject.names)));
  return extensions;
}

function signedPem(label: string, content: Buffer, key: KeyObject): string {
  const { hash, identifier } = algorithmOf(key);
  const signed = der('sequence', content, identifier, der('bitString', [0], sign(hash, content, key)));
  return encodePem({ type: label, bytes: signed });
}

function signCertificate(issuer: Issuer, subject: Subject, profile: CertificateProfile): string {
  const extensions = extensionsOf(issuer, subject, profile);
  const content = der(
    'sequence',
    der(contextTags.version, der('integer', [VERSION_3])),
    // The first byte makes the serial number positive, and its encoding minimal.
    der('integer', [randomInt(1, 0x80)], randomBytes((profile.serialBytes ?? 16) - 1)),
    algorithmOf(issuer.key).identifier,
    issuer.name,
    der('sequence', encodeTime(profile.notBeforeMs), encodeTime(profile.notAfterMs)),
    subject.name,
    subject.publicKey,
    extensions.length === 0 ? [] : der(contextTags.extensions, der('sequence', ...extensions)),
  );
  return signedPem('CERTIFICATE', content, issuer.key);
}

function issuerOf({ cert, key }: KeyPairPem): Issuer {
  const fields = membersOf(membersOf(new X509Certificate(cert).raw)[0]);
  // A certificate of version 1 omits the version.
  const name = fields[fields[0]?.[0] === contextTags.version ? 5 : 4] ?? der('sequence');
  const extensions = membersOf(membersOf(fields.find(([tag]) => tag === contextTags.extensions))[0]).map(membersOf);
  const [keyId] = membersOf(extensions.find(([type]) => type?.equals(oid(oids.subjectKeyIdentifier)))?.at(-1));
  return { name, key: createPrivateKey(key), keyId: keyId && contentOf(keyId).content };
}

function certify(template: CertificateTemplate, issuer?: Issuer, key = generateKey()): KeyPairPem {
  const names = template.names?.map(encodeAlternativeName) ?? [];
  const subject = { name: encodeName(template.subject), publicKey: publicKeyOf(key), names };
  return {
    cert: signCertificate(issuer ?? { name: subject.name, key }, subject, template),
    key: encodePrivateKey(key),
  };
}

/** Creates a P-256 key, in PEM. */
export const newPrivateKey = (): string => encodePrivateKey(generateKey());

/** Creates a P-256 key and a certificate for it, synchronously. Without a CA, the certificate is self-signed. */
export function newCertificate(template: CertificateTemplate, ca?: KeyPairPem): KeyPairPem {
  return certify(template, ca && issuerOf(ca));
}

/** Classifies each host as an IP address or a DNS name. */
export function alternativeNames(hosts: readonly string[]): AlternativeName[] {
  return hosts.map((value) => ({ type: isIP(value) === 0 ? 'dns' : 'ip', value }));
}

/** Creates a self-signed certificate for `privateKey` (PEM), by default for a new P-256 key. */
export async function selfSign(template: CertificateTemplate, privateKey = newPrivateKey()): Promise<KeyPairPem> {
  const { cert } = certify(template, undefined, createPrivateKey(privateKey));
  return await Promise.resolve({ cert, key: privateKey });
}

/** Creates a P-256 key and a PKCS #10 request for it, both in PEM. */
export async function newCertificateRequest(
  subject: SubjectFields,
  names: readonly AlternativeName[] = [],
): Promise<{ readonly request: string; readonly key: string }> {
  const key = generateKey();
  const extensions = der('sequence', extension('subjectAltName', der('sequence', ...names.map(encodeAlternativeName))));
  const attribute = names.length === 0 ? [] : der('sequence', oid(EXTENSION_REQUEST), der('set', extensions));
  const content = der(
    'sequence',
    der('integer', [0]),
    encodeName(subject),
    publicKeyOf(key),
    der(ATTRIBUTES_TAG, attribute),
  );
  return await Promise.resolve({ request: signedPem('CERTIFICATE REQUEST', content, key), key: encodePrivateKey(key) });
}

/** Issues certificates with a CA's key. */
export class CertificateSigner {
  /** When the CA certificate expires. */
  readonly notAfterMs: number;
  readonly #issuer: Issuer;

  private constructor(pem: KeyPairPem) {
    this.#issuer = issuerOf(pem);
    algorithmOf(this.#issuer.key);
    this.notAfterMs = new X509Certificate(pem.cert).validToDate.getTime();
  }

  /**
   * Uses the first certificate of a bundle.
   * @throws Error if the certificate or key is malformed, or the key's type is unsupported
   */
  static async load(pem: KeyPairPem): Promise<CertificateSigner> {
    return await Promise.resolve(new CertificateSigner(pem));
  }

  /** Creates a P-256 key and a certificate for it. */
  async issue(template: CertificateTemplate): Promise<KeyPairPem> {
    return await Promise.resolve(certify(template, this.#issuer));
  }

  /** Issues a certificate with the request's subject, alternative names and key. The caller has verified and approved the request. */
  async sign({ subject }: CertificateRequest, profile: CertificateProfile): Promise<string> {
    return await Promise.resolve(signCertificate(this.#issuer, subject, profile));
  }

  /** Self-signs a new CA certificate with the same name and key, so that the certificates issued so far stay valid. */
  async renew(profile: CertificateProfile): Promise<string> {
    const { name, key } = this.#issuer;
    return await Promise.resolve(
      signCertificate(this.#issuer, { name, publicKey: publicKeyOf(key), names: [] }, profile),
    );
  }
}
