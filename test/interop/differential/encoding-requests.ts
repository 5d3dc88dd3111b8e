/** Requests whose encoding matters: CRD schemas and APIServices in protobuf, and older versions of meta.k8s.io and Eviction. */
import { NAMESPACE } from './kind-samples.ts';
import { protobufType } from './protobuf-exchange.ts';
import type { CorpusRequest, Json } from './request.ts';

const definitions = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions';
const apiServices = '/apis/apiregistration.k8s.io/v1/apiservices';
const pods = `/api/v1/namespaces/${NAMESPACE}/pods`;

/** Its group and kind resemble those of a built-in kind. */
const definitionOf = (spec: Json): Json => ({
  apiVersion: 'apiextensions.k8s.io/v1',
  kind: 'CustomResourceDefinition',
  metadata: { name: 'deployments.apps.example.com' },
  spec: {
    group: 'apps.example.com',
    scope: 'Cluster',
    names: { plural: 'deployments', kind: 'Deployment' },
    versions: [
      {
        name: 'v1',
        served: true,
        storage: true,
        subresources: { status: {} },
        schema: { openAPIV3Schema: { type: 'object', properties: { spec } } },
      },
    ],
  },
});

const schema = {
  type: 'object',
  'x-kubernetes-validations': [{ rule: 'true', message: 'never' }],
  properties: {
    zero: { type: 'number', default: 0, minimum: 0, maximum: 1.5, example: 1 },
    choice: { type: 'string', nullable: true, enum: ['', 'a', null], default: '', minLength: 0 },
    set: { type: 'array', items: { type: 'string', maxLength: 3 }, 'x-kubernetes-list-type': 'set' },
    map: { type: 'object', additionalProperties: { type: 'boolean', default: false } },
    open: { type: 'object', additionalProperties: true },
    closed: { type: 'object', additionalProperties: false },
    port: { 'x-kubernetes-int-or-string': true, anyOf: [{ type: 'integer' }, { type: 'string' }] },
    free: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true },
  },
};

const nested = (depth: number): Json =>
  depth === 0 ? { type: 'string' } : { type: 'array', items: nested(depth - 1) };
const dryRun = { method: 'POST', path: `${definitions}?dryRun=All`, part: ['spec'] } as const;
const custom = '/apis/apps.example.com/v1/deployments';

const definitionRequests: readonly CorpusRequest[] = [
  { name: 'create a deeply nested definition', ...dryRun, body: definitionOf(nested(60)) },
  {
    name: 'create a definition with only a name',
    ...dryRun,
    part: ['reason'],
    body: { ...definitionOf({}), spec: undefined },
  },
  {
    name: 'create a definition with a list of item schemas',
    ...dryRun,
    part: ['reason'],
    body: definitionOf({ type: 'array', items: [{ type: 'string' }] }),
  },
  {
    name: 'create a definition with a wrong type in an item schema',
    encoding: 'json',
    ...dryRun,
    part: ['reason'],
    body: definitionOf({ type: 'array', items: { type: 'string', enum: 5 } }),
  },
  { name: 'create a definition', method: 'POST', path: definitions, body: definitionOf(schema) },
  { name: 'wait for its resource', method: 'GET', path: custom, part: ['kind'], until: ({ status }) => status === 200 },
  {
    name: 'list definitions',
    method: 'GET',
    path: `${definitions}?fieldSelector=metadata.name=deployments.apps.example.com`,
    part: ['items', '0', 'spec'],
  },
  {
    name: 'create a custom resource named like a built-in kind',
    method: 'POST',
    path: custom,
    body: { apiVersion: 'apps.example.com/v1', kind: 'Deployment', metadata: { name: 'a' }, spec: {} },
    part: ['spec'],
  },
];

const apiServiceRequests: readonly CorpusRequest[] = [
  {
    name: 'create an APIService',
    method: 'POST',
    path: `${apiServices}?dryRun=All`,
    body: {
      apiVersion: 'apiregistration.k8s.io/v1',
      kind: 'APIService',
      metadata: { name: 'v1.encoding.example.com' },
      spec: {
        group: 'encoding.example.com',
        version: 'v1',
        groupPriorityMinimum: 100,
        versionPriority: 10,
        service: { namespace: NAMESPACE, name: 'absent' },
        caBundle: 'YQ==',
      },
    },
    part: ['spec'],
  },
  { name: 'get an APIService', method: 'GET', path: `${apiServices}/v1.apps`, part: ['spec'] },
];

const selected = `${pods}?labelSelector=encoding`;
const v1beta1 = (type: string, kind: string): Pick<CorpusRequest, 'method' | 'headers'> => ({
  method: 'GET',
  headers: { accept: `${type};as=${kind};v=v1beta1;g=meta.k8s.io` },
});

const olderVersionRequests: readonly CorpusRequest[] = [
  {
    name: 'create a pod',
    method: 'POST',
    path: pods,
    body: {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name: 'encoding', labels: { encoding: 'yes' } },
      spec: { containers: [{ name: 'c', image: 'busybox' }] },
    },
  },
  ...[
    ['application/json', 'Table', 'Table'],
    ['application/json', 'PartialObjectMetadata', 'PartialObjectMetadataList'],
    [protobufType, 'PartialObjectMetadata', 'PartialObjectMetadataList'],
  ].flatMap(([type = '', kind = '', listKind = '']) => [
    { name: `get a v1beta1 ${kind} as ${type}`, path: `${pods}/encoding`, ...v1beta1(type, kind) },
    { name: `list a v1beta1 ${listKind} as ${type}`, path: selected, ...v1beta1(type, listKind) },
    {
      name: `watch a v1beta1 ${kind} as ${type}`,
      path: `${selected}&watch=true&resourceVersion=0`,
      ...v1beta1(type, kind),
      events: 1,
    },
  ]),
  {
    name: 'evict with policy/v1beta1',
    method: 'POST',
    path: `${pods}/encoding/eviction`,
    body: { apiVersion: 'policy/v1beta1', kind: 'Eviction', metadata: { name: 'encoding' } },
  },
];

export const encodingRequests: readonly CorpusRequest[] = [
  ...definitionRequests,
  ...apiServiceRequests,
  ...olderVersionRequests,
].map((each) => ({ ...each, name: `encoding: ${each.name}` }));
