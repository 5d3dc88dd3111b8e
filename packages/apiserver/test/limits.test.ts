/** Limits on the size, depth and duration of requests, and the shutdown delay. */
import { text as textOf } from 'node:stream/consumers';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { settle } from '@naru/testkit';
import { ApiFixture, startVirtualStore, type Answer } from './api-fixture.ts';

await using store = await startVirtualStore();
await using api = await ApiFixture.start(store);
const { clock } = store;
const configMaps = '/api/v1/namespaces/default/configmaps';
const authorization = 'authorization: Bearer admin';

/** Sends raw bytes, and resolves with the response once the server closes the connection. */
async function exchange(bytes: string): Promise<string> {
  const socket = api.connect();
  socket.write(bytes);
  return await textOf(socket);
}

await t.test('headers, URLs and bodies have size limits', async (t) => {
  const get = (headers: string, path = configMaps): string =>
    `GET ${path} HTTP/1.1\r\nhost: x\r\n${authorization}\r\n${headers}connection: close\r\n\r\n`;
  t.match(await exchange(get(`x-long: ${'x'.repeat(500_000)}\r\n`)), /^HTTP\/1\.1 200 /u);
  t.match(
    await exchange(get(`x-long: ${'x'.repeat(1_100_000)}\r\n`)),
    /^HTTP\/1\.1 431 .*\r\n[\s\S]*431 Request Header Fields Too Large$/u,
  );
  t.match(await exchange(get('', `/${'x'.repeat(1_100_000)}`)), /^HTTP\/1\.1 431 /u);
  t.match(await exchange(get('x y: z\r\n')), /^HTTP\/1\.1 400 Bad Request\r\n[\s\S]*400 Bad Request$/u);
  const many = Array.from({ length: 3000 }, (_, i) => `x-${i}: y\r\n`).join('');
  t.match(
    await exchange(`GET ${configMaps} HTTP/1.1\r\nhost: x\r\n${many}${authorization}\r\nconnection: close\r\n\r\n`),
    /^HTTP\/1\.1 200 /u,
    'a header after 3,000 others is still read',
  );
  const tooLong = `POST ${configMaps} HTTP/1.1\r\nhost: x\r\n${authorization}\r\ncontent-type: application/json\r\ncontent-length: 3145729\r\nconnection: close\r\n\r\n`;
  t.match(
    await exchange(tooLong),
    /^HTTP\/1\.1 413 [\s\S]*limit is 3145728/u,
    'the body is rejected by its declared length',
  );
});

await t.test('JSON depth and the number of patch operations are limited', async (t) => {
  const deep = (depth: number): string => `{"a":${'['.repeat(depth)}${']'.repeat(depth)}}`;
  const refused = await api.request('POST', configMaps, { raw: deep(1000) });
  t.match(refused, { status: 400, body: { kind: 'Status', message: 'exceeded max depth' } });
  const data = { a: '['.repeat(5000), b: '"{'.repeat(5000) };
  t.equal((await api.request('POST', configMaps, { body: { metadata: { name: 'text' }, data } })).status, 201);
  for (const type of ['merge-patch', 'strategic-merge-patch'])
    t.match(await api.request('PATCH', `${configMaps}/text`, { raw: deep(20_000), type: `application/${type}+json` }), {
      status: 400,
      body: { message: 'exceeded max depth' },
    });
  const operations = Array.from({ length: 10_001 }, () => ({ op: 'test', path: '/kind', value: 'ConfigMap' }));
  t.match(await api.request('PATCH', `${configMaps}/text`, { body: operations, type: 'application/json-patch+json' }), {
    status: 413,
    body: { reason: 'RequestEntityTooLarge' },
  });
});

await t.test('a warning can contain non-ASCII characters', async (t) => {
  const body = { metadata: { name: 'w' }, 'größe\u2713"': 1, '\u0001': 2 };
  const answer = await api.request('POST', `${configMaps}?dryRun=All`, { body });
  t.equal(answer.status, 201);
  const warning = Buffer.from(answer.headers.get('warning') ?? '', 'latin1').toString();
  t.ok(warning.includes(String.raw`299 - "unknown field \"größe✓`), warning);
});

await t.test('a request that exceeds its timeout gets 504', async (t) => {
  await using api = await ApiFixture.start(store, { requestTimeoutMs: 300 });
  const after = async (ms: number, query: string): Promise<Answer> => {
    const [answer] = await Promise.all([api.request('GET', configMaps + query), clock.advance(ms)]);
    return answer;
  };
  t.match(await after(300, '?resourceVersion=99999999'), {
    status: 504,
    body: { reason: 'Timeout', message: 'Timeout: request did not complete within the allotted timeout', code: 504 },
  });
  t.match(await after(10, '?resourceVersion=99999999&timeout=10ms'), { status: 504 });
  t.match(await api.request('GET', `${configMaps}?timeout=soon`), {
    status: 400,
    body: { message: /invalid timeout specified in the request URL/u },
  });
  const slow = api.connect();
  slow.write(
    `POST ${configMaps} HTTP/1.1\r\nhost: x\r\n${authorization}\r\ncontent-type: application/json\r\ncontent-length: 9\r\n\r\n{`,
  );
  const [response] = await Promise.all([textOf(slow), clock.advance(300)]);
  t.match(response, /^HTTP\/1\.1 504 /u, 'an incomplete body times out, and its connection is closed');
  const watch = await api.stream('GET', `${configMaps}?watch=true&timeoutSeconds=1`);
  const events = textOf(watch);
  await clock.advance(999);
  t.notOk(watch.complete, 'the request timeout does not apply to a watch');
  await clock.advance(1);
  t.ok(watch.complete, 'timeoutSeconds ends the watch');
  t.match(await events, /^(?:\{"type":"ADDED",.*\n)+$/u, 'the watch ends without an error event');
});

await t.test('the deletion of a collection stops when its request ends, and a retry completes it', slow, async (t) => {
  const many = `${configMaps}?labelSelector=many`;
  for (let i = 0; i < 400; i++)
    await api.request('POST', configMaps, { body: { metadata: { name: `many-${i}`, labels: { many: '' } } } });
  const { body } = await api.request('GET', many);
  const deletion = api.open('DELETE', many).on('error', () => undefined);
  deletion.end();
  for await (const _ of api.watch(`${many}&watch=true&resourceVersion=${body.metadata.resourceVersion}`)) break;
  deletion.destroy();
  await api.server.writes.drained();
  t.notSame((await api.request('GET', many)).body.items, []);
  t.equal((await api.request('DELETE', many)).status, 200);
  t.strictSame((await api.request('GET', many)).body.items, []);
});

await t.test('during the shutdown delay, readiness fails and requests are still served', async (t) => {
  const api = await ApiFixture.start(store, { shutdownDelayMs: 1500 });
  let watchEnded = false;
  const watching = (async () => {
    for await (const _ of api.watch(`${configMaps}?watch=true&resourceVersion=0`));
    watchEnded = true;
  })();
  await settle();
  const stopping = api[Symbol.asyncDispose]();
  t.match(await api.request('GET', '/readyz'), { status: 500, text: /shutdown/u });
  t.equal((await api.request('GET', '/livez')).status, 200);
  t.equal((await api.request('GET', configMaps)).status, 200, 'new requests are served');
  t.equal(watchEnded, false, 'watches continue');
  await clock.advance(1500);
  await stopping;
  await watching;
  t.equal(watchEnded, true);
  await t.rejects(fetch(api.url), { cause: { code: 'ECONNREFUSED' } });
});

await t.test("a list with more invalid items than V8's argument limit is reported as invalid", slow, async (t) => {
  const spec = { containers: [{ name: 'a', image: 'a', env: Array.from({ length: 150_000 }, () => ({})) }] };
  const pod = { metadata: { name: 'a' }, spec };
  const { status, body } = await api.request('POST', '/api/v1/namespaces/default/pods', { body: pod });
  t.equal(status, 422);
  t.match(body.message, /^Pod "a" is invalid: \[spec\.containers\[0\]\.env\[0\]\.name: Required value/u);
});
