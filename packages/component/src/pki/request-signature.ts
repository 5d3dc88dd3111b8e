/** Verifies the self-signature of a PKCS #10 request, with the algorithms and messages of Go's crypto/x509. */
import { constants, createPublicKey, sign, verify, type KeyObject } from 'node:crypto';
import { contentOf, der, membersOf, oid } from './der.ts';

const RSA_PSS = '1.2.840.113549.1.1.10';

/** The identifier, key type and hash of each algorithm. RSASSA-PSS is listed by the identifier of the hash in its parameters. */
const algorithms = [
  ['1.2.840.113549.1.1.5', 'rsa', 'sha1'],
  ['1.2.840.113549.1.1.11', 'rsa', 'sha256'],
  ['1.2.840.113549.1.1.12', 'rsa', 'sha384'],
  ['1.2.840.113549.1.1.13', 'rsa', 'sha512'],
  ['2.16.840.1.101.3.4.2.1', 'rsa', 'sha256'],
  ['2.16.840.1.101.3.4.2.2', 'rsa', 'sha384'],
  ['2.16.840.1.101.3.4.2.3', 'rsa', 'sha512'],
  ['1.2.840.10045.4.1', 'ec', 'sha1'],
  ['1.2.840.10045.4.3.2', 'ec', 'sha256'],
  ['1.2.840.10045.4.3.3', 'ec', 'sha384'],
  ['1.2.840.10045.4.3.4', 'ec', 'sha512'],
  ['1.3.101.112', 'ed25519', null],
] as const;

const failures = {
  rsa: 'crypto/rsa: verification error',
  ec: 'x509: ECDSA verification failure',
  ed25519: 'x509: Ed25519 verification failure',
} as const;

/** Go parses P-224, although its TLS cannot use it. */
const curves: ReadonlySet<string> = new Set(['secp224r1', 'prime256v1', 'secp384r1', 'secp521r1']);

/** The public key of a request in DER. @throws Error if the request is malformed */
export function publicKeyOfRequest(request: Buffer): KeyObject {
  const [, , key = Buffer.alloc(0)] = membersOf(membersOf(request)[0]);
  return createPublicKey({ key, type: 'spki', format: 'der' });
}

/** Why a request in DER does not prove that the requester has the private key. @throws Error if it is malformed */
export function signatureProblem(request: Buffer): string | undefined {
  const none = Buffer.alloc(0);
  const [content = none, algorithm, signature = none] = membersOf(request);
  const key = publicKeyOfRequest(request);
  if (key.asymmetricKeyType === 'ec' && !curves.has(key.asymmetricKeyDetails?.namedCurve ?? ''))
    return 'x509: unsupported elliptic curve';
  const [identifier = none, parameters] = membersOf(algorithm);
  const isPss = identifier.equals(oid(RSA_PSS));
  const [listed = none] = isPss ? membersOf(membersOf(membersOf(parameters)[0])[0]) : [identifier];
  const [, type, hash] = algorithms.find(([id]) => listed.equals(oid(id))) ?? [];
  if (type === undefined || type !== key.asymmetricKeyType)
    return 'x509: cannot verify signature: algorithm unimplemented';
  const padding = isPss
    ? { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: constants.RSA_PSS_SALTLEN_DIGEST }
    : {};
  // A bit string starts with the number of its unused bits.
  return verify(hash, content, { key, ...padding }, contentOf(signature).content.subarray(1))
    ? undefined
    : failures[type];
}

/** A request in DER with no subject or extensions. It only proves possession of the key. */
export function emptyRequestOf(privateKey: KeyObject): Buffer {
  const type = privateKey.asymmetricKeyType;
  const [id, , hash] = algorithms.find((each) => each[1] === type && each[2] !== 'sha1') ?? [];
  if (id === undefined) throw new Error(`unsupported key type ${type}`);
  const key = createPublicKey(privateKey).export({ type: 'spki', format: 'der' });
  const content = der('sequence', der('integer', [0]), der('sequence'), key, der(0xa0));
  const algorithm = der('sequence', oid(id), type === 'rsa' ? der('null') : []);
  return der('sequence', content, algorithm, der('bitString', [0], sign(hash, content, privateKey)));
}
