import { createHash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { unescape } from 'node:querystring';
import { TLSSocket } from 'node:tls';
import { apiVersionOf, tokenReviews, type TokenReview } from '@naru/api';
import {
  ClientCertificates,
  credentialIdOf,
  ExpiringCache,
  timeoutSignal,
  type CertificateAuthority,
  type Clock,
} from '@naru/component';
import type { Client } from './client.ts';

/** The user behind a request to a component's own server. */
export interface Caller {
  readonly name: string;
  readonly groups: readonly string[];
  readonly uid?: string;
  readonly extra?: Readonly<Record<string, readonly string[]>>;
}

/** A proxy that authenticates users itself, and names them in request headers. Header names are in lower case. */
export interface FrontProxy {
  readonly authority: CertificateAuthority;
  /** The common names that the proxy's client certificate may have; empty allows any. */
  readonly allowedNames: readonly string[];
  readonly usernameHeaders: readonly string[];
  readonly groupHeaders: readonly string[];
  readonly extraHeaderPrefixes: readonly string[];
}

/** The CAs whose client certificates are accepted. */
export interface ClientTrust {
  readonly authority?: CertificateAuthority | undefined;
  readonly frontProxy?: FrontProxy | undefined;
}

interface DelegatingAuthenticatorOptions {
  readonly clock: Clock;
  /** Called for each request. Default: no client certificate is accepted. */
  readonly trust?: () => ClientTrust;
  /** Authenticates bearer tokens with TokenReview. Without it, none are accepted. */
  readonly client?: Pick<Client, 'create'> | undefined;
  /** How long a TokenReview result is cached. */
  readonly tokenTtlMs: number;
  /** Whether a request without credentials is `system:anonymous` instead of unauthenticated. Default: false. */
  readonly allowsAnonymous?: boolean;
}

const ANSWERS_MAX = 1024;
const REVIEW_TIMEOUT_MS = 10_000;
const AUTHENTICATED = 'system:authenticated';
const anonymous: Caller = { name: 'system:anonymous', groups: ['system:unauthenticated'] };

/** Authenticates requests by a front proxy's headers, a client certificate, or a bearer token that the API server verifies. */
export class DelegatingAuthenticator {
  readonly #options: DelegatingAuthenticatorOptions;
  readonly #certificates: ClientCertificates;
  readonly #answers: ExpiringCache<Caller | undefined>;

  constructor(options: DelegatingAuthenticatorOptions) {
    this.#options = options;
    this.#certificates = new ClientCertificates(options.clock);
    this.#answers = new ExpiringCache(options.clock, ANSWERS_MAX);
  }

  /**
   * Resolves with undefined if the request is unauthenticated. Invalid credentials never count as anonymous.
   * @throws Error if the TokenReview request fails
   */
  async authenticate(request: IncomingMessage): Promise<Caller | undefined> {
    const { client, trust, tokenTtlMs, allowsAnonymous = false } = this.#options;
    const { socket, headers } = request;
    const trusted = trust?.() ?? {};
    const certified = this.#byCertificate(request, trusted);
    if (certified !== undefined) return { ...certified, groups: [...new Set([...certified.groups, AUTHENTICATED])] };
    const token = /^bearer +(\S+) *$/iu.exec(headers.authorization ?? '')?.[1];
    if (token !== undefined && client !== undefined) {
      // The cache key is a hash, so that tokens are not kept in memory.
      const key = createHash('sha256').update(token).digest('base64');
      return await this.#answers.get(
        key,
        async () => await review(client, token),
        () => tokenTtlMs,
      );
    }
    const isRejected =
      trusted.authority !== undefined && socket instanceof TLSSocket && socket.getPeerX509Certificate() !== undefined;
    return allowsAnonymous && !isRejected ? anonymous : undefined;
  }

  #byCertificate(request: IncomingMessage, { authority, frontProxy }: ClientTrust): Caller | undefined {
    const presented = this.#certificates.of(request.socket);
    if (presented === undefined) return undefined;
    // The handshake does not tell which CA issued the certificate, and the CAs may have changed since.
    const { certificate, commonName, organizations } = presented;
    const isProxy =
      frontProxy?.authority.signed(certificate) === true &&
      (frontProxy.allowedNames.length === 0 || frontProxy.allowedNames.includes(commonName));
    const proxied = isProxy ? byHeaders(request, frontProxy) : undefined;
    if (proxied !== undefined) return proxied;
    return commonName !== '' && authority?.signed(certificate) === true
      ? { name: commonName, groups: organizations, extra: credentialIdOf(presented) }
      : undefined;
  }
}

function byHeaders({ headersDistinct: headers }: IncomingMessage, proxy: FrontProxy): Caller | undefined {
  const valuesOf = (names: readonly string[]): string[] =>
    names.flatMap((name) => headers[name] ?? []).filter((value) => value !== '');
  const [name] = valuesOf(proxy.usernameHeaders);
  if (name === undefined) return undefined;
  const extra = Object.keys(headers).flatMap((header) => {
    const prefix = proxy.extraHeaderPrefixes.find((each) => header.startsWith(each));
    return prefix === undefined ? [] : [[unescape(header.slice(prefix.length)), valuesOf([header])] as const];
  });
  return { name, groups: valuesOf(proxy.groupHeaders), extra: Object.fromEntries(extra) };
}

async function review(client: Pick<Client, 'create'>, token: string): Promise<Caller | undefined> {
  const request: TokenReview = {
    apiVersion: apiVersionOf(tokenReviews),
    kind: tokenReviews.kind,
    metadata: {},
    spec: { token },
  };
  const { status } = await client.create(tokenReviews, request, { signal: timeoutSignal(REVIEW_TIMEOUT_MS) });
  if (status?.authenticated !== true) return undefined;
  const { username = '', groups = [], uid, extra } = status.user ?? {};
  return { name: username, groups, ...(uid === undefined ? {} : { uid }), ...(extra === undefined ? {} : { extra }) };
}
