import type { Duplex } from 'node:stream';
import type { WebSocket } from 'ws';
import { channelCodecOf } from './channel-codec.ts';
import { drained } from './drained.ts';
import { messageOf } from '../errors.ts';
import type { PortForwardTarget } from './port-forward.ts';

/** Unsent bytes from which on the pod has to wait. */
const UNSENT_BYTES_MAX = 1024 * 1024;
/** Ports of one request, each with two channels of the 255. */
const PORTS_MAX = 64;

/** The ports that a request names, or why it names none. */
export function portsOf(query: URLSearchParams): readonly number[] | string {
  const given = query.getAll('port').flatMap((each) => each.split(','));
  if (given.length === 0) return 'query parameter "port" is required';
  if (given.length > PORTS_MAX) return `at most ${PORTS_MAX} ports can be forwarded at once`;
  const wrong = given.find((each) => !/^\d+$/u.test(each) || Number(each) < 1 || Number(each) > 65_535);
  return wrong === undefined ? given.map(Number) : `invalid port ${JSON.stringify(wrong)}`;
}

/**
 * Port-forward as clients speak it that have no SPDY (v4.channel.k8s.io, v4.base64.channel.k8s.io): one connection for each port, on two channels:
 * 2i for its bytes, 2i + 1 for why it could not be forwarded. Each begins with the port, two bytes, the lower first.
 */
export function serveChannelPortForward(
  socket: WebSocket,
  options: PortForwardTarget & { readonly ports: readonly number[] },
): void {
  let open = options.ports.length;
  const onClosed = (): void => {
    if (--open === 0) socket.close(1000);
  };
  const connections = options.ports.map((port, i) => forward(socket, { ...options, port, channel: 2 * i, onClosed }));
  let received = Promise.resolve();
  const codec = channelCodecOf(socket.protocol);
  socket.on('message', (data: Buffer) => {
    const { channel, payload } = codec.decode(data);
    const connection = connections[channel / 2];
    if (connection === undefined || payload.length === 0) return;
    // One message at a time: the rest waits at the client.
    socket.pause();
    received = received.then(async () => {
      const target = await connection;
      if (target !== undefined && !target.destroyed && !target.write(payload)) await drained(target);
      socket.resume();
    });
  });
  socket.once('close', () => {
    for (const each of connections) void each.then((connection) => connection?.destroy());
  });
}

/** Resolves when the pod answers, with undefined when it does not: the client has been told. */
async function forward(
  socket: WebSocket,
  options: PortForwardTarget & { readonly port: number; readonly channel: number; readonly onClosed: () => void },
): Promise<Duplex | undefined> {
  const { podName, port, channel, onClosed } = options;
  const head = Buffer.alloc(2);
  head.writeUInt16LE(port);
  const codec = channelCodecOf(socket.protocol);
  const send = (to: number, bytes: Buffer, sent?: () => void): void =>
    socket.send(codec.encode(to, bytes), () => sent?.());
  const fail = (error: unknown): void =>
    send(channel + 1, Buffer.from(`error forwarding port ${port} to pod ${podName}: ${messageOf(error)}`));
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
  connection.once('error', fail);
  connection.once('close', onClosed);
  return connection;
}
