import type { IncomingMessage } from 'node:http';
import { Readable, type Duplex } from 'node:stream';
import { finished } from 'node:stream/promises';
import type { Socket } from 'node:net';
import { onUpgrade, realTime, upgradeResponse, type Clock } from '@naru/component';
import { acceptWebSocket, handshakeProblem, isWebSocketRequest, offeredProtocols } from '@naru/component/web-socket';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import type { WebSocket } from 'ws';
import { channelProtocols, CLOSING_PROTOCOL } from './channel-codec.ts';
import { portsOf, serveChannelPortForward } from './channel-port-forward.ts';
import { QUEUED_BYTES_MAX } from './input-queue.ts';
import { receiveInOrder } from './receive-in-order.ts';
import { ChannelConnection, exitStatus, failureStatus, successStatus } from './remote-command.ts';
import type { RemoteCommandConnection, RemoteCommandStreams } from './remote-command.ts';
import {
  portForwardProtocol,
  portForwardTunnel,
  servePortForward,
  startForwarding,
  type PortForwardTarget,
} from './port-forward.ts';
import { openSpdySession, SpdyConnection, spdyCommandProtocol } from './spdy-remote-command.ts';
import { StreamRefusal, type StreamTargets } from './stream-targets.ts';

/** The maximum number of concurrent streaming connections; more are refused. */
const STREAMS_MAX = 256;
/** The WebSocket buffer size above which reading from the pod is paused. */
const UNSENT_BYTES_MAX = 1024 * 1024;
/** The TCP keep-alive delay, for detecting dead peers. */
const KEEP_ALIVE_MS = 30_000;

interface StreamingOptions {
  readonly targets: (request: IncomingMessage) => StreamTargets;
  readonly clock: Clock;
  readonly stop: AbortSignal;
}

interface ContainerRoute {
  Params: { namespace: string; pod: string; container: string };
}

interface PodRoute {
  Params: { namespace: string; pod: string };
}

interface Upgrade {
  readonly socket: Duplex;
  readonly head: Buffer;
}

/** Adds the kubelet API's streaming routes: /exec, /attach and /portForward. */
export function serveStreams(app: FastifyInstance, options: StreamingOptions): void {
  new Streaming(options).addTo(app);
}

class Streaming {
  readonly #options: StreamingOptions;
  readonly #upgrades = new WeakMap<IncomingMessage, Upgrade>();
  readonly #inputBudget = { bytes: QUEUED_BYTES_MAX };
  #open = 0;

  constructor(options: StreamingOptions) {
    this.#options = options;
  }

  addTo(app: FastifyInstance): void {
    onUpgrade(app.server, (raw, socket, head) => {
      socket.setKeepAlive(true, KEEP_ALIVE_MS);
      this.#upgrades.set(raw, { socket, head });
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
    const connect = await this.#options.targets(request.raw).ports(namespace, pod);
    const { raw } = request;
    const target = { connect, podName: `${namespace}/${pod}` };
    if (isSpdy(raw)) {
      const { socket, head } = this.#upgradeToSpdy(request, reply, portForwardProtocol);
      openSpdySession(socket, { head, stop: this.#options.stop, onStream: startForwarding(target) });
      return;
    }
    const isTunnel = offeredProtocols(raw).includes(portForwardTunnel);
    const ports = isTunnel ? [] : portsOf(queryOf(request));
    if (typeof ports === 'string') throw new StreamRefusal(400, ports);
    const { socket, protocol } = this.#upgrade(request, reply, portForwardTunnel);
    const { stop } = this.#options;
    const leave = (): void => socket.terminate();
    stop.addEventListener('abort', leave, { once: true });
    socket.once('close', () => stop.removeEventListener('abort', leave));
    if (isTunnel) tunnel(socket, target);
    else serveChannelPortForward(socket, { ...target, ports, protocol });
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
    const { socket, head } = this.#upgradeToSpdy(request, reply, spdyCommandProtocol);
    return await SpdyConnection.accept(socket, streams, { head, stop });
  }

  /**
   * Upgrades the request to a WebSocket, with the `preferred` subprotocol or else the client's first choice.
   * @throws StreamRefusal
   */
  #upgrade(
    request: FastifyRequest,
    reply: FastifyReply,
    preferred: string,
  ): { readonly socket: WebSocket; readonly protocol: string } {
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
    const { socket, head } = this.#takeSocket(request, reply);
    if (head.length > 0) socket.unshift(head);
    const accepted = acceptWebSocket(raw, socket, protocol);
    if (accepted === undefined) throw new StreamRefusal(400, 'the client has disconnected');
    return { socket: accepted, protocol };
  }

  /** Upgrades the request to SPDY/3.1. @throws StreamRefusal */
  #upgradeToSpdy(request: FastifyRequest, reply: FastifyReply, protocol: string): Upgrade {
    const offered = String(request.raw.headers['x-stream-protocol-version'] ?? '').split(',');
    if (!offered.some((each) => each.trim() === protocol))
      throw new StreamRefusal(
        403,
        `unable to upgrade: unable to negotiate protocol: client supports ${offered.join(',')}, server supports ${protocol}`,
      );
    const upgrade = this.#takeSocket(request, reply);
    const lines = [
      'HTTP/1.1 101 Switching Protocols',
      'Connection: Upgrade',
      'Upgrade: SPDY/3.1',
      `X-Stream-Protocol-Version: ${protocol}`,
    ];
    upgrade.socket.write(`${lines.join('\r\n')}\r\n\r\n`);
    return upgrade;
  }

  /** Takes over the request's socket from the HTTP server. @throws StreamRefusal */
  #takeSocket({ raw }: FastifyRequest, reply: FastifyReply): Upgrade {
    const upgrade = this.#upgrades.get(raw);
    if (upgrade === undefined) throw new StreamRefusal(400, 'Upgrade request required');
    if (this.#open >= STREAMS_MAX)
      throw new StreamRefusal(429, `unable to upgrade connection: too many open streams (the limit is ${STREAMS_MAX})`);
    this.#open++;
    upgrade.socket.once('close', () => this.#open--);
    void reply.hijack();
    reply.raw.detachSocket(upgrade.socket as Socket);
    return upgrade;
  }
}

function isSpdy({ headers }: IncomingMessage): boolean {
  return headers.upgrade?.toLowerCase() === 'spdy/3.1';
}

/** Serves port-forward over SPDY tunneled through a WebSocket. */
function tunnel(socket: WebSocket, target: PortForwardTarget): void {
  const session = servePortForward({
    ...target,
    send(bytes) {
      const sent = new Promise<void>((resolve) => socket.send(bytes, { binary: true }, () => resolve()));
      return socket.bufferedAmount > UNSENT_BYTES_MAX ? sent : undefined;
    },
  });
  socket.once('close', () => session.disconnect());
  receiveInOrder(socket, async (data) => await session.receive(data));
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
