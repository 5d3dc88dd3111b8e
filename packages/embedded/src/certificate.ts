/**
 * Writes X.509 certificates (RFC 5280) for P-256 keys. The general library behind `CertificateSigner` would take a tenth of a
 * cluster's start time, and the few fields that are needed here are simple to encode.
 */
import { createHash, generateKeyPairSync, randomBytes, sign, type KeyObject } from 'node:crypto';
import { parseIp } from '@naru/api';
import type { KeyPairPem } from '@naru/component';

export interface CertificateTemplate {
  readonly commonName: string;
  readonly organizations?: readonly string[] | undefined;
  readonly purpose: 'ca' | 'server' | 'client';
  /** DNS names and IP addresses. */
  readonly hosts?: readonly string[];
}

/** A certificate with its key, and what is needed to issue others with it. */
export interface Certificate extends KeyPairPem {
  readonly name: Buffer;
  readonly keyId: Buffer;
  readonly privateKey: KeyObject;
}

const tags = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  oid: 0x06,
  utf8String: 0x0c,
  utcTime: 0x17,
  generalizedTime: 0x18,
  sequence: 0x30,
  set: 0x31,
  // Context-specific tags.
  keyIdentifier: 0x80,
  dnsName: 0x82,
  ipAddress: 0x87,
  version: 0xa0,
  extensions: 0xa3,
} as const;

/** Object identifiers, DER-encoded in hex. */
const oids = {
  commonName: '550403',
  organization: '55040a',
  subjectKeyIdentifier: '551d0e',
  keyUsage: '551d0f',
  subjectAltName: '551d11',
  basicConstraints: '551d13',
  authorityKeyIdentifier: '551d23',
  extendedKeyUsage: '551d25',
  server: '2b06010505070301',
  client: '2b06010505070302',
  ecdsaWithSha256: '2a8648ce3d040302',
} as const;

/** Valid at every time that a real or virtual clock can show. The end is RFC 5280's value for "no expiry". */
const NOT_BEFORE = '700101000000Z';
const NOT_AFTER = '99991231235959Z';
const VERSION_3 = 2;
/** Key usages, as the number of unused bits and the bits. */
const DIGITAL_SIGNATURE = [7, 0b1000_0000];
const DIGITAL_SIGNATURE_AND_CERT_SIGN = [2, 0b1000_0100];

function bytesOf(value: bigint | number, length = 0): Buffer {
  const hex = value.toString(16);
  return Buffer.from(hex.padStart(Math.max(2 * length, hex.length + (hex.length % 2)), '0'), 'hex');
}

function der(type: keyof typeof tags, ...parts: readonly (Buffer | string | readonly number[])[]): Buffer {
  const content = Buffer.concat(parts.map((part) => Buffer.from(part as Buffer)));
  const length = bytesOf(content.length);
  const head = content.length < 0x80 ? [tags[type]] : [tags[type], 0x80 + length.length];
  return Buffer.concat([Buffer.from(head), length, content]);
}

const oid = (name: keyof typeof oids): Buffer => der('oid', Buffer.from(oids[name], 'hex'));

function nameOf({ commonName, organizations = [] }: CertificateTemplate): Buffer {
  const attribute = (type: keyof typeof oids, value: string): Buffer =>
    der('set', der('sequence', oid(type), der('utf8String', value)));
  return der(
    'sequence',
    ...organizations.map((each) => attribute('organization', each)),
    attribute('commonName', commonName),
  );
}

function alternativeName(host: string): Buffer {
  const ip = parseIp(host);
  return ip === undefined ? der('dnsName', host) : der('ipAddress', bytesOf(ip.number, ip.family === 4 ? 4 : 16));
}

function extensionsOf({ purpose, hosts = [] }: CertificateTemplate, keyId: Buffer, issuerKeyId: Buffer): Buffer {
  const yes = der('boolean', [0xff]);
  const critical = (type: keyof typeof oids, value: Buffer): Buffer =>
    der('sequence', oid(type), yes, der('octetString', value));
  const optional = (type: keyof typeof oids, value: Buffer): Buffer =>
    der('sequence', oid(type), der('octetString', value));
  const isCa = purpose === 'ca';
  const extensions = [
    critical('keyUsage', der('bitString', isCa ? DIGITAL_SIGNATURE_AND_CERT_SIGN : DIGITAL_SIGNATURE)),
    critical('basicConstraints', isCa ? der('sequence', yes) : der('sequence')),
    optional('subjectKeyIdentifier', der('octetString', keyId)),
    optional('authorityKeyIdentifier', der('sequence', der('keyIdentifier', issuerKeyId))),
  ];
  if (!isCa) extensions.push(optional('extendedKeyUsage', der('sequence', oid(purpose))));
  if (hosts.length > 0) extensions.push(optional('subjectAltName', der('sequence', ...hosts.map(alternativeName))));
  return der('extensions', der('sequence', ...extensions));
}

/** Creates a P-256 key. */
export function newKey(): { readonly privateKey: KeyObject; readonly publicKey: KeyObject; readonly pem: string } {
  const pair = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  return { ...pair, pem: pair.privateKey.export({ type: 'pkcs8', format: 'pem' }).toString() };
}

/** Creates a key and a certificate for it that never expires. Without an issuer, the certificate is self-signed. */
export function newCertificate(template: CertificateTemplate, issuer?: Certificate): Certificate {
  const { privateKey, publicKey, pem } = newKey();
  const publicKeyInfo = publicKey.export({ type: 'spki', format: 'der' });
  const keyId = createHash('sha256').update(publicKeyInfo).digest().subarray(0, 20);
  const subject = { name: nameOf(template), keyId, privateKey };
  const signer = issuer ?? subject;
  const algorithm = der('sequence', oid('ecdsaWithSha256'));
  const signed = der(
    'sequence',
    der('version', der('integer', [VERSION_3])),
    // The first byte makes the serial number positive, and its encoding minimal.
    der('integer', [1], randomBytes(15)),
    algorithm,
    signer.name,
    der('sequence', der('utcTime', NOT_BEFORE), der('generalizedTime', NOT_AFTER)),
    subject.name,
    publicKeyInfo,
    extensionsOf(template, keyId, signer.keyId),
  );
  const signature = der('bitString', [0], sign('sha256', signed, signer.privateKey));
  const lines = der('sequence', signed, algorithm, signature)
    .toString('base64')
    .replaceAll(/.{1,64}/gu, '$&\n');
  return { ...subject, cert: `-----BEGIN CERTIFICATE-----\n${lines}-----END CERTIFICATE-----\n`, key: pem };
}
