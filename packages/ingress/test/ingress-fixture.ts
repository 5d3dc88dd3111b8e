// An ingress on a virtual clock, with an in-memory API server, and backends on loopback that describe the request they received.
import { once } from 'node:events';
import { createServer, request, type IncomingHttpHeaders, type IncomingMessage } from 'node:http';
import { request as requestTls } from 'node:https';
import type { AddressInfo, Server } from 'node:net';
import { text } from 'node:stream/consumers';
import { endpointSlices, events, ingressClasses, ingresses, secrets, services, type Ingress } from '@naru/api';
import { RestClient } from '@naru/client';
import { silentLogger } from '@naru/component';
import { eventually, FakeApiServer, settle, testEnvironment, VirtualClock } from '@naru/testkit';
import { newIngressClass } from '../src/plan/ingress/ingress-class.ts';
import { start, type IngressOptions, type RunningIngress } from '../src/server.ts';
import { underTest } from './proxy-under-test.ts';

type Spec = NonNullable<Ingress['spec']>;
type Rule = NonNullable<Spec['rules']>[number];

export interface Answer {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
  /** The request that the backend received; undefined if the proxy answered. */
  readonly seen?: {
    readonly service: string;
    readonly pod: number;
    readonly method: string;
    readonly url: string;
    readonly headers: IncomingHttpHeaders;
  };
}

export interface RequestOptions {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
  /** Uses HTTPS; a string is the CA to verify the host against. */
  readonly tls?: true | string;
  /** The client's loopback address. */
  readonly from?: string;
}

export const to = (name: string, port: number | string = 80) => ({
  service: { name, port: typeof port === 'number' ? { number: port } : { name: port } },
});

/** A rule whose `paths` map `[PATHTYPE ]PATH` to a Service. The default type is Prefix. */
export function rule(host: string | undefined, paths: Readonly<Record<string, string>>): Rule {
  const entries = Object.entries(paths).map(([key, service]) => {
    const [, pathType = 'Prefix', path = ''] = /^(?:(\w+) )?(.*)$/u.exec(key) ?? [];
    return { path, pathType, backend: to(service) };
  });
  return { ...(host === undefined ? {} : { host }), http: { paths: entries } };
}

/** Prefixes annotation names with that of ingress-nginx. */
export const nginx = (values: Readonly<Record<string, string>>): Record<string, string> =>
  Object.fromEntries(Object.entries(values).map(([name, value]) => [`nginx.ingress.kubernetes.io/${name}`, value]));

export class IngressFixture implements AsyncDisposable {
  readonly api: FakeApiServer;
  readonly clock: VirtualClock;
  readonly client: RestClient;
  readonly ingress: RunningIngress;
  readonly #stack = new AsyncDisposableStack();

  private constructor(api: FakeApiServer, clock: VirtualClock, ingress: RunningIngress) {
    this.clock = clock;
    this.api = this.#stack.use(api);
    this.client = this.#stack.use(new RestClient(api.access));
    this.ingress = this.#stack.use(ingress);
  }

  static async start(options: Partial<IngressOptions> = {}, logger = silentLogger()): Promise<IngressFixture> {
    const api = new FakeApiServer();
    const clock = new VirtualClock();
    const loopback = { host: '127.0.0.1', port: 0 };
    const defaults = { http: loopback, https: loopback, timeoutMs: 60_000, accessLog: false, healthz: undefined };
    const ingress = await start(
      {
        api: api.access,
        publishAddress: undefined,
        ingressClass: undefined,
        ...defaults,
        ...underTest,
        ...options,
      },
      testEnvironment({ clock, logger }),
    );
    const fixture = new IngressFixture(api, clock, ingress);
    if (options.ingressClass === undefined) await fixture.client.create(ingressClasses, newIngressClass('naru'));
    return fixture;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack.disposeAsync();
  }

  /** Starts a server on loopback until the fixture is disposed, and returns its port. */
  async listen(server: Server): Promise<number> {
    server.on('connection', (socket) => this.#stack.defer(() => void socket.destroy()));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    this.#stack.defer(() => void server.close());
    return (server.address() as AddressInfo).port;
  }

  /** Starts a backend that describes each request and accepts any upgrade. */
  async echo(service: string, pod = 0): Promise<number> {
    const server = createServer((incoming, response) => {
      const { method, url, headers } = incoming;
      response.setHeader('content-type', 'application/json');
      incoming.resume().on('end', () => response.end(JSON.stringify({ service, pod, method, url, headers })));
    });
    server.on('upgrade', ({ headers }, socket) =>
      socket.end(`HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: ${headers.upgrade}\r\n\r\n`),
    );
    return await this.listen(server);
  }

  /** Creates a Service with the port `http`, 80, and returns the ports of its pods. `pods` is a number of echo backends, or ports. */
  async service(name: string, pods: number | readonly number[] = 1, namespace = 'default'): Promise<readonly number[]> {
    const ports =
      typeof pods === 'number'
        ? await Promise.all(Array.from({ length: pods }, async (_, i) => await this.echo(name, i)))
        : pods;
    const spec = { ports: [{ name: 'http', port: 80 }] };
    await this.client.create(services, { apiVersion: 'v1', kind: 'Service', metadata: { name, namespace }, spec });
    for (const port of ports) await this.endpoint(name, port, namespace);
    return ports;
  }

  async endpoint(service: string, port: number, namespace = 'default'): Promise<void> {
    await this.client.create(endpointSlices, {
      apiVersion: 'discovery.k8s.io/v1',
      kind: 'EndpointSlice',
      metadata: { name: `${service}-${port}`, namespace, labels: { 'kubernetes.io/service-name': service } },
      addressType: 'IPv4',
      ports: [{ name: 'http', port }],
      endpoints: [{ addresses: ['127.0.0.1'] }],
    });
  }

  async secret(name: string, values: Readonly<Record<string, string>>, type = 'Opaque'): Promise<void> {
    const data = Object.fromEntries(
      Object.entries(values).map(([key, each]) => [key, Buffer.from(each).toString('base64')]),
    );
    const metadata = { name, namespace: 'default' };
    await this.client.create(secrets, { apiVersion: 'v1', kind: 'Secret', type, metadata, data });
  }

  /** Creates an Ingress, named `[NAMESPACE/]NAME`, and waits until the proxy has it. Of equally old ones, the first name wins. */
  async apply(key: string, spec: Spec, annotations: Readonly<Record<string, string>> = {}): Promise<void> {
    const [name = '', namespace = 'default'] = key.split('/').toReversed();
    const metadata = { name, namespace, annotations };
    await this.client.create(ingresses, { apiVersion: 'networking.k8s.io/v1', kind: 'Ingress', metadata, spec });
    await settle();
  }

  /** Sends the path exactly as given. */
  async get(host: string, path = '/', { method, headers, body, tls, from }: RequestOptions = {}): Promise<Answer> {
    await this.ingress.configured();
    const options = {
      host: '127.0.0.1',
      path,
      method,
      headers: { host, ...headers },
      localAddress: from,
      agent: false,
    };
    const trust = typeof tls === 'string' ? { ca: tls } : { rejectUnauthorized: false };
    const outgoing =
      tls === undefined
        ? request({ ...options, port: this.ingress.httpPort })
        : requestTls({ ...options, ...trust, port: this.ingress.httpsPort });
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      outgoing.on('response', resolve).on('error', reject).end(body);
      outgoing.on('upgrade', (upgraded, socket) => {
        socket.destroy();
        resolve(upgraded);
      });
    });
    const { statusCode: status = 0 } = response;
    const answer = { status, headers: response.headers, body: status === 101 ? '' : await text(response) };
    return answer.body.startsWith('{') ? { ...answer, seen: JSON.parse(answer.body) as Answer['seen'] & {} } : answer;
  }

  /** The messages of an Ingress's Warning events, as `REASON: MESSAGE`. */
  async warnings(name: string): Promise<readonly string[]> {
    const { items } = await this.client.list(events);
    return items
      .filter(({ type, involvedObject }) => type === 'Warning' && involvedObject.name === name)
      .map(({ reason, message }) => `${reason}: ${message}`);
  }

  /** Waits for a Warning event with this reason. Advances the clock, because events are batched. */
  async warning(name: string, reason: string): Promise<string> {
    return await this.advanceUntil(
      async () => (await this.warnings(name)).find((each) => each.startsWith(reason)) ?? false,
    );
  }

  /** Like `eventually`, but advances the clock by 250 ms after each attempt that returns false. */
  async advanceUntil<T>(attempt: () => T | Promise<T>): Promise<Exclude<T, false>> {
    return await eventually(async () => {
      const result = await attempt();
      if (result === false) await this.clock.advance(250);
      return result;
    });
  }
}
