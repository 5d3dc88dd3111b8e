import { newUnauthorized } from '@naru/api';
import { ClientCertificates, type CertificateAuthority, type Clock } from '@naru/component';
import type { HttpRequest } from '@naru/component/http2';
import type { Authenticator, TokenUser, UserInfo } from './authenticator.ts';
import { bearerToken, takeWebSocketToken } from './bearer-token.ts';
import { RequestHeaderAuthenticator, type RequestHeaderOptions } from './request-header-authenticator.ts';
import type { ServiceAccountTokens } from './service-account-tokens.ts';
import { TokenFileAuthenticator } from './token-file-authenticator.ts';
import { X509Authenticator } from './x509-authenticator.ts';

export interface AuthenticationOptions {
  readonly clock: Clock;
  /** The CA of client certificates (`--client-ca-file`). Without it, no client certificate is accepted. */
  readonly clientAuthority?: CertificateAuthority | undefined;
  /** Front proxy authentication. Without it, identity headers are ignored. */
  readonly requestHeader?: RequestHeaderOptions;
  /** Whether anonymous requests are allowed, or the paths that allow them. Default: health, version and cluster-info. */
  readonly anonymous?: boolean | readonly string[] | undefined;
  /** Users by token: `parseTokenFile` of `--token-auth-file`. */
  readonly tokens?: ReadonlyMap<string, UserInfo>;
  /** Verifies ServiceAccount tokens. Without it, they are rejected. */
  readonly serviceAccounts?: ServiceAccountTokens;
  /** Further token authenticators, tried in order after static and ServiceAccount tokens. */
  readonly others?: readonly TokenAuthenticator[];
  /** `--api-audiences`. Tokens that name no audience are valid only for these. */
  readonly audiences?: readonly string[];
}

/** Authenticates one kind of bearer token. Returns undefined for a token that it does not accept. */
export interface TokenAuthenticator {
  /** Whether `authenticateToken` checks the audiences itself. */
  readonly checksAudiences?: boolean;
  authenticateToken(
    token: string,
    audiences: readonly string[],
  ): Promise<TokenUser | undefined> | TokenUser | undefined;
}

/** Authenticates requests and bare tokens (TokenReview) by every configured method. */
export interface ClusterAuthenticator extends Authenticator {
  /** Empty `audiences` means the API server's own. */
  authenticateToken(token: string, audiences: readonly string[]): Promise<AuthenticatedToken | undefined>;
}

interface AuthenticatedToken {
  readonly user: UserInfo;
  /** The requested audiences that the token is for. */
  readonly audiences: readonly string[];
}

const anonymous: UserInfo = { name: 'system:anonymous', groups: ['system:unauthenticated'] };
/** Paths that allow anonymous requests by default: health, version, and the cluster-info ConfigMap that joining nodes read. */
const anonymousPaths =
  /^\/(?:(?:healthz|livez|readyz|version)(?:\/.*)?|api\/v1\/namespaces\/kube-public\/configmaps\/cluster-info)$/u;

/**
 * Creates the union of all configured authenticators. Its `authenticate` throws StatusError Unauthorized if none accepts the
 * request, unless the request has no credentials and its path allows anonymous access.
 */
export function createAuthenticator(options: AuthenticationOptions): ClusterAuthenticator {
  return new UnionAuthenticator(options);
}

class UnionAuthenticator implements ClusterAuthenticator {
  readonly #requestHeader: RequestHeaderAuthenticator | undefined;
  readonly #anonymous: AuthenticationOptions['anonymous'];
  readonly #x509: X509Authenticator | undefined;
  readonly #tokenFile: TokenFileAuthenticator | undefined;
  readonly #serviceAccounts: ServiceAccountTokens | undefined;
  readonly #others: readonly TokenAuthenticator[];
  readonly #audiences: readonly string[];

  constructor(options: AuthenticationOptions) {
    const { clientAuthority, requestHeader, tokens, serviceAccounts } = options;
    const certificates = new ClientCertificates(options.clock);
    this.#requestHeader =
      requestHeader === undefined ? undefined : new RequestHeaderAuthenticator(requestHeader, certificates);
    this.#anonymous = options.anonymous;
    this.#x509 = clientAuthority === undefined ? undefined : new X509Authenticator(certificates, clientAuthority);
    this.#tokenFile = tokens === undefined ? undefined : new TokenFileAuthenticator(tokens);
    this.#serviceAccounts = serviceAccounts;
    this.#others = options.others ?? [];
    this.#audiences = options.audiences ?? [];
  }

  async authenticate(request: HttpRequest): Promise<UserInfo> {
    const byProxy = await this.#requestHeader?.authenticate(request);
    if (byProxy !== undefined) return authenticated(byProxy);
    const byCertificate = await this.#x509?.authenticate(request);
    if (byCertificate !== undefined) return authenticated(byCertificate);
    const token = bearerToken(request) ?? takeWebSocketToken(request);
    if (token !== undefined) {
      const found = await this.authenticateToken(token, []);
      if (found === undefined) throw newUnauthorized();
      return found.user;
    }
    // The paths that are public by default still answer, so that health checks pass while a certificate is being replaced.
    if (this.#anonymous !== undefined && this.#x509?.rejects(request) === true) throw newUnauthorized();
    const path = (request.url ?? '').split('?', 1)[0] ?? '';
    if (request.headers.authorization === undefined && this.#mayBeAnonymous(path)) return anonymous;
    throw newUnauthorized();
  }

  #mayBeAnonymous(path: string): boolean {
    const configured = this.#anonymous ?? anonymousPaths.test(path);
    return typeof configured === 'boolean' ? configured : configured.includes(path);
  }

  async authenticateToken(token: string, audiences: readonly string[]): Promise<AuthenticatedToken | undefined> {
    const isForServer = audiences.length === 0 || audiences.some((each) => this.#audiences.includes(each));
    let user: TokenUser | undefined = isForServer ? this.#tokenFile?.authenticateToken(token) : undefined;
    user ??= await this.#serviceAccounts?.authenticate(token, audiences);
    for (const other of this.#others) {
      if (user !== undefined) break;
      if (isForServer || other.checksAudiences === true) user = await other.authenticateToken(token, audiences);
    }
    if (user === undefined) return undefined;
    const { audiences: given = this.#audiences, ...info } = user;
    const wanted = audiences.length === 0 ? this.#audiences : audiences;
    const granted = new Set(given);
    const common = wanted.length === 0 ? given : wanted.filter((each) => granted.has(each));
    return wanted.length > 0 && common.length === 0 ? undefined : { user: authenticated(info), audiences: common };
  }
}

/** Adds the group system:authenticated, unless the authenticator has said that the user is anonymous. */
function authenticated(user: UserInfo): UserInfo {
  const { name, groups } = user;
  const isDecided =
    name === anonymous.name || groups.includes('system:authenticated') || groups.includes('system:unauthenticated');
  return isDecided ? user : { ...user, groups: [...groups, 'system:authenticated'] };
}
