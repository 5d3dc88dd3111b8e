import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { SecureContextOptions } from 'node:tls';
import type { DelegatingAuthenticator } from '@naru/client';
import {
  clientCertificateOptions,
  defaultTlsPolicy,
  handleClientError,
  keepParsingWhilePaused,
  pingChecks,
  refusePlainHttp,
  renewServer,
  runHealthChecks,
  withoutSchemas,
  type Clock,
  type DynamicTls,
  type Logger,
  type TlsPolicy,
  messageOf,
} from '@naru/component';
import type { SessionRequest } from '@naru/node/backups';
import { fastify, type FastifyInstance, type FastifyReply, type FastifyRequest } from 'fastify';
import type { ContainerLog } from '../log/container-log.ts';
import { readLog } from '../log/log-reader.ts';
import { statsSummary } from '../plan/stats-summary.ts';
import { queryOf, serveStreams, type ContainerRoute } from '../streaming/streaming.ts';
import { parseLogQuery, type LogQuery } from './log-query.ts';
import type { NodeApi } from './node-api.ts';
import { serveLocalVolumes } from './serve-local-volumes.ts';
import { serveMetrics } from './serve-metrics.ts';
import { serveSystemLogs } from './system-logs.ts';

/** The limit on a request's URL and headers, as upstream. The URL of an exec request contains the whole command. */
const HEADER_BYTES_MAX = 1024 * 1024;

export interface KubeletServerOptions {
  readonly host: string;
  readonly port: number;
  /** The serving certificate. */
  readonly tls: DynamicTls;
  /** Keeps a self-signed `tls` valid until the signal aborts. */
  readonly renewTls?: (signal: AbortSignal) => Promise<void>;
  readonly tlsPolicy?: TlsPolicy | undefined;
  /** Whether to serve logs, exec, attach and port-forward. Default: true. */
  readonly enablesDebugging?: boolean | undefined;
  /** Its `ca` verifies client certificates. */
  readonly clientCA?: DynamicTls | undefined;
  /** Without an authenticator, anonymous requests are allowed, as upstream. */
  readonly authenticator?: Pick<DelegatingAuthenticator, 'authenticate'> | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The directory served at /logs/. Default: the endpoint is disabled. */
  readonly systemLogFolder?: string | undefined;
}

/** The kubelet's HTTPS API: /healthz, /pods, /metrics, /stats, /containerLogs, /exec, /attach and /portForward. */
export class KubeletServer implements AsyncDisposable {
  readonly #app: FastifyInstance;
  readonly #options: KubeletServerOptions;
  readonly #nodeOf: (request: IncomingMessage) => NodeApi;
  readonly #stop = new AbortController();

  constructor(options: KubeletServerOptions, nodeOf: (request: IncomingMessage) => NodeApi) {
    this.#options = options;
    this.#nodeOf = nodeOf;
    const { tls, clientCA, authenticator } = options;
    const context = (): SecureContextOptions => {
      const { cert, key } = tls.current;
      const clients = clientCA && { ca: clientCA.current.ca, ...clientCertificateOptions };
      return { cert, key, ...clients, ...(options.tlsPolicy ?? defaultTlsPolicy) };
    };
    this.#app = fastify({
      logger: false,
      forceCloseConnections: true,
      clientErrorHandler: (error, socket) => handleClientError(error, socket, options),
      schemaController: withoutSchemas,
      routerOptions: { maxParamLength: HEADER_BYTES_MAX },
      https: { maxHeaderSize: HEADER_BYTES_MAX, ...context() },
    });
    // Node would silently drop headers beyond the count limit. Their total size is still limited.
    this.#app.server.maxHeadersCount = 0;
    renewServer(this.#app.server, clientCA === undefined ? [tls] : [tls, clientCA], context);
    refusePlainHttp(this.#app.server);
    keepParsingWhilePaused(this.#app.server);
    if (authenticator !== undefined)
      this.#app.addHook('onRequest', async (request, reply) => await this.#admit(request, reply));
    this.#app.setNotFoundHandler(async (_request, reply) => {
      await reply.code(404).type('text/plain; charset=utf-8').send('404 page not found\n');
    });
    this.#app.get('/healthz', async (request, reply) => {
      void reply.type('text/plain; charset=utf-8');
      const { registry } = nodeOf(request.raw);
      return (await runHealthChecks({ endpoint: 'healthz', query: queryOf(request) }, pingChecks, registry))?.text;
    });
    this.#app.get('/pods', ({ raw }) => ({
      kind: 'PodList',
      apiVersion: 'v1',
      metadata: {},
      items: nodeOf(raw).pods(),
    }));
    serveMetrics(this.#app, nodeOf);
    this.#serveSummary();
    serveLocalVolumes(this.#app, (request) => nodeOf(request).localVolumes);
    if (options.enablesDebugging === false) this.#refuseDebugging();
    else this.#serveDebugging();
  }

  #refuseDebugging(): void {
    for (const path of ['logs', 'containerLogs', 'exec', 'attach', 'portForward'])
      this.#app.all(`/${path}/*`, async (_request, reply) => {
        await reply.code(405).type('text/plain; charset=utf-8').send('Debug endpoints are disabled.\n');
      });
  }

  #serveDebugging(): void {
    const options = this.#options;
    if (options.systemLogFolder !== undefined) serveSystemLogs(this.#app, options.systemLogFolder);
    this.#app.get<ContainerRoute>(
      '/containerLogs/:namespace/:pod/:container',
      async (request, reply) => await this.#containerLogs(request, reply),
    );
    // A naru extension. It is one of the debugging endpoints, because it runs hooks in containers.
    this.#app.post<{ Body: SessionRequest }>(
      '/backupSessions',
      async ({ raw, body }, reply) => (await this.#nodeOf(raw).backups?.handle(body)) ?? reply.callNotFound(),
    );
    serveStreams(this.#app, {
      targets: (request) => this.#nodeOf(request).streamTargets,
      clock: this.#options.clock,
      stop: this.#stop.signal,
    });
  }

  #serveSummary(): void {
    const nodeOf = this.#nodeOf;
    this.#app.route({
      method: 'GET',
      url: '/stats/summary',
      async handler(request) {
        const { usage, details } = nodeOf(request.raw);
        if (queryOf(request).get('only_cpu_and_memory') !== 'true')
          return statsSummary(...(await Promise.all([usage({ withClaims: true }), details()])));
        return statsSummary(await usage());
      },
    });
  }

  /** Authenticates and authorizes a request. Streaming requests pass through here before they are upgraded. */
  async #admit(request: FastifyRequest, reply: FastifyReply): Promise<void> {
    const refuse = async (code: number, message: string): Promise<void> => {
      await reply.code(code).type('text/plain; charset=utf-8').send(message);
    };
    const { authenticator, logger } = this.#options;
    const { authorizer } = this.#nodeOf(request.raw);
    const caller = await authenticator?.authenticate(request.raw).catch((error: unknown) => {
      logger.warn({ err: error }, 'failed to authenticate request');
      return undefined;
    });
    if (caller === undefined) {
      await refuse(401, 'Unauthorized');
      return;
    }
    if (authorizer === undefined) return;
    const [path = ''] = request.url.split('?', 1);
    try {
      if (!(await authorizer.allows(caller, request.method, path))) await refuse(403, 'Forbidden');
    } catch (error) {
      logger.warn({ err: error, user: caller.name }, 'failed to authorize request');
      await refuse(500, 'Authorization error');
    }
  }

  /** Prepares for `accept`, without a port of its own. */
  async ready(): Promise<void> {
    await this.#app.ready();
  }

  accept(socket: Socket): void {
    this.#app.server.emit('connection', socket);
  }

  /** Binds and logs one `listening` line. Returns the port. */
  async start(): Promise<number> {
    const { host, port, logger } = this.#options;
    await this.#app.listen({ host, port });
    void this.#options.renewTls?.(this.#stop.signal);
    const address = this.#app.server.address();
    const bound = typeof address === 'object' && address !== null ? address.port : port;
    logger.info({ host, port: bound }, 'listening');
    return bound;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('the server is disposed'));
    await this.#app.close();
  }

  async #containerLogs(request: FastifyRequest<ContainerRoute>, reply: FastifyReply): Promise<FastifyReply> {
    const text = async (code: number, message: string): Promise<FastifyReply> =>
      await reply.code(code).type('text/plain; charset=utf-8').send(`${message}\n`);
    const query = parseLogQuery(queryOf(request), this.#options.clock.now());
    if (typeof query === 'string') return await text(400, query);
    const log = await this.#nodeOf(request.raw).containerLog(request.params, { previous: query.previous });
    if ('status' in log) return await text(log.status, log.message);
    reply.hijack();
    await this.#stream(log, query, reply);
    return reply;
  }

  async #stream(log: ContainerLog, query: LogQuery, reply: FastifyReply): Promise<void> {
    const { raw } = reply;
    const closed = new AbortController();
    raw.once('close', () => closed.abort());
    const signal = AbortSignal.any([closed.signal, this.#stop.signal]);
    try {
      raw.writeHead(200, { 'content-type': 'text/plain', 'transfer-encoding': 'chunked' });
      const onOpen = (): void => raw.flushHeaders();
      for await (const chunk of readLog(log.path, { ...query, isRunning: log.isRunning, onOpen, signal }))
        if (!raw.write(chunk)) await once(raw, 'drain', { signal });
      raw.end();
    } catch (error) {
      if (!signal.aborted) {
        this.#options.logger.warn({ err: error }, 'failed to read container log');
        // As upstream, the error ends the body, since the status is already decided.
        raw.end(`failed to read log file ${JSON.stringify(log.path)}: ${messageOf(error)}\n`);
      } else raw.end();
    }
  }
}
