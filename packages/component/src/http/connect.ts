/** Connections that bypass the network, for components that run in one thread. */
import type { Server } from 'node:net';
import type { Duplex } from 'node:stream';
import { Server as TlsServer } from 'node:tls';

/** Opens a connection to a server, instead of TCP and TLS. The stream has the methods of a socket that HTTP uses. */
export type Connect = () => Duplex;

/** Serves plain HTTP on `stream`, also if `server` is an HTTPS server. */
export function acceptStream(server: Server, stream: Duplex): void {
  server.emit(server instanceof TlsServer ? 'secureConnection' : 'connection', stream);
}
