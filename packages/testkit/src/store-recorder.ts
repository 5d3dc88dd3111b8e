import { once } from 'node:events';
import { createServer, request as send, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Store } from './test-store.ts';

/** A proxy for a store's JSON gateway that records the requests, and can make them fail. */
export class StoreRecorder implements Store {
  /** The path of each request, in order of arrival. */
  readonly paths: string[] = [];
  /** `responseLost` closes the connection after the store has processed the request. `notFound` does not forward it. */
  faultOf: (path: string) => 'responseLost' | 'notFound' | undefined = () => undefined;
  readonly #server = createServer((request, response) => this.#forward(request, response));
  readonly #target: Store;

  private constructor(target: Store) {
    this.#target = target;
  }

  static async start(target: Store): Promise<StoreRecorder> {
    const recorder = new StoreRecorder(target);
    // Closing an idle connection could race with a write.
    recorder.#server.keepAliveTimeout = 0;
    await once(recorder.#server.listen(0, '127.0.0.1'), 'listening');
    return recorder;
  }

  get clientUrl(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  #forward(request: IncomingMessage, response: ServerResponse): void {
    const { url = '', method, headers } = request;
    this.paths.push(url);
    const fault = this.faultOf(url);
    if (fault === 'notFound') return void response.writeHead(404).end('Not Found\n');
    const upstream = send(this.#target.clientUrl + url, { method, headers, agent: false }, (answer) => {
      if (fault === 'responseLost') response.destroy();
      else answer.pipe(response.writeHead(answer.statusCode ?? 0, answer.headers));
    });
    response.on('close', () => upstream.destroy());
    request.pipe(upstream.on('error', () => response.destroy()));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.close().closeAllConnections();
    await once(this.#server, 'close');
  }
}
