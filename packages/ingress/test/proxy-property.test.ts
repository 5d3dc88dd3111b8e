// Whatever a backend or a client sends, the process lives, every exchange ends, and a healthy neighbor is served.
import { createServer as createHttpServer } from 'node:http';
import { createServer as createHttp2Server } from 'node:http2';
import { createServer } from 'node:net';
import fc from 'fast-check';
import { ResponseParser } from '@naru/component';
import { eventually } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { propertyRuns, slow } from '@naru/testkit/scale';
import { encodePath, forwardedPath, normalizePath, pathAfterPrefix } from '../src/plan/model/normal-url.ts';
import { RESPONSE_HEAD_BYTES_MAX } from '../src/proxy/limits.ts';
import { http2Request, TestProxy, toBytes } from './proxy-fixture.ts';

const runs = { ...propertyRuns(50), endOnFailure: true };
const proxy = await TestProxy.start();
t.teardown(async () => await proxy[Symbol.asyncDispose]());
const session = proxy.session();
const healthy = await proxy.serve(
  createHttpServer((request, response) => request.resume().on('end', () => response.end('healthy'))),
);

async function checkNeighbor(): Promise<void> {
  const { body } = await http2Request(session, { ':authority': healthy });
  if (body !== 'healthy') throw new Error(`the neighbor answered ${body}`);
  const error = proxy.logs.splice(0).find(({ level }) => Number(level) >= 50);
  if (error !== undefined) throw new Error(JSON.stringify(error));
}

const noise = fc.uint8Array({ maxLength: 12 }).map((bytes) => Buffer.from(bytes).toString('latin1'));
const mostly = (...usual: string[]): fc.Arbitrary<string> =>
  fc.oneof({ weight: 15, arbitrary: fc.constantFrom(...usual) }, { weight: 1, arbitrary: noise });
const field = fc.oneof(
  fc.tuple(
    mostly(
      ...`content-type etag location date set-cookie cookie connection keep-alive upgrade te trailer content-disposition server
        http2-settings proxy-connection __proto__ constructor :status :path host expect x-a`.split(/\s+/u),
    ),
    mostly(
      '',
      'a',
      'close',
      'keep-alive',
      'upgrade',
      'websocket',
      'h2c',
      'trailers',
      '100-continue',
      'timeout=0',
      '\u00ED\u0095\u00A0',
    ),
  ),
  fc.constantFrom<[string, string]>(
    ['content-length', '2'],
    ['content-length', '0'],
    ['transfer-encoding', 'chunked'],
    ['etag', 'a'],
  ),
);
const fields = fc.array(field, { maxLength: 4 });
const lines = fields.map((all) => all.map(([name, value]) => `${name}: ${value}|`).join(''));
const body = fc.oneof(
  mostly('', 'ok', 'okay', '2|ok|', '2;a=b|ok|0||', 'ffffffffffffffffff|'),
  lines.map((each) => `2|ok|0|${each}|`),
);
const status = mostly(
  '200',
  '200',
  '200',
  '100',
  '101',
  '103',
  '204',
  '205',
  '304',
  '404',
  '421',
  '599',
  '600',
  '999',
  '000',
);
const response = fc
  .array(fc.tuple(status, mostly('OK', '', 'trouv\u00E9'), lines), { minLength: 1, maxLength: 2 })
  .chain((heads) =>
    body.map((rest) => heads.map(([code, reason, all]) => `HTTP/1.1 ${code} ${reason}|${all}|`).join('') + rest),
  );

/** An HTTP/2 frame (RFC 9113, 4.1). */
function frame(type: number, flags: number, stream: number, payload: string): Buffer {
  const head = Buffer.from([0, 0, 0, type, flags, 0, 0, 0, stream]);
  head.writeUInt16BE(payload.length, 1);
  return Buffer.concat([head, Buffer.from(payload, 'latin1')]);
}
/** HPACK literals without indexing (RFC 7541, 6.2.2). */
const hpack = (all: readonly (readonly string[])[]): string =>
  all.map((pair) => `\0${pair.map((each) => String.fromCodePoint(each.length) + each).join('')}`).join('');
const settings = frame(4, 0, 0, '');
const code = fc.constantFrom(0, 1, 2, 7, 8).map((each) => `\0\0\0${String.fromCodePoint(each)}`);
const endStream = fc.constantFrom(0, 1);

/** A message on stream 1: headers with these pseudo-headers, and then any frames. */
function frames(pseudo: fc.Arbitrary<string[][]>): fc.Arbitrary<Buffer> {
  const headers = (first: fc.Arbitrary<string[][]>) =>
    fc.tuple(first, fields, endStream).map(([a, b, end]) => frame(1, 4 | end, 1, hpack([...a, ...b])));
  const any = fc.oneof(
    headers(pseudo),
    headers(fc.constant([])),
    fc.tuple(mostly('ok', ''), endStream).map(([data, end]) => frame(0, end, 1, data)),
    code.map((each) => frame(3, 0, 1, each)),
    fc.tuple(code, code).map(([last, each]) => frame(7, 0, 0, last + each)),
    fc.tuple(fc.nat(10), fc.nat(255), fc.nat(3), noise).map((each) => frame(...each)),
  );
  return fc
    .tuple(headers(pseudo), fc.array(any, { maxLength: 3 }))
    .map(([first, rest]) => Buffer.concat([first, ...rest]));
}

const clients = {
  http1: async (host: string) => await proxy.http1(host),
  head: async (host: string) => await proxy.http1(host, 'HEAD /'),
  http10: async (host: string) => await proxy.open(`GET / HTTP/1.0|host: ${host}||`).closed,
  upload: async (host: string) => await proxy.http1(host, 'POST /', 'content-length: 9||half'),
  upgrade: async (host: string) => await proxy.http1(host, 'GET /', 'connection: upgrade|upgrade: websocket||'),
  http2: async (host: string) => await http2Request(session, { ':authority': host }),
  http2Head: async (host: string) => await http2Request(session, { ':authority': host, ':method': 'HEAD' }),
  http2Upload: async (host: string) =>
    await http2Request(session, { ':authority': host, ':method': 'POST' }, 'x'.repeat(100_000)),
};
const client = fc.constantFrom(...(Object.keys(clients) as (keyof typeof clients)[]));

await t.test('any response of an HTTP/1.1 backend harms only its request', async (t) => {
  let current = { text: '', resets: false };
  const backend = createServer((socket) =>
    socket.once('data', () => {
      if (current.resets) socket.write(toBytes(current.text), () => socket.resetAndDestroy());
      else socket.end(toBytes(current.text));
    }),
  );
  const host = await proxy.serve(backend);
  const property = fc.asyncProperty(response, fc.boolean(), client, async (text, resets, name) => {
    current = { text, resets };
    await clients[name](host);
    await checkNeighbor();
  });
  await t.resolves(fc.assert(property, { ...runs, numRuns: 2 * runs.numRuns }));
});

/** Some builds of Node do not report an invalid frame, so only a timeout ends its request. */
const impatient = { protocol: 'h2c', transport: { requestTimeoutMs: 250 } } as const;

await t.test('a connection that an invalid frame has ended is replaced', slow, async (t) => {
  let connections = 0;
  const backend = createServer((socket) => {
    connections++;
    socket.write(settings);
    // A PING must have eight bytes.
    socket.on(
      'data',
      (chunk: Buffer) => chunk.includes('\u0001\u0005\0\0\0\u0001') && socket.end(frame(6, 0, 0, 'ping')),
    );
  });
  const host = await proxy.serve(backend, impatient);
  await eventually(async () => await clients.http1(host).then(() => connections > 1));
  await t.resolves(checkNeighbor());
});

await t.test('any frames of an HTTP/2 backend harm only their request', slow, async (t) => {
  let current: Buffer = Buffer.alloc(0);
  const backend = createServer((socket) => {
    socket.write(settings);
    // The request's HEADERS frame follows the acknowledgment of the settings.
    let received = '';
    socket.on('data', (chunk: Buffer) => {
      received += chunk.toString('latin1');
      const hasRequest = ['\u0004', '\u0005'].some((flags) => received.includes(`\u0001${flags}\0\0\0\u0001`));
      if ((hasRequest || !received.startsWith('PRI')) && socket.writable) socket.end(current);
    });
  });
  const host = await proxy.serve(backend, impatient);
  const property = fc.asyncProperty(frames(status.map((each) => [[':status', each]])), client, async (bytes, name) => {
    current = bytes;
    await clients[name](host);
    await checkNeighbor();
  });
  await t.resolves(fc.assert(property, runs));
});

await t.test('any bytes of a client harm only its connection', async (t) => {
  const http2 = createHttp2Server((request, reply) => request.resume().on('end', () => reply.end()));
  const host = mostly(healthy, healthy, await proxy.serve(http2, { protocol: 'h2c' }), '', '[::1]', '%');
  const method = mostly('GET', 'POST', 'HEAD', 'OPTIONS', 'CONNECT', 'PRI');
  const target = mostly('/', '/', '/%', '/../%ff', '*', '//', 'http://a', 'a:1', '/\u00ED#');
  const http1 = fc
    .tuple(method, target, mostly('1.1', '1.1', '1.0', '2.0'), host, lines, body)
    .map(([verb, url, version, name, all, rest]) => `${verb} ${url} HTTP/${version}|host: ${name}|${all}|${rest}`);
  const pseudo = fc.tuple(method, target, host).map(([verb, url, name]) => [
    [':method', verb],
    [':scheme', 'http'],
    [':path', url],
    [':authority', name],
  ]);
  const preface = toBytes('PRI * HTTP/2.0||SM||');
  const bytes = fc.oneof(
    fc.array(http1, { minLength: 1, maxLength: 3 }).map((all) => toBytes(all.join(''))),
    frames(pseudo).map((each) => Buffer.concat([preface, settings, each])),
  );
  const property = fc.asyncProperty(bytes, fc.nat(2), fc.boolean(), async (sent, rounds, resets) => {
    const { socket, closed } = proxy.open('');
    await new Promise((resolve) => socket.write(sent, resolve));
    // The neighbor's requests give the proxy time, so that the connection ends at different stages.
    for (let i = 0; i < rounds; i++) await checkNeighbor();
    if (resets && socket.readyState === 'open') socket.resetAndDestroy();
    else socket.end();
    await closed;
    await checkNeighbor();
  });
  await t.resolves(fc.assert(property, { ...runs, numRuns: 2 * runs.numRuns }));
});

await t.test('a response parses the same however it is split', async (t) => {
  const parse = (bytes: Buffer, step: number): string => {
    let seen = '';
    const parser = new ResponseParser(
      'GET',
      {
        onHead: (head) => (seen += JSON.stringify(head)),
        onData: (chunk) => (seen += chunk.toString('latin1')),
      },
      { headBytesMax: RESPONSE_HEAD_BYTES_MAX },
    );
    let used = 0;
    try {
      while (used < bytes.length && !parser.isDone) used += parser.execute(bytes.subarray(used, used + step));
    } catch (error) {
      return `${seen} ${String(error)}`;
    }
    return JSON.stringify([seen, used, parser.isDone, parser.keepAlive, parser.trailers]);
  };
  const property = fc.property(
    response.map(toBytes),
    fc.integer({ min: 1, max: 9 }),
    (bytes, step) => parse(bytes, step) === parse(bytes, Infinity),
  );
  t.doesNotThrow(() => fc.assert(property, { ...runs, numRuns: 10 * runs.numRuns }));
});

await t.test('the forwarded path means the matched path, and is never encoded twice', async (t) => {
  const parts = [
    '/',
    '/',
    '.',
    '..',
    '%2e',
    '%2F',
    '%25',
    '%61',
    '%20',
    '%3F',
    '%0A',
    '%ff',
    '%ED%95%9C',
    '%',
    'a',
    '2e',
    '\\',
    ';',
  ];
  const paths = fc.array(fc.constantFrom(...parts)).map((all) => `/${all.join('')}`);
  const property = fc.property(paths, (path) => {
    const [matched, forwarded] = [normalizePath(path), forwardedPath(path)];
    const first = /^\/[^/]*/u.exec(matched)?.[0] ?? '';
    const spellings = [forwarded, matched, encodePath(matched), new URL(forwarded, 'http://host').pathname];
    spellings.push(first + pathAfterPrefix(path, first));
    return spellings.every((each) => normalizePath(each) === matched) && !/\/\.\.?(?:\/|$)/u.test(matched);
  });
  t.doesNotThrow(() => fc.assert(property, { ...runs, numRuns: 20 * runs.numRuns }));
  t.equal(normalizePath('/%61dmin/%ff'), '/admin/%FF');
  t.equal(pathAfterPrefix('/f%6fo/a%2Fb%25', '/foo'), '/a%2Fb%25');
});
