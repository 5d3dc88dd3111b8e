/** The responses that the proxy makes itself. */
import type { OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { isFieldValue, isToken } from '@naru/component';
import type { Http2Response, HttpResponse } from '@naru/component/http2';

export type ClientResponse = ServerResponse | Http2Response;

/** The Server header of responses that have none. */
export const SERVER_NAME = 'naru';

export const CONNECT_FAILED = 'failed to connect to an endpoint';
export const BACKEND_FAILED = 'the backend closed the connection or sent an invalid response';
export const BACKEND_TIMED_OUT = 'timed out waiting for the backend';

/** An error that the proxy returns to the client, with its HTTP status code. */
export class ProxyError extends Error {
  override readonly name: string = 'ProxyError';
  readonly status: number;

  constructor(status: number, message: string, options?: ErrorOptions) {
    super(message, options);
    this.status = status;
  }
}

export interface Reply {
  readonly status: number;
  readonly headers?: Readonly<Record<string, string | readonly string[]>> | undefined;
  /** A line of plain text for the body. */
  readonly message?: string | undefined;
}

/** Sends a response without asking a backend. @throws ProxyError if a header is invalid. */
export function sendReply(response: HttpResponse, { status, headers = {}, message }: Reply): void {
  const all: OutgoingHttpHeaders = { server: SERVER_NAME };
  for (const [name, value] of Object.entries(headers)) {
    const values = [value].flat();
    for (const each of values) checkField(name, each);
    all[name] = values;
  }
  const body = Buffer.from(message === undefined ? '' : `${message}\n`);
  if (message !== undefined) all['content-type'] = 'text/plain; charset=utf-8';
  if (status !== 204) all['content-length'] = body.length;
  response.writeHead(status, all);
  if (body.length === 0 || response.req.method === 'HEAD') response.end();
  else response.end(body);
}

/** @throws ProxyError unless a header that a route sets can be sent. */
export function checkField(name: string, value: string): void {
  if (!isToken(name) || !isFieldValue(value)) throw new ProxyError(500, 'the route sets an invalid header');
}
