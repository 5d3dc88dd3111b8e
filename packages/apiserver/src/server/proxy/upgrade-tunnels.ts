/** Handles upgraded connections. It tunnels them to a backend, or streams a backend's output over a WebSocket. */
import type { IncomingMessage, RequestOptions } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex, Readable } from 'node:stream';
import { createSecureContext, type ConnectionOptions } from 'node:tls';
import { newBadRequest, newInternalError, newStatusError } from '@naru/api';
import {
  clientTlsOptions,
  http,
  https,
  joinSockets,
  onUpgrade,
  readAtMost,
  upgradeResponse,
  type DynamicTls,
  type TlsMaterial,
} from '@naru/component';
import type { HttpRequest, HttpResponse } from '@naru/component/http2';
import { CANONICAL_HEAD_BYTES_MAX, lenientConnector } from '@naru/component/lenient-agent';
import { acceptWebSocket, handshakeProblem, offeredProtocols } from '@naru/component/web-socket';
import type { FastifyInstance } from 'fastify';
import type { buildConnector } from 'undici';

/** Maximum concurrent upgraded connections. Further requests get a 429. */
const TUNNELS_MAX = 1024;
/** Maximum bytes read from the response of a backend that rejects an upgrade. */
const REFUSAL_BYTES_MAX = 16 * 1024;
/** Idle time before TCP keepalive probes start, to detect dead peers. */
const KEEP_ALIVE_MS = 30_000;

/** How long a connected backend may take to answer an upgrade. A kubelet waits as long for its runtime. */
const ANSWER_TIMEOUT_MS = 120_000;
/** Backpressure threshold for a WebSocket's send buffer. */
const UNSENT_BYTES_MAX = 1024 * 1024;
/** Subprotocols of a read-only WebSocket (k8s.io/apiserver/pkg/util/wsstream): binary, or base64 for text-only clients. */
const readerProtocols = ['binary.k8s.io', 'base64.binary.k8s.io'];

/** Headers of an upgrade request that must be forwarded to the backend. */
const forwardedHeaders = /^(connection|upgrade|sec-websocket-.*|x-stream-protocol-version)$/u;

/** Whether a request upgrades a streaming subresource. Other upgrades, such as to HTTP/2, are optional and may be ignored. */
export function isStreamUpgrade(request: HttpRequest): boolean {
  return /\/(attach|exec|log|portforward|proxy)([/?]|$)/u.test(request.url ?? '') && isUpgrade(request);
}

export function isUpgrade({ headers }: HttpRequest): boolean {
  return headers.upgrade !== undefined && /(^|,)\s*upgrade\s*(,|$)/iu.test(headers.connection ?? '');
}

/** Routes upgrade requests through the normal filter chain. The handler takes over the response's socket. */
export function acceptUpgrades(app: FastifyInstance): void {
  onUpgrade(app.server, (raw, socket, head) => {
    if (head.length > 0) socket.unshift(head);
    app.routing(raw, upgradeResponse(raw, socket));
  });
}

interface UpgradeTunnelsOptions {
  readonly tls: DynamicTls;
  readonly connectTimeoutMs: number;
}

/** The connection and headers for tunnels other than exec, attach and port-forward. */
export interface TunnelOptions {
  /** Opens and verifies the connection. Undefined for a kubelet. */
  readonly connect: buildConnector.connector | undefined;
  readonly headers: Readonly<Record<string, string | string[]>>;
}

interface UpgradeRefusal {
  readonly code: number;
  readonly text: string;
}

/** Tunnels upgraded connections of any protocol between clients and backends, such as kubelets and pods. */
export class UpgradeTunnels {
  readonly #options: UpgradeTunnelsOptions;
  readonly #sockets = new Set<Duplex>();
  #tls: { readonly material: TlsMaterial; readonly options: ConnectionOptions } | undefined;

  constructor(options: UpgradeTunnelsOptions) {
    this.#options = options;
  }

  /**
   * Forwards the client's upgrade request to `url` and pipes the two connections together. Returns the backend's response if it
   * rejects the upgrade. @throws StatusError before anything is written.
   */
  async join(
    url: string,
    raw: HttpRequest,
    response: HttpResponse,
    options?: TunnelOptions,
  ): Promise<UpgradeRefusal | undefined> {
    const socket = this.#take(raw, response);
    const answer = await this.#requestUpgrade(url, raw, socket, options);
    if (!('socket' in answer)) {
      // Relay only errors. A redirect in particular would send the client and its credentials elsewhere.
      if (answer.code < 400) throw newInternalError(`invalid upgrade response: status code ${answer.code}`);
      return answer;
    }
    // This sends nothing, but tells the audit log and the metrics that the response has started.
    response.writeHead(101);
    const lines = [`HTTP/1.1 101 ${answer.message.statusMessage ?? 'Switching Protocols'}`];
    const { rawHeaders } = answer.message;
    for (let i = 0; i < rawHeaders.length; i += 2) lines.push(`${rawHeaders[i]}: ${rawHeaders[i + 1]}`);
    socket.write(`${lines.join('\r\n')}\r\n\r\n`);
    if (answer.head.length > 0) socket.write(answer.head);
    joinSockets(socket, answer.socket);
    return undefined;
  }

  /**
   * Upgrades the client's connection to a WebSocket and streams `source` to it. @throws StatusError before anything is written.
   */
  async send(source: Readable, raw: HttpRequest, response: HttpResponse): Promise<void> {
    const problem = handshakeProblem(raw);
    if (problem !== undefined) throw newBadRequest(problem);
    const offered = offeredProtocols(raw);
    const protocol = offered.length === 0 ? '' : offered.find((each) => readerProtocols.includes(each));
    if (protocol === undefined)
      throw newStatusError(
        'Forbidden',
        `requested protocol(s) are not supported: [${offered.join(' ')}]; supports [${readerProtocols.join(' ')}]`,
      );
    const socket = this.#take(raw, response).once('close', () => source.destroy());
    response.writeHead(101);
    const webSocket = acceptWebSocket(raw, socket, protocol, { ignoresMessages: true });
    if (webSocket === undefined) return;
    const isText = protocol === 'base64.binary.k8s.io';
    // An empty first message signals that the stream is ready.
    webSocket.send(isText ? '' : Buffer.alloc(0));
    try {
      for await (const chunk of source as AsyncIterable<Buffer>) {
        const sent = new Promise<void>((resolve) =>
          webSocket.send(isText ? chunk.toString('base64') : chunk, () => resolve()),
        );
        if (webSocket.bufferedAmount > UNSENT_BYTES_MAX) await sent;
      }
      webSocket.close(1000);
    } catch {
      // The client or the source disconnected, so no error can be reported.
      webSocket.terminate();
    }
  }

  /** Takes over the client's socket and counts it toward TUNNELS_MAX. @throws StatusError */
  #take(raw: HttpRequest, { socket }: HttpResponse): Socket {
    if (!isUpgrade(raw) || socket === null) throw newBadRequest('Upgrade request required');
    if (this.#sockets.size >= TUNNELS_MAX)
      throw newStatusError('TooManyRequests', `too many open streams (the limit is ${TUNNELS_MAX}); try again later`);
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
    return socket.setKeepAlive(true, KEEP_ALIVE_MS);
  }

  /** Closes all upgraded connections. */
  close(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  /** The TLS options for kubelets. Their context is kept, since parsing the certificates costs about as much as a handshake. */
  #kubeletTls(): ConnectionOptions {
    const material = this.#options.tls.current;
    if (this.#tls?.material !== material) {
      const options = backendTlsOptions(material);
      this.#tls = { material, options: { ...options, secureContext: createSecureContext(options) } };
    }
    return this.#tls.options;
  }

  async #requestUpgrade(
    url: string,
    raw: HttpRequest,
    client: Duplex,
    options: TunnelOptions | undefined,
  ): Promise<UpgradeRefusal | { readonly message: IncomingMessage; readonly socket: Duplex; readonly head: Buffer }> {
    const { connectTimeoutMs } = this.#options;
    const { method = 'GET' } = raw;
    const ofUpgrade = Object.fromEntries(Object.entries(raw.headers).filter(([name]) => forwardedHeaders.test(name)));
    const headers = { ...options?.headers, ...ofUpgrade };
    const ask = url.startsWith('https:') ? https.request : http.request;
    return await new Promise((resolve, reject) => {
      const fail = (message: string, cause?: Error): void =>
        reject(newInternalError(`error dialing backend: ${method} ${JSON.stringify(url)}: ${message}`, { cause }));
      const request = ask(url, {
        method,
        headers,
        ...(options?.connect === undefined
          ? { agent: false, ...this.#kubeletTls() }
          : { createConnection: connectionTo(url, lenientConnector(options.connect)) }),
        maxHeaderSize: CANONICAL_HEAD_BYTES_MAX,
      });
      const giveUp = (): void => void request.destroy(new Error('timed out'));
      let timer = setTimeout(giveUp, connectTimeoutMs);
      // The request has been sent, so the backend is connected.
      request.once('finish', () => {
        clearTimeout(timer);
        if (!request.destroyed) timer = setTimeout(giveUp, ANSWER_TIMEOUT_MS).unref();
      });
      const leave = (): void => void request.destroy();
      client.once('close', leave);
      // A request whose `createConnection` fails emits no `close`.
      for (const event of ['close', 'error', 'upgrade'])
        request.once(event, () => {
          clearTimeout(timer);
          client.off('close', leave);
        });
      request.once('error', (error) => fail(error.message, error));
      request.once('upgrade', (message, socket, head) => {
        if (client.destroyed) socket.destroy();
        resolve({ message, socket, head });
      });
      request.once('response', (message) => {
        readRefusal(message).then(resolve, (error: Error) => fail(error.message, error));
      });
      request.end();
    });
  }
}

function connectionTo(url: string, connect: buildConnector.connector): NonNullable<RequestOptions['createConnection']> {
  const { host, hostname, port, protocol } = new URL(url);
  return (_options, done) => {
    connect({ host, hostname: hostname.replace(/^\[(.*)\]$/u, '$1'), port, protocol }, (error, socket) =>
      done(error, socket as Duplex),
    );
    return undefined;
  };
}

async function readRefusal(message: IncomingMessage): Promise<UpgradeRefusal> {
  return { code: message.statusCode ?? 500, text: (await readAtMost(message, REFUSAL_BYTES_MAX)).toString() };
}

/** A backend's serving certificate is verified only if a CA is configured. */
export function backendTlsOptions(tls: TlsMaterial): TlsMaterial & { readonly rejectUnauthorized: boolean } {
  return tls.ca === undefined
    ? { ...tls, rejectUnauthorized: false }
    : { ...clientTlsOptions(tls), rejectUnauthorized: true };
}
