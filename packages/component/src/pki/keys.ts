/** The types and encodings of keys that Kubernetes accepts. OpenSSL knows more, but Go peers could not use them. */
import { createPrivateKey, createPublicKey, type KeyObject } from 'node:crypto';
import { encodePem, pemBlocks } from './pem.ts';

const keyTypes = ['rsa', 'prime256v1', 'secp384r1', 'secp521r1', 'ed25519'] as const;

export type KeyType = (typeof keyTypes)[number];

const nameOf = (key: KeyObject): string => key.asymmetricKeyDetails?.namedCurve ?? key.asymmetricKeyType ?? key.type;

/** The curve of an ECDSA key, otherwise the algorithm. @throws Error for a type that Kubernetes does not accept */
export function keyTypeOf(key: KeyObject): KeyType {
  const type = keyTypes.find((each) => each === nameOf(key));
  if (type === undefined)
    throw new Error(`unsupported key type ${nameOf(key)}: use RSA, ECDSA with P-256, P-384 or P-521, or Ed25519`);
  return type;
}

/** Reads the first private key among other PEM blocks, in PKCS#1, SEC1 or PKCS#8. @throws Error */
export function parsePrivateKey(pem: string): KeyObject {
  try {
    return createPrivateKey(pem);
  } catch (cause) {
    const isEncrypted = /ENCRYPTED PRIVATE KEY|Proc-Type: 4,ENCRYPTED/u.test(pem);
    throw new Error(isEncrypted ? 'the private key is encrypted' : 'no valid private key found', { cause });
  }
}

const keyEncodings: Readonly<Record<string, 'sec1' | 'pkcs1'>> = { ec: 'sec1', rsa: 'pkcs1' };

/** The PEM that kubeadm writes. Some clients, such as fabric8, take the type of a key from its label. */
export function encodePrivateKey(key: KeyObject): string {
  return key.export({ type: keyEncodings[key.asymmetricKeyType ?? ''] ?? 'pkcs8', format: 'pem' }).toString();
}

const curveAlgorithms: Readonly<Record<string, string>> = {
  prime256v1: 'ES256',
  secp384r1: 'ES384',
  secp521r1: 'ES512',
};

/** The `alg` of service account tokens: RS256 for an RSA key; ES256, ES384 or ES512 by the curve. @throws Error for other keys */
export function jwsAlgorithmOf(key: KeyObject): string {
  const alg = key.asymmetricKeyType === 'rsa' ? 'RS256' : curveAlgorithms[nameOf(key)];
  if (alg === undefined) throw new Error('a service account key must be RSA or EC with curve P-256, P-384 or P-521');
  return alg;
}

const RSA_BITS_MIN = 2048;

/** @throws Error for an RSA key that is too short to sign or verify a JWT (RFC 7518, 3.3), which jose would refuse on each use */
export function checkJwtKeySize({ asymmetricKeyDetails }: KeyObject): void {
  const bits = asymmetricKeyDetails?.modulusLength ?? Infinity;
  if (bits < RSA_BITS_MIN)
    throw new Error(`the RSA key has only ${bits} bits; replace it with one of at least ${RSA_BITS_MIN}`);
}

/** Reads the key that signs service account tokens. @throws Error if there is none, or it cannot sign them */
export function parseServiceAccountKey(pem: string): KeyObject {
  const key = parsePrivateKey(pem);
  jwsAlgorithmOf(key);
  checkJwtKeySize(key);
  return key;
}

/**
 * Reads the keys that verify service account tokens, from any number of public keys, private keys and certificates. Other blocks
 * and other types of key are skipped, as upstream.
 * @throws Error if no key remains, or one is too short
 */
export function parseServiceAccountPublicKeys(pem: string): KeyObject[] {
  const keys = pemBlocks(pem).flatMap((block) => {
    try {
      const key = createPublicKey(encodePem(block));
      jwsAlgorithmOf(key);
      return [key];
    } catch {
      return [];
    }
  });
  if (keys.length === 0) throw new Error('data does not contain any valid RSA or ECDSA public keys');
  for (const key of keys) checkJwtKeySize(key);
  return keys;
}
