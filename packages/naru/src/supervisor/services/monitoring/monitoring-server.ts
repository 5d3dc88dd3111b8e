/** The supervisor's HTTPS listener, through which Prometheus discovers and scrapes the processes of one machine. */
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Server } from 'node:https';
import type { AddressInfo, Socket } from 'node:net';
import { pipeline } from 'node:stream/promises';
import type { SecureContextOptions, TLSSocket } from 'node:tls';
import {
  CertificateAuthority,
  clientCertificateOptions,
  clientTlsOptions,
  DynamicTls,
  http,
  https,
  readTlsFiles,
  refusePlainHttp,
  renewServer,
  systemClock,
  type Logger,
} from '@naru/component';
import { REPORT_PATH } from '../../../spec/ports.ts';
import { metricsUrlOf, type ProcessSpec } from '../../../spec/process-spec.ts';
import { LazyClient } from '../../../state/lazy-client.ts';
import type { ProcessStatus } from '../../processes/managed-process.ts';
import type { MonitoredMachine } from './monitored-machine.ts';
import { ScrapeAccess, type Decision } from './scrape-access.ts';
import { SupervisorMetrics } from './supervisor-metrics.ts';
import { PROCESS_PATH, targetGroups } from './targets.ts';

interface MonitoringOptions {
  readonly machine: MonitoredMachine;
  /** The supervised processes. A process of `machine` that is missing here has been removed. Compose has no supervisor. */
  readonly statuses?: () => readonly ProcessStatus[];
  /** The report that a control-plane machine serves to its peers. */
  readonly report?: (() => object) | undefined;
  readonly logger: Logger;
}

/** Per address. Prometheus opens a connection for each target, and 500 nodes have a thousand. */
const CONNECTIONS_MAX = 2048;
const HANDSHAKE_TIMEOUT_MS = 10_000;
/** A scrape of a process that hangs ends after this time, or when its client gives up. */
const SCRAPE_TIMEOUT_MS = 60_000;

const refusals = {
  unauthenticated: [401, 'Unauthorized: use monitoring.pem as the client certificate, or a bearer token'],
  forbidden: [403, 'Forbidden: the user may not get the path /metrics; bind it to the ClusterRole system:monitoring'],
  unavailable: [503, 'the API is unavailable, so these credentials cannot be checked; monitoring.pem works without it'],
} as const satisfies Record<Exclude<Decision, 'allowed'>, readonly [number, string]>;

export class MonitoringServer implements AsyncDisposable {
  readonly #options: MonitoringOptions;
  readonly #clientCa: DynamicTls;
  readonly #certificate: DynamicTls;
  readonly #reviews: LazyClient;
  readonly #access: ScrapeAccess;
  readonly #metrics: SupervisorMetrics;
  readonly #servers: Server[] = [];
  /** Includes connections in their TLS handshake, which an HTTPS server does not close by itself. */
  readonly #sockets = new Set<Socket>();
  #reloading: Promise<void> | undefined;
  #isCertificateMissing = false;

  private constructor(options: MonitoringOptions, clientCa: DynamicTls) {
    this.#options = options;
    const { machine, logger } = options;
    const clock = systemClock;
    this.#clientCa = clientCa;
    this.#certificate = new DynamicTls({}, async () => await readTlsFiles(machine.certificate));
    const { dataDir, reviewerKubeconfig: kubeconfig } = machine;
    this.#reviews = new LazyClient({ dataDir, kubeconfig, logger, userAgent: 'naru-monitoring' });
    const authority = new CertificateAuthority(clientCa);
    this.#access = new ScrapeAccess({ authority, client: this.#reviews, clock, logger });
    this.#metrics = new SupervisorMetrics(machine, clock);
  }

  /** An address that cannot be bound is logged and skipped: monitoring must not keep a cluster from starting. */
  static async start(options: MonitoringOptions): Promise<MonitoringServer> {
    const { machine, logger } = options;
    const server = new MonitoringServer(options, await DynamicTls.ofFiles({ ca: machine.clientCa }));
    for (const host of machine.addresses)
      await server.#listen(host).catch((error: unknown) => {
        logger.error({ err: error, host, port: machine.port }, 'failed to open the monitoring port');
      });
    return server;
  }

  /** The bound port of each address. */
  get ports(): readonly number[] {
    return this.#servers.map((each) => (each.address() as AddressInfo).port);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = this.#servers.map(async (each) => await once(each.close(), 'close'));
    for (const each of this.#sockets) each.destroy();
    await Promise.all([...closed, this.#reviews[Symbol.asyncDispose]()]);
  }

  async #listen(host: string): Promise<void> {
    const context = (): SecureContextOptions => ({
      ...this.#certificate.current,
      ...this.#clientCa.current,
      ...clientCertificateOptions,
      minVersion: 'TLSv1.2',
    });
    const server = https.createServer(
      { ...context(), handshakeTimeout: HANDSHAKE_TIMEOUT_MS },
      (request, response) => void this.#handle(request, response),
    );
    server.maxConnections = CONNECTIONS_MAX;
    renewServer(server, [this.#certificate, this.#clientCa], context);
    refusePlainHttp(server);
    // Reload the certificates before each handshake instead of polling, so that a cluster that is not scraped does no work.
    const handshakes = server.listeners('connection') as ((socket: Socket) => void)[];
    server.removeAllListeners('connection').on('connection', (socket: Socket) => {
      this.#sockets.add(socket);
      socket.on('error', () => socket.destroy()).once('close', () => this.#sockets.delete(socket));
      this.#reloading ??= this.#reload().finally(() => (this.#reloading = undefined));
      void this.#reloading.finally(() => {
        if (!socket.destroyed) for (const each of handshakes) each.call(server, socket);
      });
    });
    await once(server.listen({ host, port: this.#options.machine.port }), 'listening');
    // A failed accept loses only that connection.
    this.#servers.push(server.on('error', () => undefined));
  }

  /** The previous certificates stay in use while the files are unreadable or being replaced. */
  async #reload(): Promise<void> {
    await this.#clientCa.refresh().catch(() => undefined);
    await this.#certificate.refresh().catch((error: unknown) => {
      if (this.#certificate.current.cert !== undefined || this.#isCertificateMissing) return;
      this.#isCertificateMissing = true;
      this.#options.logger.warn({ err: error }, 'the monitoring port has no serving certificate yet');
    });
  }

  async #handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    try {
      const decision = await this.#access.decide(request);
      if (decision === 'allowed') await this.#route(request, response);
      else sendText(response, refusals[decision][0], refusals[decision][1]);
    } catch (error) {
      this.#options.logger.error({ err: error, url: request.url }, 'monitoring request failed');
      if (response.headersSent) response.destroy();
      else sendText(response, 500, 'internal error');
    }
  }

  async #route(request: IncomingMessage, response: ServerResponse): Promise<void> {
    if (request.method !== 'GET' && request.method !== 'HEAD') return sendText(response, 405, 'method not allowed');
    const [path = ''] = (request.url ?? '').split('?', 1);
    const report = path === REPORT_PATH ? this.#options.report?.() : undefined;
    if (report !== undefined) return send(response, 200, 'application/json', `${JSON.stringify(report)}\n`);
    const statuses = this.#options.statuses?.();
    if (path === '/metrics') {
      const registry = await this.#metrics.collect(
        statuses ?? [],
        (request.socket as TLSSocket).getPeerX509Certificate(),
      );
      return send(response, 200, registry.contentType, await registry.metrics());
    }
    const names = new Set((statuses ?? this.#options.machine.processes).map(({ name }) => name));
    const processes = this.#options.machine.processes.filter(({ name }) => names.has(name));
    if (path === '/targets') {
      // Only the client knows its address of this machine, which may be a forwarded port.
      const groups = targetGroups(processes, request.headers.host ?? '');
      return send(response, 200, 'application/json', `${JSON.stringify(groups)}\n`);
    }
    const spec = processes.find(({ name }) => `${PROCESS_PATH}${name}` === path);
    const url = spec && metricsUrlOf(spec);
    if (spec === undefined || url === undefined) return sendText(response, 404, 'not found; /targets lists the paths');
    await this.#forward(spec, url, response);
  }

  /** Sends a request of its own, so that the client's credentials never reach the process. */
  async #forward({ name, role }: ProcessSpec, url: URL, response: ServerResponse): Promise<void> {
    if (response.destroyed) return;
    const gone = new AbortController();
    response.once('close', () => gone.abort());
    try {
      const { storeTls = {} } = this.#options.machine;
      const tls = role === 'kv' ? clientTlsOptions(await readTlsFiles(storeTls)) : {};
      const options = { ...tls, agent: false, signal: gone.signal, timeout: SCRAPE_TIMEOUT_MS };
      const answer = await new Promise<IncomingMessage>((resolve, reject) => {
        const scrape = (url.protocol === 'https:' ? https : http).get(url, options, resolve);
        scrape.on('error', reject).on('timeout', () => scrape.destroy(new Error('timeout')));
      });
      if (answer.statusCode !== 200) throw new Error(`status ${answer.statusCode}`);
      response.writeHead(200, { 'content-type': answer.headers['content-type'] ?? 'text/plain' });
      await pipeline(answer, response);
    } catch (error) {
      if (response.headersSent) response.destroy();
      else sendText(response, 502, `failed to scrape ${name}: ${(error as Error).message}`);
    }
  }
}

function send(response: ServerResponse, status: number, type: string, body: string): void {
  response.writeHead(status, { 'content-type': type, 'content-length': Buffer.byteLength(body) }).end(body);
}

function sendText(response: ServerResponse, status: number, text: string): void {
  send(response, status, 'text/plain; charset=utf-8', `${text}\n`);
}
