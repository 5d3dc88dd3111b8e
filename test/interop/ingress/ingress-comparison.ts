/** Sends requests and backend responses through naru's ingress, nginx and HAProxy, and compares what backend and client receive. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, request as httpRequest, type IncomingMessage } from 'node:http';
import { connect as connectHttp2 } from 'node:http2';
import { connect, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Duplex } from 'node:stream';
import { isDeepStrictEqual } from 'node:util';
import { ingressClasses, ingresses, services } from '@naru/api';
import { eventually, freePort, freePorts, startControlPlaneProcesses } from '@naru/testkit';
import { endProgram, startProgram } from '../../../bench/program.ts';
import { http2Request, toBytes } from '../../../packages/ingress/test/proxy-fixture.ts';
import { ensureHaproxy, ensureNginx } from '../../../scripts/programs.ts';
import type { Comparison, Side } from '../comparison.ts';
import { corpus, differences, HOST, type Case, type Rival } from './corpus.ts';

const rivals: readonly Rival[] = ['nginx', 'haproxy'];

/** The headers that are compared. The others are each proxy's own. */
const compared = /^(?:x-[ab]|x-content-type-options|cookie|set-cookie|content-disposition|location|upgrade)$/u;

/** HTTP/1.x goes to `port`, and HTTP/2 with prior knowledge to `http2Port`, which may also be a URL. */
interface Ports {
  readonly port: number;
  readonly http2Port: number | string;
}

function fieldsOf(raw: readonly string[]): string[] {
  const lines = raw.flatMap((name, i) => (i % 2 === 0 ? [[name.toLowerCase(), raw[i + 1] ?? ''] as const] : []));
  return lines
    .filter(([name]) => compared.test(name))
    .toSorted(([a], [b]) => a.localeCompare(b))
    .map(([name, value]) => `${name}: ${value.slice(0, 80)}`);
}

/** The body of a message; undefined if it is incomplete. */
async function bodyOf(message: AsyncIterable<Buffer>): Promise<string | undefined> {
  return await Array.fromAsync(message).then(
    (chunks) => Buffer.concat(chunks).toString('latin1'),
    () => undefined,
  );
}

/** What the client receives. Error pages differ, and timing decides whether a broken response is aborted or gets 502. */
function outcome(
  status: number | undefined,
  rest: { readonly body: string | undefined } & Record<string, unknown>,
): unknown {
  if (rest.body === undefined || status === 502) return 'failed';
  return status !== undefined && status >= 400 && rest.body !== 'ok' ? status : { status, ...rest };
}

/** Sends raw bytes, and lets node:http parse the response. */
async function askHttp1(port: number, text: string): Promise<unknown> {
  const socket = connect(port, '127.0.0.1');
  const reader = new Duplex({ read: () => undefined, write: (_chunk, _encoding, done) => done() });
  socket
    .on('data', (chunk) => reader.push(chunk))
    .on('error', () => undefined)
    .on('close', () => reader.push(null));
  socket.write(toBytes(text));
  const method = text.startsWith('HEAD') ? 'HEAD' : 'GET';
  const request = httpRequest({ method, maxHeaderSize: 1 << 20, createConnection: () => reader });
  try {
    return await new Promise((resolve) => {
      const report = (response: IncomingMessage, body: string | undefined): void => {
        const { statusCode, statusMessage: reason, rawHeaders, rawTrailers } = response;
        resolve(outcome(statusCode, { reason, headers: fieldsOf(rawHeaders), body, trailers: fieldsOf(rawTrailers) }));
      };
      request.on('response', (response) => void bodyOf(response).then((body) => report(response, body)));
      request.on(
        'upgrade',
        (response, tunnel, head) => void bodyOf(tunnel).then((rest) => report(response, `${head.toString()}${rest}`)),
      );
      request
        .on('error', ({ code }: NodeJS.ErrnoException) =>
          resolve(code?.startsWith('HPE_') === true ? 'invalid' : 'failed'),
        )
        .end();
    });
  } finally {
    socket.destroy();
  }
}

async function askHttp2(port: number | string, request: Exclude<Case['request'], string>): Promise<unknown> {
  const session = connectHttp2(typeof port === 'string' ? port : `http://127.0.0.1:${port}`, {
    rejectUnauthorized: false,
  }).on('error', () => undefined);
  // Some builds of Node do not report a malformed response, and wait forever.
  session.setTimeout(8000, () => session.destroy(new Error('stalled')));
  const { status, headers, body, trailers, code } = await http2Request(
    session,
    { ':authority': HOST, ...request.headers },
    request.body,
  );
  session.destroy();
  return outcome(status, { headers: fieldsOf(headers), body: code === 0 ? body : undefined, trailers });
}

/** Answers each request with the response of the current case. */
export class Backend {
  #current: { readonly response: string; received?: object } = { response: '' };
  readonly server = createServer({ maxHeaderSize: 1 << 20, requireHostHeader: false }, (request) => {
    const exchange = this.#current;
    const { method, url, headers, rawHeaders, socket } = request;
    void bodyOf(request).then((body) => {
      if (body === undefined) return;
      const trailers = request.rawTrailers;
      exchange.received = { method, url, host: headers.host, headers: fieldsOf(rawHeaders), body, trailers };
      socket.end(toBytes(exchange.response));
    });
  }).on('clientError', ({ code = '' }: NodeJS.ErrnoException, socket) => {
    // Tells a request that the backend rejects from one that the proxy rejects.
    if (code.startsWith('HPE_') && code !== 'HPE_INVALID_EOF_STATE') this.#current.received = { code };
    socket.end(toBytes('HTTP/1.1 400 Bad Request|connection: close||'));
  });

  /** What the backend and the client receive through a proxy. */
  async exchange({ port, http2Port }: Ports, { request, response }: Pick<Case, 'request' | 'response'>) {
    this.#current = { response };
    const client = typeof request === 'string' ? await askHttp1(port, request) : await askHttp2(http2Port, request);
    return { backend: this.#current.received, client };
  }
}

function configOf(rival: Rival, place: Ports & { readonly backendPort: number; readonly dir: string }): string {
  const { port, http2Port, backendPort, dir } = place;
  if (rival === 'haproxy')
    return `global
        nbthread 1
        maxconn 100
      listen web
        mode http
        timeout connect 60s
        timeout client 60s
        timeout server 60s
        bind 127.0.0.1:${port}
        bind 127.0.0.1:${http2Port} proto h2
        server pod 127.0.0.1:${backendPort}\n`;
  const temporaryPaths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path ${dir}/${name};`,
  );
  // The proxy settings are those of ingress-nginx.
  return `daemon off; master_process off; pid ${dir}/nginx.pid; events {}
      http { access_log off; ${temporaryPaths.join(' ')}
        map $http_upgrade $connection_upgrade { default upgrade; '' ''; }
        server { listen 127.0.0.1:${port}; listen 127.0.0.1:${http2Port} http2;
          location / { proxy_pass http://127.0.0.1:${backendPort}; proxy_http_version 1.1; proxy_buffering off; proxy_redirect off;
            proxy_set_header host $host; proxy_set_header upgrade $http_upgrade; proxy_set_header connection $connection_upgrade; } } }`;
}

interface Proxy extends Ports, AsyncDisposable {
  readonly output?: () => string;
}

async function startRival(rival: Rival, backendPort: number): Promise<Proxy> {
  const dir = await mkdtemp(join(tmpdir(), 'naru-ingress-differential-'));
  const [port = 0, http2Port = 0] = await freePorts(2);
  const config = join(dir, 'proxy.conf');
  await writeFile(config, configOf(rival, { port, http2Port, backendPort, dir }));
  const program = startProgram(
    rival === 'nginx'
      ? [await ensureNginx(), '-p', dir, '-e', 'stderr', '-c', config]
      : [await ensureHaproxy(), '-f', config],
  );
  return {
    port,
    http2Port,
    output: program.output,
    [Symbol.asyncDispose]: async () => {
      await endProgram(program, 'SIGKILL');
      await rm(dir, { recursive: true, force: true });
    },
  };
}

/** Starts naru's ingress controller, with an Ingress that leads to the backend. */
async function startNaru(backendPort: number): Promise<Proxy> {
  await using starting = new AsyncDisposableStack();
  const processes = starting.use(await startControlPlaneProcesses('system:ingress'));
  const [port, metadata, scope] = [await freePort(), { name: 'backend' }, { namespace: 'default' }];
  const { client } = processes;
  const networking = { apiVersion: 'networking.k8s.io/v1', metadata };
  await client.create(ingressClasses, {
    ...networking,
    kind: 'IngressClass',
    spec: { controller: 'naru.dev/ingress' },
  });
  const external = { type: 'ExternalName', externalName: '127.0.0.1' };
  await client.create(services, { apiVersion: 'v1', kind: 'Service', metadata, spec: external }, scope);
  const backend = { service: { name: metadata.name, port: { number: backendPort } } };
  const rules = [{ host: HOST, http: { paths: [{ path: '/', pathType: 'Prefix', backend }] } }];
  const spec = { ingressClassName: metadata.name, rules };
  await client.create(ingresses, { ...networking, kind: 'Ingress', spec }, scope);
  await processes.start('ingress', [
    `--http-bind-address=127.0.0.1:${port}`,
    '--https-bind-address=',
    '--enable-external-name-services',
    '--external-name-allowed-cidrs=127.0.0.1/32',
  ]);
  const stack = starting.move();
  return { port, http2Port: port, [Symbol.asyncDispose]: async () => await stack.disposeAsync() };
}

type Answers = Partial<Record<Rival | 'naru', unknown>>;

async function observe(side: Side, cases: readonly Case[]): Promise<Answers[]> {
  const backend = new Backend();
  await once(backend.server.listen(0, '127.0.0.1'), 'listening');
  using _ = { [Symbol.dispose]: () => backend.server.close().closeAllConnections() };
  const { port: backendPort } = backend.server.address() as AddressInfo;
  const answers = cases.map((): Answers => ({}));
  for (const name of side === 'ours' ? (['naru'] as const) : rivals) {
    await using proxy = await (name === 'naru' ? startNaru(backendPort) : startRival(name, backendPort));
    await eventually(async () => {
      const probe = await backend.exchange(proxy, { request: `GET / HTTP/1.0|host: ${HOST}||`, response: '' });
      assert.ok(probe.backend, `${name} does not forward: ${proxy.output?.() ?? ''}`);
    });
    for (const [i, each] of cases.entries())
      answers[i] = { ...answers[i], [name]: await backend.exchange(proxy, each) };
  }
  return answers;
}

export const ingressComparison: Comparison<Case, Answers> = {
  name: 'ingress',
  setup: rivals.map((rival) => configOf(rival, { port: 0, http2Port: 0, backendPort: 0, dir: '' })),
  requests: corpus,
  observe,
  check(t, exchanges) {
    for (const { request, ours, upstream } of exchanges)
      for (const rival of rivals) {
        const { name } = request;
        const reason = differences.find(([cases, differing]) => cases.test(name) && differing.includes(rival))?.[2];
        if (reason === undefined) t.strictSame(ours.naru, upstream[rival], `${name}: same as ${rival}`);
        else t.notOk(isDeepStrictEqual(ours.naru, upstream[rival]), `${name}: differs from ${rival}. ${reason}`);
      }
    const unused = differences.filter(([cases]) => !corpus.some(({ name }) => cases.test(name)));
    t.strictSame(unused, [], 'each listed difference names a case');
  },
};
