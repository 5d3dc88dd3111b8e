import type { ServerResponse } from 'node:http';
import type { Http2ServerResponse } from 'node:http2';

export type ClientResponse = ServerResponse | Http2ServerResponse;

/** An error that the proxy returns to the client, with its HTTP status code. */
export class ProxyError extends Error {
  override readonly name = 'ProxyError';
  readonly status: number;

  constructor(status: number, message: string, options?: ErrorOptions) {
    super(message, options);
    this.status = status;
  }
}

/** Sends an error response. If headers were already sent, aborts the response so that the client sees it as incomplete. */
export function sendError(response: ClientResponse, { status, message }: ProxyError): void {
  if (response.headersSent) {
    response.destroy();
    return;
  }
  response.statusCode = status;
  response.setHeader('content-type', 'text/plain; charset=utf-8');
  response.end(`${message}\n`);
}
