/**
 * Encryption of stored values, in upstream's format (k8s.io/apiserver/pkg/storage/value/encrypt):
 *
 *     stored    = prefix sealed
 *     prefix    = "k8s:enc:" ( "aescbc" | "aesgcm" | "secretbox" ) ":v1:" NAME ":"
 *     aescbc    = IV(16) ciphertext, PKCS #7
 *     aesgcm    = NONCE(12) ciphertext TAG(16); the storage key is additional authenticated data
 *     secretbox = NONCE(24) box (XSalsa20, Poly1305)
 */
import { createCipheriv, createDecipheriv, createHmac, randomBytes } from 'node:crypto';
import nacl from 'tweetnacl';

const ENCRYPTED_PREFIX = Buffer.from('k8s:enc:');
const BLOCK_BYTES = 16;
const GCM_NONCE_BYTES = 12;
const GCM_TAG_BYTES = 16;

/** Encrypts and decrypts with one key of one provider. The `key` argument is the value's storage key. */
export interface ValueTransformer {
  readonly prefix: Buffer;
  /** `PROVIDER:NAME:FINGERPRINT`, or `identity`. Transformers with the same one read each other's values. It reveals no secret. */
  readonly id: string;
  seal(value: Buffer, key: string): Buffer;
  /** @throws Error if this transformer cannot decrypt the value. */
  open(sealed: Buffer, key: string): Buffer;
}

function named(provider: string, name: string, secret: Buffer): Pick<ValueTransformer, 'prefix' | 'id'> {
  const fingerprint = createHmac('sha256', secret).update('key fingerprint').digest('hex').slice(0, 12);
  return { prefix: Buffer.from(`k8s:enc:${provider}:v1:${name}:`), id: `${provider}:${name}:${fingerprint}` };
}

const algorithmOf = (secret: Buffer, mode: 'cbc' | 'gcm'): string => `aes-${secret.length * 8}-${mode}`;

export function aescbc(name: string, secret: Buffer): ValueTransformer {
  return {
    ...named('aescbc', name, secret),
    seal(value) {
      const iv = randomBytes(BLOCK_BYTES);
      const cipher = createCipheriv(algorithmOf(secret, 'cbc'), secret, iv);
      return Buffer.concat([iv, cipher.update(value), cipher.final()]);
    },
    open(sealed) {
      if (sealed.length < BLOCK_BYTES) throw new Error('the stored data was shorter than the required size');
      const decipher = createDecipheriv(algorithmOf(secret, 'cbc'), secret, sealed.subarray(0, BLOCK_BYTES));
      return Buffer.concat([decipher.update(sealed.subarray(BLOCK_BYTES)), decipher.final()]);
    },
  };
}

export function aesgcm(name: string, secret: Buffer): ValueTransformer {
  const algorithm = algorithmOf(secret, 'gcm') as 'aes-256-gcm';
  return {
    ...named('aesgcm', name, secret),
    seal(value, key) {
      const nonce = randomBytes(GCM_NONCE_BYTES);
      const cipher = createCipheriv(algorithm, secret, nonce);
      cipher.setAAD(Buffer.from(key));
      return Buffer.concat([nonce, cipher.update(value), cipher.final(), cipher.getAuthTag()]);
    },
    open(sealed, key) {
      if (sealed.length < GCM_NONCE_BYTES + GCM_TAG_BYTES)
        throw new Error('the stored data was shorter than the required size');
      const tagAt = sealed.length - GCM_TAG_BYTES;
      const decipher = createDecipheriv(algorithm, secret, sealed.subarray(0, GCM_NONCE_BYTES));
      decipher.setAAD(Buffer.from(key));
      decipher.setAuthTag(sealed.subarray(tagAt));
      return Buffer.concat([decipher.update(sealed.subarray(GCM_NONCE_BYTES, tagAt)), decipher.final()]);
    },
  };
}

export function secretbox(name: string, secret: Buffer): ValueTransformer {
  const { nonceLength } = nacl.secretbox;
  return {
    ...named('secretbox', name, secret),
    seal(value) {
      const nonce = randomBytes(nonceLength);
      return Buffer.concat([nonce, nacl.secretbox(value, nonce, secret)]);
    },
    open(sealed) {
      const opened = nacl.secretbox.open(sealed.subarray(nonceLength), sealed.subarray(0, nonceLength), secret);
      if (opened === null) throw new Error('the data cannot be decrypted');
      return Buffer.from(opened);
    },
  };
}

export function isEncrypted(value: Buffer): boolean {
  return value.subarray(0, ENCRYPTED_PREFIX.length).equals(ENCRYPTED_PREFIX);
}

/** The identity provider, which stores values unencrypted. */
export const identity: ValueTransformer = {
  prefix: Buffer.alloc(0),
  id: 'identity',
  seal: (value) => value,
  open(value) {
    if (isEncrypted(value)) throw new Error('identity transformer tried to read encrypted data');
    return value;
  },
};
