/** An API server in this process on a store of its own, and a plain client for it. */
import { parseFlags, type Environment } from '@naru/component';
import { testEnvironment, type Store } from '@naru/testkit';
import { apiserverFlags, start, toOptions, type ApiserverStartOptions, type KubeApiserver } from '../src/index.ts';

export { startStore, type Store } from '@naru/testkit';

export interface Answer {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
  /** The body as JSON. */
  readonly body: Body;
}

/** Loosely typed: tests say what they expect. */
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
  /** Sent as it is. */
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

export class ApiFixture implements AsyncDisposable {
  readonly server: KubeApiserver;
  readonly url: string;

  private constructor(server: KubeApiserver) {
    this.server = server;
    this.url = `http://127.0.0.1:${server.port}`;
  }

  static async start(
    store: Store,
    changes: Partial<ApiserverStartOptions> = {},
    environment: Environment = testEnvironment(),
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
    return new ApiFixture(await start({ ...(await toOptions(flags)), tokens, ...changes }, environment));
  }

  async request(method: string, path: string, options: RequestOptions = {}): Promise<Answer> {
    const { body, raw, type = 'application/json', headers = {}, token = 'admin' } = options;
    const payload = raw ?? (body === undefined ? undefined : JSON.stringify(body));
    const answer = await fetch(this.url + path, {
      method,
      headers: {
        ...(token === '' ? {} : { authorization: `Bearer ${token}` }),
        ...(payload === undefined ? {} : { 'content-type': type }),
        ...headers,
      },
      ...(payload === undefined ? {} : { body: payload }),
    });
    const text = await answer.text();
    const isJson = answer.headers.get('content-type')?.startsWith('application/json') === true;
    return {
      status: answer.status,
      headers: answer.headers,
      text,
      body: isJson ? (JSON.parse(text) as Body) : { metadata: {} },
    };
  }

  /** The events of a watch; end the iteration to end it. */
  async *watch(path: string, headers: Readonly<Record<string, string>> = {}): AsyncGenerator<Event, void, undefined> {
    const abort = new AbortController();
    try {
      const answer = await fetch(this.url + path, {
        headers: { authorization: 'Bearer admin', ...headers },
        signal: abort.signal,
      });
      let rest = '';
      const decoder = new TextDecoder();
      for await (const chunk of answer.body ?? []) {
        const lines = (rest + decoder.decode(chunk as Uint8Array, { stream: true })).split('\n');
        rest = lines.pop() ?? '';
        for (const line of lines) yield JSON.parse(line) as Event;
      }
    } finally {
      abort.abort();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.server[Symbol.asyncDispose]();
  }
}
