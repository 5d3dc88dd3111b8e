import { createPrivateKey, createPublicKey, createSecretKey, type KeyObject } from 'node:crypto';
import { checkJwtKeySize, decodeJwt, isJwtSignedBy, issueJwt } from '@naru/component';
import type { AuthInfo } from '../auth/auth-store.ts';

/** etcd's signing methods and the kind of key each takes. */
const keyTypes = {
  RS256: 'rsa',
  RS384: 'rsa',
  RS512: 'rsa',
  PS256: 'rsa',
  PS384: 'rsa',
  PS512: 'rsa',
  ES256: 'ec',
  ES384: 'ec',
  ES512: 'ec',
  EdDSA: 'ed25519',
  HS256: 'secret',
  HS384: 'secret',
  HS512: 'secret',
} as const;

export type SignMethod = keyof typeof keyTypes;

export function isSignMethod(name: string): name is SignMethod {
  return Object.hasOwn(keyTypes, name);
}

/**
 * Issues and verifies etcd's JWTs, with the claims `username`, `revision` and `exp`. A token is valid on every member that has
 * the key, even after a restart, until it expires or the auth revision changes.
 */
export class SignedTokens {
  readonly #method: SignMethod;
  readonly #verifyKey: KeyObject;
  readonly #signKey: KeyObject | undefined;
  readonly #ttlSeconds: number;
  readonly #nowSeconds: () => number;

  /** @throws Error if the key is missing, is too short, or does not match the signing method */
  constructor(options: {
    readonly method: SignMethod;
    /** PEM keys. Without the private key, tokens can only be verified. For HMAC, either key is the shared secret. */
    readonly publicKey?: Buffer | undefined;
    readonly privateKey?: Buffer | undefined;
    readonly ttlSeconds: number;
    readonly nowSeconds: () => number;
  }) {
    this.#method = options.method;
    this.#ttlSeconds = options.ttlSeconds;
    this.#nowSeconds = options.nowSeconds;
    const { publicKey, privateKey } = options;
    const source = publicKey ?? privateKey;
    if (source === undefined) throw new Error('a public or private key is required');
    if (keyTypes[options.method] === 'secret') {
      this.#verifyKey = createSecretKey(privateKey ?? source);
      this.#signKey = this.#verifyKey;
      return;
    }
    this.#verifyKey = createPublicKey(source);
    this.#signKey = privateKey === undefined ? undefined : createPrivateKey(privateKey);
    const type = this.#verifyKey.asymmetricKeyType ?? '';
    if (type !== keyTypes[options.method])
      throw new Error(`key type ${type} does not match sign-method ${options.method}`);
    checkJwtKeySize(this.#verifyKey);
  }

  /** Issues a token; undefined if this member has no private key. */
  async sign(info: AuthInfo): Promise<string | undefined> {
    if (this.#signKey === undefined) return undefined;
    const exp = Math.floor(this.#nowSeconds()) + this.#ttlSeconds;
    const claims = { username: info.user, revision: info.revision, exp };
    return await issueJwt(claims, this.#signKey, { alg: this.#method, typ: 'JWT' });
  }

  /** Returns undefined if the token is invalid or has expired. */
  async verify(token: string): Promise<AuthInfo | undefined> {
    const now = Math.floor(this.#nowSeconds());
    if (!(await isJwtSignedBy(token, [this.#verifyKey], this.#method))) return undefined;
    const { username, revision, exp, nbf = now } = decodeJwt(token)?.claims ?? {};
    if (typeof exp !== 'number' || exp <= now || typeof nbf !== 'number' || nbf > now) return undefined;
    return typeof username === 'string' && typeof revision === 'number' ? { user: username, revision } : undefined;
  }
}
