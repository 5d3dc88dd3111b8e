/** The limit on what all slow clients hold together. test/robustness/runaways.test.ts checks its default in a memory cgroup. */
import { once } from 'node:events';
import { connect, type ClientHttp2Stream } from 'node:http2';
import { text } from 'node:stream/consumers';
import { eventually, selfSignedCertificate, settle } from '@naru/testkit';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { ApiFixture, startVirtualStore } from './api-fixture.ts';

const MAPS = '/api/v1/namespaces/default/configmaps';
const VALUE_BYTES = 200_000;
const backlogBytesMax = 1_500_000;
const watchOf = (name: string): string => `${MAPS}?watch=1&fieldSelector=metadata.name%3D${name}`;

await using store = await startVirtualStore();
await using api = await ApiFixture.start(store, { backlogBytesMax });
const existing = new Set<string>();
let writes = 0;

async function write(name: string, count = 1, bytes = VALUE_BYTES): Promise<void> {
  for (let i = 0; i < count; i++) {
    const body = { metadata: { name }, data: { v: String(writes++).padEnd(bytes, 'x') } };
    const answer = await (existing.has(name)
      ? api.request('PUT', `${MAPS}/${name}`, { body })
      : api.request('POST', MAPS, { body }));
    existing.add(name);
    if (answer.status >= 300) throw new Error(answer.text);
  }
  await settle();
}

/** Starts a watch that is not read until the result is called. That reads `count` events, or up to an error. */
async function pausedWatch(name: string): Promise<(count: number) => Promise<number | undefined>> {
  const events = api.watch(watchOf(name));
  await events.next();
  return async (count) => {
    let read = 0;
    for await (const { type, object } of events) {
      if (type === 'ERROR') return object.code;
      if (++read === count) return read;
    }
    return undefined;
  };
}

async function passSeconds(count: number): Promise<void> {
  await store.clock.advance(count * 1000);
}

await t.test('the watch that has been stalled longest ends when the queues together exceed the limit', async (t) => {
  for (const name of ['a', 'b']) await write(name);
  const [a, b] = [await pausedWatch('a'), await pausedWatch('b')];
  await write('a', 8);
  await store.clock.advance(100);
  await write('b', 9);
  t.strictSame([await a(8), await b(9)], [410, 9]);
});

await t.test(
  'an event that many watches wait for counts once, and no longer when they have read it',
  slow,
  async (t) => {
    for (let round = 0; round < 2; round++) {
      const watches = await Promise.all([1, 2, 3, 4].map(async () => await pausedWatch('a')));
      await write('a', 9);
      t.strictSame(await Promise.all(watches.map(async (read) => await read(9))), [9, 9, 9, 9]);
    }
  },
);

await t.test('watches that keep reading get a burst of many times the limit', slow, async (t) => {
  const names = ['a', 'b', 'c', 'd'];
  for (const name of names) await write(name);
  const watches = await Promise.all(names.map(async (name) => await pausedWatch(name)));
  const reads = watches.map(async (read) => await read(8));
  await Promise.all(names.map(async (name) => await write(name, 8)));
  t.strictSame(await Promise.all(reads), [8, 8, 8, 8]);
});

await t.test('a stalled list is reset only when the versions that it alone holds exceed the limit', slow, async (t) => {
  const names = Array.from({ length: 10 }, (_, i) => `list-${i}`);
  for (const name of names) await write(name);
  const [kept, reset] = [await api.stream('GET', MAPS), await api.stream('GET', MAPS)];
  await passSeconds(3);
  t.match(await text(kept), /\]\}$/u);
  for (const name of names) await write(name);
  await passSeconds(1);
  await t.rejects(text(reset), { code: 'ECONNRESET' });
});

await t.test('of the uploads that have stalled, the oldest are reset', slow, async (t) => {
  const outcomes = [];
  const uploads = [];
  for (let i = 0; i < 3; i++) {
    const upload = api.open('POST', `${MAPS}?dryRun=All`, { headers: { 'content-type': 'application/json' } });
    outcomes.push(
      once(upload, 'response').then(
        ([response]) => response.resume().statusCode as number,
        () => 'reset',
      ),
    );
    uploads.push(upload);
    upload.flushHeaders();
    await settle();
    upload.write(' '.repeat(600_000));
    await settle();
    await passSeconds(2);
  }
  for (const upload of uploads) upload.end('{"metadata":{"name":"uploaded"}}');
  t.strictSame(await Promise.all(outcomes), ['reset', 201, 201]);
});

await t.test('stalled HTTP/2 streams are reset, and their connection keeps working', slow, async (t) => {
  await write('large', 1, 900_000);
  const tls = { certificate: await selfSignedCertificate('api') };
  await using secure = await ApiFixture.start(store, { backlogBytesMax, tls });
  const session = connect(`https://127.0.0.1:${secure.server.port}`, { rejectUnauthorized: false });
  const streams: ClientHttp2Stream[] = [];
  for (let i = 0; i < 3; i++) {
    const stream = session.request({ ':path': `${MAPS}/large`, authorization: 'Bearer admin' });
    streams.push(stream.on('error', () => undefined));
    await once(stream, 'response');
  }
  await passSeconds(2);
  await eventually(() => streams.filter(({ closed }) => closed).length === 2);
  t.match(await text(streams.find(({ closed }) => !closed) as ClientHttp2Stream), /"kind":"ConfigMap"/u);
  session.destroy();
});
