/** The transport of the proxy between an operator and the API server. It knows nothing of faults. */
import { once } from 'node:events';
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http';
import type { Http2ServerRequest, Http2ServerResponse } from 'node:http2';
import type { Agent } from 'node:https';
import type { AddressInfo, Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { createSecureContext, type TLSSocket } from 'node:tls';
import { hopByHopHeaders, https } from '@naru/component';
import {
  readRequest,
  type EmbeddedCluster,
  type Identity,
  type IssuedCertificate,
  type RequestTarget,
} from '@naru/embedded';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import { kubeconfigOf } from '@naru/embedded/kubeconfig';

/** One request of the operator. */
export interface Exchange {
  readonly target: RequestTarget;
  readonly body: Buffer;
  /** Aborts when the response has ended or the operator has disconnected. */
  readonly signal: AbortSignal;
  /** Sends the request to the API server, with the operator's identity. */
  forward(query?: URLSearchParams): Promise<IncomingMessage>;
  respond(code: number, headers: IncomingHttpHeaders, body: Iterable<Buffer> | AsyncIterable<Buffer>): Promise<void>;
  /** Resets the HTTP/2 stream, or closes the HTTP/1.1 connection. */
  drop(): void;
}

/** The address of one start of the operator. Each has its own, so that a stopped operator cannot make another request. */
export interface Listener {
  readonly server: string;
  readonly kubeconfig: string;
  readonly isClosed: boolean;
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

function identityOf(socket: TLSSocket): Identity | undefined {
  if (!socket.authorized) return undefined;
  const { CN = '', O = [] } = socket.getPeerCertificate().subject;
  return { user: String(CN), groups: [O].flat() };
}

export class Proxy implements Disposable {
  readonly #cluster: EmbeddedCluster;
  readonly #user: string;
  readonly #serving: IssuedCertificate;
  readonly #client: IssuedCertificate;
  /** The connections to the API server, by the identity of the operator's certificate. A token passes in its header. */
  readonly #agents = new Map<string | undefined, Promise<Agent>>();

  private constructor(cluster: EmbeddedCluster, user: string, serving: IssuedCertificate, client: IssuedCertificate) {
    this.#cluster = cluster;
    this.#user = user;
    this.#serving = serving;
    this.#client = client;
  }

  static async create(cluster: EmbeddedCluster, identity: Identity): Promise<Proxy> {
    const serving = await cluster.issueCertificate({ hosts: [LOOPBACK] });
    return new Proxy(cluster, identity.user, serving, await cluster.issueCertificate(identity));
  }

  async listen(handle: (exchange: Exchange) => Promise<void>): Promise<Listener> {
    const options = { ...this.#serving, allowHTTP1: true, requestCert: true, rejectUnauthorized: false };
    const sockets = new Set<Socket>();
    const inFlight = new Set<Promise<void>>();
    const listening = process.getBuiltinModule('node:http2').createSecureServer(options, (request, response) => {
      const done = this.#exchange(request, response)
        .then(handle)
        // One side has disconnected, or the request is malformed.
        .catch((error: unknown) => void response.destroy(error as Error))
        .finally(() => inFlight.delete(done));
      inFlight.add(done);
    });
    listening.on('connection', (socket: Socket) => {
      sockets.add(socket.setNoDelay().once('close', () => sockets.delete(socket)));
    });
    await once(listening.listen(0, LOOPBACK), 'listening');
    const server = `https://${LOOPBACK}:${(listening.address() as AddressInfo).port}`;
    return {
      server,
      kubeconfig: JSON.stringify(kubeconfigOf(server, this.#user, this.#client)),
      get isClosed() {
        return !listening.listening;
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
    for (const agent of this.#agents.values()) agent.then((each) => each.destroy()).catch(() => undefined);
  }

  async #exchange(request: Http2ServerRequest, response: Http2ServerResponse | ServerResponse): Promise<Exchange> {
    const closed = new AbortController();
    const { signal } = closed;
    response.once('close', () => closed.abort());
    const { method, url } = request;
    const target = readRequest(method, url);
    const [agent, body] = await Promise.all([this.#agentOf(identityOf(request.socket as TLSSocket)), buffer(request)]);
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
          headers: endToEnd(request.headers),
          ...(method === 'GET' && { signal }),
        };
        if (body.length > 0) options.headers['content-length'] = String(body.length);
        return await new Promise((resolve, reject) => {
          https.request(this.#cluster.server, options, resolve).on('error', reject).end(body);
        });
      },
      async respond(code, headers, chunks) {
        const output = response as ServerResponse;
        if (!signal.aborted) output.writeHead(code, endToEnd(headers));
        if (!signal.aborted && target.verb === 'watch') output.flushHeaders();
        // Not `pipeline`, which waits for ever on an HTTP/2 stream that has closed.
        for await (const chunk of chunks) {
          signal.throwIfAborted();
          if (!output.write(chunk)) await once(output, 'drain', { signal });
        }
        output.end();
      },
      drop: () => void response.destroy(new Error('the response is lost')),
    };
  }

  async #agentOf(identity: Identity | undefined): Promise<Agent> {
    const key = JSON.stringify(identity) as string | undefined;
    const create = async (): Promise<Agent> => {
      const tls = identity === undefined ? { ca: this.#serving.ca } : await this.#cluster.issueCertificate(identity);
      return new https.Agent({ keepAlive: true, secureContext: createSecureContext(tls) });
    };
    const agent = this.#agents.get(key) ?? create();
    this.#agents.set(key, agent);
    return await agent;
  }
}
