import { createHash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { apiVersionOf, tokenReviews, type TokenReview } from '@naru/api';
import type { Client } from '@naru/client';
import { ClientCertificates, ExpiringCache, type CertificateAuthority, type Clock } from '@naru/component';
import type { Caller } from './kubelet-authorizer.ts';

interface KubeletAuthenticatorOptions {
  readonly clock: Clock;
  /** Verifies client certificates. Without it, none are accepted. */
  readonly authority?: CertificateAuthority | undefined;
  /** Authenticates bearer tokens with TokenReview. Without it, none are accepted. */
  readonly client?: Pick<Client, 'create'> | undefined;
}

/** How long a TokenReview result is cached: upstream's --authentication-token-webhook-cache-ttl. */
const ANSWER_TTL_MS = 120_000;
const ANSWERS_MAX = 1024;
const REVIEW_TIMEOUT_MS = 10_000;

/** Authenticates kubelet API requests by client certificate or bearer token. */
export class KubeletAuthenticator {
  readonly #client: KubeletAuthenticatorOptions['client'];
  readonly #authority: CertificateAuthority | undefined;
  readonly #certificates: ClientCertificates;
  readonly #answers: ExpiringCache<Caller | undefined>;

  constructor({ clock, client, authority }: KubeletAuthenticatorOptions) {
    this.#client = client;
    this.#authority = authority;
    this.#certificates = new ClientCertificates(clock);
    this.#answers = new ExpiringCache(clock, ANSWERS_MAX);
  }

  /** Resolves with undefined if the request is unauthenticated. @throws Error if the TokenReview request fails */
  async authenticate({ socket, headers }: IncomingMessage): Promise<Caller | undefined> {
    const certified = this.#certificates.of(socket);
    // TLS verified the certificate only at the handshake, and the CA may have changed since.
    if (
      certified !== undefined &&
      certified.commonName !== '' &&
      this.#authority?.signed(certified.certificate) === true
    )
      return { name: certified.commonName, groups: certified.organizations };
    const token = /^bearer +(\S+) *$/iu.exec(headers.authorization ?? '')?.[1];
    if (token === undefined || this.#client === undefined) return undefined;
    // The cache key is a hash, so that tokens are not kept in memory.
    const key = createHash('sha256').update(token).digest('base64');
    return await this.#answers.get(
      key,
      async () => await this.#review(token),
      () => ANSWER_TTL_MS,
    );
  }

  async #review(token: string): Promise<Caller | undefined> {
    const review: TokenReview = {
      apiVersion: apiVersionOf(tokenReviews),
      kind: tokenReviews.kind,
      metadata: {},
      spec: { token },
    };
    const signal = AbortSignal.timeout(REVIEW_TIMEOUT_MS);
    const { status } = (await this.#client?.create(tokenReviews, review, { signal })) ?? {};
    if (status?.authenticated !== true) return undefined;
    const { username = '', groups = [], uid, extra } = status.user ?? {};
    return {
      name: username,
      groups,
      ...(uid === undefined ? {} : { uid }),
      ...(extra === undefined ? {} : { extra }),
    };
  }
}
