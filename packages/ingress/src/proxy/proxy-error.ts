import type { ServerResponse } from 'node:http';
import type { Http2ServerResponse } from 'node:http2';

export type ClientResponse = ServerResponse | Http2ServerResponse;

/** A request that ends here, and why. */
export class ProxyError extends Error {
  override readonly name = 'ProxyError';
  readonly status: number;

  constructor(status: number, message: string, options?: ErrorOptions) {
    super(message, options);
    this.status = status;
  }
}

/** Answers with an error, or, if the answer has begun, breaks it off, so that nobody takes it for whole. */
export function sendError(response: ClientResponse, { status, message }: ProxyError): void {
  if (response.headersSent) {
    response.destroy();
    return;
  }
  response.statusCode = status;
  response.setHeader('content-type', 'text/plain; charset=utf-8');
  response.end(`${message}\n`);
}
