import { once } from 'node:events';
import { connect } from 'node:net';
import type { Duplex } from 'node:stream';
import { drained } from './drained.ts';
import { messageOf } from '../errors.ts';
import { SpdySession, type SpdyStream } from './spdy-session.ts';

/** The WebSocket subprotocol for tunneled SPDY. */
export const portForwardTunnel = 'SPDY/3.1+portforward.k8s.io';

/** The `X-Stream-Protocol-Version` of port-forward over plain SPDY. */
export const portForwardProtocol = 'portforward.k8s.io';

export interface PortForwardTarget {
  /** Connects to a port of the pod. Rejects if the connection fails. */
  readonly connect: (port: number) => Promise<Duplex>;
  /** `NAMESPACE/NAME`, for error messages. */
  readonly podName: string;
}

/** Returns a `connect` function for a pod whose IP the kubelet can reach directly. */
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
 * Serves one `kubectl port-forward` session. For each local connection, kubectl opens a `data` and an `error` stream with the
 * same requestID.
 */
export function servePortForward(options: PortForwardOptions): SpdySession {
  return new SpdySession({ send: options.send, onStream: startForwarding(options) });
}

/** Returns a stream handler that pairs data and error streams by requestID, and forwards each pair. */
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
