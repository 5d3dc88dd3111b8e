// Requests whose cost could grow faster than their size. ../long/growth.test.ts grows every single field.
import assert from 'node:assert/strict';
import t from '@naru/testkit/tap';
import { patchTypes } from '@naru/api';
import { listOf, mapOf, settle, superlinearSteps, type GrowthScenario } from '@naru/testkit';
import { uncoveredRules } from '../../src/authorization/rbac-rules.ts';
import { startVirtualStore, type Answer } from '../api-fixture.ts';
import { startFuzzedServer } from '../fuzz/fuzz-server.ts';

const configMaps = '/api/v1/namespaces/default/configmaps';
const pods = '/api/v1/namespaces/default/pods';
const definitions = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions';
const container = { name: 'c', image: 'i' };

await using store = await startVirtualStore();
await using api = await startFuzzedServer(store);
let number = 0;

function expect(status: number, answer: Answer): void {
  assert.equal(answer.status, status, answer.text.slice(0, 500));
}

/** Returns the object's path. */
async function create(collection: string, fields: object, metadata: object = {}, status = 201): Promise<string> {
  const body = { metadata: { name: `o${number++}`, ...metadata }, ...fields };
  expect(status, await api.request('POST', collection, { body }));
  await settle();
  return `${collection}/${body.metadata.name}`;
}

async function patch(path: string, body: object): Promise<void> {
  expect(200, await api.request('PATCH', path, { body, type: patchTypes.merge }));
}

function definition(kind: string, spec: object, group = 'example.com'): object {
  const plural = `${kind.toLowerCase()}s`;
  const schema = { openAPIV3Schema: { type: 'object', properties: { spec } } };
  const versions = [{ name: 'v1', served: true, storage: true, schema }];
  return {
    metadata: { name: `${plural}.${group}` },
    spec: { group, scope: 'Cluster', names: { plural, kind }, versions },
  };
}

const names = (size: number): string[] => listOf(size, (i) => `n${i}`);

async function linear(title: string, size: number, scenario: GrowthScenario): Promise<void> {
  await t.test(`${size} ${title} take linear time`, async (t) => {
    t.strictSame(await superlinearSteps(size, scenario), []);
  });
}

await linear('finalizers', 30_000, async (size, measure) => {
  const path = await measure(
    'create',
    async () => await create(configMaps, {}, { finalizers: listOf(size, (i) => `a.b/${i}`) }),
  );
  await measure('delete', async () => expect(200, await api.request('DELETE', path)));
  await measure('update', async () => await patch(path, { data: { a: 'b' } }));
});

for (const operation of ['Apply', 'Update'])
  await linear(`field managers of the operation ${operation}`, 3000, async (size, measure) => {
    const data = (value: string): object => ({ data: mapOf(size, (i) => `n${i}`, value) });
    const managedFields = names(size).map((manager, i) => ({
      manager,
      operation,
      apiVersion: 'v1',
      fieldsType: 'FieldsV1',
      fieldsV1: { 'f:data': { '.': {}, [`f:${manager}`]: {} } },
      ...(i % 2 === 0 ? {} : { time: '2026-01-01T00:00:00Z' }),
    }));
    const path = await create(configMaps, data('a'));
    await measure('set', async () => await patch(path, { metadata: { managedFields } }));
    await measure('update', async () => await patch(`${path}?dryRun=All`, data('b')));
    const body = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: path.split('/').at(-1) }, ...data('b') };
    await measure('conflict', async () =>
      expect(409, await api.request('PATCH', `${path}?fieldManager=m`, { body, type: patchTypes.apply })),
    );
  });

const projected = (paths: readonly string[]): object => ({
  volumes: [
    {
      name: 'v',
      projected: { sources: [{ configMap: { name: 'c', items: paths.map((path) => ({ key: 'k', path })) } }] },
    },
  ],
});
const podSpecs: readonly (readonly [string, number, (size: number) => object])[] = [
  ['projected items', 6000, (size) => projected(names(size))],
  ['tolerations', 2000, (size) => ({ tolerations: names(size).map((key) => ({ key })) })],
  [
    'equal ports',
    2000,
    (size) => ({ containers: [{ ...container, ports: listOf(size, () => ({ containerPort: 80 })) }] }),
  ],
];
for (const [title, count, specOf] of podSpecs)
  await linear(title, count, async (size, measure) => {
    const path = await measure(
      'create',
      async () => await create(pods, { spec: { containers: [container], ...specOf(size) } }),
    );
    await measure('update', async () => await patch(path, { spec: { activeDeadlineSeconds: 1 } }));
  });

await linear('errors that each quote the whole list', 500, async (size, measure) => {
  const ownerReferences = names(size).map((name) => ({
    apiVersion: 'v1',
    kind: 'Pod',
    name,
    uid: name,
    controller: true,
  }));
  await measure('create', async () => await create(configMaps, {}, { ownerReferences }, 422));
});

await linear('items of an equally large enum', 10_000, async (size, measure) => {
  const id = number;
  await create(definitions, definition(`K${id}`, { type: 'array', items: { type: 'string', enum: names(size) } }));
  const object = { apiVersion: 'example.com/v1', kind: `K${id}`, spec: names(size) };
  await measure('create', async () => await create(`/apis/example.com/v1/k${id}s`, object));
});

await linear('levels of a schema with rules and defaults', 300, async (size, measure) => {
  let schema: object = { type: 'object', properties: mapOf(10 * size, (i) => `n${i}`, { type: 'string' }) };
  for (let level = 0; level < size; level++)
    schema = { type: 'object', properties: { a: schema }, default: {}, 'x-kubernetes-validations': [{ rule: 'true' }] };
  await measure('create', async () => await create(`${definitions}?dryRun=All`, definition('Deep', schema)));
});

await linear('groups, versions and resources of an admission policy', 200, async (size, measure) => {
  const rule = { operations: ['CREATE'], apiGroups: names(size), apiVersions: names(size), resources: names(size) };
  const spec = { matchConstraints: { resourceRules: [rule] }, validations: [{ expression: 'true' }] };
  await measure(
    'create',
    async () => await create('/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies', { spec }),
  );
});

await linear('verbs, groups and resources in the escalation check', 80, async (size, measure) => {
  const rule = { verbs: names(size), apiGroups: names(size), resources: names(size) };
  await measure('check', () => assert.deepEqual(uncoveredRules([rule], [rule]), []));
});

await t.test('building an OpenAPI document of 200 CRDs lets other requests run', async (t) => {
  const properties = mapOf(100, (i) => `p${i}`, { type: 'string', description: 'd'.repeat(300) });
  for (let i = 0; i < 200; i++) await create(definitions, definition(`Large${i}`, { type: 'object', properties }));
  for (const [path, accept] of [
    ['/openapi/v2', 'application/json'],
    ['/openapi/v2', 'application/com.github.proto-openapi.spec.v2@v1.0+protobuf'],
    ['/openapi/v3/apis/example.com/v1', 'application/json'],
    ['/openapi/v3', 'application/json'],
  ] as const) {
    const progress = { isBuilt: false, answered: 0 };
    const document = api.stream('GET', path, { headers: { accept } }).finally(() => (progress.isBuilt = true));
    for (; !progress.isBuilt; progress.answered++) expect(200, await api.request('GET', '/version'));
    t.equal((await document).destroy().statusCode, 200);
    t.ok(progress.answered >= 20, `${progress.answered} requests were answered during ${path} as ${accept}`);
  }
});

await t.test('a request for OpenAPI after a new CRD does not get the build that began before it', async (t) => {
  await create(definitions, definition('Early', { type: 'object' }));
  const earlier = api.request('GET', '/openapi/v2');
  expect(201, await api.request('POST', definitions, { body: definition('Late', { type: 'object' }, 'example.org') }));
  // `settle` would also wait for the build.
  for (let i = 0; i < 1000; i++) if ((await api.request('GET', '/apis/example.org/v1')).status === 200) break;
  const later = await api.request('GET', '/openapi/v2');
  t.strictSame(
    [await earlier, later].map(({ text }) => text.includes('org.example.v1.Late')),
    [false, true],
  );
});
