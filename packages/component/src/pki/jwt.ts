/**
 * Signs JWTs and verifies their signatures with jose, which is loaded on first use. Callers check the claims, because the rules for
 * expiry and audience differ between service account, OIDC and etcd tokens.
 */
import { createHash, createPublicKey, type KeyObject } from 'node:crypto';
import { resolves } from '../outcomes.ts';
import { jwsAlgorithmOf } from './keys.ts';

export type Claims = Readonly<Record<string, unknown>>;

interface JwsHeader {
  readonly alg: string;
  readonly kid?: string;
  readonly typ?: string;
}

/** The `kid` of service account tokens: the hash of the public key's DER encoding, as upstream computes it. */
export function keyIdOf(publicKey: KeyObject): string {
  return createHash('sha256')
    .update(publicKey.export({ type: 'spki', format: 'der' }))
    .digest('base64url');
}

/** Exporting a public key takes about as long as a signature. */
const serviceAccountHeaders = new WeakMap<KeyObject, JwsHeader>();

function serviceAccountHeader(privateKey: KeyObject): JwsHeader {
  const header = serviceAccountHeaders.get(privateKey) ?? {
    alg: jwsAlgorithmOf(privateKey),
    kid: keyIdOf(createPublicKey(privateKey)),
  };
  serviceAccountHeaders.set(privateKey, header);
  return header;
}

/** Decodes a JWT without verifying it, for example to find its issuer. Returns undefined if it is malformed. */
export function decodeJwt(token: string): { readonly header: Claims; readonly claims: Claims } | undefined {
  const parts = token.split('.');
  if (parts.length !== 3) return undefined;
  const header = decodePart(parts[0]);
  const claims = decodePart(parts[1]);
  return header === undefined || claims === undefined ? undefined : { header, claims };
}

function decodePart(part: string | undefined): Claims | undefined {
  try {
    const value: unknown = JSON.parse(Buffer.from(part ?? '', 'base64url').toString('utf8'));
    return typeof value === 'object' && value !== null ? (value as Claims) : undefined;
  } catch {
    return undefined;
  }
}

/** Signs the claims as a compact JWS. The default header is that of a service account token. */
export async function issueJwt(claims: Claims, key: KeyObject, header = serviceAccountHeader(key)): Promise<string> {
  const { CompactSign } = await import('jose/jws/compact/sign');
  return await new CompactSign(Buffer.from(JSON.stringify(claims))).setProtectedHeader({ ...header }).sign(key);
}

/**
 * Whether one of the keys signed the token with `alg`. The default is each key's `jwsAlgorithmOf`; a caller that takes `alg` from
 * the token must first check it against a list of allowed algorithms.
 */
export async function isJwtSignedBy(token: string, keys: readonly KeyObject[], alg?: string): Promise<boolean> {
  const { compactVerify } = await import('jose/jws/compact/verify');
  for (const key of keys) {
    const isSigned = await resolves(compactVerify(token, key, { algorithms: [alg ?? jwsAlgorithmOf(key)] }));
    if (isSigned) return true;
  }
  return false;
}
