import { once } from 'node:events';
import type { SecureContextOptions } from 'node:tls';
import { isDns1123Subdomain, type Pod } from '@naru/api';
import type { DelegatingAuthenticator } from '@naru/client';
import {
  defaultTlsPolicy,
  healthMetricsOf,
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
} from '@naru/component';
import { fastify, type FastifyInstance, type FastifyReply, type FastifyRequest } from 'fastify';
import type { Registry } from 'prom-client';
import type { ContainerLog, FindContainerLog } from '../log/container-log.ts';
import { readLog } from '../log/log-reader.ts';
import type { LocalVolumes } from '../volume/local-volumes.ts';
import type { Machine } from '../plan/node-status.ts';
import { statsSummary, type Details } from '../plan/stats-summary.ts';
import { cadvisorMetrics, resourceMetrics, type Usage } from '../plan/usage.ts';
import { queryOf, serveStreams } from '../streaming/streaming.ts';
import type { StreamTargets } from '../streaming/stream-targets.ts';
import type { KubeletAuthorizer } from './kubelet-authorizer.ts';
import { parseLogQuery, type LogQuery } from './log-query.ts';
import { serveSystemLogs } from './system-logs.ts';

/** The limit on a request's URL and headers, as upstream. The URL of an exec request contains the whole command. */
const HEADER_BYTES_MAX = 1024 * 1024;

export interface KubeletServerOptions {
  readonly host: string;
  readonly port: number;
  /** The serving certificate. */
  readonly tls: DynamicTls;
  readonly tlsPolicy?: TlsPolicy | undefined;
  /** Whether to serve logs, exec, attach and port-forward. Default: true. */
  readonly enablesDebugging?: boolean | undefined;
  /** Its `ca` verifies client certificates. */
  readonly clientCA?: DynamicTls | undefined;
  /** Without an authenticator, anonymous requests are allowed, as upstream. */
  readonly authenticator?: Pick<DelegatingAuthenticator, 'authenticate'> | undefined;
  /** Without an authorizer, every authenticated request is allowed. */
  readonly authorizer?: Pick<KubeletAuthorizer, 'allows'> | undefined;
  readonly registry: Registry;
  /** The series of /metrics/probes. */
  readonly probeRegistry: Registry;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly pods: () => readonly Pod[];
  /** Reads the resource usage of the node and its pods. */
  readonly usage: () => Promise<Usage>;
  /** Reads the rest of /stats/summary. */
  readonly details: () => Promise<Details | undefined>;
  readonly machine: () => Machine;
  readonly localVolumes: Pick<LocalVolumes, 'create' | 'delete'>;
  /** Finds a container's log file, or resolves with an HTTP error status and message. */
  readonly containerLog: (
    target: { readonly namespace: string; readonly pod: string; readonly container: string },
    options: { readonly previous: boolean },
  ) => ReturnType<FindContainerLog>;
  /** The directory served at /logs/. Default: the endpoint is disabled. */
  readonly systemLogFolder?: string | undefined;
  readonly streamTargets: StreamTargets;
}

interface LogRoute {
  Params: { namespace: string; pod: string; container: string };
}

/** The kubelet's HTTPS API: /healthz, /pods, /metrics, /stats, /containerLogs, /exec, /attach and /portForward. */
export class KubeletServer implements AsyncDisposable {
  readonly #app: FastifyInstance;
  readonly #options: KubeletServerOptions;
  readonly #stop = new AbortController();

  constructor(options: KubeletServerOptions) {
    this.#options = options;
    const { tls, clientCA, authenticator } = options;
    const context = (): SecureContextOptions => {
      const { cert, key } = tls.current;
      return { cert, key, ca: clientCA?.current.ca, ...(options.tlsPolicy ?? defaultTlsPolicy) };
    };
    this.#app = fastify({
      logger: false,
      forceCloseConnections: true,
      schemaController: withoutSchemas,
      routerOptions: { maxParamLength: HEADER_BYTES_MAX },
      https: {
        maxHeaderSize: HEADER_BYTES_MAX,
        ...context(),
        ...(clientCA === undefined ? {} : { requestCert: true, rejectUnauthorized: false }),
      },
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
      return (await runHealthChecks({ endpoint: 'healthz', query: queryOf(request) }, pingChecks, options.registry))
        ?.text;
    });
    this.#app.get('/pods', async () => ({ kind: 'PodList', apiVersion: 'v1', metadata: {}, items: options.pods() }));
    for (const [path, registry] of Object.entries({
      '/metrics': options.registry,
      '/metrics/probes': options.probeRegistry,
      '/metrics/slis': healthMetricsOf(options.registry).registry,
    }))
      this.#app.get(path, async (_request, reply) => {
        void reply.type(registry.contentType);
        return await registry.metrics();
      });
    this.#serveUsage();
    this.#serveLocalVolumes();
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
    this.#app.get<LogRoute>(
      '/containerLogs/:namespace/:pod/:container',
      async (request, reply) => await this.#containerLogs(request, reply),
    );
    serveStreams(this.#app, { targets: options.streamTargets, stop: this.#stop.signal });
  }

  #serveUsage(): void {
    const { usage, details, machine } = this.#options;
    const text = async (reply: FastifyReply, write: (usage: Usage) => string): Promise<string> => {
      void reply.type('text/plain; version=0.0.4; charset=utf-8');
      return write(await usage());
    };
    this.#app.get('/metrics/resource', async (_request, reply) => await text(reply, resourceMetrics));
    this.#app.get('/metrics/cadvisor', async (_request, reply) => {
      return await text(reply, (each) => cadvisorMetrics(each, machine()));
    });
    this.#app.route({
      method: 'GET',
      url: '/stats/summary',
      async handler(request) {
        if (queryOf(request).get('only_cpu_and_memory') !== 'true')
          return statsSummary(...(await Promise.all([usage(), details()])));
        const { node, pods } = await usage();
        return statsSummary({ node, pods: pods.map((pod) => ({ ...pod, volumes: [] })) });
      },
    });
  }

  /** A naru extension: the endpoints through which the local volume provisioner creates and deletes volumes. */
  #serveLocalVolumes(): void {
    const { localVolumes } = this.#options;
    const serve = (method: 'PUT' | 'DELETE', run: (name: string) => object | Promise<object>): void => {
      this.#app.route<{ Params: { name: string } }>({
        method,
        url: '/localVolumes/:name',
        handler: async ({ params: { name } }, reply) => {
          const [problem] = isDns1123Subdomain(name);
          if (problem === undefined) return await run(name);
          return await reply.code(400).type('text/plain; charset=utf-8').send(`invalid volume name: ${problem}`);
        },
      });
    };
    serve('PUT', (name) => ({ path: localVolumes.create(name) }));
    serve('DELETE', async (name) => {
      await localVolumes.delete(name);
      return {};
    });
  }

  /** Authenticates and authorizes a request. Streaming requests pass through here before they are upgraded. */
  async #admit(request: FastifyRequest, reply: FastifyReply): Promise<void> {
    const refuse = async (code: number, message: string): Promise<void> => {
      await reply.code(code).type('text/plain; charset=utf-8').send(message);
    };
    const { authenticator, authorizer, logger } = this.#options;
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

  /** Binds and logs one `listening` line. Returns the port. */
  async start(): Promise<number> {
    const { host, port, logger } = this.#options;
    await this.#app.listen({ host, port });
    const address = this.#app.server.address();
    const bound = typeof address === 'object' && address !== null ? address.port : port;
    logger.info({ host, port: bound }, 'listening');
    return bound;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('the server is disposed'));
    await this.#app.close();
  }

  async #containerLogs(request: FastifyRequest<LogRoute>, reply: FastifyReply): Promise<FastifyReply> {
    const text = async (code: number, message: string): Promise<FastifyReply> =>
      await reply.code(code).type('text/plain; charset=utf-8').send(`${message}\n`);
    const query = parseLogQuery(queryOf(request), this.#options.clock.now());
    if (typeof query === 'string') return await text(400, query);
    const log = await this.#options.containerLog(request.params, { previous: query.previous });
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
        raw.destroy();
      } else raw.end();
    }
  }
}
