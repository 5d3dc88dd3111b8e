/** What a new cluster publishes: OpenAPI definitions, bootstrap roles, table columns and feature gates. */
import { writeFileSync } from 'node:fs';
import { builtInResources, pathOf } from '@naru/api';
import { enabledGatesOf, readSupport } from '../../../scripts/api/support.ts';
import type { Comparison } from '../comparison.ts';
import { newerFields, newerTypes } from '../newer-fields.ts';
import { ApiserverUnderTest, upstreamSetup } from './apiserver-under-test.ts';
import { compareAnswers } from './compare.ts';
import { knownDocumentDifferences } from './document-differences-data.ts';
import type { CorpusRequest, Json } from './request.ts';

const SHOWN_MAX = 40;

interface Document extends CorpusRequest {
  /** Reduces the body to what is compared. */
  readonly reduce: (body: Json) => unknown;
}

const get = (name: string, path: string, reduce: Document['reduce']): Document => ({
  name,
  method: 'GET',
  path,
  reduce,
});
const listOf = <T>(value: unknown): T[] => (value ?? []) as T[];

/** Without descriptions, which are upstream's text, and without what is newer than the oracle. */
function definitionsOf(definitions: unknown): unknown {
  const isKept = (name: string): boolean => !newerTypes.has(name) && !/\.v\d(?:alpha|beta)/u.test(name);
  const reduce = (key: string, value: unknown): unknown => {
    // A reference is wrapped in `allOf` if it has siblings, which include its description.
    const { allOf, ...rest } = (value ?? {}) as Json;
    if (Array.isArray(allOf)) return { ...rest, ...(allOf[0] as Json) };
    if (key === 'required' && Array.isArray(value)) return (value as string[]).toSorted();
    return key === 'description' && typeof value === 'string' ? undefined : value;
  };
  const all = JSON.parse(JSON.stringify(definitions, reduce)) as Record<string, { properties?: Json }>;
  for (const [name, { properties = {} }] of Object.entries(all))
    for (const field of Object.keys(properties))
      if (newerFields.has(`${name}.${field}`)) Reflect.deleteProperty(properties, field);
  return Object.fromEntries(Object.entries(all).filter(([name]) => isKept(name)));
}

interface RbacObject {
  readonly metadata: { readonly name: string; readonly namespace?: string };
  readonly aggregationRule?: unknown;
  readonly rules?: readonly Readonly<Record<string, readonly string[] | undefined>>[];
  readonly roleRef?: { readonly name: string };
  readonly subjects?: readonly Readonly<Record<string, string>>[];
}

/** A role's verbs by `resource.group/name` or URL, however its rules divide them. */
function permissionsOf({ rules = [] }: RbacObject): Json {
  const pairs = rules.flatMap(
    ({ verbs = [], apiGroups = [], resources = [], resourceNames = [''], nonResourceURLs = [] }) =>
      [
        ...nonResourceURLs,
        ...apiGroups.flatMap((group) =>
          resources.flatMap((resource) => resourceNames.map((name) => `${resource}.${group} ${name}`.trim())),
        ),
      ].flatMap((target) => verbs.map((verb) => ({ target, verb }))),
  );
  return Object.fromEntries(
    [...Map.groupBy(pairs, ({ target }) => target)].map(([target, each]) => [
      target,
      [...new Set(each.map(({ verb }) => verb))].toSorted().join(' '),
    ]),
  );
}

const subjectsOf = ({ roleRef, subjects = [] }: RbacObject): Json => ({
  role: roleRef?.name,
  ...Object.fromEntries(subjects.map(({ kind, namespace = '', name }) => [`${kind} ${namespace}/${name}`, true])),
});

/** No controller runs, so an aggregated role has no rules yet. */
const rbac = (resource: string, reduce: (object: RbacObject) => Json): Document =>
  get(resource, `/apis/rbac.authorization.k8s.io/v1/${resource}`, ({ items }) =>
    Object.fromEntries(
      listOf<RbacObject>(items).map((each) => [
        [each.metadata.namespace, each.metadata.name].filter(Boolean).join('/'),
        each.aggregationRule ?? reduce(each),
      ]),
    ),
  );

const GATES = 'feature gates';
const groupVersions = new Set(
  builtInResources
    .filter(({ group }) => group !== 'storagemigration.k8s.io')
    .map(({ group, version }) => (group === '' ? `api/${version}` : `apis/${group}/${version}`)),
);

const documents: readonly Document[] = [
  get('OpenAPI v2', '/openapi/v2', ({ definitions }) => definitionsOf(definitions)),
  ...[...groupVersions].map((each) =>
    get(`OpenAPI ${each}`, `/openapi/v3/${each}`, ({ components }) => definitionsOf((components as Json)['schemas'])),
  ),
  rbac('clusterroles', permissionsOf),
  rbac('roles', permissionsOf),
  rbac('clusterrolebindings', subjectsOf),
  rbac('rolebindings', subjectsOf),
  ...builtInResources
    .filter(({ stored }) => stored)
    .map((resource) => ({
      ...get(`columns of ${pathOf(resource)}`, pathOf(resource), ({ columnDefinitions }) =>
        listOf<Json>(columnDefinitions).map(({ description: _description, ...column }) => column),
      ),
      headers: { accept: 'application/json;as=Table;v=v1;g=meta.k8s.io' },
    })),
  get(GATES, '/metrics', (text) =>
    [...JSON.stringify(text).matchAll(/kubernetes_feature_enabled\{name=\\"(\w+)[^}]*\} 1/gu)].map(([, name]) => name),
  ),
];

export const documentsComparison: Comparison<Document, unknown> = {
  name: 'documents',
  setup: upstreamSetup,
  requests: documents,
  async observe(side, requests) {
    await using server = await ApiserverUnderTest.start(side);
    const answers: unknown[] = [];
    // kube-apiserver builds its OpenAPI documents after it has become ready.
    for (const each of requests)
      answers.push(each.reduce((await server.ask({ ...each, until: ({ status }) => status === 200 })).body as Json));
    return answers;
  },
  check(t, exchanges) {
    const enabled = enabledGatesOf(readSupport());
    const gates = listOf<string>(exchanges.find(({ request }) => request.name === GATES)?.upstream);
    t.ok(gates.length > 100, `${gates.length} feature gates are on`);
    t.same(
      gates.filter((gate) => !enabled.has(gate)),
      [],
      'packages/api/data/support.yaml lists every gate that is on',
    );
    const answer = (body: unknown) => ({ status: 200, headers: {}, body });
    const differences = exchanges
      .filter(({ request }) => request.name !== GATES)
      .flatMap(({ request, ours, upstream }) =>
        compareAnswers(request.name, { ours: answer(ours), upstream: answer(upstream) }),
      )
      .map(({ request, at, ours, upstream }) => {
        const [a, b] = [ours, upstream].map((each) => JSON.stringify(each) ?? 'nothing');
        return `${request} @ ${at.replace(/^body\.?/u, '')}: naru ${a}, upstream ${b}`;
      });
    const unlisted = differences.filter((line) => !knownDocumentDifferences.some((each) => each.line.test(line)));
    const file = process.env['DIFFERENCES'];
    if (file !== undefined) writeFileSync(file, unlisted.map((line) => `${line}\n`).join(''));
    t.same(unlisted.slice(0, SHOWN_MAX), [], `${unlisted.length} unlisted differences`);
    const unused = knownDocumentDifferences.filter(({ line }) => !differences.some((each) => line.test(each)));
    t.same(unused, [], 'every rule explains a difference');
  },
};
