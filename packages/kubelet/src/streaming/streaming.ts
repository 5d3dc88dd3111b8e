import type { IncomingMessage } from 'node:http';
import { addAbortSignal, Readable, type Duplex } from 'node:stream';
import { finished } from 'node:stream/promises';
import type { Socket } from 'node:net';
import { joinSockets, messageOf, onUpgrade, realTime, upgradeResponse, type Clock } from '@naru/component';
import { acceptWebSocket, handshakeProblem, isWebSocketRequest, offeredProtocols } from '@naru/component/web-socket';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { createWebSocketStream, type WebSocket } from 'ws';
import { channelProtocols, CLOSING_PROTOCOL } from './channel-codec.ts';
import { portsOf, serveChannelPortForward } from './channel-port-forward.ts';
import { QUEUED_BYTES_MAX } from './input-queue.ts';
import { ChannelConnection, exitStatus, failureStatus, successStatus } from './remote-command.ts';
import type { RemoteCommandConnection, RemoteCommandStreams } from './remote-command.ts';
import { portForwardProtocol, portForwardTunnel, startForwarding } from './port-forward.ts';
import { openSpdySession, SpdyConnection, spdyCommandProtocol } from './spdy-remote-command.ts';
import { StreamRefusal, type StreamTargets } from './stream-targets.ts';

/** The maximum number of concurrent streaming connections; more are refused. */
const STREAMS_MAX = 256;
/** The TCP keep-alive delay, for detecting dead peers. */
const KEEP_ALIVE_MS = 30_000;

interface StreamingOptions {
  readonly targets: (request: IncomingMessage) => StreamTargets;
  readonly clock: Clock;
  readonly stop: AbortSignal;
}

export interface ContainerRoute {
  Params: { namespace: string; pod: string; container: string };
}

interface PodRoute {
  Params: { namespace: string; pod: string };
}

/** Adds the kubelet API's streaming routes: /exec, /attach and /portForward. */
export function serveStreams(app: FastifyInstance, options: StreamingOptions): void {
  new Streaming(options).addTo(app);
}

class Streaming {
  readonly #options: StreamingOptions;
  readonly #upgrades = new WeakMap<IncomingMessage, Socket>();
  readonly #inputBudget = { bytes: QUEUED_BYTES_MAX };
  #open = 0;

  constructor(options: StreamingOptions) {
    this.#options = options;
  }

  addTo(app: FastifyInstance): void {
    onUpgrade(app.server, (raw, socket, head) => {
      socket.setKeepAlive(true, KEEP_ALIVE_MS);
      if (head.length > 0) socket.unshift(head);
      this.#upgrades.set(raw, socket);
      // Upgrade requests go through normal routing and authentication, so a rejection is an ordinary HTTP response.
      app.routing(raw, upgradeResponse(raw, socket));
    });
    for (const method of ['GET', 'POST'] as const) {
      app.route<ContainerRoute>({
        method,
        url: '/exec/:namespace/:pod/:container',
        handler: async (request, reply) => await this.#answer(reply, async () => await this.#exec(request, reply)),
      });
      app.route<ContainerRoute>({
        method,
        url: '/attach/:namespace/:pod/:container',
        handler: async (request, reply) => await this.#answer(reply, async () => await this.#attach(request, reply)),
      });
      app.route<PodRoute>({
        method,
        url: '/portForward/:namespace/:pod',
        handler: async (request, reply) =>
          await this.#answer(reply, async () => await this.#portForward(request, reply)),
      });
    }
  }

  async #answer(reply: FastifyReply, run: () => Promise<void>): Promise<FastifyReply> {
    try {
      await run();
      return reply;
    } catch (error) {
      if (!(error instanceof StreamRefusal)) throw error;
      return await reply.code(error.status).type('text/plain; charset=utf-8').send(`${error.message}\n`);
    }
  }

  async #exec(request: FastifyRequest<ContainerRoute>, reply: FastifyReply): Promise<void> {
    const query = queryOf(request);
    const command = query.getAll('command');
    if (command.length === 0) throw new StreamRefusal(400, 'you must specify at least one command for the container');
    const streams = streamsOf(query);
    const targets = this.#options.targets(request.raw);
    const id = await targets.container(request.params);
    const connection = await this.#channels(request, reply, streams);
    try {
      const process = await targets.exec(id, command, { stdin: streams.stdin, tty: streams.tty });
      if (connection.signal.aborted) process.kill();
      connection.signal.addEventListener('abort', () => process.kill(), { once: true });
      connection.open(process, streams);
      const send = async (name: 'stdout' | 'stderr'): Promise<void> => {
        if (streams[name]) await connection.send(name, process[name]);
        else process[name].resume();
      };
      // All output precedes the status, even that of a failure.
      await Promise.all([send('stdout'), send('stderr'), process.exited.catch(() => undefined)]);
      const code = await process.exited;
      // The words of containerd, or those of kube-apiserver when it translates a session with the newest subprotocol.
      const isTranslated = offeredProtocols(request.raw).includes(CLOSING_PROTOCOL);
      const what = isTranslated ? 'command terminated with' : `error executing command [${command.join(' ')}],`;
      connection.finish(code === 0 ? successStatus : exitStatus(code, `${what} exit code ${code}`));
    } catch (error) {
      connection.finish(failureStatus('error executing command in container', error));
    }
  }

  async #attach(request: FastifyRequest<ContainerRoute>, reply: FastifyReply): Promise<void> {
    const streams = streamsOf(queryOf(request));
    const targets = this.#options.targets(request.raw);
    const id = await targets.container(request.params);
    const connection = await this.#channels(request, reply, streams);
    try {
      const attachment = await targets.attach(id, streams);
      const { stdin } = attachment;
      connection.open(stdin === undefined ? undefined : { stdin, resize: (size) => attachment.resize(size) }, streams);
      if (connection.signal.aborted) stdin?.destroy();
      connection.signal.addEventListener('abort', () => stdin?.destroy(), { once: true });
      const send = async (name: 'stdout' | 'stderr'): Promise<void> => {
        const output = attachment.output(name, connection.signal);
        // Output that the client did not request is discarded, so that it does not block the rest.
        await (streams[name] ? connection.send(name, output) : finished(Readable.from(output).resume()));
      };
      const sent = [send('stdout'), send('stderr')];
      await Promise.allSettled(sent);
      await Promise.all(sent);
      connection.finish(successStatus);
    } catch (error) {
      connection.finish(failureStatus('error attaching to container', error));
    }
  }

  async #portForward(request: FastifyRequest<PodRoute>, reply: FastifyReply): Promise<void> {
    const { namespace, pod } = request.params;
    const { connect, openSession } = await this.#options.targets(request.raw).ports(namespace, pod);
    const { raw } = request;
    const { stop } = this.#options;
    const target = { connect, podName: `${namespace}/${pod}` };
    if (!isSpdy(raw) && !offeredProtocols(raw).includes(portForwardTunnel)) {
      const ports = portsOf(queryOf(request));
      if (typeof ports === 'string') throw new StreamRefusal(400, ports);
      const { socket, transport, protocol } = this.#upgrade(request, reply, portForwardTunnel);
      addAbortSignal(stop, transport);
      serveChannelPortForward(socket, { ...target, ports, protocol });
      return;
    }
    // As upstream, a runtime's streaming server gets the client's whole session, so that a new connection needs no CRI call.
    const session = await openSession?.().catch((error: unknown) => {
      throw new StreamRefusal(500, `unable to upgrade connection: ${messageOf(error)}`);
    });
    try {
      const client = isSpdy(raw)
        ? this.#upgradeToSpdy(request, reply, portForwardProtocol)
        : streamOf(this.#upgrade(request, reply, portForwardTunnel).socket);
      if (session === undefined) openSpdySession(client, { stop, onStream: startForwarding(target) });
      else joinSockets(addAbortSignal(stop, client), session);
    } catch (error) {
      session?.destroy();
      throw error;
    }
  }

  async #channels(
    request: FastifyRequest,
    reply: FastifyReply,
    streams: RemoteCommandStreams,
  ): Promise<RemoteCommandConnection> {
    const { stop, clock } = this.#options;
    if (!isSpdy(request.raw))
      return new ChannelConnection({
        ...this.#upgrade(request, reply, CLOSING_PROTOCOL),
        budget: this.#inputBudget,
        clock: realTime(clock),
        stop,
      });
    return await SpdyConnection.accept(this.#upgradeToSpdy(request, reply, spdyCommandProtocol), streams, stop);
  }

  /**
   * Upgrades the request to a WebSocket, with the `preferred` subprotocol or else the client's first choice.
   * @throws StreamRefusal
   */
  #upgrade(
    request: FastifyRequest,
    reply: FastifyReply,
    preferred: string,
  ): { readonly socket: WebSocket; readonly transport: Duplex; readonly protocol: string } {
    const { raw } = request;
    if (raw.headers.upgrade === undefined) throw new StreamRefusal(400, 'Upgrade request required');
    if (!isWebSocketRequest(raw))
      throw new StreamRefusal(400, `unable to upgrade connection: unsupported protocol ${raw.headers.upgrade}`);
    const problem = handshakeProblem(raw);
    if (problem !== undefined) throw new StreamRefusal(400, problem);
    const offered = offeredProtocols(raw);
    const protocol = offered.includes(preferred)
      ? preferred
      : (offered.length === 0 ? [''] : offered).find((each) => channelProtocols.includes(each));
    if (protocol === undefined)
      throw new StreamRefusal(403, `requested protocol(s) are not supported: [${offered.join(' ')}]`);
    const transport = this.#takeSocket(request, reply);
    const socket = acceptWebSocket(raw, transport, protocol);
    if (socket === undefined) throw new StreamRefusal(400, 'the client has disconnected');
    return { socket, transport, protocol };
  }

  /** Upgrades the request to SPDY/3.1. @throws StreamRefusal */
  #upgradeToSpdy(request: FastifyRequest, reply: FastifyReply, protocol: string): Duplex {
    const offered = String(request.raw.headers['x-stream-protocol-version'] ?? '').split(',');
    if (!offered.some((each) => each.trim() === protocol))
      throw new StreamRefusal(
        403,
        `unable to upgrade: unable to negotiate protocol: client supports ${offered.join(',')}, server supports ${protocol}`,
      );
    const socket = this.#takeSocket(request, reply);
    const lines = [
      'HTTP/1.1 101 Switching Protocols',
      'Connection: Upgrade',
      'Upgrade: SPDY/3.1',
      `X-Stream-Protocol-Version: ${protocol}`,
    ];
    socket.write(`${lines.join('\r\n')}\r\n\r\n`);
    return socket;
  }

  /** Takes over the request's socket from the HTTP server. @throws StreamRefusal */
  #takeSocket({ raw }: FastifyRequest, reply: FastifyReply): Duplex {
    const socket = this.#upgrades.get(raw);
    if (socket === undefined) throw new StreamRefusal(400, 'Upgrade request required');
    if (socket.destroyed) throw new StreamRefusal(400, 'the client has disconnected');
    if (this.#open >= STREAMS_MAX)
      throw new StreamRefusal(429, `unable to upgrade connection: too many open streams (the limit is ${STREAMS_MAX})`);
    this.#open++;
    socket.once('close', () => this.#open--);
    void reply.hijack();
    reply.raw.detachSocket(socket);
    return socket;
  }
}

function isSpdy({ headers }: IncomingMessage): boolean {
  return headers.upgrade?.toLowerCase() === 'spdy/3.1';
}

/** The bytes that are tunneled through a WebSocket. The stream closes once the WebSocket has, and its bytes are read. */
function streamOf(socket: WebSocket): Duplex {
  const stream = createWebSocketStream(socket);
  return stream.once('end', () => stream.destroy());
}

/** Parses the raw query string, preserving repeated parameters. */
export function queryOf(request: FastifyRequest): URLSearchParams {
  const { url = '' } = request.raw;
  const mark = url.indexOf('?');
  return new URLSearchParams(mark === -1 ? '' : url.slice(mark + 1));
}

/**
 * Parses the requested streams. With a TTY there is no separate stderr, as upstream. @throws StreamRefusal if none is requested
 */
function streamsOf(query: URLSearchParams): RemoteCommandStreams {
  const isSet = (name: string): boolean => query.get(name) === '1' || query.get(name) === 'true';
  const tty = isSet('tty');
  const streams = { tty, stdin: isSet('input'), stdout: isSet('output'), stderr: isSet('error') && !tty };
  if (!streams.stdin && !streams.stdout && !streams.stderr)
    throw new StreamRefusal(400, 'you must specify at least 1 of stdin, stdout, stderr');
  return streams;
}
