/**
 * Reads a PKCS #10 request (RFC 2986). A signer copies its subject and names into a certificate, which OpenSSL then reads. OpenSSL also
 * accepts BER, so anything but DER is refused here: a name must not be hidden from admission and from the approver.
 */
import { isAscii, isUtf8 } from 'node:buffer';
import { formatIp } from '@naru/api';
import { readSubject } from './certificate-subject.ts';
import { contentOf, der, membersOf, oid, tags } from './der.ts';
import { pemBlocks } from './pem.ts';
import { signatureProblem } from './request-signature.ts';

/** The subject and subject alternative names of a PKCS #10 request. */
export interface RequestedCertificate {
  readonly commonName: string;
  readonly organizations: readonly string[];
  readonly dnsNames: readonly string[];
  readonly ipAddresses: readonly string[];
  readonly emailAddresses: readonly string[];
  readonly uris: readonly string[];
}

export interface CertificateRequest {
  readonly requested: RequestedCertificate;
  /** The subject, the public key and each alternative name, in DER. */
  readonly subject: { readonly name: Buffer; readonly publicKey: Buffer; readonly names: readonly Buffer[] };
  /** The whole request in DER. */
  readonly bytes: Buffer;
}

/** The types of alternative name that Kubernetes reads and signs. It ignores the others. */
export const nameTags = { email: 0x81, dns: 0x82, url: 0x86, ip: 0x87 } as const;
export const ATTRIBUTES_TAG = 0xa0;
export const EXTENSION_REQUEST = '1.2.840.113549.1.9.14';
export const SUBJECT_ALT_NAME = '2.5.29.17';
const [COMMON_NAME, ORGANIZATION] = ['2.5.4.3', '2.5.4.10'];
const MALFORMED = 'x509: malformed certificate request';

/** Whether the value is as long as it says, and says so in the shortest form. */
const hasExactLength = (value: Buffer): boolean =>
  contentOf(value).end === value.length &&
  (value.readUInt8(1) < 0x80 || value.readUInt8(2) >= (value[1] === 0x81 ? 0x80 : 1));

function fieldsOf(tag: number, value: Buffer | undefined): Buffer[] {
  const members = membersOf(value);
  if (value?.[0] !== tag || !hasExactLength(value) || !members.every(hasExactLength)) throw new Error(MALFORMED);
  return members;
}

/** The other fields of each member of the list that is a sequence with this identifier. */
function withId(id: string, list: readonly Buffer[]): Buffer[][] {
  const wanted = oid(id);
  return list.flatMap((each) => {
    const [type, ...rest] = fieldsOf(tags.sequence, each);
    if (type?.[0] !== tags.oid) throw new Error(MALFORMED);
    return type.equals(wanted) ? [rest] : [];
  });
}

function decodeString(value: Buffer | undefined): string {
  const [tag] = value ?? [];
  // A copy, because the byte order is swapped in place.
  const bytes = Buffer.from(value === undefined ? [] : contentOf(value).content);
  if (tag === tags.utf8String && isUtf8(bytes)) return bytes.toString();
  if (tag === tags.bmpString) return bytes.swap16().toString('utf16le');
  if (tag === tags.t61String) return bytes.toString('latin1');
  if (tag === tags.universalString)
    return Array.from({ length: Math.ceil(bytes.length / 4) }, (_, i) =>
      String.fromCodePoint(bytes.readUInt32BE(4 * i)),
    ).join('');
  if ((tag === tags.printableString || tag === tags.ia5String || tag === tags.numericString) && isAscii(bytes))
    return bytes.toString();
  throw new Error(MALFORMED);
}

function decodeName(name: Buffer): string {
  const { content } = contentOf(name);
  if (name[0] !== nameTags.ip) return decodeString(der('ia5String', content));
  if (content.length === 4) return content.join('.');
  if (content.length !== 16) throw new Error(`x509: cannot parse IP address of length ${content.length}`);
  return formatIp({ family: 6, number: BigInt(`0x${content.toString('hex')}`) });
}

function alternativeNamesOf(attributes: Buffer | undefined): Buffer[] {
  const extensions = withId(EXTENSION_REQUEST, fieldsOf(ATTRIBUTES_TAG, attributes))
    .flatMap(([values]) => fieldsOf(tags.set, values).slice(0, 1))
    .flatMap((list) => fieldsOf(tags.sequence, list));
  const [extension, duplicate] = withId(SUBJECT_ALT_NAME, extensions);
  if (duplicate !== undefined) throw new Error('x509: certificate request contains duplicate requested extensions');
  if (extension === undefined) return [];
  const names = fieldsOf(tags.sequence, fieldsOf(tags.octetString, extension.at(-1))[0]);
  return names.filter(([tag]) => Object.values(nameTags).some((each) => each === tag));
}

function decodeRequest(bytes: Buffer): CertificateRequest {
  const [, name, publicKey, attributes] = fieldsOf(tags.sequence, fieldsOf(tags.sequence, bytes)[0]);
  if (name === undefined || publicKey === undefined) throw new Error(MALFORMED);
  const subject = fieldsOf(tags.sequence, name).flatMap((each) => fieldsOf(tags.set, each));
  const valuesOf = (id: string): string[] => withId(id, subject).map(([value]) => decodeString(value));
  const names = alternativeNamesOf(attributes);
  const namesOf = (type: keyof typeof nameTags): string[] =>
    names.filter(([tag]) => tag === nameTags[type]).map(decodeName);
  return {
    requested: {
      ...readSubject({ CN: valuesOf(COMMON_NAME), O: valuesOf(ORGANIZATION) }),
      dnsNames: namesOf('dns'),
      ipAddresses: namesOf('ip'),
      emailAddresses: namesOf('email'),
      uris: namesOf('url'),
    },
    subject: { name, publicKey, names },
    bytes,
  };
}

/**
 * Parses the `spec.request` field of a CertificateSigningRequest, which is base64-encoded PEM.
 * @throws Error if its first block is not a certificate request
 */
export function parseCertificateRequest(field: string): CertificateRequest {
  const [block] = pemBlocks(Buffer.from(field, 'base64').toString('latin1'));
  if (block?.type !== 'CERTIFICATE REQUEST') throw new Error('PEM block type must be CERTIFICATE REQUEST');
  try {
    return decodeRequest(block.bytes);
  } catch (cause) {
    // A length that points outside the request.
    throw cause instanceof RangeError ? new Error(MALFORMED, { cause }) : cause;
  }
}

/** Why a `spec.request` is malformed, or does not prove that the requester has the private key; undefined if it is valid. */
export function requestProblem(field: string): string | undefined {
  let bytes: Buffer | undefined;
  try {
    ({ bytes } = parseCertificateRequest(field));
    return signatureProblem(bytes);
  } catch (error) {
    return bytes === undefined ? (error as Error).message : MALFORMED;
  }
}
