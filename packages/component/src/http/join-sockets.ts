import type { Socket } from 'node:net';
import type { Duplex, Writable } from 'node:stream';
import { STREAM_DRAIN_MS } from './upgrades.ts';

/**
 * Holds a socket's writes back until the event loop has handled its pending I/O, and then sends them with one system call. TLS delivers
 * a large read as records of 16 KiB, and a write for each of them costs more than their encryption.
 */
export function batchWrites(socket: Writable): void {
  if (socket.writableCorked > 0) return;
  socket.cork();
  setImmediate(() => socket.uncork());
}

/** Pipes an upgraded connection to its backend. When one closes, the other is flushed and closed. */
export function joinSockets(client: Duplex, backend: Duplex): void {
  client.on('data', () => batchWrites(backend));
  backend.on('data', () => batchWrites(client));
  client.pipe(backend).pipe(client);
  client.on('error', () => backend.destroy());
  client.once('close', () => {
    if (!backend.destroyed) backend.end(() => backend.destroy());
  });
  backend.on('error', () => undefined);
  backend.once('close', () => {
    if (client.destroyed) return;
    // The output may still be on its way, so the client closes first. Its input is discarded until then.
    client.unpipe(backend).end().resume();
    const timer = setTimeout(() => client.destroy(), STREAM_DRAIN_MS).unref();
    client.once('close', () => clearTimeout(timer));
  });
}

/**
 * Relays between two connected sockets, each direction of which ends on its own. When one is aborted, so is the other.
 * @param options.reset aborts with a TCP reset, which a peer cannot mistake for the end of the data. TLS sockets cannot send one.
 */
export function relaySockets(a: Socket, b: Socket, { reset = false } = {}): void {
  for (const [from, to] of [[a, b] as const, [b, a] as const]) {
    const onClose = (): void => {
      // After a FIN, `to` may still have data to send.
      if (from.readableEnded) to.destroySoon();
      else if (reset && !to.destroyed && !to.writableEnded) to.resetAndDestroy();
      else to.destroy();
    };
    from.allowHalfOpen = true;
    from.on('error', () => undefined).pipe(to);
    if (from.destroyed) onClose();
    else from.once('close', onClose);
  }
}
