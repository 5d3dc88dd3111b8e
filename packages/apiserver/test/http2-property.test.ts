/** A request means the same over HTTP/1.1 and HTTP/2. */
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { connect, type TLSSocket } from 'node:tls';
import type { Header } from '@naru/component/http2';
import { RawHttp2Client, selfSignedCertificate } from '@naru/testkit';
import fc from 'fast-check';
import t from '@naru/testkit/tap';
import { propertyRuns, slow } from '@naru/testkit/scale';
import { ApiFixture, startStore } from './api-fixture.ts';

await using store = await startStore();
await using api = await ApiFixture.start(store, { tls: { certificate: await selfSignedCertificate('api') } });

async function open(protocol: string): Promise<TLSSocket> {
  const socket = connect({
    host: '127.0.0.1',
    port: api.server.port,
    rejectUnauthorized: false,
    ALPNProtocols: [protocol],
  });
  await once(socket, 'secureConnect');
  return socket;
}

interface Request {
  readonly target: readonly [method: string, path: string, body?: string];
  readonly fields: readonly Header[];
}

/** A malformed request is refused before any handler, with a plain 400 or 417, or with a reset. */
function answerOf(statuses: readonly number[], body: string): string {
  const [first] = statuses;
  if (first === undefined || first === 417 || (first === 400 && !body.includes('Status'))) return 'malformed';
  return `${statuses.join()} ${body.replaceAll(/"time": ?"[^"]*"/gu, '')}`;
}

async function overHttp1({ target: [method, path, body], fields }: Request): Promise<string> {
  const socket = await open('http/1.1');
  const lines = [['host', 'api'], ['connection', 'close'], ...fields].map(([name, value]) => `${name}: ${value}\r\n`);
  const length = body === undefined ? '' : `content-length: ${body.length}\r\n`;
  socket.write(`${method} ${path} HTTP/1.1\r\n${lines.join('')}${length}\r\n${body ?? ''}`, 'latin1');
  const response = await text(socket.setEncoding('latin1'));
  const statuses = Array.from(response.matchAll(/^HTTP\/1\.1 (\d+)/gmu), ([, code]) => Number(code));
  const content = response.replace(/^(?:HTTP\/1\.1 .*?\r\n\r\n)+/su, '');
  return answerOf(statuses, content.replaceAll(/(?:^|\r\n)[\da-f]+\r\n(?:\r\n$)?/gu, ''));
}

async function overHttp2({ target: [method, path, body], fields }: Request): Promise<string> {
  using client = new RawHttp2Client(await open('h2'));
  const pseudo = Object.entries({ ':method': method, ':scheme': 'https', ':authority': 'api', ':path': path });
  const response = await client.request([...pseudo, ...fields], body).ended;
  return answerOf(response.statuses, response.body);
}

const MAPS = '/api/v1/namespaces/default/configmaps';
const review = ['POST', '/apis/authentication.k8s.io/v1/selfsubjectreviews', '{}'] as const;
const target = fc.constantFrom<Request['target']>(
  review,
  review,
  review,
  ['GET', `${MAPS}/missing`],
  ['HEAD', '/livez'],
  ['GET', `${MAPS}/%ff`],
  ['GET', `${MAPS}/a b`],
  ['GET', '//api/../api'],
  ['BREW', '/livez'],
  ['POST', MAPS, '{"data":1}'],
  ['DELETE', `${MAPS}/missing`, '{}'],
);
// Only HTTP/2 can carry spaces at the ends of a value. The comparison with upstream covers those.
const noise = fc
  .string({
    unit: fc.constantFrom('a', ',', ' ', '\t', '"', '\u0000', '\u0001', '\u007F', '\u00C3\u00BC', '\u00FF'),
    maxLength: 4,
  })
  .map((each) => `a${each}a`);
const values: Readonly<Record<string, readonly string[]>> = {
  authorization: ['Bearer admin', 'Bearer joe', 'bearer  admin', 'Basic YTpi'],
  'impersonate-user': ['alice', 'system:serviceaccount:a:b', ''],
  'impersonate-group': ['a', 'a, b', ''],
  'impersonate-uid': ['1'],
  'impersonate-extra-a%2fb': ['c'],
  'content-type': ['application/json', 'application/yaml', 'text/plain'],
  accept: ['application/json', 'text/plain'],
  'user-agent': ['curl/8'],
  expect: ['100-continue'],
  'impersonate-user ': ['alice'],
  'a@b': ['c'],
};
const field = fc
  .constantFrom(...Object.keys(values), 'impersonate-user', 'impersonate-group')
  .chain((name) =>
    fc.tuple(
      fc.constant(name),
      fc.oneof({ weight: 4, arbitrary: fc.constantFrom(...(values[name] ?? [])) }, { weight: 1, arbitrary: noise }),
    ),
  );
const admin: Header = ['authorization', 'Bearer admin'];
const request = fc.record({
  target,
  fields: fc
    .tuple(fc.array(field, { maxLength: 2 }), fc.array(field, { maxLength: 2 }))
    .map(([before, after]) => [...before, admin, ...after]),
});

await t.test('any request gets the same answer over HTTP/1.1 and HTTP/2', slow, async (t) => {
  const kinds = new Set<string>();
  const isSame = async (each: Request): Promise<void> => {
    const [first, second] = await Promise.all([overHttp1(each), overHttp2(each)]);
    if (first !== second) throw new Error(`HTTP/1.1: ${first}\nHTTP/2: ${second}`);
    kinds.add(first.split(' ')[0] ?? '');
  };
  await fc.assert(fc.asyncProperty(request, isSame), {
    ...propertyRuns(30, 30),
    examples: [
      // The first of two authorization fields counts. Few generated requests have an invalid one there.
      [{ target: review, fields: [['authorization', 'Bearer unknown'], admin] }],
      [{ target: ['GET', `${MAPS}/missing`], fields: [admin] }],
    ],
    includeErrorInReport: true,
  });
  t.same(
    ['201', '401', '404', 'malformed'].filter((each) => !kinds.has(each)),
    [],
  );
});

await t.test('100 Continue is sent only to an authorized request', async (t) => {
  for (const send of [overHttp1, overHttp2]) {
    const ask = async (token: string): Promise<string> =>
      await send({
        target: ['POST', MAPS, '{}'],
        fields: [
          ['authorization', `Bearer ${token}`],
          ['expect', '100-continue'],
        ],
      });
    t.match(await ask('joe'), /^403 /u);
    t.match(await ask('admin'), /^100,422 /u);
  }
});
