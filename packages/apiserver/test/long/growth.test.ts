// Grows each string, list and map of each kind tenfold. FIELDS=REGEXP selects cases by their titles.
import t from '@naru/testkit/tap';
import { builtInResources, customResourceDefinitions, pods, type JsonObject } from '@naru/api';
import { grownFields, listOf, mapOf, SeededRandom, settle, superlinearSteps } from '@naru/testkit';
import { startVirtualStore } from '../api-fixture.ts';
import { startFuzzedServer } from '../fuzz/fuzz-server.ts';
import { collectionOf, hasMinimalObject, minimalObject } from '../fuzz/minimal-objects.ts';
import { measureWrites } from '../growth-writes.ts';

const SIZE = 4000;
/** The JSON of 4,000 webhooks exceeds the store's request limit. They would be stored as protobuf, which costs more to read at any size. */
const WEBHOOKS = 2000;
const selected = new RegExp(process.env['FIELDS'] ?? '', 'u');
const random = new SeededRandom(1);
const visited = new Set<string>();
let number = 0;

// Pods come first, because they have the most rules for the models that they share with other kinds.
for (const resource of new Set([pods, ...builtInResources.filter(hasMinimalObject)])) {
  const fields = grownFields(resource.model, random, visited).filter(({ title }) =>
    selected.test(`${resource.kind} ${title}`),
  );
  if (fields.length === 0) continue;
  await t.test(`writes of a ${resource.model} take linear time`, async (t) => {
    await using store = await startVirtualStore();
    await using api = await startFuzzedServer(store);
    const collection = collectionOf(resource, 'default');
    for (const field of fields) {
      let code: number | undefined;
      const slow = await superlinearSteps(
        field.path.join('.') === 'webhooks' ? WEBHOOKS : SIZE,
        async (size, measure) => {
          const base = minimalObject(resource, number++, 'default');
          if (resource === pods) (base['spec'] as JsonObject)['volumes'] = [{ name: 'n0' }];
          const [object, changed] = [field.grow(base, size), field.grow(base, size, size / 2)];
          const subresource = field.path[0] === 'status' ? '/status' : '';
          const codes = await measureWrites(api, { collection, base, object, changed, subresource }, measure);
          code ??= codes['create'];
        },
      ).catch((error: unknown) => [String(error)]);
      t.strictSame(slow, [], `${field.title}: ${code}`);
    }
  });
}

const string = { type: 'string' };
const item = { type: 'object', required: ['name'], properties: { name: string, value: { ...string, default: 'v' } } };
const keyed = { type: 'array', items: item, 'x-kubernetes-list-type': 'map', 'x-kubernetes-list-map-keys': ['name'] };
const rule = (text: string): object => ({ 'x-kubernetes-validations': [{ rule: text }] });
const propertiesOf = (size: number): object => ({
  type: 'object',
  properties: mapOf(2 * size, (i) => `n${i}`, string),
});
const asItems = (names: readonly string[]): unknown => names.map((name) => ({ name }));
const asMap = (names: readonly string[]): unknown => Object.fromEntries(names.map((name) => [name, 'v']));

type CustomCase = readonly [
  title: string,
  code: number,
  schemaOf: (size: number) => object,
  specOf: (names: string[]) => unknown,
];
const customCases: readonly CustomCase[] = [
  ['a set', 201, () => ({ type: 'array', items: string, 'x-kubernetes-list-type': 'set' }), (names) => names],
  ['a keyed list', 201, () => keyed, asItems],
  [
    'transition rules',
    201,
    () => ({ ...keyed, maxItems: SIZE, items: { ...item, ...rule('has(self.value) == has(oldSelf.value)') } }),
    asItems,
  ],
  ['a map', 201, () => ({ type: 'object', additionalProperties: string }), asMap],
  ['preserved fields', 201, () => ({ type: 'object', 'x-kubernetes-preserve-unknown-fields': true }), asMap],
  ['pruned fields', 201, () => ({ type: 'object' }), asMap],
  ['properties', 201, propertiesOf, asMap],
  [
    'items with many properties',
    201,
    (size) => ({ type: 'array', maxItems: SIZE, items: { ...propertiesOf(size), ...rule('true') } }),
    (names) => names.map((name) => ({ [name]: 'v' })),
  ],
  ['items of the wrong type', 422, () => ({ type: 'array', items: string }), asItems],
  [
    'items outside an enum',
    422,
    (size) => ({ type: 'array', items: { ...string, enum: listOf(size, String) } }),
    (names) => names,
  ],
];

for (const [title, code, schemaOf, specOf] of customCases.filter(([each]) => selected.test(`custom ${each}`)))
  await t.test(`writes of a custom resource with ${title} take linear time`, async (t) => {
    await using store = await startVirtualStore();
    await using api = await startFuzzedServer(store);
    const slow = await superlinearSteps(SIZE, async (size, measure) => {
      const body = minimalObject(customResourceDefinitions, number++, '');
      const spec = body['spec'] as { names: { plural: string; kind: string }; versions: object[] };
      const schema = { openAPIV3Schema: { type: 'object', properties: { spec: schemaOf(size) } } };
      spec.versions = [{ ...spec.versions[0], schema }];
      await measure('define', async () => {
        await api.request('POST', collectionOf(customResourceDefinitions, ''), { body });
        await settle();
      });
      const collection = `/apis/example.com/v1/namespaces/default/${spec.names.plural}`;
      const base = { apiVersion: 'example.com/v1', kind: spec.names.kind, metadata: { name: 'a' } };
      const from = (first: number): JsonObject => ({ ...base, spec: specOf(listOf(size, (i) => `n${first + i}`)) });
      const codes = await measureWrites(api, { collection, base, object: from(0), changed: from(size / 2) }, measure);
      t.equal(codes['create'], code);
    });
    t.strictSame(slow, []);
  });
