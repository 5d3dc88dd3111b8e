/** Verifies the tokens of one OIDC issuer. Its signing keys come from its discovery document (OpenID Connect Discovery 1.0). */
import { createPublicKey, type JsonWebKey, type KeyObject } from 'node:crypto';
import { checkJwtKeySize, isJwtSignedBy, responseText, timeoutSignal } from '@naru/component';
import { interceptors, request, type Dispatcher } from 'undici';

const TIMEOUT_MS = 30_000;
const RESPONSE_BYTES_MAX = 1024 * 1024;
/** As in Go's HTTP client. */
const REDIRECTS_MAX = 10;

interface IssuerKey {
  readonly kid: string | undefined;
  readonly alg: string | undefined;
  readonly key: KeyObject;
}

/** Gets a document, and follows redirects. @throws Error unless the final status is 200 */
export async function fetchText(url: string, agent: Dispatcher, bearerToken = ''): Promise<string> {
  const { statusCode, body } = await request(url, {
    dispatcher: agent.compose(interceptors.redirect({ maxRedirections: REDIRECTS_MAX })),
    headers: bearerToken === '' ? {} : { authorization: `Bearer ${bearerToken}` },
    signal: timeoutSignal(TIMEOUT_MS),
  });
  const text = await responseText(body, RESPONSE_BYTES_MAX, `the response from ${url} is too large`);
  if (statusCode !== 200) throw new Error(`${url} returned status ${statusCode}`);
  return text;
}

export class OidcIssuer {
  readonly #url: string;
  readonly #discoveryUrl: string;
  readonly #agent: Dispatcher;
  #jwksUri: string | undefined;
  #keys: readonly IssuerKey[] = [];
  #fetching: Promise<void> | undefined;

  constructor(url: string, agent: Dispatcher, discoveryUrl?: string) {
    this.#url = url;
    this.#discoveryUrl = discoveryUrl ?? `${url.replace(/\/$/u, '')}/.well-known/openid-configuration`;
    this.#agent = agent;
  }

  /**
   * A token that no known key verifies causes a fetch, as upstream, because the issuer may have rotated its keys. Concurrent calls
   * share one fetch. @throws Error if the keys cannot be fetched, or the token's key is too short
   */
  async hasSigned(token: string, { alg, kid }: { readonly alg: string; readonly kid: unknown }): Promise<boolean> {
    const candidates = (): KeyObject[] =>
      this.#keys
        .filter((each) => kid === undefined || each.kid === undefined || each.kid === kid)
        .filter((each) => each.alg === undefined || each.alg === alg)
        .map((each) => each.key);
    if (await isJwtSignedBy(token, candidates(), alg)) return true;
    await (this.#fetching ??= this.#fetchKeys().finally(() => (this.#fetching = undefined)));
    if (await isJwtSignedBy(token, candidates(), alg)) return true;
    for (const key of candidates()) checkJwtKeySize(key);
    return false;
  }

  async #fetchKeys(): Promise<void> {
    const jwksUri = this.#jwksUri ?? (await this.#discover());
    // After a failure, the discovery document is read again, in case the keys have moved.
    this.#jwksUri = undefined;
    const { keys = [] } = JSON.parse(await fetchText(jwksUri, this.#agent)) as { keys?: readonly JsonWebKey[] };
    this.#jwksUri = jwksUri;
    this.#keys = keys.flatMap((jwk) => {
      const { kid, alg, use } = jwk as { kid?: string; alg?: string; use?: string };
      if (use !== undefined && use !== 'sig') return [];
      try {
        return [{ kid, alg, key: createPublicKey({ key: jwk, format: 'jwk' }) }];
      } catch {
        // Skip key types that Node cannot import. No supported algorithm uses them.
        return [];
      }
    });
  }

  async #discover(): Promise<string> {
    const document = JSON.parse(await fetchText(this.#discoveryUrl, this.#agent)) as {
      issuer?: string;
      jwks_uri?: string;
    };
    if (document.issuer !== this.#url)
      throw new Error(`oidc: issuer did not match the issuer returned by provider, expected "${this.#url}"`);
    return document.jwks_uri ?? '';
  }
}
