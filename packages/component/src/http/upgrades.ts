/** HTTP/1.1 upgrades on connections that have carried other requests. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Server, Socket } from 'node:net';
import { Server as TlsServer } from 'node:tls';
import { systemClock, type Clock } from '../time/clock.ts';
import { http } from './http.ts';

/** How long an upgrade waits for earlier responses on its connection. One of them may be a watch, which never ends. */
export const UPGRADE_WAIT_MS = 10_000;
/** How long a client may take to close a connection whose upgrade was refused. */
const LINGER_MS = 5000;

/**
 * How long a client may take to read the end of an upgraded connection's output. Closing the socket sooner would lose it, since the
 * kernel answers the client's next ping with a reset. It is the default idle timeout of a container runtime's streams.
 */
export const STREAM_DRAIN_MS = 4 * 60 * 60_000;

type UpgradeListener = (request: IncomingMessage, socket: Socket, head: Buffer) => void;
type SocketListener = readonly [event: string, listener: () => void];

/**
 * Use instead of `server.on('upgrade')`. Node emits that event as soon as it has parsed the request, even while responses to
 * earlier requests still own the socket. This calls `listener` after they are written. It is not called if the connection
 * closes first, or if they take longer than UPGRADE_WAIT_MS, which closes it. Socket errors destroy the socket.
 */
export function onUpgrade(server: Server, listener: UpgradeListener, clock: Clock = systemClock): void {
  // Node removes its socket listeners on upgrade. Pending responses still need `drain` for backpressure and `close` to abort.
  const httpListeners = new WeakMap<Socket, readonly SocketListener[]>();
  server.on(server instanceof TlsServer ? 'secureConnection' : 'connection', (socket: Socket) => {
    httpListeners.set(socket, [...listenersOf(socket, 'drain'), ...listenersOf(socket, 'close')]);
  });
  server.on('upgrade', (request: IncomingMessage, socket: Socket, head: Buffer) => {
    socket.on('error', () => socket.destroy());
    const proceed = (): void => listener(request, socket, head);
    if (pendingResponse(socket) === undefined) return proceed();
    const removed = httpListeners.get(socket)?.filter(([event, each]) => !socket.listeners(event).includes(each));
    afterResponses(socket, { listeners: removed ?? [], clock }, proceed);
  });
}

function listenersOf(socket: Socket, event: string): readonly SocketListener[] {
  return socket.listeners(event).map((each) => [event, each as () => void]);
}

/** The response that currently owns the socket. Node has no public accessor for it. */
function pendingResponse(socket: Socket): ServerResponse | undefined {
  return (socket as Socket & { readonly _httpMessage?: ServerResponse | null })._httpMessage ?? undefined;
}

function afterResponses(
  socket: Socket,
  options: { readonly listeners: readonly SocketListener[]; readonly clock: Clock },
  proceed: () => void,
): void {
  const cancel = options.clock.after(UPGRADE_WAIT_MS, () => socket.destroy());
  const listeners: readonly SocketListener[] = [...options.listeners, ['end', () => socket.end()], ['close', cancel]];
  for (const [event, each] of listeners) socket.on(event, each);
  const check = (): void => {
    if (!socket.writable) return;
    const pending = pendingResponse(socket);
    if (pending !== undefined) return void pending.once('close', check);
    cancel();
    for (const [event, each] of listeners) socket.off(event, each);
    // The last response started the keep-alive timeout, and Node may have stopped reading while responses were queued.
    socket.setTimeout(0);
    Object.assign(socket, { readableFlowing: null });
    socket._read(0);
    proceed();
  };
  check();
}

/**
 * Creates a ServerResponse for an upgrade request, so that it can be routed and rejected like any other. Finishing the response
 * closes the connection.
 */
export function upgradeResponse(request: IncomingMessage, socket: Socket): ServerResponse {
  const response = new http.ServerResponse(request);
  response.shouldKeepAlive = false;
  response.assignSocket(socket);
  response.once('finish', () => {
    // Discard any further client data; otherwise the client's close would go unnoticed.
    socket.end();
    socket.resume();
    socket.setTimeout(LINGER_MS, () => socket.destroy());
  });
  return response;
}
