import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { SecureContextOptions } from 'node:tls';
import { Registry } from 'prom-client';
import { http, https, refusePlainHttp } from '../http/http.ts';
import { listen } from '../http/listen.ts';
import { collectProcessMetrics } from '../metrics/process-metrics.ts';
import { clientCertificateOptions } from '../pki/client-certificates.ts';
import { renewServer, type DynamicTls } from '../pki/dynamic-tls.ts';
import { confirmPid, healthMetricsOf, pingChecks, runHealthChecks, type HealthCheck } from './health-checks.ts';
import type { Logger } from './logger.ts';

export interface HealthServerOptions {
  /** The address to bind. Port 0 picks a free port. */
  readonly host: string;
  readonly port: number;
  /** Sets SO_REUSEPORT, so that a new process can bind the port while the one that it replaces still runs. */
  readonly reusePort?: boolean;
  /** The checks behind `/readyz`. Default: `liveChecks`. */
  readonly readyChecks?: Readonly<Record<string, HealthCheck>>;
  /** The checks behind `/healthz` and `/livez`. */
  readonly liveChecks?: Readonly<Record<string, HealthCheck>>;
  /** Responses for these paths, in place of the standard ones. */
  readonly routes?: Readonly<Record<string, () => Answer>>;
  /** Serves HTTPS. Clients may present a certificate, which the `ca` of `clientCA` verifies. Default: plain HTTP. */
  readonly tls?: { readonly certificate: DynamicTls; readonly clientCA: DynamicTls };
  /** Resolves with the response to a request that must not be served. Default: all are served. */
  readonly refuse?: (request: IncomingMessage) => Promise<Answer | undefined>;
  readonly registry?: Registry;
  readonly logger: Logger;
}

interface Answer {
  readonly status: number;
  readonly type: string;
  readonly body: string;
}

const TEXT = 'text/plain; charset=utf-8';
const notFound: Answer = { status: 404, type: TEXT, body: '404 page not found\n' };

/**
 * Serves `/healthz`, `/livez`, `/readyz`, `/metrics` and `/metrics/slis` for a component that has no other HTTP server. It uses
 * plain node:http, because loading a framework would take a third of such a process's startup time.
 */
export class HealthServer implements AsyncDisposable {
  readonly registry: Registry;
  readonly #server: Server;
  readonly #options: HealthServerOptions;

  constructor(options: HealthServerOptions) {
    this.#options = options;
    this.registry = options.registry ?? new Registry();
    if (options.registry === undefined) collectProcessMetrics(this.registry);
    this.#server = options.tls === undefined ? http.createServer() : createHttpsServer(options.tls);
    this.#server.on('request', (request, response) => void this.#handle(request, response));
  }

  /** Binds and logs one `listening` line. Returns the port. */
  async start(): Promise<number> {
    const { host, port, reusePort = false, logger } = this.#options;
    return await listen(this.#server, { host, port }, { purpose: 'health', logger, reusePort });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (!this.#server.listening) return;
    await new Promise<void>((resolve) => {
      this.#server.close(() => resolve());
      this.#server.closeAllConnections();
    });
  }

  async #handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { status, type, body } = await this.#answer(request).catch((error: unknown) => {
      this.#options.logger.error({ err: error, url: request.url }, 'health request failed');
      return { status: 500, type: TEXT, body: 'internal error\n' };
    });
    confirmPid(request, response);
    response.writeHead(status, { 'content-type': type, 'content-length': Buffer.byteLength(body) });
    response.end(request.method === 'HEAD' ? undefined : body);
  }

  async #answer(request: IncomingMessage): Promise<Answer> {
    const refusal = await this.#options.refuse?.(request);
    if (refusal !== undefined) return refusal;
    if (request.method !== 'GET' && request.method !== 'HEAD')
      return { status: 405, type: TEXT, body: 'method not allowed\n' };
    const [path = '', query = ''] = (request.url ?? '').split('?', 2);
    const { liveChecks = {}, readyChecks = liveChecks } = this.#options;
    const route = path.startsWith('/') ? this.#options.routes?.[path] : undefined;
    if (route !== undefined) return route();
    if (path === '/metrics' || path === '/metrics/slis') {
      const registry = path === '/metrics' ? this.registry : healthMetricsOf(this.registry).registry;
      return { status: 200, type: registry.contentType, body: await registry.metrics() };
    }
    const [, endpoint, check = ''] = /^\/(healthz|livez|readyz)(?:\/(.+))?$/u.exec(path) ?? [];
    if (endpoint === undefined) return notFound;
    const checks = new Map([...pingChecks, ...Object.entries(endpoint === 'readyz' ? readyChecks : liveChecks)]);
    const answer = await runHealthChecks({ endpoint, check, query: new URLSearchParams(query) }, checks, this.registry);
    return answer === undefined ? notFound : { status: answer.code, type: TEXT, body: answer.text };
  }
}

function createHttpsServer({ certificate, clientCA }: NonNullable<HealthServerOptions['tls']>): Server {
  const context = (): SecureContextOptions => {
    const { cert, key } = certificate.current;
    // An absent `ca` would stand for the public root CAs.
    return { cert, key, ca: clientCA.current.ca ?? [], minVersion: 'TLSv1.2', ...clientCertificateOptions };
  };
  const server = https.createServer(context());
  renewServer(server, [certificate, clientCA], context);
  refusePlainHttp(server);
  return server;
}
