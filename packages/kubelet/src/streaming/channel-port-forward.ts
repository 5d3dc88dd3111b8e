import type { Duplex } from 'node:stream';
import { drained, messageOf } from '@naru/component';
import type { WebSocket } from 'ws';
import { channelCodecOf } from './channel-codec.ts';
import { forwardingError, type PortForwardTarget } from './port-forward.ts';

/** The WebSocket buffer size above which reading from the pod is paused. */
const UNSENT_BYTES_MAX = 1024 * 1024;
/** The maximum number of ports per request. Each port takes two of the 255 channels. */
const PORTS_MAX = 64;

interface ChannelTarget extends PortForwardTarget {
  readonly protocol: string;
}

/** Parses the request's `port` parameters, or returns an error message. */
export function portsOf(query: URLSearchParams): readonly number[] | string {
  const given = query.getAll('port').flatMap((each) => each.split(','));
  if (given.length === 0) return 'query parameter "port" is required';
  if (given.length > PORTS_MAX) return `at most ${PORTS_MAX} ports can be forwarded at once`;
  const wrong = given.find((each) => !/^\d+$/u.test(each) || Number(each) < 1 || Number(each) > 65_535);
  return wrong === undefined ? given.map(Number) : `invalid port ${JSON.stringify(wrong)}`;
}

/**
 * Serves port-forward over WebSocket channels (v4.channel.k8s.io, v4.base64.channel.k8s.io), for clients without SPDY. Port
 * number i has one connection and two channels: 2i for data, and 2i + 1 for errors. Each channel starts with the port as a
 * little-endian 16-bit integer.
 */
export function serveChannelPortForward(
  socket: WebSocket,
  options: ChannelTarget & { readonly ports: readonly number[] },
): void {
  let open = options.ports.length;
  const onClosed = (): void => {
    if (--open === 0) socket.close(1000);
  };
  const connections = options.ports.map((port, i) => forward(socket, { ...options, port, channel: 2 * i, onClosed }));
  const codec = channelCodecOf(options.protocol);
  receiveInOrder(socket, async (data) => {
    const { channel, payload } = codec.decode(data);
    const target = await connections[channel / 2];
    if (payload.length > 0 && target?.writable === true && !target.write(payload)) await drained(target);
  });
  socket.once('close', () => {
    for (const each of connections) void each.then((connection) => connection?.destroy());
  });
}

/** Connects to the pod's port. On failure, sends the error to the client and resolves with undefined. */
async function forward(
  socket: WebSocket,
  options: ChannelTarget & { readonly port: number; readonly channel: number; readonly onClosed: () => void },
): Promise<Duplex | undefined> {
  const { podName, port, channel, onClosed } = options;
  const head = Buffer.alloc(2);
  head.writeUInt16LE(port);
  const codec = channelCodecOf(options.protocol);
  const send = (to: number, bytes: Buffer, sent?: () => void): void =>
    socket.send(codec.encode(to, bytes), () => sent?.());
  const fail = (error: unknown): void => send(channel + 1, forwardingError(port, podName, messageOf(error)));
  send(channel, head);
  send(channel + 1, head);
  let connection: Duplex;
  try {
    connection = await options.connect(port);
  } catch (error) {
    fail(error);
    onClosed();
    return undefined;
  }
  connection.on('data', (chunk: Buffer) => {
    if (socket.bufferedAmount <= UNSENT_BYTES_MAX) send(channel, chunk);
    else {
      connection.pause();
      send(channel, chunk, () => connection.resume());
    }
  });
  // These channels have no half-close.
  connection.once('end', () => connection.end());
  connection.once('error', fail);
  connection.once('close', onClosed);
  return connection;
}

/** Handles one message at a time, and pauses the socket while any is waiting. A failure terminates the connection. */
function receiveInOrder(socket: WebSocket, handle: (message: Buffer) => Promise<void>): void {
  let handled = Promise.resolve();
  let waiting = 0;
  socket.on('message', (message: Buffer) => {
    waiting++;
    socket.pause();
    handled = handled.then(async () => {
      await handle(message).catch(() => socket.terminate());
      if (--waiting === 0) socket.resume();
    });
  });
}
