/** The HTTP server: request info, authentication, authorization, then the handler; every failure is a Status. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { SecureContextOptions } from 'node:tls';
import { fastify, type FastifyError, type FastifyInstance, type FastifyReply, type FastifyRequest } from 'fastify';
import { isForbidden, newBadRequest, newStatusError, newUnauthorized } from '@naru/api';
import {
  refusePlainHttp,
  renewServer,
  TurnBarrier,
  withoutSchemas,
  type Clock,
  type DynamicTls,
  type Logger,
} from '@naru/component';
import { attemptedAuthentication, type AuditedRequest, type AuditEntry, type Auditor } from '../audit/auditor.ts';
import type { Authenticator, UserInfo } from '../authentication/authenticator.ts';
import { decide, type AuthorizationAttributes, type Authorizer, type Verdict } from '../authorization/authorizer.ts';
import { newForbiddenRequest } from '../authorization/forbidden.ts';
import type { ApiRequest, ApiResponse } from './api-request.ts';
import { writeApiResponse, writeError } from './api-responder.ts';
import { impersonatedUser } from './filters/impersonation.ts';
import { handleClientError } from './client-errors.ts';
import { isTooDeep } from './negotiation/json-depth.ts';
import { streamSubresources } from './proxy/kubelet-proxy.ts';
import type { ServerMetrics } from './metrics.ts';
import { Negotiator, type MediaType } from './negotiation/negotiation.ts';
import { jsonBytesOf, readRequestBody } from './negotiation/request-body.ts';
import { YamlWorkerPool } from './negotiation/yaml-worker-pool.ts';
import { acceptUpgrades, isStreamUpgrade, isUpgrade } from './proxy/upgrade-tunnels.ts';
import { beginDeadline } from './filters/request-deadline.ts';
import { requestInfoOf, splitUrl, type RequestInfo } from '../request/request-info.ts';
import { TooManyRequests, writeTooManyRequests, type RequestLimiter } from '../flowcontrol/request-limiter.ts';

/** The largest body, as upstream has it. */
const BODY_BYTES_MAX = 3 * 1024 * 1024;
/** The request line and headers, as Go's server has it. */
const HEADER_BYTES_MAX = 1024 * 1024;
/** How long a client may take for its headers. */
const HEADERS_TIMEOUT_MS = 32_000;
/** All who have a part in a request hear of its end; more than these would be a leak. */
const LISTENERS_MAX = 20;
/** How long an idle connection is kept. */
const KEEP_ALIVE_TIMEOUT_MS = 90_000;

export interface TlsOptions {
  /** What the server shows. */
  readonly certificate: DynamicTls;
  /** Of client certificates; none are asked for without. */
  readonly clientCa?: DynamicTls | undefined;
  /** Of front proxies' certificates. */
  readonly requestHeaderCa?: DynamicTls | undefined;
}

interface HttpServerOptions {
  readonly tls: TlsOptions | undefined;
  readonly authenticator: Authenticator;
  readonly authorizer: Authorizer;
  readonly logger: Logger;
  readonly clock: Clock;
  readonly metrics: ServerMetrics;
  readonly auditor?: Auditor | undefined;
  readonly limiter: RequestLimiter;
  /** `--request-timeout`. */
  readonly requestTimeoutMs: number;
  /** The server takes no new connections, and those that there are end with their next answer. */
  readonly isClosing: () => boolean;
  /** The server is about to go: what has not begun is refused. */
  readonly isDraining: () => boolean;
  /** Resolves when the API can be served: before that not even authorization has what it decides from. */
  readonly whenReady: () => Promise<void> | undefined;
  /** Who answers instead of this server, by path; undefined: nobody does. */
  readonly delegate?: RequestDelegate | undefined;
  /** Answers requests to `/api…` and `/apis…`. */
  readonly handleApi: (request: ApiRequest) => Promise<ApiResponse>;
  /** Answers all other paths; false: there is no such path. */
  readonly handlePath: (
    info: RequestInfo,
    query: URLSearchParams,
    raw: IncomingMessage,
    response: ServerResponse,
  ) => Promise<boolean>;
}

/** Another server that some requests are passed on to. */
interface RequestDelegate {
  serves(path: string): boolean;
  forward(
    path: string,
    request: {
      readonly raw: IncomingMessage;
      readonly response: ServerResponse;
      readonly user: UserInfo;
    },
  ): Promise<void>;
}

function isApiPath(path: string): boolean {
  return /^\/apis?(\/|$)/u.test(path);
}

/** What the filters found out about a request, by its raw request. */
interface Passed {
  readonly info: RequestInfo;
  readonly query: URLSearchParams;
  readonly user: UserInfo;
  readonly release: () => void;
  readonly audit: AuditEntry | undefined;
}

/** Subresources that lead to what runs in the cluster. */
const connects: ReadonlySet<string> = new Set(['log', 'attach', 'exec', 'portforward', 'proxy']);

/** Requests without an end of their own: they count as long-running and have no place in the limits. */
function isLongRunning(info: RequestInfo): boolean {
  return info.verb === 'watch' || connects.has(info.subresource);
}

/** WebSockets begin with GET, but to read pods is not to run programs in them: as upstream since 1.35. */
function isStreamByGet(info: RequestInfo): boolean {
  const { verb, group, resource, subresource } = info;
  return (
    verb === 'get' && group === '' && resource === 'pods' && streamSubresources.some((each) => each === subresource)
  );
}

export function createHttpServer(options: HttpServerOptions): FastifyInstance {
  const { tls, logger } = options;
  const shouldUpgradeCallback = (raw: IncomingMessage): boolean =>
    isStreamUpgrade(raw) || (isUpgrade(raw) && options.delegate?.serves(splitUrl(raw.url ?? '').path) === true);
  const app = fastify({
    logger: false,
    bodyLimit: BODY_BYTES_MAX,
    clientErrorHandler: handleClientError,
    keepAliveTimeout: KEEP_ALIVE_TIMEOUT_MS,
    forceCloseConnections: 'idle',
    exposeHeadRoutes: false,
    return503OnClosing: false,
    schemaController: withoutSchemas,
    frameworkErrors: (error: unknown, request: FastifyRequest, reply: FastifyReply) =>
      refuse(error, request.raw, reply),
    ...(tls === undefined
      ? { http: { shouldUpgradeCallback, maxHeaderSize: HEADER_BYTES_MAX } }
      : {
          https: {
            ...secureContext(tls),
            ...clientCertificates(tls),
            shouldUpgradeCallback,
            maxHeaderSize: HEADER_BYTES_MAX,
          },
        }),
  } as Parameters<typeof fastify>[0]) as unknown as FastifyInstance;
  const yamlPool = new YamlWorkerPool(options.clock);
  app.addHook('onClose', async () => await yamlPool[Symbol.asyncDispose]());
  const filters = new RequestFilters(options, yamlPool);
  const refuse = (error: unknown, raw: IncomingMessage, reply: FastifyReply): void => {
    void reply.hijack();
    if (error instanceof TooManyRequests) {
      writeTooManyRequests(reply.raw, error);
      return;
    }
    const { path } = splitUrl(raw.url ?? '');
    if (isForbidden(error)) reply.raw.setHeader('x-content-type-options', 'nosniff');
    writeError(reply.raw, refusalOf(error), { logger, path });
  };
  app.server.headersTimeout = HEADERS_TIMEOUT_MS;
  // A request that is slow to arrive is ended by its deadline; what passes through to others has none.
  app.server.requestTimeout = 0;
  // More than a number would be left out silently; their bytes are limited.
  app.server.maxHeadersCount = 0;
  app.removeAllContentTypeParsers();
  app.addContentTypeParser('*', { parseAs: 'buffer' }, (_request, body, done) => done(null, body));
  app.addHook('onRequest', async (request, reply) => await filters.pass(request, reply));
  app.setErrorHandler((error, request, reply) => refuse(error, request.raw, reply));
  app.setNotFoundHandler((request, reply) => notFound(request, reply));
  for (const method of ['DELETE', 'GET', 'HEAD', 'OPTIONS', 'PATCH', 'POST', 'PUT'] as const)
    app.route({ method, url: '*', handler: async (request, reply) => await filters.handle(request, reply) });
  acceptUpgrades(app);
  if (tls !== undefined) {
    refusePlainHttp(app.server);
    renewServer(app.server, [tls.certificate, ...clientCasOf(tls)], () => secureContext(tls));
  }
  return app;
}

function clientCasOf({ clientCa, requestHeaderCa }: TlsOptions): DynamicTls[] {
  return [clientCa, requestHeaderCa].filter((each) => each !== undefined);
}

function secureContext(tls: TlsOptions): SecureContextOptions {
  const { cert, key } = tls.certificate.current;
  const ca = new Set(clientCasOf(tls).map(({ current }) => current.ca ?? ''));
  return { cert, key, minVersion: 'TLSv1.2', ...(ca.size === 0 ? {} : { ca: [...ca] }) };
}

function clientCertificates(tls: TlsOptions): object {
  const requestsCert = clientCasOf(tls).length > 0;
  // Whoever has no certificate, or none that this CA signed, is the authenticators' affair: 401, not a broken handshake.
  return { ...(requestsCert ? { requestCert: true, rejectUnauthorized: false } : {}), ALPNProtocols: ['http/1.1'] };
}

function notFound(_request: FastifyRequest, reply: FastifyReply): void {
  void reply.hijack();
  writeNotFound(reply.raw);
}

/** Headers of an answer that is text, which browsers are to take for nothing else. */
export const plainText = { 'content-type': 'text/plain; charset=utf-8', 'x-content-type-options': 'nosniff' };

/** Upstream's answer where nothing is served at all. */
export function writeNotFound(response: ServerResponse): void {
  response.writeHead(404, plainText);
  response.end('404 page not found\n');
}

/** fastify's refusals in upstream's words. */
function refusalOf(error: unknown): unknown {
  switch ((error as FastifyError).code) {
    case 'FST_ERR_CTP_BODY_TOO_LARGE':
      return newStatusError('RequestEntityTooLarge', `Request entity too large: limit is ${BODY_BYTES_MAX}`);
    case 'FST_ERR_CTP_INVALID_CONTENT_LENGTH':
    case 'FST_ERR_CTP_EMPTY_JSON_BODY':
    case 'FST_ERR_BAD_URL':
    case 'FST_ERR_CTP_INVALID_MEDIA_TYPE':
      return newBadRequest((error as Error).message);
    // The client is gone: nobody reads this, and nothing has failed.
    case 'ECONNRESET':
      return newBadRequest('unexpected EOF');
    default:
      return error;
  }
}

/** Another server may take it at once. */
function newShuttingDown(): Error {
  return newStatusError('ServiceUnavailable', 'apiserver is shutting down', { retryAfterSeconds: 1 });
}

class RequestFilters {
  readonly #options: HttpServerOptions;
  readonly #yamlPool: YamlWorkerPool;
  readonly #negotiator = new Negotiator();
  readonly #barrier = new TurnBarrier();
  readonly #passed = new WeakMap<IncomingMessage, Passed>();

  constructor(options: HttpServerOptions, yamlPool: YamlWorkerPool) {
    this.#yamlPool = yamlPool;
    this.#options = options;
  }

  /** Runs before the body is read; the order is upstream's (k8s.io/apiserver/pkg/server, DefaultBuildHandlerChain). */
  async pass(request: FastifyRequest, reply: FastifyReply): Promise<void> {
    const { authorizer, metrics, clock, auditor, limiter, isClosing, isDraining, delegate } = this.#options;
    const { raw } = request;
    const response = reply.raw;
    response.setMaxListeners(LISTENERS_MAX);
    response.setHeader('cache-control', 'no-cache, private');
    if (isClosing()) response.shouldKeepAlive = false;
    const { path, query } = splitUrl(raw.url ?? '/');
    let info: RequestInfo;
    try {
      info = requestInfoOf(raw.method ?? 'GET', path, query);
    } catch {
      throw newBadRequest(`invalid URL escape in ${JSON.stringify(path)}`);
    }
    const longRunning = isLongRunning(info);
    const audited = { info, raw, response, longRunning };
    if (!longRunning) this.#beginDeadline(audited, query);
    if (isDraining() && isApiPath(info.path)) throw newShuttingDown();
    const begun = clock.monotonic();
    const dryRun = query.has('dryRun');
    if (longRunning) metrics.longRunningStarted(info);
    response.once('close', () => {
      const seconds = (clock.monotonic() - begun) / 1000;
      metrics.finished(info, { code: response.statusCode, seconds, dryRun, longRunning });
    });
    const caller = await this.#authenticate(audited);
    const audit = auditor?.begin(audited, caller);
    if (info.isResourceRequest && !longRunning) await this.#barrier.wait();
    if (isApiPath(info.path)) await this.#options.whenReady();
    const impersonation = impersonatedUser(raw, caller, authorizer);
    const impersonated = impersonation === undefined ? undefined : await impersonation;
    if (impersonated !== undefined) audit?.setImpersonatedUser(impersonated);
    const user = impersonated ?? caller;
    const release = await limiter.acquire({ info, user, query, response, longRunning });
    if (response.closed) release();
    else response.once('close', release);
    const attributes: AuthorizationAttributes = { user, ...info };
    const verdict = decide(authorizer, attributes);
    this.#enforce(verdict instanceof Promise ? await verdict : verdict, attributes, audit);
    if (isStreamByGet(info)) {
      const creating = { ...attributes, verb: 'create' };
      this.#enforce(await decide(authorizer, creating), creating, audit);
    }
    this.#passed.set(raw, { info, query, user, release, audit });
    // What others answer is not read here: its body may be of any size.
    if (info.subresource === 'proxy' || delegate?.serves(info.path) === true) await this.handle(request, reply);
  }

  /** @throws StatusError BadRequest for a timeout that is none. */
  #beginDeadline(request: AuditedRequest, query: URLSearchParams): void {
    try {
      beginDeadline(request.response, { path: request.info.path, query }, this.#options);
    } catch (error) {
      this.#options.auditor?.logRejected(request, (error as Error).message);
      throw error;
    }
  }

  /** @throws StatusError Unauthorized. */
  async #authenticate(request: AuditedRequest): Promise<UserInfo> {
    const { authenticator, auditor } = this.#options;
    try {
      const caller = await authenticator.authenticate(request.raw);
      if (caller === undefined) throw newUnauthorized();
      return caller;
    } catch (error) {
      auditor?.logRejected(request, attemptedAuthentication(request.raw));
      throw error;
    }
  }

  /** Authorizes what a request turns out to be. */
  async #authorize(attributes: AuthorizationAttributes): Promise<void> {
    this.#enforce(await decide(this.#options.authorizer, attributes), attributes);
  }

  #enforce({ decision, reason }: Verdict, attributes: AuthorizationAttributes, audit?: AuditEntry): void {
    audit?.annotate('authorization.k8s.io/decision', decision === 'allow' ? 'allow' : 'forbid');
    audit?.annotate('authorization.k8s.io/reason', reason);
    if (decision !== 'allow') throw newForbiddenRequest(attributes, reason);
  }

  async handle(request: FastifyRequest, reply: FastifyReply): Promise<void> {
    const { raw } = request;
    const passed = this.#passed.get(raw);
    if (passed === undefined) throw newUnauthorized();
    const { info, query, user, audit, release } = passed;
    const { handleApi, handlePath, delegate, logger, clock } = this.#options;
    const response = reply.raw;
    void reply.hijack();
    let encoding: MediaType['encoding'] = 'json';
    try {
      if (request.body instanceof Buffer && isTooDeep(request.body)) throw newBadRequest('exceeded max depth');
      if (delegate?.serves(info.path) === true) {
        // What the other server does is none of this one's work.
        if (info.verb === 'watch') release();
        await delegate.forward(info.path, { raw, response, user });
      } else if (isApiPath(info.path)) {
        // Discovery has forms of its own, and falls back to JSON.
        const mediaType = info.isResourceRequest
          ? this.#negotiator.choose(raw.headers.accept)
          : this.#negotiator.chooseOrJson(raw.headers.accept);
        encoding = mediaType.encoding;
        const isObjectRequest = info.isResourceRequest && !connects.has(info.subresource);
        const body =
          isObjectRequest && request.body instanceof Buffer
            ? await readRequestBody(request.body, raw.headers['content-type'], { pool: this.#yamlPool, response })
            : undefined;
        if (isObjectRequest) audit?.recordBodies(body === undefined ? undefined : jsonBytesOf(body));
        const authorize = async (verb: string): Promise<void> => await this.#authorize({ user, ...info, verb });
        const nowMs = clock.now();
        const api = {
          info,
          query,
          user,
          raw,
          response,
          body,
          mediaType,
          nowMs,
          authorize,
          audit,
          warnings: new Set<string>(),
        };
        writeApiResponse(api, await handleApi(api));
        // A watch takes its place only until it has begun.
        if (info.verb === 'watch') release();
      } else if (!(await handlePath(info, query, raw, response))) writeNotFound(response);
    } catch (error) {
      writeError(response, error, { logger, encoding, path: info.path });
    }
  }
}
