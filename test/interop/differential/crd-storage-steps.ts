/** Custom resource topics that need a conversion webhook or direct access to the store. */
import type { Gadget, Respond } from '../../../packages/apiserver/test/conversion-hook.ts';
import {
  AS_TABLE,
  contains,
  CrdFixture,
  embedded,
  GROUP,
  MERGE,
  object,
  preserve,
  string,
  version,
} from './crd-fixture.ts';
import type { CorpusRequest, Json } from './request.ts';

/** Reads a key of the store, after writing `value` if there is one. */
export interface StoreStep {
  readonly name: string;
  readonly key: string;
  readonly value?: Json;
}

export type Step = CorpusRequest | StoreStep;

const keyOf = (crd: CrdFixture, name: string): string => `/registry/${GROUP}/${crd.plural}/${name}`;
const created = { uid: '00000000-0000-4000-8000-000000000000', creationTimestamp: '2020-01-01T00:00:00Z' };

/** Each version has its own name for the same field. */
const fieldOf: Readonly<Record<string, string>> = { v1: 'color', v2: 'hue', v3: 'shade' };
const fieldIn = (apiVersion: string): string => fieldOf[apiVersion.slice(GROUP.length + 1)] ?? '';

/** Changes to a converted object, selected by its name. */
const faults: Readonly<Record<string, (object: Gadget) => unknown>> = {
  relabeled: ({ metadata }) =>
    Object.assign(metadata, { labels: { a: 'b' }, annotations: { c: 'd' }, generation: 9, x: 1 }),
  'invalid-label': ({ metadata }) => Object.assign(metadata, { labels: { a: 'x y' } }),
  'other-uid': ({ metadata }) => Object.assign(metadata, { uid: 'other' }),
  later: (each) => Object.assign(each, { junk: true }),
  'other-kind': (each) => Object.assign(each, { kind: 'Other' }),
  'embedded-junk': (each) => Object.assign(each, { pod: { apiVersion: 'v1', kind: 'Pod', metadata: { x: 1 } } }),
};

export const convert: Respond = ({ objects, desiredAPIVersion }) => {
  const names = objects.map(({ metadata }) => metadata['name']);
  if (names.includes('refused')) return { result: { status: 'Failure', message: 'cannot convert' } };
  const convertedObjects = objects.map((each) => {
    const { [fieldIn(each.apiVersion)]: value, ...rest } = each.spec ?? {};
    const spec = { ...rest, [fieldIn(desiredAPIVersion)]: value };
    const converted = { ...each, apiVersion: desiredAPIVersion, spec };
    faults[String(each.metadata['name'])]?.(converted);
    return converted;
  });
  return { result: { status: 'Success' }, convertedObjects: names.includes('dropped') ? [] : convertedObjects };
};

function conversion(): Step[] {
  const crd = new CrdFixture('Paint');
  const names = Object.keys(fieldOf);
  const versions = (storage: string): Json[] =>
    Object.entries(fieldOf).map(([name, field]) => {
      const defaults = Object.fromEntries(
        names.map((each) => [each, each === name ? { ...string, default: 'x' } : string]),
      );
      const schema = object({
        spec: object({ [field]: string }),
        status: object({ phase: string }),
        defaults: object(defaults, { default: {} }),
        pod: { type: 'object', ...embedded, ...preserve },
      });
      const selectableFields = [{ jsonPath: `.spec.${field}` }];
      return version(schema, { name, storage: name === storage, selectableFields, subresources: { status: {} } });
    });
  const clientConfig = { url: '{{webhook.url}}', caBundle: '{{webhook.caBundle}}' };
  const webhook = { clientConfig, conversionReviewVersions: ['v1'] };
  const stored = (name: string, when: string): StoreStep => ({ name: `stored ${name} ${when}`, key: keyOf(crd, name) });
  const lists = (when: string): Step[] =>
    Object.entries(fieldOf).flatMap(([at, field]) => [
      crd.ask(`list ${at} ${when}`, 'GET', crd.path('', at)),
      crd.ask(`select in ${at} ${when}`, 'GET', crd.path(`?fieldSelector=spec.${field}%3Dv2`, at)),
    ]);
  return [
    ...crd.install(versions('v1'), { conversion: { strategy: 'Webhook', webhook } }),
    ...Object.entries(fieldOf).flatMap(([at, field]) => [
      crd.create(at, { spec: { [field]: at } }, at),
      stored(at, 'after create'),
    ]),
    ...lists('as created'),
    ...[...Object.keys(faults), 'refused', 'dropped'].map((name) =>
      crd.ask(`convert ${name}`, 'POST', crd.path('?dryRun=All', 'v2'), { body: crd.object(name, {}, 'v2') }),
    ),
    ...crd.revise('store v2', versions('v2')),
    crd.create('later', { spec: { shade: 'v2' } }, 'v3'),
    stored('later', 'after create'),
    ...lists('in mixed versions'),
    crd.ask('list as Table', 'GET', crd.path('?includeObject=Object', 'v3'), { headers: AS_TABLE }),
    crd.ask('watch', 'GET', crd.path('?watch=1&resourceVersion=0&fieldSelector=spec.shade%3Dv1', 'v3'), { events: 1 }),
    crd.patch('an empty patch migrates', '/v1', {}),
    stored('v1', 'after migration'),
    crd.ask('patch the status', 'PATCH', crd.path('/v2/status', 'v3'), {
      type: MERGE,
      body: { status: { phase: 'Up' } },
    }),
    stored('v2', 'after a status patch'),
    crd.apply('apply a conflict across versions', 'v3', { spec: { color: 'other' } }),
    crd.apply('force it', 'v3', { spec: { color: 'other' } }, 'fieldManager=ann&force=true'),
    crd.apply(
      'apply although the webhook adds an unknown field',
      'later',
      { defaults: { v1: 'y' } },
      'fieldManager=ann&force=true&dryRun=All',
    ),
    crd.ask('patch although the webhook adds an unknown field', 'PATCH', crd.path('/later', 'v3'), {
      type: MERGE,
      body: { spec: { shade: 'v2' }, defaults: { v1: 'z' } },
    }),
    crd.ask('delete by a selector', 'DELETE', crd.path('?fieldSelector=spec.shade%3Dv2', 'v3')),
    crd.ask('list the rest', 'GET', crd.path('', 'v2')),
  ];
}

function malformedObjects(): Step[] {
  const crd = new CrdFixture('Wreck');
  const metadata = { x: 1, annotations: { a: 1, b: 'c' }, labels: { a: 'x y' }, generation: null };
  const pod = { apiVersion: 'v1', kind: 'Pod', metadata };
  const value = crd.object('one', {
    metadata: { ...metadata, ...created },
    pod,
    junk: 1,
    text: null,
    spec: { replicas: -1 },
  });
  return [
    ...crd.install([
      version(
        object({ pod: { type: 'object', ...embedded, ...preserve }, text: string, spec: preserve, status: preserve }),
        {
          subresources: {
            status: {},
            scale: { specReplicasPath: '.spec.replicas', statusReplicasPath: '.status.replicas' },
          },
        },
      ),
    ]),
    { name: 'store malformed metadata', key: keyOf(crd, 'one'), value },
    crd.ask('get', 'GET', crd.path('/one'), { until: ({ status }) => status === 200 }),
    crd.ask('list', 'GET', crd.path()),
    crd.patch('leave invalid embedded labels', '/one?dryRun=All', {
      metadata: { labels: { a: 'b' } },
      spec: { replicas: 1 },
    }),
    crd.patch('leave invalid replicas', '/one?dryRun=All', { metadata: { labels: { a: 'b' } }, pod: null }),
    crd.patch('leave both in a status update', '/one/status?dryRun=All', {
      metadata: { labels: { a: 'b' } },
      status: { replicas: 1 },
    }),
    crd.patch('repair the labels', '/one', {
      metadata: { labels: { a: 'b' } },
      pod: { metadata: { labels: { a: 'b' } } },
      spec: { replicas: 1 },
    }),
    crd.ask('delete', 'DELETE', crd.path('/one')),
  ];
}

/** CRDs that were created through v1beta1, which allowed unknown fields and non-structural schemas. */
function legacyDefinition(kind: string, openAPIV3Schema: Json | undefined): Step[] {
  const crd = new CrdFixture(kind);
  const name = `${crd.plural}.${GROUP}`;
  const value = {
    kind: 'CustomResourceDefinition',
    apiVersion: 'apiextensions.k8s.io/v1beta1',
    metadata: { name, generation: 1, ...created },
    spec: {
      group: GROUP,
      version: 'v1',
      scope: 'Cluster',
      names: { plural: crd.plural, singular: kind.toLowerCase(), kind, listKind: `${kind}List` },
      versions: [{ name: 'v1', served: true, storage: true }],
      validation: openAPIV3Schema === undefined ? undefined : { openAPIV3Schema },
      conversion: { strategy: 'None' },
      preserveUnknownFields: true,
    },
    status: { storedVersions: ['v1'] },
  };
  const conditions = (when: string, until: NonNullable<CorpusRequest['until']>): Step =>
    crd.ask(`conditions ${when}`, 'GET', crd.self, { until, part: ['status', 'conditions'] });
  const patch = (what: string, spec: Json): Step =>
    crd.ask(what, 'PATCH', crd.self, { type: MERGE, body: { spec }, part: ['spec'] });
  const model = `com.example.crd.v1.${kind}`;
  return [
    { name: `store the CRD ${name}`, key: `/registry/apiextensions.k8s.io/customresourcedefinitions/${name}`, value },
    conditions('as stored', (answer) => contains('Violations')(answer) && contains('InitialNamesAccepted')(answer)),
    crd.ask('it is served', 'GET', crd.path(), { until: ({ status }) => status === 200 }),
    crd.apply('unknown fields are kept', 'one', { a: { b: 'x', c: [{ d: 1 }] }, e: 1 }),
    crd.patch('values are validated', '/one?dryRun=All', { a: { b: 1 } }),
    crd.ask('OpenAPI', 'GET', '/openapi/v2', { until: contains(model), part: ['definitions', model] }),
    patch('change a name', { names: { categories: ['all'] } }),
    patch('enable pruning alone', { preserveUnknownFields: false }),
    patch('add a default alone', { versions: [version(object({ e: { ...string, default: 'x' } }))] }),
    patch('make it structural', {
      preserveUnknownFields: false,
      versions: [version(object({ a: object({ b: string }) }))],
    }),
    conditions('once structural', (answer) => !contains('Violations')(answer)),
    crd.ask('now it prunes', 'GET', crd.path('/one'), { until: (answer) => !contains('"e":1')(answer) }),
  ];
}

/** The server's memory must have `webhook.url` and `webhook.caBundle`, of a webhook that responds with `convert`. */
export const storageSteps: readonly Step[] = [
  ...legacyDefinition('Schemaless', undefined),
  ...legacyDefinition('Untyped', { properties: { a: { properties: { b: string } } } }),
  ...malformedObjects(),
  ...conversion(),
];
