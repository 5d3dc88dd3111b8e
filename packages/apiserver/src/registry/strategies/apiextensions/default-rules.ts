/** Validates the defaults of a structural schema (k8s.io/apiextensions-apiserver/pkg/apiserver/schema/defaulting). */
import {
  cloneJson,
  decodeEmbeddedResources,
  embeddedResourcesOf,
  fieldInvalid,
  formatFieldErrors,
  pruneValue,
  pushAll,
  validateValue,
  type FieldError,
  type JsonObject,
  type JsonSchema,
} from '@naru/api';
import { compileSchemaRules, type CompiledFields } from '@naru/cel';
import { embeddedResourceErrors } from '../embedded-resource-rules.ts';
import { errorsBelow } from '../errors-below.ts';

/** Builds a resource that has the value in the place that the schema describes. */
type Surround = (value: unknown) => JsonObject;

const anyResource: JsonSchema = { 'x-kubernetes-embedded-resource': true };

/** Validates the defaults in a root schema. As upstream, those of map values are not checked. */
export function defaultErrors(schema: JsonSchema, path: string): FieldError[] {
  return nodeErrors({ ...schema, ...anyResource }, path, undefined, new Map());
}

/** `surround` is set inside the type and metadata of a resource. */
function nodeErrors(
  schema: JsonSchema,
  path: string,
  surround: Surround | undefined,
  compiled: CompiledFields,
): FieldError[] {
  const errors = schema.default === undefined ? [] : ownErrors(schema, `${path}.default`, surround, compiled);
  if (schema.items !== undefined)
    pushAll(errors, nodeErrors(schema.items, `${path}.items`, surround && ((value) => surround([value])), compiled));
  for (const [name, each] of Object.entries(schema.properties ?? {})) {
    const isImplicit =
      schema['x-kubernetes-embedded-resource'] === true && ['apiVersion', 'kind', 'metadata'].includes(name);
    const inner: Surround | undefined = isImplicit
      ? (value) => ({ apiVersion: 'v1', kind: 'Default', [name]: value })
      : surround && ((value) => surround({ [name]: value }));
    pushAll(errors, nodeErrors(each, `${path}.properties[${name}]`, inner, compiled));
  }
  return errors;
}

function ownErrors(
  schema: JsonSchema,
  path: string,
  surround: Surround | undefined,
  compiled: CompiledFields,
): FieldError[] {
  const { default: value } = schema;
  if (surround !== undefined) {
    const wrong = metadataErrors(surround(value), anyResource);
    if (wrong.length > 0)
      return [fieldInvalid(path, value, `must result in valid metadata: ${formatFieldErrors(wrong)}`)];
  } else if (pruneValue(cloneJson(value), schema).length > 0)
    return [fieldInvalid(path, value, 'must not have unknown fields')];
  let errors = metadataErrors(value, schema);
  if (errors.length === 0) errors = validateValue(value, schema);
  if (errors.length === 0)
    errors = compileSchemaRules(schema, { isResource: false, compiled })?.(value, undefined) ?? [];
  return errorsBelow(path, errors);
}

function metadataErrors(value: unknown, schema: JsonSchema): FieldError[] {
  const copy = cloneJson(value);
  const { error } = decodeEmbeddedResources(embeddedResourcesOf(copy, schema));
  return error === undefined ? embeddedResourceErrors(copy, schema) : [error];
}
