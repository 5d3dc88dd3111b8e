// One client connection, with the same interface for HTTP/1.1 and HTTP/2.
import { Agent, request } from 'node:http';
import { connect } from 'node:tls';
import { frames, type Header } from '@naru/component/http2';
import type { RunningIngress } from '@naru/ingress';
import { RawHttp2Client } from '@naru/testkit';
import { ignoreWriteErrors } from '../../../packages/ingress/src/proxy/http1-pool.ts';

export type Protocol = 'HTTP/1.1' | 'HTTP/2';

export interface Message {
  readonly host: string;
  readonly method: string;
  readonly path: string;
  readonly headers?: readonly Header[];
  /** In HTTP/2, at most one frame. With `null`, the upload never ends. */
  readonly body?: string | null | undefined;
}

/** `refused` makes browsers and curl send the request again, whatever its method. */
export type Outcome =
  | 'refused'
  | 'cut'
  | 'hung'
  | { readonly status: number; readonly body: string; readonly upgrade: unknown };

export interface Call {
  readonly outcome: Promise<Outcome>;
  /** Sends a TCP reset or RST_STREAM. */
  reset(): void;
}

export interface ClientConnection extends Disposable {
  send(message: Message): Call;
}

function http1(port: number): ClientConnection {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  return {
    send({ host, method, path, headers = [], body }) {
      const all: Record<string, string> = { host, ...Object.fromEntries(headers) };
      if (body !== undefined && !('content-length' in all)) all['transfer-encoding'] = 'chunked';
      const outgoing = request({ host: '127.0.0.1', port, agent, method, path, headers: all });
      // Like a browser, the client reads a response that arrived before its upload failed.
      outgoing.once('socket', ignoreWriteErrors);
      const outcome = new Promise<Outcome>((resolve) => {
        let hasHead = false;
        let hasInterim = false;
        outgoing.on('information', () => (hasInterim = true));
        outgoing.on('error', () => hasHead || resolve(outgoing.reusedSocket && !hasInterim ? 'refused' : 'cut'));
        outgoing.on('response', (response) => {
          hasHead = true;
          const answer = { status: response.statusCode ?? 0, body: '', upgrade: response.headers.upgrade };
          response.on('data', (chunk: Buffer) => (answer.body += chunk.toString()));
          response.on('close', () => resolve(response.complete ? answer : 'cut'));
        });
      });
      if (body === null) outgoing.write('x');
      else outgoing.end(body);
      return { outcome, reset: () => outgoing.socket?.resetAndDestroy() };
    },
    [Symbol.dispose]: () => agent.destroy(),
  };
}

/** Some builds of node:http2 hang or crash on a response that is shorter than its Content-Length. */
function http2(port: number): ClientConnection {
  const client = new RawHttp2Client(connect(port, '127.0.0.1', { rejectUnauthorized: false, ALPNProtocols: ['h2'] }));
  return {
    send({ host, method, path, headers = [], body: sent }) {
      const pseudo = { ':method': method, ':scheme': 'https', ':authority': host, ':path': path };
      const stream = client.request([...Object.entries(pseudo), ...headers], sent);
      const outcome = stream.ended.then(({ failure, statuses, body, headers: fields }): Outcome => {
        const { 'content-length': length = body.length, upgrade } = Object.fromEntries(fields);
        const status = statuses.at(-1) ?? 0;
        if (failure === `reset ${frames.errorCodes.REFUSED_STREAM}`) return 'refused';
        return failure === undefined && status >= 200 && Number(length) === body.length
          ? { status, body, upgrade }
          : 'cut';
      });
      return { outcome, reset: () => stream.cancel() };
    },
    [Symbol.dispose]: () => client[Symbol.dispose](),
  };
}

export const openConnection = ({ httpPort, httpsPort }: RunningIngress, protocol: Protocol): ClientConnection =>
  protocol === 'HTTP/2' ? http2(httpsPort) : http1(httpPort);
