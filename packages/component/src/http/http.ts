import type { Server } from 'node:http';
import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';

/**
 * node:http and node:https. An `import` of these reads each of their exports, and with that of WebSocket loads Node's own HTTP
 * client, which nothing here uses: 18 ms of each process's start.
 */
export const http = process.getBuiltinModule('node:http');
export const https = process.getBuiltinModule('node:https');

function compileSchema(): never {
  throw new Error('route schemas are not supported');
}

/** fastify's `schemaController` where no route has a schema: its compilers, ajv among them, are not loaded. */
export const withoutSchemas = {
  compilersFactory: { buildValidator: () => compileSchema, buildSerializer: () => compileSchema },
};

/** What Go's servers write to a client that speaks plain HTTP to a TLS port. */
const plainHttpAnswer = 'HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n';

/** Lets an HTTPS server say what is wrong to clients that speak plain HTTP, as Go's servers do; Node's only hang up. */
export function refusePlainHttp(server: Server): void {
  server.on('tlsClientError', (error: NodeJS.ErrnoException, socket: TLSSocket) => {
    if (error.code !== 'ERR_SSL_HTTP_REQUEST') return;
    // The TLS socket has ended with the handshake. The connection beneath it has no public name.
    (socket as TLSSocket & { readonly _parent?: Socket })._parent?.end(plainHttpAnswer);
  });
}
