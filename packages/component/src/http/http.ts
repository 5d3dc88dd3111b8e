import type { Server } from 'node:http';
import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';

/**
 * node:http and node:https, loaded without `import`. An import evaluates every export, and the WebSocket export loads Node's
 * built-in HTTP client. naru does not use that client, and it adds 18 ms to each process's startup.
 */
export const http = process.getBuiltinModule('node:http');
export const https = process.getBuiltinModule('node:https');

function compileSchema(): never {
  throw new Error('route schemas are not supported');
}

/** A fastify `schemaController` for servers without route schemas. It avoids loading ajv and the other schema compilers. */
export const withoutSchemas = {
  compilersFactory: { buildValidator: () => compileSchema, buildSerializer: () => compileSchema },
};

/** The response that Go servers send to a plain HTTP request on a TLS port. */
const plainHttpAnswer = 'HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n';

/** Makes an HTTPS server answer plain HTTP requests with a 400 error, as Go servers do. Node would just close the connection. */
export function refusePlainHttp(server: Server): void {
  server.on('tlsClientError', (error: NodeJS.ErrnoException, socket: TLSSocket) => {
    if (error.code !== 'ERR_SSL_HTTP_REQUEST') return;
    // The failed handshake has closed the TLS socket, so write to the underlying TCP socket, which has no public accessor.
    (socket as TLSSocket & { readonly _parent?: Socket })._parent?.end(plainHttpAnswer);
  });
}

/**
 * Keeps an HTTPS server from dropping a connection whose next request arrives before a large response has drained. Node then
 * pauses both the socket and its HTTP parser. TLS still delivers the records that it has already read, and the paused parser
 * fails on them with HPE_PAUSED. Pausing only the socket is enough backpressure, so this disables the pause of the parser.
 */
export function keepParsingWhilePaused(server: Pick<Server, 'on'>): void {
  server.on('secureConnection', ({ parser }: { readonly parser?: { pause: () => void } | null }) => {
    if (parser !== undefined && parser !== null) parser.pause = ignorePause;
  });
}

function ignorePause(): void {}
