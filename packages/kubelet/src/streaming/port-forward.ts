import { addAbortListener, once } from 'node:events';
import { connect } from 'node:net';
import type { Duplex } from 'node:stream';
import { messageOf } from '@naru/component';
import type { SpdyStream } from './spdy-session.ts';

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

/** The bytes of the error stream. A container runtime's own message is passed on unchanged. */
export function forwardingError(port: number, podName: string, why: string): Buffer {
  const start = `error forwarding port ${port} to pod `;
  return Buffer.from(why.startsWith(start) ? why : `${start}${podName}: ${why}`);
}

/**
 * Returns the stream handler of one `kubectl port-forward` session. For each local connection, kubectl opens a `data` and an `error`
 * stream with the same requestID.
 */
export function startForwarding(target: PortForwardTarget): (stream: SpdyStream) => void {
  const waiting = new Map<string, SpdyStream>();
  return (stream) => {
    const requestId = stream.headers.get('requestid') ?? String(stream.id);
    const other = waiting.get(requestId);
    if (other === undefined) {
      waiting.set(requestId, stream);
      addAbortListener(stream.resetSignal, () => {
        if (waiting.get(requestId) === stream) waiting.delete(requestId);
      });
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
    void error.write(forwardingError(port, options.podName, why));
    close();
  };
  const refuse = (why: string): void => {
    data.incoming.resume();
    fail(why);
  };
  error.incoming.resume();
  if (!Number.isInteger(port) || port < 1 || port > 65_535) {
    refuse(`invalid port ${JSON.stringify(data.headers.get('port') ?? '')}`);
    return;
  }
  options.connect(port).then(
    (socket) => {
      socket.on('data', (chunk: Buffer) => {
        const sent = data.write(chunk);
        if (sent === undefined) return;
        socket.pause();
        void sent.then(() => socket.resume());
      });
      // kubectl closes its local connection only after both streams have ended.
      socket.once('end', close);
      socket.once('error', (reason) => fail(reason.message));
      socket.once('close', close);
      const copied = data.copyTo(socket);
      addAbortListener(data.resetSignal, () => void copied.then(() => socket.destroy()));
    },
    (reason: unknown) => refuse(messageOf(reason)),
  );
}
