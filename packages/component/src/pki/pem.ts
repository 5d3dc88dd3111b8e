/** PEM blocks and X.509 certificates, read as by Go's encoding/pem and crypto/x509. */
import { X509Certificate } from 'node:crypto';
import { contentOf, membersOf, oid } from './der.ts';

export interface PemBlock {
  readonly type: string;
  readonly hasHeaders: boolean;
  readonly bytes: Buffer;
}

/** The well-formed blocks of a text. Anything between them is ignored. */
export function pemBlocks(text: string): PemBlock[] {
  const blocks: PemBlock[] = [];
  let open: { readonly type: string; readonly lines: string[] } | undefined;
  for (const line of text.split('\n').map((each) => each.trimEnd())) {
    if (line.startsWith('-----BEGIN ') && line.endsWith('-----'))
      open = { type: line.slice('-----BEGIN '.length, -'-----'.length), lines: [] };
    else if (open !== undefined && line === `-----END ${open.type}-----`) {
      const content = open.lines.filter((each) => !each.includes(':'));
      const base64 = content.join('').replaceAll(/\s/gu, '');
      const hasHeaders = content.length < open.lines.length;
      if (/^[\d+/A-Za-z]*={0,2}$/u.test(base64))
        blocks.push({ type: open.type, hasHeaders, bytes: Buffer.from(base64, 'base64') });
      open = undefined;
    } else open?.lines.push(line);
  }
  return blocks;
}

export function encodePem({ type, bytes }: Pick<PemBlock, 'type' | 'bytes'>): string {
  return `-----BEGIN ${type}-----\n${bytes.toString('base64').replaceAll(/.{1,64}/gu, '$&\n')}-----END ${type}-----\n`;
}

/** Undefined if the bytes are not a certificate in DER. */
export function certificateIn(bytes: Buffer): X509Certificate | undefined {
  try {
    const certificate = new X509Certificate(bytes);
    return certificate.raw.equals(bytes) ? certificate : undefined;
  } catch {
    return undefined;
  }
}

/** The certificates of a CA bundle. Anything else is skipped, as by Go's `AppendCertsFromPEM`. */
export const validCertificatesOf = (bundle: string): X509Certificate[] =>
  pemBlocks(bundle).flatMap(({ type, hasHeaders, bytes }) =>
    type === 'CERTIFICATE' && !hasHeaders ? (certificateIn(bytes) ?? []) : [],
  );

/** Undefined if the bytes are not a series of certificates in DER. */
export function certificatesIn(bytes: Buffer): X509Certificate[] | undefined {
  const certificates: X509Certificate[] = [];
  try {
    for (let rest = bytes; rest.length > 0;) {
      const certificate = new X509Certificate(rest);
      const { raw } = certificate;
      if (!raw.equals(rest.subarray(0, raw.length))) return undefined;
      certificates.push(certificate);
      rest = rest.subarray(raw.length);
    }
  } catch {
    return undefined;
  }
  return certificates;
}

const EXTENSIONS_TAG = 0xa3;
const BOOLEAN_TAG = 1;

/** The members of an extension's value, such as the names of `2.5.29.17`. */
function extensionOf({ raw }: X509Certificate, id: string): Buffer[] {
  const [extensions] = membersOf(membersOf(membersOf(raw)[0]).find((each) => each[0] === EXTENSIONS_TAG));
  const value = membersOf(extensions)
    .map(membersOf)
    .find(([name]) => name?.equals(oid(id)) === true)
    ?.at(-1);
  try {
    return membersOf(value && contentOf(value).content);
  } catch {
    // OpenSSL does not decode an extension's value when it parses a certificate.
    return [];
  }
}

/** Whether the basic constraints have the CA bit. `X509Certificate.ca` also depends on the key usage. */
export function hasCaBit(certificate: X509Certificate): boolean {
  const [first] = extensionOf(certificate, '2.5.29.19');
  return first?.[0] === BOOLEAN_TAG && first[2] !== 0;
}

const DNS_NAME_TAG = 0x82;

export const dnsNamesOf = (certificate: X509Certificate): string[] =>
  extensionOf(certificate, '2.5.29.17')
    .filter((each) => each[0] === DNS_NAME_TAG)
    .map((each) => contentOf(each).content.toString());
