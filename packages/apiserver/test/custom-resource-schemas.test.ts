/** The schema of a custom resource over its life: writes, reads after a schema change, and data stored under laxer rules. */
import t, { containing } from '@naru/testkit/tap';
import { settle } from '@naru/testkit';
import { ApiFixture, etcdClientOf, startVirtualStore, type Answer } from './api-fixture.ts';

const definitions = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions';
const string = { type: 'string' };
const preserve = { 'x-kubernetes-preserve-unknown-fields': true };
const embedded = { type: 'object', 'x-kubernetes-embedded-resource': true, ...preserve };

await using store = await startVirtualStore();
await using etcd = etcdClientOf(store);
await using api = await ApiFixture.start(store);

const versionsOf = (properties: object, more: object = {}): object[] => [
  { name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: { type: 'object', properties } }, ...more },
];
const definitionOf = (plural: string, versions: object[], spec: object = {}): Record<string, unknown> => ({
  kind: 'CustomResourceDefinition',
  apiVersion: 'apiextensions.k8s.io/v1',
  metadata: { name: `${plural}.example.com`, uid: plural, generation: 1 },
  spec: {
    group: 'example.com',
    scope: 'Cluster',
    names: { plural, singular: `a-${plural}`, kind: plural, listKind: `${plural}List` },
    conversion: { strategy: 'None' },
    versions,
    ...spec,
  },
  status: { storedVersions: ['v1'] },
});
const objectOf = (kind: string, fields: object): object => ({
  kind,
  apiVersion: 'example.com/v1',
  metadata: { name: 'one' },
  ...fields,
});
const pathOf = (plural: string): string => `/apis/example.com/v1/${plural}`;
const merge = async (path: string, body: object): Promise<Answer> =>
  await api.request('PATCH', path, { type: 'application/merge-patch+json', body });
const apply = async (plural: string, fields: object): Promise<Answer> =>
  await api.request('PATCH', `${pathOf(plural)}/one?fieldManager=ann`, {
    type: 'application/apply-patch+yaml',
    body: objectOf(plural, fields),
  });
const plant = async (key: string, value: object): Promise<unknown> =>
  await etcd.put({ key: Buffer.from(`/registry/${key}`), value: Buffer.from(JSON.stringify(value)) });
const plantDefinition = async (plural: string, versions: object[], spec: object = {}): Promise<unknown> =>
  await plant(
    `apiextensions.k8s.io/customresourcedefinitions/${plural}.example.com`,
    definitionOf(plural, versions, spec),
  );

async function define(plural: string, versions: object[], spec: object = {}): Promise<void> {
  const answer = await api.request('POST', definitions, { body: definitionOf(plural, versions, spec) });
  if (answer.status !== 201) throw new Error(answer.text);
}

async function getSettled(path: string): Promise<Answer> {
  await settle();
  return await api.request('GET', path);
}

await t.test('preserved lists keep their items, and applying null to a plain field is refused', async (t) => {
  await define(
    'crates',
    versionsOf({ anything: preserve, things: { type: 'array', items: { type: 'object' }, ...preserve }, a: string }),
  );
  const lists = { anything: [{ colour: 'red' }], things: [{ colour: 'blue' }] };
  const made = await api.request('POST', `${pathOf('crates')}?fieldValidation=Strict`, {
    body: objectOf('crates', lists),
  });
  t.match(made, { status: 201, body: lists });
  t.match(await apply('crates', { a: null }), { status: 422, text: /must be of type string/u });
});

await t.test('reads apply the current schema without changing the generation', async (t) => {
  const one = `${pathOf('shelves')}/one`;
  const revise = async (versions: object[]): Promise<Answer> =>
    await merge(`${definitions}/shelves.example.com`, { spec: { versions } });
  await define('shelves', versionsOf({ old: string }));
  await apply('shelves', { old: 'kept in the store' });
  t.match((await getSettled(one)).body, { old: 'kept in the store' });
  await revise(versionsOf({ size: string }));
  t.notMatch((await getSettled(one)).text, 'kept in the store');
  t.notMatch((await api.request('GET', pathOf('shelves'))).text, 'kept in the store');
  await revise(versionsOf({ size: { ...string, default: 'M' } }, { selectableFields: [{ jsonPath: '.size' }] }));
  t.match((await getSettled(`${pathOf('shelves')}?fieldSelector=size%3DM`)).body.items, [
    { metadata: { name: 'one' } },
  ]);
  t.match((await merge(one, { metadata: { labels: { a: 'b' } } })).body, { size: 'M', metadata: { generation: 1 } });
  t.match((await getSettled(`${definitions}/shelves.example.com`)).body.status, { observedGeneration: 3 });
});

await t.test(
  'an object that is invalid under the rules for embedded resources and scale can be read and deleted',
  async (t) => {
    const scale = { specReplicasPath: '.spec.replicas', statusReplicasPath: '.status.replicas' };
    await define('nests', versionsOf({ pod: embedded, spec: preserve, a: string }, { subresources: { scale } }));
    const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { labels: { a: 'x y' } } };
    const spec = { replicas: -1 };
    t.match(await apply('nests', { pod }), { status: 422, text: /pod\.metadata\.labels/u });
    t.match(await apply('nests', { spec }), { status: 422, text: /non-negative/u });
    const malformed = { ...pod, metadata: { ...pod.metadata, annotations: { a: 1 }, unknown: 1 } };
    await plant(
      'example.com/nests/one',
      objectOf('nests', { metadata: { name: 'one', finalizers: ['a.b/c'] }, pod: malformed, spec }),
    );
    const one = `${pathOf('nests')}/one`;
    t.same(((await api.request('GET', one)).body as { pod?: unknown }).pod, pod);
    t.equal((await merge(one, { a: 'x' })).status, 422);
    t.equal((await api.request('DELETE', one)).status, 200);
    t.equal((await merge(one, { spec: { replicas: -2 } })).status, 422);
    t.equal((await merge(one, { metadata: { finalizers: [] } })).status, 200);
    t.equal((await getSettled(one)).status, 404);
  },
);

await t.test('a rule with a type error is refused, but a CRD that was stored with one keeps working', async (t) => {
  const ratio = { type: 'number', 'x-kubernetes-validations': [{ rule: 'self != 0' }] };
  t.match(await api.request('POST', definitions, { body: definitionOf('ratios', versionsOf({ ratio })) }), {
    status: 422,
    text: containing("compilation failed: found no matching overload for '_!=_' applied to '(double, int)'"),
  });
  await plantDefinition('ratios', versionsOf({ ratio }));
  t.equal((await getSettled(pathOf('ratios'))).status, 200);
  t.match(await apply('ratios', { ratio: 0 }), { status: 422, text: /failed rule/u });
  t.equal((await apply('ratios', { ratio: 0.5 })).status, 201);
  const versions = versionsOf({ ratio, a: string });
  t.equal((await merge(`${definitions}/ratios.example.com`, { spec: { versions } })).status, 200);
});

await t.test('a CRD that was stored with a schema that is now invalid is served, updated and deleted', async (t) => {
  const schemas = {
    described: { metadata: { type: 'object', description: 'not structural' } },
    undecodable: { list: { type: 'array', items: { type: 'string', maxLength: 'ten' } } },
  };
  for (const [plural, properties] of Object.entries(schemas)) {
    const self = `${definitions}/${plural}.example.com`;
    const refused = await api.request('POST', definitions, { body: definitionOf(plural, versionsOf(properties)) });
    t.equal(refused.status, plural === 'described' ? 422 : 400, refused.text);
    await plantDefinition(plural, versionsOf(properties));
    t.match((await getSettled(self)).text, /NonStructuralSchema/u);
    t.equal((await apply(plural, {})).status, 201);
    t.equal((await merge(self, { spec: { names: { categories: ['all'] } } })).status, 200);
    await api.request('DELETE', self);
    t.equal((await getSettled(self)).status, 404);
  }
});

await t.test('a CRD that was stored with preserveUnknownFields prunes nothing', async (t) => {
  await plantDefinition('legacies', versionsOf({ a: { type: 'object' } }), { preserveUnknownFields: true });
  const fields = { a: { b: 1 }, c: [{ d: 1 }] };
  t.match(await apply('legacies', fields), { status: 201, body: fields });
});

await t.test('a CRD is not established until its caBundle is valid', async (t) => {
  const webhook = { conversionReviewVersions: ['v1'], clientConfig: { url: 'https://localhost', caBundle: 'Cg==' } };
  const self = `${definitions}/bundles.example.com`;
  const setBundle = async (caBundle: string | null): Promise<Answer> =>
    await merge(self, { spec: { conversion: { webhook: { clientConfig: { caBundle } } } } });
  await define('bundles', versionsOf({}), { conversion: { strategy: 'Webhook', webhook } });
  t.match((await getSettled(self)).text, /InvalidCABundle/u);
  t.equal((await api.request('GET', pathOf('bundles'))).status, 404);
  await setBundle(null);
  t.equal((await getSettled(pathOf('bundles'))).status, 200);
  t.equal((await setBundle('Cg==')).status, 422);
  const sequence = '-----BEGIN CERTIFICATE-----\nMIEBAA==\n-----END CERTIFICATE-----\n';
  t.match((await setBundle(btoa(sequence))).text, /no valid certificate authority data seen/u);
});

await t.test('apply cannot create an object while its CRD is terminating', async (t) => {
  const self = `${definitions}/embers.example.com`;
  await define('embers', versionsOf({}));
  await merge(self, { metadata: { finalizers: ['example.com/hold'] } });
  t.equal((await getSettled(pathOf('embers'))).status, 200);
  await api.request('DELETE', self);
  t.match((await getSettled(self)).text, /InstanceDeletionCompleted/u);
  t.equal((await apply('embers', {})).status, 403);
});

await t.test('a CRD whose names are all taken can be deleted', async (t) => {
  const self = `${definitions}/copies.example.com`;
  await define('originals', versionsOf({}));
  t.equal((await getSettled(pathOf('originals'))).status, 200);
  const names = { plural: 'copies', singular: 'a-originals', kind: 'originals', listKind: 'originalsList' };
  await define('copies', versionsOf({}), { names });
  t.match((await getSettled(self)).text, /ListKindConflict/u);
  t.equal((await api.request('DELETE', self)).status, 200);
  t.equal((await getSettled(self)).status, 404);
});
