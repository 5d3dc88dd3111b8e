/** Authenticates OIDC ID tokens. */
import { createHash } from 'node:crypto';
import { BoundedMap, getOrInsert, isJsonObject } from '@naru/api';
import { decodeJwt, ExpiringCache, trustedAuthorities, type Claims, type Clock, type Logger } from '@naru/component';
import { lenientAgent } from '@naru/component/lenient-agent';
import type { Agent } from 'undici';
import type { UserInfo } from './authenticator.ts';
import { ClaimError, type MapClaims } from './claim-mapping.ts';
import { fetchText, OidcIssuer } from './oidc-issuer.ts';

export interface OidcOptions {
  readonly issuerUrl: string;
  /** URL of the discovery document. Default: the issuer's well-known path. */
  readonly discoveryUrl?: string | undefined;
  /** A token's `aud` claim must contain one of these audiences. */
  readonly audiences: readonly string[];
  readonly mapClaims: MapClaims;
  /** The claim with the groups, which a token may have as a distributed claim. */
  readonly groupsClaim?: string | undefined;
  readonly signingAlgs: readonly string[];
  /** CA bundle in PEM that verifies the issuer. Default: the system's trusted CAs. */
  readonly ca: string | undefined;
  /** Causes a warning, because egress selectors are not supported. */
  readonly egressSelectorType?: unknown;
}

/** Valid values of `--oidc-signing-algs`. */
export const oidcAlgorithms: readonly string[] = [
  'RS256',
  'RS384',
  'RS512',
  'PS256',
  'PS384',
  'PS512',
  'ES256',
  'ES384',
  'ES512',
];

/** How long a successful authentication is cached, as upstream. */
const CACHE_TTL_MS = 10_000;
const TOKENS_MAX = 4096;
/** How far `nbf` may be ahead of this server's clock, as upstream. */
const CLOCK_SKEW_SECONDS = 60;
/** The number of issuers of distributed claims whose keys are kept. */
const CLAIM_ISSUERS_MAX = 16;

export class OidcAuthenticator {
  readonly #options: OidcOptions;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #agent: Agent;
  readonly #cache: ExpiringCache<UserInfo | undefined>;
  readonly #issuer: OidcIssuer;
  readonly #claimIssuers = new BoundedMap<string, OidcIssuer>(CLAIM_ISSUERS_MAX);

  constructor(options: OidcOptions, { clock, logger }: { readonly clock: Clock; readonly logger: Logger }) {
    this.#options = options;
    this.#clock = clock;
    this.#logger = logger;
    this.#agent = lenientAgent(trustedAuthorities(options.ca));
    this.#cache = new ExpiringCache(clock, TOKENS_MAX);
    this.#issuer = new OidcIssuer(options.issuerUrl, this.#agent, options.discoveryUrl);
  }

  /** Returns the token's user, or undefined if the token is invalid or from another issuer. */
  async authenticateToken(token: string): Promise<UserInfo | undefined> {
    const claims = decodeJwt(token)?.claims;
    if (claims?.['iss'] !== this.#options.issuerUrl) return undefined;
    const key = createHash('sha256').update(token).digest('base64');
    const nowMs = this.#clock.now();
    const userOf = async (): Promise<UserInfo | undefined> =>
      (await this.#isValid(token, this.#issuer)) ? this.#options.mapClaims(await this.#withGroups(claims)) : undefined;
    try {
      return await this.#cache.get(key, userOf, (user) =>
        user === undefined ? 0 : Math.min(CACHE_TTL_MS, Number(claims['exp']) * 1000 - nowMs),
      );
    } catch (error) {
      if (error instanceof ClaimError)
        this.#logger.info({ why: error.message }, 'rejected an OIDC token because of its claims');
      else this.#logger.warn({ err: error }, 'failed to fetch or use the signing keys or claims of the OIDC issuer');
      return undefined;
    }
  }

  /** Checks a token's audience, validity period and signature. */
  async #isValid(token: string, issuer: OidcIssuer): Promise<boolean> {
    const { audiences, signingAlgs } = this.#options;
    const { header: { alg, kid } = {}, claims: { aud, exp, nbf } = {} } = decodeJwt(token) ?? {};
    if (typeof alg !== 'string' || !oidcAlgorithms.includes(alg) || !signingAlgs.includes(alg)) return false;
    if (![aud].flat().some((each) => typeof each === 'string' && audiences.includes(each))) return false;
    const now = this.#clock.now() / 1000;
    // Upstream also takes times that are numbers in strings.
    const isCurrent = now < Number(exp) && Number(nbf ?? 0) <= now + CLOCK_SKEW_SECONDS;
    return isCurrent && (await issuer.hasSigned(token, { alg, kid }));
  }

  /**
   * Resolves the groups if they are a distributed claim (OpenID Connect Core 1.0, 5.6.2). A user is not admitted without them,
   * because a group can also be a reason to deny. @throws ClaimError; Error if the claim cannot be fetched
   */
  async #withGroups(claims: Claims): Promise<Claims> {
    const { groupsClaim: name } = this.#options;
    const { _claim_names: names, _claim_sources: sources } = claims;
    if (name === undefined || claims[name] !== undefined || names === undefined) return claims;
    if (!isJsonObject(names) || !isJsonObject(sources)) throw new ClaimError('oidc: malformed distributed claims');
    const sourceName = names[name];
    if (sourceName === undefined) return claims;
    const source = typeof sourceName === 'string' ? sources[sourceName] : undefined;
    if (!isJsonObject(source)) throw new ClaimError(`oidc: the source of the claim ${name} is missing`);
    const { endpoint = '', access_token: accessToken } = source as { endpoint?: string; access_token?: string };
    // Like upstream, this ignores an aggregated claim, which has no endpoint.
    if (endpoint === '') return claims;
    const token = (await fetchText(endpoint, this.#agent, accessToken)).trim();
    const { iss, [name]: groups } = decodeJwt(token)?.claims ?? {};
    if (typeof iss !== 'string' || groups === undefined || !(await this.#isValid(token, this.#claimIssuer(iss))))
      throw new ClaimError(`oidc: ${endpoint} returned no valid token with the claim ${name}`);
    return { ...claims, [name]: groups };
  }

  #claimIssuer(url: string): OidcIssuer {
    if (url === this.#options.issuerUrl) return this.#issuer;
    return getOrInsert(this.#claimIssuers, url, () => new OidcIssuer(url, this.#agent));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#agent.destroy();
  }
}
