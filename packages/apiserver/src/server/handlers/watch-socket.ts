/** Watches over WebSocket, as fabric8's Java client and browsers open them. Each event is one message. */
import type { Socket } from 'node:net';
import { Writable } from 'node:stream';
import { attempt, newBadRequest, newStatusError } from '@naru/api';
import type { HttpRequest } from '@naru/component/http2';
import { acceptWebSocket, handshakeProblem, isWebSocketRequest, offeredProtocols } from '@naru/component/web-socket';
import { FRAME_HEAD_BYTES } from '../../protobuf/protobuf-codec.ts';
import { requestInfoOf, splitUrl } from '../../request/request-info.ts';

/** Idle time before TCP keepalive probes start, to detect dead peers. */
const KEEP_ALIVE_MS = 30_000;
/** How long a client has to read the last events. One that misses some resumes its watch. */
const CLOSE_TIMEOUT_MS = 30_000;
const NORMAL_CLOSURE = 1000;
/** What Go parses as an absolute URL or path. That excludes `null`, the origin of a local file. */
const validOrigin = /^(?:[a-z][a-z\d+.-]*:|\/)/iu;

type Request = Pick<HttpRequest, 'method' | 'url' | 'headers'>;

export function isWebSocketWatch(request: Request): boolean {
  if (!isWebSocketRequest(request)) return false;
  const { path, query } = splitUrl(request.url ?? '');
  return attempt(() => requestInfoOf('GET', path, query).verb === 'watch') ?? false;
}

/**
 * Upgrades the connection, and returns a stream that takes the same bytes as the body of a plain watch. Each write must consist of
 * whole events. JSON is sent as text, and protobuf as binary messages.
 * @throws StatusError for a handshake that upstream refuses, before anything is written.
 */
export function acceptWatchSocket(request: Request, socket: Socket, contentType: string): Writable {
  const problem = handshakeProblem(request);
  if (problem !== undefined) throw newBadRequest(problem);
  if (!validOrigin.test(request.headers.origin ?? ''))
    throw newStatusError('Forbidden', 'a watch over WebSocket needs an Origin header with a URL');
  const [protocol = '', ...others] = offeredProtocols(request);
  if (others.length > 0) throw newBadRequest('a watch over WebSocket takes at most one subprotocol besides the token');
  const webSocket = acceptWebSocket(request, socket.setKeepAlive(true, KEEP_ALIVE_MS), protocol, {
    closeTimeout: CLOSE_TIMEOUT_MS,
    ignoresMessages: true,
  });
  const binary = contentType.includes('protobuf');
  const output = new Writable({
    write(events: Buffer, _encoding, done) {
      const messages = binary ? protobufMessages(events) : jsonMessages(events);
      // A failed write closes the socket, which ends the watch.
      const sent = (): void => done();
      socket.cork();
      for (const [i, message] of messages.entries())
        webSocket?.send(message, { binary }, i === messages.length - 1 ? sent : undefined);
      socket.uncork();
    },
    final(done) {
      webSocket?.close(NORMAL_CLOSURE);
      done();
    },
    destroy(error, done) {
      if (!this.writableFinished) socket.destroy();
      done(error);
    },
  });
  if (webSocket === undefined) output.destroy();
  socket.once('close', () => output.destroy());
  return output;
}

/** As upstream, each message keeps its newline. */
function jsonMessages(events: Buffer): Buffer[] {
  return split(events, (start) => [start, events.indexOf('\n', start) + 1 || events.length]);
}

/** A message has its own length, so it has no length prefix. */
function protobufMessages(events: Buffer): Buffer[] {
  return split(events, (start) => [start + FRAME_HEAD_BYTES, start + FRAME_HEAD_BYTES + events.readUInt32BE(start)]);
}

function split(events: Buffer, rangeAt: (start: number) => readonly [number, number]): Buffer[] {
  const messages: Buffer[] = [];
  let next = 0;
  do {
    const [start, end] = rangeAt(next);
    messages.push(events.subarray(start, end));
    next = end;
  } while (next < events.length);
  return messages;
}
