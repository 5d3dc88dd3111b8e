/** Decodes and validates the `openAPIV3Schema` of a CRD version. */
import {
  decodeEmbeddedResources,
  embeddedResourcesOf,
  fieldForbidden,
  fieldInvalid,
  isJsonObject,
  nestedSchemasOf,
  someSchema,
  validateSchema,
  type FieldError,
  type JsonObject,
  type JsonSchema,
} from '@naru/api';
import { schemaRuleErrors } from '@naru/cel';
import { defaultErrors } from './default-rules.ts';
import { isUnsupported, keywordErrors } from './keyword-rules.ts';
import { structuralErrors } from './structural-rules.ts';

/**
 * Decodes in place the schemas under `items` and `additionalProperties`, which the API's model leaves untyped because they are
 * unions. Returns the first decoding error. As upstream, unknown keywords there are dropped silently.
 */
export function decodeNestedSchemas(schema: JsonSchema): string | undefined {
  const keywords = schema as JsonObject;
  const { items, additionalProperties = true } = keywords;
  if (!isJsonObject(items) && !Array.isArray(items)) delete keywords['items'];
  if (!isJsonObject(additionalProperties) && typeof additionalProperties !== 'boolean')
    return 'boolean or JSON schema expected';
  for (const [at, each] of nestedSchemasOf(schema)) {
    const isUntyped = at === 'items' || at === 'additionalProperties';
    const error =
      (isUntyped ? validateSchema('V1JSONSchemaProps', each).error : undefined) ?? decodeNestedSchemas(each);
    if (error !== undefined) return error;
  }
  // Drops unknown metadata from defaults. Validation reports what cannot be decoded.
  if (schema.default !== undefined) decodeEmbeddedResources(embeddedResourcesOf(schema.default, schema));
  return undefined;
}

/** Root keywords that do not involve `status` as a whole, so that it can be validated alone. */
const rootKeywordsWithStatus =
  'description type format title maximum exclusiveMaximum minimum exclusiveMinimum maxLength minLength pattern maxItems minItems uniqueItems multipleOf required items properties externalDocs example x-kubernetes-preserve-unknown-fields x-kubernetes-validations'.split(
    ' ',
  );

/** The name of a keyword's field in Go, such as `XValidations`. */
const goNameOf = (keyword: string): string =>
  keyword.replace('-kubernetes', '').replaceAll(/(?:^|-)(.)/gu, (_, first: string) => first.toUpperCase());

interface SchemaOptions {
  readonly hasStatus: boolean;
  /** Whether the CRD has `preserveUnknownFields`. Its schema need not be structural unless it uses an extension. */
  readonly isLegacy: boolean;
  readonly isUnchanged: boolean;
}

export function schemaErrors(schema: JsonSchema, path: string, options: SchemaOptions): FieldError[] {
  const errors: FieldError[] = [];
  if (options.hasStatus && Object.keys(schema).some((keyword) => !rootKeywordsWithStatus.includes(keyword))) {
    const allowed = rootKeywordsWithStatus.map(goNameOf).join(' ');
    const detail = `only [${allowed}] fields are allowed at the root of the schema if the status subresource is enabled`;
    errors.push(fieldInvalid(path, Object.keys(schema), detail));
  }
  if (schema.nullable === true) errors.push(fieldForbidden(`${path}.nullable`, 'nullable cannot be true at the root'));
  const keywords = keywordErrors(schema, path);
  const hasExtension = (each: JsonSchema): boolean => Object.keys(each).some((key) => key.startsWith('x-kubernetes-'));
  if (options.isLegacy && !someSchema(schema, hasExtension)) return [...errors, ...keywords];
  if (someSchema(schema, isUnsupported))
    return keywords.length > 0
      ? [...errors, ...keywords]
      : [fieldInvalid(path, '', "OpenAPIV3Schema 'schema' is not supported")];
  // Defaults can be checked only against a structural schema, and rules only against a valid one.
  let structural = structuralErrors(schema, path);
  if (structural.length === 0) structural = defaultErrors(schema, path);
  const found = [...structural, ...keywords];
  return [...errors, ...(found.length > 0 ? found : schemaRuleErrors(schema, path, options))];
}
