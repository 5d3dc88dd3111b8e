import type { Socket } from 'node:net';
import type { Logger } from 'pino';
import { realTime, type Clock } from '../time/clock.ts';

/** How long the rest of a refused request is discarded. Closing with unread data resets the connection, which can lose the response. */
const LINGER_MS = 5000;

/** The status lines that Go's HTTP server sends for malformed requests, by Node's parser error code. */
const statusByCode: Readonly<Record<string, string>> = {
  HPE_HEADER_OVERFLOW: '431 Request Header Fields Too Large',
};

/** Sends an error response for a malformed request, if the socket is still writable, and closes the connection. */
export function handleClientError(
  error: Error,
  socket: Socket & { readonly _httpMessage?: object | null },
  { logger, clock }: { readonly logger: Pick<Logger, 'warn'>; readonly clock: Clock },
): void {
  const { code = '' } = error as NodeJS.ErrnoException;
  if (code === 'ECONNRESET' || socket.destroyed) return;
  // The parser reports each further chunk of a refused request.
  if (socket.writableEnded && code.startsWith('HPE_')) return;
  // The error itself is not logged, because its `rawPacket` can hold credentials.
  if (code.startsWith('HPE_'))
    logger.warn(
      { code, reason: error.message, client: socket.remoteAddress },
      'closing a connection after an HTTP parse error',
    );
  const isResponding = socket.bytesWritten > 0 && Boolean(socket._httpMessage);
  // Like Go's server, close a timed-out connection silently. The client may be sending a request just now and would take an error
  // for its response.
  if (code === 'ERR_HTTP_REQUEST_TIMEOUT' || !socket.writable || isResponding) {
    // An error written now could corrupt an earlier request's response.
    socket.destroy();
    return;
  }
  const status = statusByCode[code] ?? '400 Bad Request';
  const head = `HTTP/1.1 ${status}\r\ncontent-type: text/plain; charset=utf-8\r\nconnection: close\r\n\r\n`;
  socket.end(head + status);
  // A handler that waits for the rest of a body must be aborted at once.
  if (code !== 'HPE_HEADER_OVERFLOW') socket.once('finish', () => socket.destroy());
  else
    socket.once(
      'close',
      realTime(clock).after(LINGER_MS, () => socket.destroy()),
    );
}
