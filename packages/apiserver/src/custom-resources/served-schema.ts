import { additionalOf, type CustomResourceDefinition, type JsonSchema } from '@naru/api';
import { schemaOfVersion } from '../registry/strategies/apiextensions/version-rules.ts';

type Spec = CustomResourceDefinition['spec'];

/** The schema by which a version's objects are pruned, defaulted and validated. */
export function servedSchemaOf(spec: Spec, version: Spec['versions'][number]): JsonSchema {
  const schema = schemaOfVersion(version) ?? {};
  // CRDs that were created through v1beta1 may have pruning switched off.
  return spec.preserveUnknownFields === true ? preservingAll(schema) : schema;
}

function preservingAll(schema: JsonSchema): JsonSchema {
  const { properties = {}, items, additionalProperties } = schema;
  const values = additionalProperties === true ? {} : additionalOf(schema);
  return {
    ...schema,
    'x-kubernetes-preserve-unknown-fields': true,
    properties: Object.fromEntries(Object.entries(properties).map(([name, each]) => [name, preservingAll(each)])),
    ...(items === undefined ? {} : { items: preservingAll(items) }),
    ...(values === undefined ? {} : { additionalProperties: preservingAll(values) }),
  };
}
