import { once } from 'node:events';
import { connect } from 'node:net';
import type { Duplex } from 'node:stream';
import { drained } from './drained.ts';
import { messageOf } from '../errors.ts';
import { SpdySession, type SpdyStream } from './spdy-session.ts';

/** Subprotocol of the WebSocket that carries SPDY. */
export const portForwardTunnel = 'SPDY/3.1+portforward.k8s.io';

/** The protocol over SPDY itself (`X-Stream-Protocol-Version`). */
export const portForwardProtocol = 'portforward.k8s.io';

export interface PortForwardTarget {
  /** Reaches what listens on a port of the pod. Rejects when nothing does. */
  readonly connect: (port: number) => Promise<Duplex>;
  /** Namespace and name, for messages. */
  readonly podName: string;
}

/** The ports of what has an address of its own that this process reaches. */
export function portsAt(address: string): PortForwardTarget['connect'] {
  return async (port) => {
    const socket = connect({ host: address, port, allowHalfOpen: true });
    await once(socket, 'connect');
    return socket;
  };
}

interface PortForwardOptions extends PortForwardTarget {
  readonly send: (bytes: Buffer) => Promise<void> | undefined;
}

/**
 * Serves one `kubectl port-forward`: for each connection of a local client, kubectl opens two streams with one requestID,
 * `data` for its bytes and `error` for why it could not be forwarded.
 */
export function servePortForward(options: PortForwardOptions): SpdySession {
  return new SpdySession({ send: options.send, onStream: startForwarding(options) });
}

/** What to do with each stream that the client opens. */
export function startForwarding(target: PortForwardTarget): (stream: SpdyStream) => void {
  const waiting = new Map<string, SpdyStream>();
  return (stream) => {
    const requestId = stream.headers.get('requestid') ?? String(stream.id);
    const other = waiting.get(requestId);
    if (other === undefined) {
      waiting.set(requestId, stream);
      stream.onReset = () => waiting.delete(requestId);
      return;
    }
    waiting.delete(requestId);
    const [data, error] = stream.headers.get('streamtype') === 'data' ? [stream, other] : [other, stream];
    forward(data, error, target);
  };
}

function forward(data: SpdyStream, error: SpdyStream, options: PortForwardTarget): void {
  const port = Number(data.headers.get('port'));
  const close = (): void => {
    data.end();
    error.end();
  };
  const fail = (why: string): void => {
    void error.write(Buffer.from(`error forwarding port ${port} to pod ${options.podName}: ${why}`));
    close();
  };
  error.onReset = () => undefined;
  if (!Number.isInteger(port) || port < 1 || port > 65_535) {
    fail(`invalid port ${JSON.stringify(data.headers.get('port') ?? '')}`);
    return;
  }
  const connected = options.connect(port);
  const ignore = (): void => undefined;
  data.onData = async (chunk) => {
    const socket = await connected.catch(ignore);
    if (socket === undefined || socket.destroyed || socket.write(chunk)) return;
    await drained(socket);
  };
  data.onEnd = () => void connected.then((socket) => socket.end(), ignore);
  data.onReset = () => void connected.then((socket) => socket.destroy(), ignore);
  connected.then(
    (socket) => {
      socket.on('data', (chunk: Buffer) => {
        const sent = data.write(chunk);
        if (sent === undefined) return;
        socket.pause();
        void sent.then(() => socket.resume());
      });
      socket.once('end', () => data.end());
      socket.once('error', (reason) => fail(reason.message));
      socket.once('close', close);
    },
    (reason: unknown) => fail(messageOf(reason)),
  );
}
