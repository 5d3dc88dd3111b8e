/**
 * The HTTP server and its filter chain: request info, authentication, authorization, then the handler. Errors become a Status.
 */
import type { Socket } from 'node:net';
import type { SecureContextOptions } from 'node:tls';
import {
  fastify,
  type FastifyError,
  type FastifyInstance,
  type FastifyReply,
  type FastifyRequest,
  type FastifyServerOptions,
} from 'fastify';
import { isForbidden, newBadRequest, newInternalError, newStatusError, newUnauthorized } from '@naru/api';
import {
  clientCertificateOptions,
  defaultTlsPolicy,
  handleClientError,
  keepParsingWhilePaused,
  refusePlainHttp,
  renewServer,
  sharePort,
  TurnBarrier,
  withoutSchemas,
  type Clock,
  type DynamicTls,
  type Logger,
  type LongWork,
  type TlsPolicy,
  type Work,
} from '@naru/component';
import { Http2Response, type Http2Server, type HttpRequest, type HttpResponse } from '@naru/component/http2';
import type { AuditedRequest, AuditEntry, Auditor } from '../audit/auditor.ts';
import type { Authenticator, UserInfo } from '../authentication/authenticator.ts';
import { decide, type AuthorizationAttributes, type Authorizer, type Verdict } from '../authorization/authorizer.ts';
import { newForbiddenRequest } from '../authorization/forbidden.ts';
import { timeSlicer } from '../long-work/server-work.ts';
import type { ApiRequest, ApiResponse, PathRequest } from './api-request.ts';
import { writeApiResponse, writeError, writeNotFound } from './api-responder.ts';
import { isWebSocketWatch } from './handlers/watch-socket.ts';
import { impersonatedUser } from './filters/impersonation.ts';
import { HEADER_BYTES_MAX, HEADERS_TIMEOUT_MS, KEEP_ALIVE_TIMEOUT_MS } from './connection-limits.ts';
import { streamSubresources } from './proxy/kubelet-proxy.ts';
import type { ServerMetrics } from './metrics.ts';
import type { RequestSeries } from './request-metrics.ts';
import { Negotiator, type MediaType } from './negotiation/negotiation.ts';
import { unsupportedMediaType } from './negotiation/object-body.ts';
import { isTooDeep, readRequestBody } from './negotiation/request-body.ts';
import { YamlWorkerPool } from './negotiation/yaml-worker-pool.ts';
import { acceptUpgrades, isStreamUpgrade, isUpgrade } from './proxy/upgrade-tunnels.ts';
import { beginDeadline } from './filters/request-deadline.ts';
import { Warnings } from './warnings.ts';
import { originForm, requestInfoOf, splitUrl, type RequestInfo } from '../request/request-info.ts';
import { WaitTimer } from '../request/wait-timer.ts';
import { TooManyRequests, writeTooManyRequests, type RequestLimiter } from '../flowcontrol/request-limiter.ts';

/** Maximum request body size, as upstream. */
const BODY_BYTES_MAX = 3 * 1024 * 1024;
/** Several filters and handlers listen for a response's `close` event. More listeners than this indicate a leak. */
const LISTENERS_MAX = 20;

export interface TlsOptions {
  /** The serving certificate and its key. */
  readonly certificate: DynamicTls;
  /** The CA bundle for client certificates. Certificates are requested only if this or `requestHeaderCa` is set. */
  readonly clientCa?: DynamicTls | undefined;
  /** The CA bundle for front proxy client certificates. */
  readonly requestHeaderCa?: DynamicTls | undefined;
  readonly policy?: TlsPolicy | undefined;
}

interface HttpServerOptions {
  readonly tls: TlsOptions | undefined;
  /** Takes the TLS connections that negotiate HTTP/2. Without it, only HTTP/1.1 is offered. */
  readonly http2?: Http2Server | undefined;
  readonly authenticator: Authenticator;
  readonly authorizer: Authorizer;
  readonly logger: Logger;
  readonly clock: Clock;
  readonly metrics: ServerMetrics;
  readonly auditor?: Auditor | undefined;
  readonly limiter: RequestLimiter;
  /** `--request-timeout`. */
  readonly requestTimeoutMs: number;
  /** Whether the server is not listening. Open connections then close after their next response. */
  readonly isClosing: () => boolean;
  /** Whether the server is draining for shutdown. New API requests are then rejected. */
  readonly isDraining: () => boolean;
  /** Resolves when the API can be served; undefined if it already can. Before that, even authorization lacks its data. */
  readonly whenReady: () => Promise<void> | undefined;
  /** The aggregator, which serves some paths instead of this server. */
  readonly delegate?: RequestDelegate | undefined;
  /** Answers requests to `/api…` and `/apis…`. */
  readonly handleApi: (request: ApiRequest) => Promise<ApiResponse>;
  /** Handles all other paths. Returns false for an unknown path. */
  readonly handlePath: (request: PathRequest) => Promise<boolean>;
}

/** Proxies the requests for some paths to another server. */
interface RequestDelegate {
  serves(path: string): boolean;
  forward(
    path: string,
    request: {
      readonly raw: HttpRequest;
      readonly response: HttpResponse;
      readonly user: UserInfo;
      readonly onUnavailable: () => void;
    },
  ): Promise<void>;
}

function isApiPath(path: string): boolean {
  return /^\/apis?(\/|$)/u.test(path);
}

/** The results of the filter chain for one request. */
interface Passed {
  readonly info: RequestInfo;
  readonly query: URLSearchParams;
  readonly user: UserInfo;
  readonly release: () => void;
  readonly audit: AuditEntry | undefined;
  readonly series: RequestSeries;
  readonly waits: WaitTimer;
}

/** Subresources that connect to a pod, a Service or a node. */
const connects: ReadonlySet<string> = new Set(['log', 'attach', 'exec', 'portforward', 'proxy']);

/** Whether a request is long-running, which exempts it from the request timeout and the max-in-flight limits. */
function isLongRunning(info: RequestInfo): boolean {
  return info.verb === 'watch' || connects.has(info.subresource);
}

const readVerbs: ReadonlySet<string> = new Set(['get', 'list']);
/** Groups of reviews, which are created but never stored. */
const reviewGroups: ReadonlySet<string> = new Set(['authentication.k8s.io', 'authorization.k8s.io']);

/** Whether a resource request may change the store. */
export function isWrite(info: RequestInfo): boolean {
  return !readVerbs.has(info.verb) && !isLongRunning(info) && !reviewGroups.has(info.group);
}

/**
 * Whether a GET opens a pod's exec, attach or port-forward stream. WebSockets start with GET, but read access must not allow
 * running commands, so these requests also require `create`, as upstream since 1.35.
 */
function isStreamByGet(info: RequestInfo): boolean {
  const { verb, group, resource, subresource } = info;
  return (
    verb === 'get' && group === '' && resource === 'pods' && streamSubresources.some((each) => each === subresource)
  );
}

/** Fastify's types admit only Node's own request and response classes, but it uses no member that the HTTP/2 ones lack. */
export interface HttpServer extends FastifyInstance {
  routing(request: HttpRequest, response: HttpResponse): void;
}

export function createHttpServer(options: HttpServerOptions): HttpServer {
  const { tls, http2, logger } = options;
  const shouldUpgradeCallback = (raw: HttpRequest): boolean =>
    isStreamUpgrade(raw) ||
    isWebSocketWatch(raw) ||
    (isUpgrade(raw) && options.delegate?.serves(splitUrl(raw.url ?? '').path) === true);
  const app = fastify({
    logger: false,
    bodyLimit: BODY_BYTES_MAX,
    clientErrorHandler: (error: Error, socket: Socket) => handleClientError(error, socket, options),
    keepAliveTimeout: KEEP_ALIVE_TIMEOUT_MS,
    forceCloseConnections: 'idle',
    exposeHeadRoutes: false,
    return503OnClosing: false,
    rewriteUrl: ({ url = '' }: HttpRequest) => originForm(url),
    schemaController: withoutSchemas,
    frameworkErrors: (error: unknown, request: FastifyRequest, reply: FastifyReply) =>
      refuse(error, request.raw, reply),
    ...(tls === undefined
      ? { http: { shouldUpgradeCallback, maxHeaderSize: HEADER_BYTES_MAX } }
      : {
          https: {
            ...secureContext(tls),
            ALPNProtocols: http2 === undefined ? ['http/1.1'] : ['h2', 'http/1.1'],
            shouldUpgradeCallback,
            maxHeaderSize: HEADER_BYTES_MAX,
          },
        }),
  } as FastifyServerOptions);
  const yamlPool = new YamlWorkerPool(options.clock);
  app.addHook('onClose', async () => await yamlPool[Symbol.asyncDispose]());
  const negotiator = new Negotiator();
  const filters = new RequestFilters(options, yamlPool, negotiator);
  const refuse = (error: unknown, raw: HttpRequest, reply: FastifyReply): void => {
    void reply.hijack();
    if (error instanceof TooManyRequests) {
      writeTooManyRequests(reply.raw, error);
      return;
    }
    const { path } = splitUrl(raw.url ?? '');
    if (isForbidden(error)) reply.raw.setHeader('x-content-type-options', 'nosniff');
    writeError(reply.raw, refusalOf(error), { logger, path, encoding: negotiator.errorEncoding(raw.headers.accept) });
  };
  app.server.headersTimeout = HEADERS_TIMEOUT_MS;
  // The request deadline already covers slow uploads, and long-running proxy requests must have no timeout.
  app.server.requestTimeout = 0;
  // Node would silently drop headers beyond the count limit. Their total size is still limited.
  app.server.maxHeadersCount = 0;
  // Node would send 100 Continue before the request is authorized.
  app.server.on('checkContinue', (raw, response) => app.routing(raw, response));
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
    keepParsingWhilePaused(app.server);
    if (http2 !== undefined) sharePort(app.server, (socket) => http2.accept(socket));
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
  return {
    cert,
    key,
    ...(tls.policy ?? defaultTlsPolicy),
    ...(ca.size === 0 ? {} : { ca: [...ca], ...clientCertificateOptions }),
  };
}

function notFound(_request: FastifyRequest, reply: FastifyReply): void {
  void reply.hijack();
  writeNotFound(reply.raw);
}

/** Maps fastify's errors to upstream's Status errors. */
function refusalOf(error: unknown): unknown {
  switch ((error as FastifyError).code) {
    case 'FST_ERR_CTP_BODY_TOO_LARGE':
      return newStatusError('RequestEntityTooLarge', `Request entity too large: limit is ${BODY_BYTES_MAX}`);
    case 'FST_ERR_CTP_INVALID_CONTENT_LENGTH':
    case 'FST_ERR_CTP_EMPTY_JSON_BODY':
    case 'FST_ERR_BAD_URL':
      return newBadRequest((error as Error).message);
    case 'FST_ERR_CTP_INVALID_MEDIA_TYPE':
      return unsupportedMediaType();
    // The client disconnected. This is not a server error, and the response is never read.
    case 'ECONNRESET':
      return newBadRequest('unexpected EOF');
    default:
      return error;
  }
}

/** The 503 during shutdown. It sets Retry-After, because another server may be able to take the request. */
function newShuttingDown(): Error {
  return newStatusError('ServiceUnavailable', 'apiserver is shutting down', { retryAfterSeconds: 1 });
}

function isAnonymous({ name, groups }: UserInfo): boolean {
  return name === 'system:anonymous' || groups.includes('system:unauthenticated');
}

/** As upstream, an unauthenticated client cannot keep an HTTP/2 connection, on which requests are cheap to flood (CVE-2023-44487). */
function endHttp2Connection({ raw, response }: AuditedRequest): void {
  if (raw.httpVersionMajor === 2) response.shouldKeepAlive = false;
}

class RequestFilters {
  readonly #options: HttpServerOptions;
  readonly #yamlPool: YamlWorkerPool;
  readonly #negotiator: Negotiator;
  readonly #barrier = new TurnBarrier();
  readonly #passed = new WeakMap<HttpRequest, Passed>();

  constructor(options: HttpServerOptions, yamlPool: YamlWorkerPool, negotiator: Negotiator) {
    this.#negotiator = negotiator;
    this.#yamlPool = yamlPool;
    this.#options = options;
  }

  /** Runs before the body is read; the order is upstream's (k8s.io/apiserver/pkg/server, DefaultBuildHandlerChain). */
  async pass(request: FastifyRequest, reply: FastifyReply): Promise<void> {
    const { authorizer, metrics, auditor, limiter, isClosing, isDraining, delegate } = this.#options;
    const raw: HttpRequest = request.raw;
    const response: HttpResponse = reply.raw;
    response.setMaxListeners(LISTENERS_MAX);
    response.setHeader('cache-control', 'no-cache, private');
    if (isClosing()) response.shouldKeepAlive = false;
    if (raw.headers['content-type'] === '') delete raw.headers['content-type'];
    const { path, query } = splitUrl(raw.url ?? '/');
    let info: RequestInfo;
    try {
      info = requestInfoOf(raw.method ?? 'GET', path, query);
    } catch {
      throw newBadRequest(`invalid URL escape in ${JSON.stringify(path)}`);
    }
    const longRunning = isLongRunning(info);
    const audited = { info, raw, response, longRunning };
    const isAggregated = delegate?.serves(info.path) === true;
    const series = metrics.requests.seriesOf({
      info,
      longRunning,
      isAggregated,
      contentType: raw.headers['content-type'],
    });
    if (!longRunning) this.#beginDeadline(audited, query, series);
    if (isDraining() && isApiPath(info.path)) throw newShuttingDown();
    const waits = this.#measure(audited, query, series);
    const caller = await this.#authenticate(audited);
    const audit = auditor?.begin(audited, caller);
    if (info.isResourceRequest && !longRunning) await this.#barrier.wait();
    if (isApiPath(info.path)) await this.#options.whenReady();
    const impersonation = impersonatedUser(raw, caller, authorizer);
    const impersonated = impersonation === undefined ? undefined : await impersonation;
    if (impersonated !== undefined) audit?.setImpersonatedUser(impersonated);
    const user = impersonated ?? caller;
    let release: () => void;
    try {
      const seats = limiter.acquire({ info, user, query, response, longRunning });
      release = await (seats instanceof Promise ? waits.measure(seats) : seats);
    } catch (error) {
      if (error instanceof TooManyRequests) series.terminated(429);
      throw error;
    }
    if (response.closed) release();
    else response.once('close', release);
    const attributes: AuthorizationAttributes = { user, ...info };
    const verdict = decide(authorizer, attributes);
    this.#enforce(verdict instanceof Promise ? await verdict : verdict, attributes, audit);
    if (isStreamByGet(info)) {
      const creating = { ...attributes, verb: 'create' };
      this.#enforce(await decide(authorizer, creating), creating, audit);
    }
    if (raw.headers.expect !== undefined && raw.httpVersion !== '1.0' && !response.headersSent)
      response.writeContinue();
    this.#passed.set(raw, { info, query, user, release, audit, series, waits });
    // Handle proxied requests before fastify buffers the body, which may have any size.
    if (info.subresource === 'proxy' || delegate?.serves(info.path) === true) await this.handle(request, reply);
  }

  /** Tracks a request until its response closes, for the metrics and for virtual time. */
  #measure(request: AuditedRequest, query: URLSearchParams, series: RequestSeries): WaitTimer {
    const { clock } = this.#options;
    const { response, longRunning } = request;
    const waits = new WaitTimer(clock);
    if (response.closed) return waits;
    const begun = clock.monotonic();
    const dryRun = query.has('dryRun');
    if (longRunning) series.longRunningChanged(1);
    const work = clock.virtual?.begin(workOf(request));
    response.once('close', () => {
      work?.[Symbol.dispose]();
      const waitSeconds = waits.ms / 1000;
      const seconds = (clock.monotonic() - begun) / 1000;
      series.finished({ code: response.statusCode, seconds, waitSeconds, dryRun, longRunning });
    });
    return waits;
  }

  /** @throws StatusError BadRequest for an invalid `timeout` parameter. */
  #beginDeadline(request: AuditedRequest, query: URLSearchParams, series: RequestSeries): void {
    const onExpired = (): void => series.terminated(504);
    try {
      beginDeadline(request.response, { path: request.info.path, query, onExpired }, this.#options);
    } catch (error) {
      this.#options.auditor?.logRejected(request);
      throw error;
    }
  }

  /** @throws StatusError Unauthorized. */
  async #authenticate(request: AuditedRequest): Promise<UserInfo> {
    const { authenticator, auditor, metrics, clock } = this.#options;
    try {
      const caller = await authenticator.authenticate(request.raw);
      if (caller === undefined) throw newUnauthorized();
      if (isAnonymous(caller)) endHttp2Connection(request);
      return caller;
    } catch (error) {
      endHttp2Connection(request);
      auditor?.logRejected(request);
      throw error;
    } finally {
      metrics.clientCertificates.observe(request.raw.socket, clock);
    }
  }

  /** Authorizes an additional verb that a handler requires, such as `create` for a create-on-update. */
  async #authorize(attributes: AuthorizationAttributes): Promise<void> {
    this.#enforce(await decide(this.#options.authorizer, attributes), attributes);
  }

  #enforce({ decision, reason, error }: Verdict, attributes: AuthorizationAttributes, audit?: AuditEntry): void {
    if (decision !== 'allow' && error !== undefined) {
      audit?.annotate('authorization.k8s.io/reason', 'internal error');
      throw newInternalError(error);
    }
    audit?.annotate('authorization.k8s.io/decision', decision === 'allow' ? 'allow' : 'forbid');
    audit?.annotate('authorization.k8s.io/reason', reason);
    if (decision !== 'allow') throw newForbiddenRequest(attributes, reason);
  }

  async handle(request: FastifyRequest, reply: FastifyReply): Promise<void> {
    const raw: HttpRequest = request.raw;
    const passed = this.#passed.get(raw);
    if (passed === undefined) throw newUnauthorized();
    const { info, query, user, audit, release, series, waits } = passed;
    const { handleApi, handlePath, delegate, logger, clock } = this.#options;
    const response: HttpResponse = reply.raw;
    void reply.hijack();
    // The audit log already has the request's last event, so the request must have no effect.
    if (audit !== undefined && response.closed) return;
    using _audited = audit?.hold();
    const work = this.#longWorkOf(passed, response);
    let encoding: MediaType['encoding'] = 'json';
    try {
      if (request.body instanceof Buffer && isTooDeep(request.body)) throw newBadRequest('exceeded max depth');
      if (delegate?.serves(info.path) === true) {
        // A proxied watch runs on the extension API server, so it holds no seat here.
        if (info.verb === 'watch') release();
        await delegate.forward(info.path, { raw, response, user, onUnavailable: () => series.terminated(503) });
      } else if (isApiPath(info.path)) {
        // Discovery has its own media types and falls back to JSON.
        const mediaType = info.isResourceRequest
          ? this.#negotiator.choose(raw.headers.accept)
          : this.#negotiator.chooseOrJson(raw.headers.accept);
        encoding = mediaType.encoding;
        const isObjectRequest = info.isResourceRequest && !connects.has(info.subresource);
        const body =
          isObjectRequest && request.body instanceof Buffer
            ? await readRequestBody(request.body, raw.headers['content-type'], { pool: this.#yamlPool, response })
            : undefined;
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
          releaseSeats: release,
          work,
          audit,
          waits,
          warnings: new Warnings(response),
        };
        // A watch holds its seats until its initial events are sent. A client that reads none of them must not keep the seats.
        const cancel = info.verb === 'watch' ? clock.after(this.#options.requestTimeoutMs, release) : undefined;
        const answer = await (cancel === undefined ? handleApi(api) : handleApi(api).finally(cancel));
        if (encoding === 'yaml' && answer.type !== 'streamed') await work.call(() => writeApiResponse(api, answer));
        else writeApiResponse(api, answer);
        if (info.verb === 'watch') release();
      } else if (!(await handlePath({ info, query, raw, response, work }))) writeNotFound(response);
    } catch (error) {
      writeError(response, error, { logger, encoding, path: info.path });
    }
  }

  #longWorkOf({ info, user }: Passed, response: HttpResponse): LongWork {
    return timeSlicer.workOf({
      flow: () => this.#options.limiter.flowOf(user, info),
      isGone: () => response.destroyed || response.closed || response.writableEnded,
    });
  }
}

function workOf({ info, raw, response, longRunning }: AuditedRequest): Work {
  // Virtual time detects watch events by the bytes written to the socket.
  const socket = longRunning && response instanceof Http2Response ? response.socketView() : raw.socket;
  const object = [info.namespace, info.name].filter((part) => part !== '').join('/');
  return {
    description: `${info.verb} ${info.isResourceRequest ? `${info.resource} ${object}`.trimEnd() : info.path}`,
    request: { socket, isWrite: raw.method !== 'GET', isLongRunning: longRunning },
  };
}
