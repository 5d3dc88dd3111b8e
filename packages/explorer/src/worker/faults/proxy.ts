/** The transport of the proxy between an operator and the API server. It knows nothing of faults. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http';
import type { Http2ServerRequest, Http2ServerResponse } from 'node:http2';
import type { Agent } from 'node:https';
import type { AddressInfo, Socket } from 'node:net';
import type { Writable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { createSecureContext } from 'node:tls';
import { isStatusError } from '@naru/api';
import { deferReset, hopByHopHeaders, http, https, newKubeconfig, onUpgrade, upgradeResponse } from '@naru/component';
import {
  acceptWatchSocket,
  isWebSocketWatch,
  readRequest,
  takeWebSocketToken,
  type EmbeddedCluster,
  type Identity,
  type IssuedCertificate,
  type RequestTarget,
} from '@naru/embedded';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import { CLUSTER_NAME } from '@naru/embedded/kubeconfig';

type Request = Http2ServerRequest | IncomingMessage;

/** One request of the operator. */
export interface Exchange {
  readonly target: RequestTarget;
  readonly body: Buffer;
  /** Aborts when the response has ended or the operator has disconnected. */
  readonly signal: AbortSignal;
  /** Sends the request to the API server, with the operator's identity. */
  forward(query?: URLSearchParams): Promise<IncomingMessage>;
  /** For a watch that succeeds, each chunk must consist of whole events. */
  respond(code: number, headers: IncomingHttpHeaders, body: Iterable<Buffer> | AsyncIterable<Buffer>): Promise<void>;
  /** Resets the HTTP/2 stream, or closes the HTTP/1.1 connection. */
  drop(): void;
}

/** The address of one start of the operator. Each has its own, so that a stopped operator cannot make another request. */
export interface Listener {
  readonly server: string;
  readonly kubeconfig: string;
  readonly isClosed: boolean;
  /** Serves a connection that was made to another address. */
  accept(socket: Socket): void;
  readonly closed: Promise<unknown>;
  /** Closes all connections at once, and resolves when the API server has answered the requests that were in flight. */
  close(): Promise<void>;
}

/** Without `accept-encoding`, so that watch events can be read. */
function endToEnd(headers: IncomingHttpHeaders): IncomingHttpHeaders {
  const isDropped = (name: string): boolean =>
    name.startsWith(':') || hopByHopHeaders.has(name) || ['host', 'accept-encoding'].includes(name);
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !isDropped(name)));
}

/**
 * The operator authenticates by a token, as in a pod, and the proxy by a certificate for the operator's identity. Any other token
 * is forwarded.
 */
export class Proxy implements Disposable {
  readonly #cluster: EmbeddedCluster;
  readonly #user: string;
  readonly #serving: IssuedCertificate;
  readonly #token = randomUUID();
  /** The `authorization` headers that stand for the operator. */
  readonly #own = new Set([`Bearer ${this.#token}`]);
  readonly #authenticated: Agent;
  readonly #anonymous: Agent;

  private constructor(cluster: EmbeddedCluster, user: string, serving: IssuedCertificate, client: IssuedCertificate) {
    this.#cluster = cluster;
    this.#user = user;
    this.#serving = serving;
    // Each watch opens a connection, and the default post-quantum key exchange would nearly double the cost of that.
    const secureContext = createSecureContext({ ...client, ecdhCurve: 'X25519' });
    this.#authenticated = new https.Agent({ keepAlive: true, secureContext });
    this.#anonymous = new https.Agent({ keepAlive: true, ca: serving.ca });
  }

  static async create(cluster: EmbeddedCluster, identity: Identity): Promise<Proxy> {
    const serving = await cluster.issueCertificate({ hosts: [LOOPBACK] });
    return new Proxy(cluster, identity.user, serving, await cluster.issueCertificate(identity));
  }

  /** The current revision of the store behind the proxy. */
  get revision(): number {
    return this.#cluster.feed.revision;
  }

  /** Makes a further token stand for the operator's identity. */
  addToken(token: string): void {
    this.#own.add(`Bearer ${token}`);
  }

  /** @param namespace that of the kubeconfig's context */
  async listen(handle: (exchange: Exchange) => Promise<void>, namespace?: string): Promise<Listener> {
    const { cert, key, ca } = this.#serving;
    const options = { cert, key, allowHTTP1: true };
    const sockets = new Set<Socket>();
    const inFlight = new Set<Promise<void>>();
    const serve = (request: Request, response: Http2ServerResponse | ServerResponse): void => {
      const done = this.#exchange(request, response)
        .then(handle)
        // One side has disconnected, or the request is malformed.
        .catch((error: unknown) => deferReset(() => response.destroy(error as Error)))
        .finally(() => inFlight.delete(done));
      inFlight.add(done);
    };
    const listening = process.getBuiltinModule('node:http2').createSecureServer(options, serve);
    // node:http2 has no option for this callback of its HTTP/1.1 connections.
    Object.assign(listening, { shouldUpgradeCallback: isWebSocketWatch });
    onUpgrade(listening, (request, socket, head) => {
      if (head.length > 0) socket.unshift(head);
      serve(request, upgradeResponse(request, socket));
    });
    listening.on('connection', (socket: Socket) => {
      sockets.add(socket.setNoDelay().once('close', () => sockets.delete(socket)));
    });
    await once(listening.listen(0, LOOPBACK), 'listening');
    const server = `https://${LOOPBACK}:${(listening.address() as AddressInfo).port}`;
    return {
      server,
      kubeconfig: JSON.stringify(
        newKubeconfig(
          { cluster: CLUSTER_NAME, user: this.#user },
          { server, tls: { ca }, token: this.#token, namespace },
        ),
      ),
      get isClosed() {
        return !listening.listening;
      },
      accept(socket) {
        if (listening.listening) listening.emit('connection', socket);
        else socket.destroy();
      },
      closed: once(listening, 'close'),
      async close() {
        listening.close();
        for (const socket of sockets) socket.destroy();
        await Promise.all(inFlight);
      },
    };
  }

  [Symbol.dispose](): void {
    this.#authenticated.destroy();
    this.#anonymous.destroy();
  }

  async #exchange(request: Request, response: Http2ServerResponse | ServerResponse): Promise<Exchange> {
    const closed = new AbortController();
    const { signal } = closed;
    response.once('close', () => closed.abort());
    const { method = '', url = '' } = request;
    const target = readRequest(method, url);
    const body = await buffer(request);
    const webSocket = request instanceof http.IncomingMessage && isWebSocketWatch(request) ? request : undefined;
    const token = webSocket && takeWebSocketToken(webSocket);
    // The API server gets a plain watch, also if the operator has asked for a WebSocket.
    const headers = endToEnd(request.headers);
    if (token !== undefined) headers.authorization ??= `Bearer ${token}`;
    const isOwn = this.#own.has(headers.authorization ?? '');
    if (isOwn) delete headers.authorization;
    if (body.length > 0) headers['content-length'] = String(body.length);
    const agent = isOwn ? this.#authenticated : this.#anonymous;
    return {
      target,
      body,
      signal,
      forward: async (query) => {
        const path = query === undefined ? url : `${url.split('?')[0]}?${query.toString()}`;
        // A write is not aborted, so that `close` can wait for its effect.
        const options = {
          agent,
          method,
          path,
          headers,
          ...(method === 'GET' && { signal }),
        };
        return await new Promise((resolve, reject) => {
          https.request(this.#cluster.server, options, resolve).on('error', reject).end(body);
        });
      },
      async respond(code, fields, chunks) {
        const plain = response as ServerResponse;
        let output: Writable = plain;
        if (webSocket !== undefined && code === 200) {
          try {
            output = acceptWatchSocket(webSocket, webSocket.socket, fields['content-type'] ?? '');
          } catch (error) {
            if (!isStatusError(error)) throw error;
            plain.writeHead(error.code, { 'content-type': 'application/json' }).end(JSON.stringify(error.status));
            return;
          }
        } else if (!signal.aborted) {
          plain.writeHead(code, endToEnd(fields));
          if (target.verb === 'watch') plain.flushHeaders();
        }
        // Not `pipeline`, which waits for ever on an HTTP/2 stream that has closed.
        for await (const chunk of chunks) {
          signal.throwIfAborted();
          if (!output.write(chunk)) await once(output, 'drain', { signal });
        }
        output.end();
      },
      drop: () => deferReset(() => response.destroy(new Error('the response is lost'))),
    };
  }
}
