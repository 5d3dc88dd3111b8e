/** An API server in this process, and a plain client for it. */
import { Agent, request as httpRequest, type ClientRequest, type IncomingMessage } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { gunzipSync } from 'node:zlib';
import { parseFlags, systemClock, type Clock, type Connect, type Environment } from '@naru/component';
import { EtcdClient } from '@naru/etcd-client';
import { InProcessNetwork, startInMemoryStore, testEnvironment, VirtualClock, type Store } from '@naru/testkit';
import { apiserverFlags, start, toOptions, type ApiserverStartOptions, type KubeApiserver } from '../src/index.ts';

export { startStore, type Store } from '@naru/testkit';

/**
 * An in-memory store whose API servers share its virtual clock, so no timeout or retry fires until the test advances it. A test that
 * needs real sockets, or also runs on etcd, uses `startStore` instead.
 */
export async function startVirtualStore(): Promise<Store & { readonly clock: VirtualClock }> {
  const clock = new VirtualClock();
  return { ...(await startInMemoryStore(clock)), clock };
}

export function etcdClientOf({ clientUrl, connect }: Store): EtcdClient {
  return new EtcdClient({ endpoints: [clientUrl], connect });
}

export interface Answer {
  readonly status: number;
  readonly headers: Headers;
  readonly bytes: Buffer;
  readonly text: string;
  /** The body as JSON. */
  readonly body: Body;
}

/** Loosely typed, because each test asserts the shape that it expects. */
export interface Body {
  readonly kind?: string;
  readonly apiVersion?: string;
  readonly message?: string;
  readonly reason?: string;
  readonly code?: number;
  readonly status?: unknown;
  readonly details?: Record<string, unknown>;
  readonly metadata: Record<string, unknown> & { readonly resourceVersion?: string; readonly name?: string };
  readonly spec?: Record<string, unknown>;
  readonly data?: Record<string, unknown>;
  readonly items?: readonly Body[];
  readonly [field: string]: unknown;
}

export interface RequestOptions {
  readonly body?: unknown;
  /** Sent unchanged. */
  readonly raw?: string | Buffer;
  readonly type?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly token?: string;
}

/** One event of a watch. */
export interface Event {
  readonly type: string;
  readonly object: Body;
}

/** Sends requests over in-process connections, by default as an administrator. */
export class ApiClient {
  readonly connect: Connect;
  readonly agent = new Agent({ keepAlive: true });

  constructor(connect: Connect) {
    this.connect = connect;
    this.agent.createConnection = () => connect();
  }

  /** Creates a request whose body the caller sends. */
  open(method: string, path: string, { headers = {}, token = 'admin' }: RequestOptions = {}): ClientRequest {
    return httpRequest(`http://127.0.0.1${path}`, {
      agent: this.agent,
      method,
      headers: { 'user-agent': 'node', ...(token === '' ? {} : { authorization: `Bearer ${token}` }), ...headers },
    });
  }

  /** Resolves when the response headers arrive. Destroying the response closes the connection. */
  async stream(method: string, path: string, options: RequestOptions = {}): Promise<IncomingMessage> {
    const { body, raw, type = 'application/json' } = options;
    const payload = raw ?? (body === undefined ? undefined : JSON.stringify(body));
    const content =
      payload === undefined ? {} : { 'content-type': type, 'content-length': String(Buffer.byteLength(payload)) };
    const request = this.open(method, path, { ...options, headers: { ...content, ...options.headers } });
    return await new Promise((resolve, reject) => request.on('response', resolve).on('error', reject).end(payload));
  }

  async request(method: string, path: string, options: RequestOptions = {}): Promise<Answer> {
    const response = await this.stream(method, path, options);
    const headers = new Headers();
    for (const [name, values = []] of Object.entries(response.headersDistinct))
      for (const value of values) headers.append(name, value);
    const received = await buffer(response);
    const bytes = headers.get('content-encoding') === 'gzip' ? gunzipSync(received) : received;
    const text = bytes.toString();
    const isJson = headers.get('content-type')?.startsWith('application/json') === true;
    return {
      status: response.statusCode ?? 0,
      headers,
      bytes,
      text,
      body: isJson ? (JSON.parse(text) as Body) : { metadata: {} },
    };
  }

  /** The events of a watch. Ending the iteration cancels it. */
  async *watch(path: string, headers: Readonly<Record<string, string>> = {}): AsyncGenerator<Event, void, undefined> {
    const response = await this.stream('GET', path, { headers });
    let rest = '';
    for await (const chunk of response.setEncoding('utf8') as AsyncIterable<string>) {
      const lines = (rest + chunk).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) yield JSON.parse(line) as Event;
    }
  }
}

export class ApiFixture extends ApiClient implements AsyncDisposable {
  readonly server: KubeApiserver;
  /** For tests of sockets, and for other processes. */
  readonly url: string;
  readonly #network: InProcessNetwork;

  private constructor(server: KubeApiserver, network: InProcessNetwork) {
    super(network.connectTo(server));
    this.server = server;
    this.url = `http://127.0.0.1:${server.port}`;
    this.#network = network;
  }

  static async start(
    store: Store & { readonly clock?: Clock },
    changes: Partial<ApiserverStartOptions> = {},
    environment: Environment = testEnvironment({ clock: store.clock ?? systemClock }),
  ): Promise<ApiFixture> {
    const flags = parseFlags(apiserverFlags, [
      `--etcd-servers=${store.clientUrl}`,
      '--secure-port=0',
      '--bind-address=127.0.0.1',
      '--authorization-mode=Node,RBAC',
      // Tests put their own servers behind Services.
      '--allowed-loopback-cidrs=127.0.0.0/8',
      '--disable-admission-plugins=ServiceAccount',
    ]);
    const tokens = 'admin,admin,admin,"system:masters"\njoe,joe,joe,""\n';
    const options = { ...(await toOptions(flags)), etcdConnect: store.connect, tokens, ...changes };
    return new ApiFixture(await start(options, environment), new InProcessNetwork());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.server[Symbol.asyncDispose]();
    // Deliver the ends of the watches. `settle()` would also wait for the traffic of other servers.
    do await nextTurn();
    while (!this.#network.isIdle);
    this.#network[Symbol.dispose]();
  }
}
