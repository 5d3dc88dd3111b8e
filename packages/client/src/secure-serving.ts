import type { IncomingMessage } from 'node:http';
import { newInternalError, newStatusError, newUnauthorized, type StatusError } from '@naru/api';
import {
  HealthServer,
  type DynamicTls,
  type Environment,
  type HealthServerOptions,
  type HostPort,
} from '@naru/component';
import { ClientTrustStore, type ClientTrustOptions } from './client-trust.ts';
import { DelegatingAuthenticator, type Caller } from './delegating-authenticator.ts';
import { DelegatingAuthorizer } from './delegating-authorizer.ts';
import { RestClient, type RestClientOptions } from './rest-client.ts';
import { SharedInformerFactory } from './shared-informer-factory.ts';

/** How long the results of TokenReviews and SubjectAccessReviews are cached, as upstream. */
const REVIEW_TTL_MS = 10_000;

export interface SecureServingOptions extends HostPort, ClientTrustOptions {
  /** The serving certificate. */
  readonly tls: DynamicTls;
  /** API access for TokenReviews and the published client CAs. Without it, bearer tokens are ignored. */
  readonly authentication?: RestClientOptions | undefined;
  /** API access for SubjectAccessReviews. Without it, only `system:masters` may read paths other than `alwaysAllowPaths`. */
  readonly authorization?: RestClientOptions | undefined;
  /** A final `*` matches any suffix. */
  readonly alwaysAllowPaths: readonly string[];
}

/**
 * Serves health checks and metrics over HTTPS, and delegates authentication and authorization to the API server. It starts, and
 * answers anonymous health checks, while the API server is down.
 */
export async function serveSecurely(
  options: SecureServingOptions & Pick<HealthServerOptions, 'registry' | 'readyChecks'>,
  { clock, random, logger }: Pick<Environment, 'clock' | 'random' | 'logger'>,
): Promise<AsyncDisposable & { readonly port: number }> {
  await using stack = new AsyncDisposableStack();
  const stop = new AbortController();
  const connect = (access: RestClientOptions | undefined): RestClient | undefined =>
    access && stack.use(new RestClient({ ...access, clock }));
  const [tokenClient, accessClient] = [connect(options.authentication), connect(options.authorization)];
  const store = new ClientTrustStore(options);
  if (tokenClient !== undefined) {
    const informers = stack.use(new SharedInformerFactory({ client: tokenClient, clock, random, logger }));
    store.follow(informers, logger);
    informers.start(stop.signal);
  }
  stack.defer(() => stop.abort(new Error('the server is disposed')));
  for (const each of [options.tls, options.clientCA, options.frontProxyCA])
    void each?.follow({ clock, logger }, stop.signal);

  const authenticator = new DelegatingAuthenticator({
    clock,
    client: tokenClient,
    trust: () => store.current,
    tokenTtlMs: REVIEW_TTL_MS,
    allowsAnonymous: true,
  });
  const authorizer =
    accessClient &&
    new DelegatingAuthorizer({ client: accessClient, clock, allowedTtlMs: REVIEW_TTL_MS, deniedTtlMs: REVIEW_TTL_MS });
  const allows = async (caller: Caller, verb: string, path: string): Promise<boolean> =>
    caller.groups.includes('system:masters') ||
    options.alwaysAllowPaths.some((pattern) => matchesPath(pattern, path)) ||
    (await authorizer?.allows(caller, { nonResourceAttributes: { verb, path } })) === true;
  const refusalOf = async (request: IncomingMessage): Promise<StatusError | undefined> => {
    const caller = await authenticator.authenticate(request).catch((error: unknown) => {
      logger.warn({ err: error }, 'failed to authenticate request');
      return undefined;
    });
    if (caller === undefined) return newUnauthorized();
    const [verb, [path = '']] = [(request.method ?? '').toLowerCase(), (request.url ?? '').split('?', 1)];
    try {
      if (await allows(caller, verb, path)) return undefined;
      return newStatusError('Forbidden', `forbidden: User "${caller.name}" cannot ${verb} path "${path}"`, {});
    } catch (error) {
      logger.warn({ err: error, user: caller.name }, 'failed to authorize request');
      return newInternalError('failed to authorize the request');
    }
  };
  const server = new HealthServer({
    ...options,
    logger,
    tls: { certificate: options.tls, clientCA: store.bundle },
    async refuse(request) {
      const refusal = await refusalOf(request);
      return refusal && { status: refusal.code, type: 'application/json', body: `${JSON.stringify(refusal.status)}\n` };
    },
  });
  const port = await stack.use(server).start();
  return Object.assign(stack.move(), { port });
}

/** As upstream, the leading slash of a pattern is optional. */
function matchesPath(pattern: string, path: string): boolean {
  const absolute = pattern.startsWith('/') ? pattern : `/${pattern}`;
  return absolute.endsWith('*') ? path.startsWith(absolute.slice(0, -1)) : path === absolute;
}
