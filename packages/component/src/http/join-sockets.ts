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

/** Pipes two sockets to each other. When one closes, the other is flushed and closed. */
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
