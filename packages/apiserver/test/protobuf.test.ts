/** Kubernetes protobuf: round trips of every built-in kind, and the server's responses. */
import { isDeepStrictEqual } from 'node:util';
import fc from 'fast-check';
import t, { containing } from '@naru/testkit/tap';
import { propertyRuns, slow } from '@naru/testkit/scale';
import { apiVersionOf, builtInResources, configMaps as configMapResource, newExpired, schemaOf } from '@naru/api';
import { protobufCodec } from '../src/protobuf/protobuf-codec.ts';
import { protobufEncoder } from '../src/server/handlers/protobuf-response.ts';
import { ApiFixture, startVirtualStore } from './api-fixture.ts';
import { decodeEvent } from './protobuf-events.ts';
import { SchemaArbitrary } from './schema-arbitrary.ts';

const DEPTH_MAX = 7;

const properties = { a: { type: 'string', enum: ['', null], default: '' } };
/** A CRD's schema is recursive and has unions, so random values of the field types would not do. */
const openAPIV3Schema = {
  $ref: '#/a',
  $schema: 'b',
  minimum: 0,
  'x-kubernetes-preserve-unknown-fields': false,
  properties: {
    one: { items: { properties }, additionalProperties: { properties }, additionalItems: false },
    several: { items: [{ properties }, {}], additionalProperties: true },
  },
  dependencies: { names: ['a'], schema: { properties } },
};
const fixedFields: Readonly<Record<string, unknown>> = { openAPIV3Schema, subresources: { status: {} } };

const schemaArbitrary = new SchemaArbitrary({
  depthMax: DEPTH_MAX,
  // Only the envelope has a kind's TypeMeta.
  keysOf: ({ fields, gvk }) =>
    new Set(Object.keys(fields).filter((each) => gvk === undefined || (each !== 'kind' && each !== 'apiVersion'))),
  field: (name) => (name in fixedFields ? fc.constant(fixedFields[name]) : undefined),
});

await t.test('every built-in kind is the same after JSON, protobuf, JSON', slow, (t) => {
  for (const resource of builtInResources) {
    const { kind, model } = resource;
    const apiVersion = apiVersionOf(resource);
    t.ok(protobufCodec.supports(apiVersion, kind), `${apiVersion} ${kind}`);
    const schema = schemaOf(model);
    const arbitrary = schema === undefined ? undefined : schemaArbitrary.objectOf(schema);
    if (arbitrary === undefined) throw new Error(`no schema of ${kind}`);
    const property = fc.property(arbitrary, (fields) => {
      const object = { ...fields, kind, apiVersion };
      return isDeepStrictEqual(protobufCodec.decode(protobufCodec.encode(object)), object);
    });
    fc.assert(property, propertyRuns(8));
  }
  const spec = {
    group: 'a',
    scope: 'b',
    versions: [{ name: 'v1', served: true, storage: true, schema: { openAPIV3Schema } }],
  };
  const definition = { kind: 'CustomResourceDefinition', apiVersion: 'apiextensions.k8s.io/v1', spec };
  t.strictSame(protobufCodec.decode(protobufCodec.encode(definition)), definition);
  t.end();
});

await t.test('explicit zero values survive, and unset fields stay unset', (t) => {
  const deployment = {
    kind: 'Deployment',
    apiVersion: 'apps/v1',
    spec: {
      replicas: 0,
      minReadySeconds: 0,
      template: { spec: { containers: [{ name: '', stdin: false, ports: [{ containerPort: 0, hostPort: 0 }] }] } },
    },
    status: { replicas: 0 },
  };
  t.strictSame(protobufCodec.decode(protobufCodec.encode(deployment)), {
    kind: 'Deployment',
    apiVersion: 'apps/v1',
    spec: { replicas: 0, template: { spec: { containers: [{ name: '', ports: [{ containerPort: 0 }] }] } } },
    status: {},
  });
  const webhooks = [{ rules: [{ scope: '' }] }];
  const configuration = {
    kind: 'ValidatingWebhookConfiguration',
    apiVersion: 'admissionregistration.k8s.io/v1',
    webhooks,
  };
  t.strictSame(protobufCodec.decode(protobufCodec.encode(configuration)), configuration, 'in an inlined struct');
  t.end();
});

const protobufType = 'application/vnd.kubernetes.protobuf';

interface Answer {
  readonly status: number;
  readonly type: string;
  readonly body: Record<string, unknown>;
}

await t.test('the server accepts and returns protobuf', async (t) => {
  await using store = await startVirtualStore();
  await using api = await ApiFixture.start(store);

  const ask = async (method: string, path: string, body?: object, accept = protobufType): Promise<Answer> => {
    const content = body === undefined ? {} : { type: protobufType, raw: protobufCodec.encode(body) };
    const answer = await api.request(method, path, { ...content, headers: { accept } });
    const { bytes } = answer;
    const type = answer.headers.get('content-type') ?? '';
    const decoded = type === protobufType ? protobufCodec.decode(bytes) : JSON.parse(bytes.toString());
    return { status: answer.status, type, body: decoded as Record<string, unknown> };
  };
  const configMaps = '/api/v1/namespaces/default/configmaps';
  const configMap = { kind: 'ConfigMap', apiVersion: 'v1', metadata: { name: 'a' }, data: { k: 'v' } };

  await t.test('objects, lists and errors are encoded as protobuf', async (t) => {
    const created = await ask('POST', configMaps, configMap);
    t.match(created, { status: 201, type: protobufType, body: { ...configMap, metadata: { uid: /./u } } });
    const json = await api.request('GET', `${configMaps}/a`);
    t.strictSame((await ask('GET', `${configMaps}/a`)).body, json.body);
    const list = await ask('GET', configMaps);
    const { kind: _kind, apiVersion: _apiVersion, ...item } = json.body;
    t.match(list, { status: 200, type: protobufType, body: { kind: 'ConfigMapList', apiVersion: 'v1' } });
    t.strictSame(list.body['items'], [item]);
    t.match(await ask('GET', `${configMaps}/none`), {
      status: 404,
      type: protobufType,
      body: { kind: 'Status', reason: 'NotFound', code: 404, details: { name: 'none', kind: 'configmaps' } },
    });
    const events = await ask('GET', '/apis/events.k8s.io/v1/events');
    t.match(events.body, { kind: 'EventList', apiVersion: 'events.k8s.io/v1' });
  });

  await t.test("a ControllerRevision's data has Go's escapes in both encodings", async (t) => {
    const path = '/apis/apps/v1/namespaces/default/controllerrevisions';
    await api.request('POST', path, { body: { metadata: { name: 'r' }, revision: 1, data: { a: '<&>\u2028' } } });
    for (const accept of ['application/json', protobufType]) {
      const { bytes } = await api.request('GET', path, { headers: { accept } });
      t.match(bytes.toString(), containing(String.raw`{"a":"\u003c\u0026\u003e\u2028"}`), accept);
    }
  });

  await t.test('PartialObjectMetadata is encoded as protobuf', async (t) => {
    const accept = `${protobufType};as=PartialObjectMetadataList;g=meta.k8s.io;v=v1`;
    const list = await ask('GET', configMaps, undefined, accept);
    t.match(list.body, {
      kind: 'PartialObjectMetadataList',
      apiVersion: 'meta.k8s.io/v1',
      items: [{ metadata: { name: 'a' } }],
    });
    const one = `${protobufType};as=PartialObjectMetadata;g=meta.k8s.io;v=v1`;
    t.match((await ask('GET', `${configMaps}/a`, undefined, one)).body, {
      kind: 'PartialObjectMetadata',
      metadata: { name: 'a' },
    });
  });

  await t.test('a CRD is protobuf, but its resources are JSON even if they resemble a built-in kind', async (t) => {
    const definitions = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions';
    const version = { name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: { type: 'object' } } };
    const names = { plural: 'deployments', kind: 'Deployment' };
    const spec = { group: 'apps.example.com', scope: 'Cluster', names, versions: [version] };
    const metadata = { name: 'deployments.apps.example.com' };
    const definition = { kind: 'CustomResourceDefinition', apiVersion: 'apiextensions.k8s.io/v1', metadata, spec };
    t.equal((await ask('POST', definitions, { ...definition, spec: undefined })).status, 422);
    t.match(await ask('POST', definitions, definition), { status: 201, type: protobufType, body: definition });
    t.match(await ask('GET', definitions), { type: protobufType, body: { items: [{ spec }] } });
    const path = '/apis/apps.example.com/v1/deployments';
    t.equal((await ask('GET', path)).status, 406);
    t.match(await ask('GET', path, undefined, `${protobufType}, application/json`), {
      status: 200,
      type: 'application/json',
      body: { kind: 'DeploymentList' },
    });
    t.match(await ask('GET', '/api/v1'), { status: 200, body: { kind: 'APIResourceList', groupVersion: 'v1' } });
  });

  await t.test('a protobuf watch sends objects, bookmarks and errors in length-delimited frames', async (t) => {
    const frames = async (query: string, count: number): Promise<[string, Record<string, unknown>][]> => {
      const answer = await api.stream('GET', `${configMaps}?watch=true&${query}`, {
        headers: { accept: protobufType },
      });
      t.equal(answer.headers['content-type'], `${protobufType};stream=watch`);
      const found: [string, Record<string, unknown>][] = [];
      let rest = Buffer.alloc(0);
      for await (const chunk of answer) {
        rest = Buffer.concat([rest, chunk as Uint8Array]);
        while (rest.length >= 4 && rest.length >= 4 + rest.readUInt32BE(0)) {
          found.push(readEvent(rest.subarray(4, 4 + rest.readUInt32BE(0))));
          rest = rest.subarray(4 + rest.readUInt32BE(0));
        }
        if (found.length >= count) break;
      }
      return found;
    };
    const query = 'sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true';
    const [added, bookmark] = await frames(query, 2);
    t.match(added, ['ADDED', configMap]);
    t.match(bookmark, [
      'BOOKMARK',
      { kind: 'ConfigMap', metadata: { annotations: { 'k8s.io/initial-events-end': 'true' } } },
    ]);
    const encoder = protobufEncoder({ resource: configMapResource, view: undefined, as: 'object' });
    const error = encoder.encodeControlFrame?.('ERROR', { ...newExpired('too old').status });
    t.match(error === undefined ? undefined : readEvent(error.subarray(4)), ['ERROR', { kind: 'Status', code: 410 }]);
  });
});

function readEvent(bytes: Buffer): [string, Record<string, unknown>] {
  const { type, object } = decodeEvent(bytes);
  return [type, object];
}

await t.test('text of any length and content survives transcoding, in any layout of the JSON', async (t) => {
  const unit = fc.constantFrom('{', '}', ']', '"', '\\', '<', '\n', 'é', '😀', 'a', 'b'.repeat(61), 'c'.repeat(9000));
  const text = fc.string({ unit });
  const options = { noNullPrototype: true };
  const fieldsV1 = fc.dictionary(text, fc.dictionary(text, fc.constant({}), options), options);
  const entry = fc.record({ manager: fc.constant('m'), fieldsV1 }, options);
  const metadata = fc.record({ managedFields: fc.array(entry, { minLength: 1, maxLength: 3 }) }, options);
  const data = fc.dictionary(text, text, { ...options, minKeys: 1 });
  const property = fc.property(metadata, data, fc.jsonValue(), fc.nat(2), (meta, values, unknown, indent) => {
    const known = { metadata: meta, data: values, kind: 'ConfigMap', apiVersion: 'v1' };
    const json = JSON.stringify({ dat: unknown, ...known, datas: unknown, immutable: null }, null, indent);
    return isDeepStrictEqual(protobufCodec.decode(protobufCodec.transcode(Buffer.from(json))), known);
  });
  t.doesNotThrow(() => fc.assert(property, propertyRuns(100)));
});

await t.test('integers keep their sign and all 64 bits', async (t) => {
  for (const revision of ['1', '128', '4294967296', '-1', '9223372036854775807', '-9223372036854775808']) {
    const json = `{"kind":"ControllerRevision","apiVersion":"apps/v1","revision":${revision}}`;
    t.equal(JSON.stringify(protobufCodec.decode(protobufCodec.transcode(Buffer.from(json)))), json);
  }
});

await t.test('a stored CRD whose nested schema has values of the wrong types is still encoded', async (t) => {
  const keys = ['items', 'additionalProperties', 'dependencies', 'properties', 'required', 'maxLength', 'type', 'enum'];
  const schemas = fc.dictionary(fc.constantFrom(...keys, 'minimum', 'nullable', 'not'), fc.jsonValue());
  const property = fc.property(schemas, (schema) => {
    const spec = { versions: [{ schema: { openAPIV3Schema: schema } }], group: 'last' };
    const bytes = protobufCodec.encode({
      kind: 'CustomResourceDefinition',
      apiVersion: 'apiextensions.k8s.io/v1',
      spec,
    });
    return (protobufCodec.decode(bytes)['spec'] as typeof spec).group === 'last';
  });
  t.doesNotThrow(() => fc.assert(property, propertyRuns(200)));
});
