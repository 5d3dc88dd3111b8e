import type { Socket } from 'node:net';
import type { Logger } from '@naru/component';

/** The status lines that Go's HTTP server sends for malformed requests, by Node's parser error code. */
const statusByCode: Readonly<Record<string, string>> = {
  HPE_HEADER_OVERFLOW: '431 Request Header Fields Too Large',
};

/** Sends an error response for a malformed request, if the socket is still writable, and closes the connection. */
export function handleClientError(error: Error, socket: Socket, logger: Pick<Logger, 'warn'>): void {
  const { code = '' } = error as NodeJS.ErrnoException;
  if (code === 'ECONNRESET' || socket.destroyed) return;
  // The error itself is not logged, because its `rawPacket` can hold credentials.
  if (code.startsWith('HPE_'))
    logger.warn(
      { code, reason: error.message, client: socket.remoteAddress },
      'closing a connection after an HTTP parse error',
    );
  // Like Go's server, close a timed-out connection silently. The client may be sending a request just now and would take an error
  // for its response.
  if (code === 'ERR_HTTP_REQUEST_TIMEOUT' || !socket.writable || socket.bytesWritten > 0) {
    // An error written now could corrupt an earlier request's response.
    socket.destroy();
    return;
  }
  const status = statusByCode[code] ?? '400 Bad Request';
  const head = `HTTP/1.1 ${status}\r\ncontent-type: text/plain; charset=utf-8\r\nconnection: close\r\n\r\n`;
  socket.end(head + status, () => socket.destroy());
}
