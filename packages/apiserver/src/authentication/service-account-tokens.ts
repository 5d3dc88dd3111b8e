import { BoundedMap, namespaceOf, nodes, pods, type Resource, secrets, serviceAccounts, type Stored } from '@naru/api';
import { decodeJwt, isJwtSignedBy, issueJwt, type Claims, type Clock } from '@naru/component';
import { createPublicKey, type KeyObject } from 'node:crypto';
import type { StoredObjects } from '../cache/stored-objects.ts';
import { serviceAccountUser, type TokenUser, type UserInfo } from './authenticator.ts';

interface ServiceAccountTokenOptions {
  /** Accepted issuers (`--service-account-issuer`). New tokens use the first. */
  readonly issuers: readonly string[];
  /** `--api-audiences`; default: the issuers. */
  readonly audiences?: readonly string[];
  /** `--service-account-signing-key-file`: without it no token is issued. */
  readonly signingKey?: KeyObject;
  /** Verification keys (`--service-account-key-file`). The signing key's public key is always added. */
  readonly publicKeys?: readonly KeyObject[];
  /** `--service-account-lookup`: whether a legacy token needs its Secret and ServiceAccount to exist. Default: true. */
  readonly looksUp?: boolean | undefined;
  readonly store: StoredObjects;
  readonly clock: Clock;
  readonly uuid: () => string;
}

export interface BoundObject {
  readonly kind: 'Pod' | 'Node' | 'Secret';
  readonly name: string;
  readonly uid: string;
}

interface TokenSubject {
  readonly serviceAccount: Stored;
  readonly bound?: BoundObject;
  /** The node that the bound pod runs on. */
  readonly node?: { readonly name: string; readonly uid?: string };
  readonly audiences: readonly string[];
  readonly expirationSeconds: number;
  /** Seconds from now after which use of the token should cause a warning (the `warnafter` claim). */
  readonly warnAfterSeconds?: number;
}

interface Reference {
  readonly name: string;
  readonly uid?: string;
}

interface KubernetesClaims {
  readonly namespace: string;
  readonly serviceaccount: Reference;
  readonly pod?: Reference;
  readonly secret?: Reference;
  readonly node?: Reference;
}

/** Issuer of legacy Secret-based tokens. */
const LEGACY_ISSUER = 'kubernetes/serviceaccount';

/** Revokes the legacy token in a Secret. */
const INVALID_SINCE_LABEL = 'kubernetes.io/legacy-token-invalid-since';

/** Size of the cache of tokens with a verified signature. */
const VERIFIED_MAX = 4096;

/** How long a bound token stays valid after the deletionTimestamp of its ServiceAccount or bound object. */
const DELETION_LEEWAY_MS = 60_000;

/** Issues and verifies ServiceAccount tokens. A token is valid only while its ServiceAccount and its bound object exist. */
export class ServiceAccountTokens {
  readonly issuers: readonly string[];
  readonly audiences: readonly string[];
  readonly #options: ServiceAccountTokenOptions;
  readonly #publicKeys: readonly KeyObject[];
  /** Tokens with a verified signature. Only the signature is cached; bound objects are checked on every use. */
  readonly #verified = new BoundedMap<string, true>(VERIFIED_MAX);

  constructor(options: ServiceAccountTokenOptions) {
    this.#options = options;
    this.issuers = options.issuers;
    this.audiences = options.audiences ?? options.issuers;
    this.#publicKeys = [
      ...(options.signingKey === undefined ? [] : [createPublicKey(options.signingKey)]),
      ...(options.publicKeys ?? []),
    ];
  }

  get canSign(): boolean {
    return this.#options.signingKey !== undefined;
  }

  /** Signs a token. `expirationSeconds` counts from now. */
  async issue(
    subject: TokenSubject,
  ): Promise<{ readonly token: string; readonly id: string; readonly issuedAtSeconds: number }> {
    const { signingKey, clock } = this.#options;
    if (signingKey === undefined) throw new Error('no signing key');
    const { name, uid } = subject.serviceAccount.metadata;
    const namespace = namespaceOf(subject.serviceAccount);
    const now = Math.floor(clock.now() / 1000);
    const { bound, node, warnAfterSeconds } = subject;
    const claims = {
      aud: subject.audiences,
      exp: now + subject.expirationSeconds,
      iat: now,
      iss: this.issuers[0] ?? '',
      jti: this.#options.uuid(),
      'kubernetes.io': {
        namespace,
        ...(bound?.kind === 'Node' ? { node: { name: bound.name, uid: bound.uid } } : {}),
        ...(node === undefined ? {} : { node }),
        ...(bound?.kind === 'Pod' ? { pod: { name: bound.name, uid: bound.uid } } : {}),
        ...(bound?.kind === 'Secret' ? { secret: { name: bound.name, uid: bound.uid } } : {}),
        serviceaccount: { name, uid },
        ...(warnAfterSeconds === undefined ? {} : { warnafter: now + warnAfterSeconds }),
      },
      nbf: now,
      sub: `system:serviceaccount:${namespace}:${name}`,
    };
    return { token: await issueJwt(claims, signingKey), id: claims.jti, issuedAtSeconds: now };
  }

  /** Returns the token's user, or undefined if the token is invalid. Empty `audiences` means the API server's own. */
  async authenticate(token: string, audiences: readonly string[]): Promise<TokenUser | undefined> {
    const claims = decodeJwt(token)?.claims;
    if (claims === undefined) return undefined;
    const isLegacy = claims['iss'] === LEGACY_ISSUER;
    if (!isLegacy && !this.issuers.includes(String(claims['iss']))) return undefined;
    if (!this.#verified.has(token) && !(await this.#verify(token))) return undefined;
    if (isLegacy) return await this.#authenticateLegacy(token, claims, audiences);
    if (!this.#isWithinValidity(claims)) return undefined;
    const wanted = audiences.length === 0 ? this.audiences : audiences;
    const given = new Set<unknown>([claims['aud'] ?? []].flat());
    const common = wanted.filter((each) => given.has(each));
    if (common.length === 0) return undefined;
    const kubernetes = claims['kubernetes.io'] as KubernetesClaims | undefined;
    if (kubernetes === undefined || !(await this.#boundObjectsExist(kubernetes))) return undefined;
    return { ...userOf(kubernetes, claims['jti']), audiences: common };
  }

  async #verify(token: string): Promise<boolean> {
    if (!(await isJwtSignedBy(token, this.#publicKeys))) return false;
    this.#verified.set(token, true);
    return true;
  }

  /** Authenticates a legacy token, which is valid only while its Secret contains it. */
  async #authenticateLegacy(
    token: string,
    claims: Claims,
    audiences: readonly string[],
  ): Promise<UserInfo | undefined> {
    if (audiences.length > 0 && !audiences.some((each) => this.audiences.includes(each))) return undefined;
    const of = (name: string): string => (claims[`kubernetes.io/serviceaccount/${name}`] as string | undefined) ?? '';
    const namespace = of('namespace');
    const serviceaccount = { name: of('service-account.name'), uid: of('service-account.uid') };
    if (claims['sub'] !== `system:serviceaccount:${namespace}:${serviceaccount.name}`) return undefined;
    if (this.#options.looksUp === false) return userOf({ namespace, serviceaccount }, undefined);
    const secret = await this.#options.store.getConsistent(secrets, namespace, of('secret.name'));
    if (secret === undefined || secret.metadata.deletionTimestamp !== undefined) return undefined;
    if (Buffer.from(secret.data?.['token'] ?? '', 'base64').toString() !== token) return undefined;
    if ((secret.metadata.labels?.[INVALID_SINCE_LABEL] ?? '') !== '') return undefined;
    const account = await this.#find(serviceAccounts, namespace, serviceaccount);
    if (account === undefined || account.metadata.deletionTimestamp !== undefined) return undefined;
    return userOf({ namespace, serviceaccount }, undefined);
  }

  #isWithinValidity(claims: Claims): boolean {
    const now = this.#options.clock.now() / 1000;
    const { exp, nbf } = claims;
    return typeof exp === 'number' && now < exp && (typeof nbf !== 'number' || now >= nbf - 60);
  }

  async #boundObjectsExist({ namespace, serviceaccount, pod, secret, node }: KubernetesClaims): Promise<boolean> {
    if (!(await this.#isAlive(serviceAccounts, namespace, serviceaccount))) return false;
    if (secret !== undefined && !(await this.#isAlive(secrets, namespace, secret))) return false;
    if (pod !== undefined) return await this.#isAlive(pods, namespace, pod);
    return node === undefined || (await this.#isAlive(nodes, '', node));
  }

  async #isAlive(resource: Resource, namespace: string, reference: Reference): Promise<boolean> {
    const object = await this.#find(resource, namespace, reference);
    if (object === undefined) return false;
    const deleted = object.metadata.deletionTimestamp;
    return deleted === undefined || this.#options.clock.now() < Date.parse(deleted) + DELETION_LEEWAY_MS;
  }

  /** The referenced object, if it has the same UID. A cache miss falls back to a consistent read of the store. */
  async #find(resource: Resource, namespace: string, { name, uid }: Reference): Promise<Stored | undefined> {
    const { store } = this.#options;
    const cached = store.get(resource, namespace, name);
    const object = cached?.metadata.uid === uid ? cached : await store.getConsistent(resource, namespace, name);
    return object?.metadata.uid === uid ? object : undefined;
  }
}

function userOf({ namespace, serviceaccount, pod, node }: KubernetesClaims, jti: unknown): UserInfo {
  const extra: Record<string, readonly string[]> = {};
  if (typeof jti === 'string') extra['authentication.kubernetes.io/credential-id'] = [`JTI=${jti}`];
  for (const [kind, reference] of [['pod', pod] as const, ['node', node] as const]) {
    if (reference === undefined) continue;
    extra[`authentication.kubernetes.io/${kind}-name`] = [reference.name];
    if (reference.uid !== undefined) extra[`authentication.kubernetes.io/${kind}-uid`] = [reference.uid];
  }
  return {
    ...serviceAccountUser(namespace, serviceaccount.name),
    uid: serviceaccount.uid ?? '',
    extra,
  };
}
