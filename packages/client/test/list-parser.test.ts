import { Readable } from 'node:stream';
import { isDeepStrictEqual } from 'node:util';
import fc from 'fast-check';
import t from '@naru/testkit/tap';
import { propertyRuns } from '@naru/testkit/scale';
import { configMaps, parseJson } from '@naru/api';
import { RestClient } from '@naru/client';
import { FakeApiServer } from '@naru/testkit';
import { parseList } from '../src/list-parser.ts';

function chunksOf(text: string, size: number): Readable {
  const bytes = Buffer.from(text);
  const count = Math.ceil(bytes.length / size);
  return Readable.from(Array.from({ length: count }, (_, i) => bytes.subarray(i * size, (i + 1) * size)));
}

await t.test('incremental parsing of a list gives the same result as JSON.parse', async (t) => {
  const tricky = fc.string({ unit: fc.constantFrom('"', '\\', '{', '}', '[', ']', ',', 'é', 'a') });
  const items = fc.array(fc.record({ tricky, any: fc.jsonValue({ maxDepth: 2 }) }));
  const property = fc.asyncProperty(
    items,
    tricky,
    fc.integer({ min: 1, max: 50 }),
    fc.boolean(),
    async (list, token, size, pretty) => {
      const text = JSON.stringify({ kind: 'List', items: list, metadata: { continue: token } }, null, pretty ? 2 : 0);
      return isDeepStrictEqual(await parseList(chunksOf(text, size), 10), parseJson(text));
    },
  );
  await t.resolves(fc.assert(property, propertyRuns(200)));
});

await t.test('a truncated list is an error', async (t) => {
  const text = '{"metadata":{},"items":[{"a":1},{"b":2}]}';
  for (let length = 1; length < text.length; length++)
    await t.rejects(parseList(chunksOf(text.slice(0, length), 3), 0), SyntaxError);
});

await t.test('a list of metadata has the type meta of its resource', async (t) => {
  await using server = new FakeApiServer();
  await using client = new RestClient(server.access);
  server.reactor = (_request, response) => {
    const item = { kind: 'PartialObjectMetadata', apiVersion: 'meta.k8s.io/v1', metadata: { name: 'a' } };
    response
      .writeHead(200, { 'content-type': 'application/json' })
      .end(JSON.stringify({ metadata: {}, items: [item] }));
    return true;
  };
  const { items } = await client.list(configMaps, { metadataOnly: true });
  t.match(server.requests.at(-1)?.headers, { accept: /^application\/json;as=PartialObjectMetadataList;/u });
  t.strictSame(items, [{ kind: 'ConfigMap', apiVersion: 'v1', metadata: { name: 'a' } }]);
});

await t.test('a list whose items are null is empty', async (t) => {
  await using server = new FakeApiServer();
  await using client = new RestClient(server.access);
  server.reactor = (_request, response) => {
    response.writeHead(200, { 'content-type': 'application/json' }).end('{"metadata":{},"items":null}');
    return true;
  };
  t.strictSame(await client.list(configMaps, { metadataOnly: true }), { metadata: {}, items: [] });
});
