import { finished } from 'node:stream/promises';
import { Client, type Dispatcher } from 'undici';
import { protobufCodec } from '../../packages/apiserver/src/protobuf/protobuf-codec.ts';
import { TOKEN } from '../apiserver/api-system.ts';

export const PROTOBUF = 'application/vnd.kubernetes.protobuf';
export const JSON_TYPE = 'application/json';

export interface Call {
  readonly method?: Dispatcher.HttpMethod;
  readonly path: string;
  readonly body?: object;
  /** The body's media type. Default: `accept`. */
  readonly type?: string;
  /** Default: JSON. */
  readonly accept?: string;
  readonly token?: string;
}

/** Sends requests as client-go does: on one HTTP/2 connection, and accepting gzip. */
export class ApiClient implements AsyncDisposable {
  readonly #client: Client;

  constructor(url: string) {
    this.#client = new Client(url, { connect: { rejectUnauthorized: false }, allowH2: true, bodyTimeout: 0 });
  }

  /** Resolves when the response's headers have arrived. @throws Error if the request fails */
  async open(call: Call): Promise<Dispatcher.ResponseData['body']> {
    const { method = 'GET', path, body, accept = JSON_TYPE, type = accept, token = TOKEN } = call;
    const headers = { authorization: `Bearer ${token}`, accept, 'accept-encoding': 'gzip' };
    const response = await this.#client.request({
      method,
      path,
      // undici sends other requests one at a time.
      idempotent: true,
      blocking: false,
      headers: body === undefined ? headers : { ...headers, 'content-type': type },
      body: body === undefined ? null : type === PROTOBUF ? protobufCodec.encode({ ...body }) : JSON.stringify(body),
    });
    if (response.statusCode >= 300)
      throw new Error(`${method} ${path}: ${response.statusCode} ${(await response.body.text()).slice(0, 500)}`);
    return response.body;
  }

  /** Sends a request, and discards the response's body without decoding it. */
  async send(call: Call): Promise<void> {
    await finished((await this.open(call)).resume());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#client.destroy();
  }
}
