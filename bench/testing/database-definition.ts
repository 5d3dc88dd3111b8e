import assert from 'node:assert/strict';
import { get, type RequestOptions } from 'node:https';
import type { IncomingMessage } from 'node:http';
import { json } from 'node:stream/consumers';
import { KubeConfig } from '@kubernetes/client-node';
import type { Cluster } from '@naru/naru';

const DEFINITION_BYTES_MIN = 1_000_000;

interface Schema {
  readonly $ref?: string;
  readonly allOf?: readonly Schema[];
  readonly type?: string;
  readonly description?: string;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly items?: Schema;
  readonly additionalProperties?: Schema;
}

type Schemas = Readonly<Record<string, Schema>>;

async function coreSchemas({ kubeconfig, server }: Cluster): Promise<Schemas> {
  const config = new KubeConfig();
  config.loadFromString(kubeconfig);
  const options: RequestOptions = {};
  await config.applyToHTTPSOptions(options);
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    get(`${server}/openapi/v3/api/v1`, options, resolve).on('error', reject);
  });
  assert.equal(response.statusCode, 200);
  return ((await json(response)) as { components: { schemas: Schemas } }).components.schemas;
}

/** Replaces references by their targets, as controller-gen does, because a CRD's schema can have none. */
function inline(schema: Schema, schemas: Schemas): object {
  const { $ref = schema.allOf?.[0]?.$ref, type, description, properties, items, additionalProperties } = schema;
  const name = $ref?.split('/').at(-1);
  if (name?.endsWith('.ObjectMeta') === true) return { type: 'object', description };
  if (name !== undefined) return { ...inline(schemas[name] ?? assert.fail(name), schemas), description };
  if (type === undefined) return { 'x-kubernetes-int-or-string': true };
  return {
    ...schema,
    default: undefined,
    'x-kubernetes-patch-strategy': undefined,
    'x-kubernetes-patch-merge-key': undefined,
    'x-kubernetes-list-type': undefined,
    'x-kubernetes-list-map-keys': undefined,
    'x-kubernetes-unions': undefined,
    items: items && inline(items, schemas),
    additionalProperties: additionalProperties && inline(additionalProperties, schemas),
    properties:
      properties && Object.fromEntries(Object.entries(properties).map(([key, each]) => [key, inline(each, schemas)])),
  };
}

/** The CRD of `Database`, with as many pod templates as make it 1 MB. The operator uses none of them. */
export async function databaseDefinition(cluster: Cluster): Promise<object> {
  const template = inline({ $ref: 'io.k8s.api.core.v1.PodTemplateSpec' }, await coreSchemas(cluster));
  const count = Math.ceil(DEFINITION_BYTES_MIN / JSON.stringify(template).length);
  const templates = Object.fromEntries(Array.from({ length: count }, (_, i) => [`template${i}`, template]));
  const [text, integer] = [{ type: 'string' }, { type: 'integer' }];
  const condition = { type: text, status: text, reason: text, message: text, lastTransitionTime: text };
  const conditions = {
    type: 'array',
    items: { type: 'object', required: ['type', 'status'], properties: condition },
    'x-kubernetes-list-type': 'map',
    'x-kubernetes-list-map-keys': ['type'],
  };
  const spec = { replicas: { ...integer, default: 1 }, image: text, exposed: { type: 'boolean' }, ...templates };
  const properties = {
    spec: { type: 'object', required: ['image'], properties: spec },
    status: { type: 'object', properties: { readyReplicas: integer, observedGeneration: integer, conditions } },
  };
  const schema = { openAPIV3Schema: { type: 'object', properties } };
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: 'databases.example.com' },
    spec: {
      group: 'example.com',
      scope: 'Namespaced',
      names: { kind: 'Database', plural: 'databases' },
      versions: [{ name: 'v1', served: true, storage: true, subresources: { status: {} }, schema }],
    },
  };
}
