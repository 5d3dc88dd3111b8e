/** The server's side of a WebSocket handshake, as lenient as upstream's (golang.org/x/net/websocket). */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { WebSocket, WebSocketServer } from 'ws';
import { listMembers } from './fields.ts';
import { STREAM_DRAIN_MS } from './upgrades.ts';

/** The size limit of a client's message. kubectl's are 32 KiB. */
const MESSAGE_BYTES_MAX = 4 * 1024 * 1024;
/** The same where messages are ignored. The library collects each one before it can be discarded. */
const IGNORED_MESSAGE_BYTES_MAX = 16 * 1024;
/** RFC 6455, 1.3. */
const ACCEPT_SUFFIX = '258EAFA5-E914-47DA-95CA-C5AB0DC85B11';

/**
 * The request that the library sees. It would refuse a key that is not 16 bytes long, as in many curl commands, and the slash in
 * `SPDY/3.1+portforward.k8s.io`.
 */
const regularRequest = {
  method: 'GET',
  headers: { upgrade: 'websocket', 'sec-websocket-version': '13', 'sec-websocket-key': `${'A'.repeat(22)}==` },
} as IncomingMessage;

interface Request {
  readonly method?: string | undefined;
  readonly headers: IncomingHttpHeaders;
}

interface AcceptOptions {
  /** The milliseconds that the client has after `close` to read the remaining messages and disconnect. */
  readonly closeTimeout?: number;
  /** Whether the server only sends. */
  readonly ignoresMessages?: boolean;
}

/** As upstream, it ends the connection after its close frame, because some clients never answer that. */
class ServerWebSocket extends WebSocket {
  transport: Duplex | undefined;

  override close(code?: number, reason?: string | Buffer): void {
    super.close(code, reason);
    this.transport?.end();
  }
}

export function isWebSocketRequest({ method, headers }: Request): boolean {
  const { upgrade = '', connection = '' } = headers;
  return method === 'GET' && upgrade.toLowerCase() === 'websocket' && listMembers(connection).includes('upgrade');
}

/** The subprotocols of a request, in the client's order of preference. */
export function offeredProtocols({ headers }: Request): string[] {
  const offered = headers['sec-websocket-protocol'] ?? '';
  return offered === '' ? [] : offered.split(',').map((each) => each.trim());
}

/** Why the request must get a 400, in upstream's words; undefined if it is valid. */
export function handshakeProblem({ headers }: Request): string | undefined {
  if ((headers['sec-websocket-key'] ?? '') === '') return 'mismatch challenge/response';
  return headers['sec-websocket-version'] === '13' ? undefined : 'missing or bad WebSocket Version';
}

/**
 * Answers a request that has no `handshakeProblem`. Errors terminate the WebSocket.
 * @param protocol the subprotocol to confirm, or ''. The result's own `protocol` is always empty.
 * @returns undefined if the client has disconnected
 */
export function acceptWebSocket(
  { headers }: Request,
  socket: Duplex,
  protocol: string,
  { closeTimeout = STREAM_DRAIN_MS, ignoresMessages = false }: AcceptOptions = {},
): WebSocket | undefined {
  const options = {
    WebSocket: ServerWebSocket,
    closeTimeout,
    noServer: true,
    clientTracking: false,
    maxPayload: ignoresMessages ? IGNORED_MESSAGE_BYTES_MAX : MESSAGE_BYTES_MAX,
    autoPong: false,
    skipUTF8Validation: true,
  };
  const server = new WebSocketServer(options);
  server.once('headers', (lines) => {
    const accept = createHash('sha1').update(`${headers['sec-websocket-key']}${ACCEPT_SUFFIX}`, 'latin1');
    assert(lines.pop()?.startsWith('Sec-WebSocket-Accept:'), 'the last header of the handshake has changed');
    lines.push(`Sec-WebSocket-Accept: ${accept.digest('base64')}`);
    if (protocol !== '') lines.push(`Sec-WebSocket-Protocol: ${protocol}`);
  });
  let accepted: WebSocket | undefined;
  server.handleUpgrade(regularRequest, socket, Buffer.alloc(0), (webSocket) => {
    webSocket.transport = socket;
    accepted = webSocket.on('error', () => webSocket.terminate());
    answerPings(webSocket);
  });
  return accepted;
}

/** A client that sends pings but reads nothing must not fill the memory. RFC 6455, 5.5.3 allows answering only its latest. */
function answerPings(webSocket: WebSocket): void {
  let isSending = false;
  let latest: Buffer | undefined;
  const answer = (): void => {
    isSending = latest !== undefined && webSocket.readyState === webSocket.OPEN;
    if (isSending) webSocket.pong(latest, false, answer);
    latest = undefined;
  };
  webSocket.on('ping', (data) => {
    latest = data;
    if (!isSending) answer();
  });
}
