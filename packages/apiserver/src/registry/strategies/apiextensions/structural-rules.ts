/** Validates that a CRD schema is structural (k8s.io/apiextensions-apiserver/pkg/apiserver/schema). */
import {
  additionalOf,
  compilePattern,
  equalJson,
  fieldForbidden,
  fieldInvalid,
  fieldRequired,
  formatFieldError,
  nestedSchemasOf,
  propertyOf,
  pushAll,
  type FieldError,
  type JsonSchema,
} from '@naru/api';

/** Where a schema stands, in the words of upstream's message for a missing type. */
type Level = 'at the root' | 'for specified array items' | 'for specified object fields';

/** Keywords that are forbidden inside allOf, anyOf, oneOf and not, with the name of their zero value. */
const structuralKeywords = {
  type: 'empty',
  title: 'empty',
  description: 'empty',
  default: 'undefined',
  additionalProperties: 'undefined',
  nullable: 'false',
  'x-kubernetes-preserve-unknown-fields': 'false',
  'x-kubernetes-embedded-resource': 'false',
  'x-kubernetes-int-or-string': 'false',
  'x-kubernetes-list-map-keys': 'empty',
  'x-kubernetes-list-type': 'undefined',
  'x-kubernetes-map-type': 'undefined',
  'x-kubernetes-validations': 'empty',
} as const satisfies Partial<Record<keyof JsonSchema, string>>;

/** The only `anyOf` that may name types. */
const intOrString = [{ type: 'integer' }, { type: 'string' }];

/** Validates the root schema of a custom resource. The errors are sorted. */
export function structuralErrors(schema: JsonSchema, path: string): FieldError[] {
  const undeclared = junctorsOf(schema).flatMap(([at, inner]) =>
    undeclaredErrors(inner, schema, { path: `${path}.${at}`, outside: path }),
  );
  return [...nodeErrors(schema, path, 'at the root'), ...undeclared].toSorted((a, b) =>
    formatFieldError(a) < formatFieldError(b) ? -1 : 1,
  );
}

/** The error for a keyword that must have one value: Required if it is absent, Invalid otherwise. */
export function wrongKeyword(path: string, value: string | undefined, detail: string): FieldError {
  return value === undefined || value === '' ? fieldRequired(path, detail) : fieldInvalid(path, value, detail);
}

const isJunctor = (path: string): boolean => /^(allOf|anyOf|oneOf|not)/u.test(path);
const junctorsOf = (schema: JsonSchema): [string, JsonSchema][] =>
  nestedSchemasOf(schema).filter(([at]) => isJunctor(at));

function nodeErrors(schema: JsonSchema, path: string, level: Level): FieldError[] {
  const errors = [
    ...typeErrors(schema, path, level),
    ...resourceErrors(schema, path, level),
    ...patternErrors(schema, path),
  ];
  if (schema.type === 'array' && schema.items === undefined)
    errors.push(fieldRequired(`${path}.items`, 'must be specified'));
  if (schema['x-kubernetes-int-or-string'] === true)
    for (const keyword of ['x-kubernetes-preserve-unknown-fields', 'x-kubernetes-embedded-resource'] as const)
      if (schema[keyword] === true)
        errors.push(fieldInvalid(`${path}.${keyword}`, true, 'must be false if x-kubernetes-int-or-string is true'));
  for (const [at, each] of nestedSchemasOf(withoutIntOrString(schema))) {
    const below = at === 'items' ? 'for specified array items' : 'for specified object fields';
    pushAll(errors, isJunctor(at) ? constraintErrors(each, `${path}.${at}`) : nodeErrors(each, `${path}.${at}`, below));
  }
  return errors;
}

function withoutIntOrString(schema: JsonSchema): JsonSchema {
  const strip = (each: JsonSchema): JsonSchema => (equalJson(each.anyOf, intOrString) ? { ...each, anyOf: [] } : each);
  const [first, ...rest] = schema.allOf ?? [];
  return first === undefined ? strip(schema) : { ...strip(schema), allOf: [strip(first), ...rest] };
}

function typeErrors(schema: JsonSchema, path: string, level: Level): FieldError[] {
  const { type = '' } = schema;
  const at = `${path}.type`;
  if (schema['x-kubernetes-embedded-resource'] === true && type !== 'object')
    return [wrongKeyword(at, type, 'must be object if x-kubernetes-embedded-resource is true')];
  if (type !== '')
    return level === 'at the root' && type !== 'object' ? [fieldInvalid(at, type, 'must be object at the root')] : [];
  const mayBeUntyped =
    schema['x-kubernetes-int-or-string'] === true || schema['x-kubernetes-preserve-unknown-fields'] === true;
  return mayBeUntyped ? [] : [fieldRequired(at, `must not be empty ${level}`)];
}

/** The root and embedded resources implicitly have `apiVersion`, `kind` and `metadata`. */
function resourceErrors(schema: JsonSchema, path: string, level: Level): FieldError[] {
  const [isRoot, isEmbedded] = [level === 'at the root', schema['x-kubernetes-embedded-resource'] === true];
  if (!isRoot && !isEmbedded) return [];
  const errors: FieldError[] = [];
  if (schema.additionalProperties !== undefined) {
    const where = isRoot ? 'at the root' : 'if x-kubernetes-embedded-resource is set';
    errors.push(fieldForbidden(`${path}.additionalProperties`, `must not be used ${where}`));
  }
  for (const [name, wanted] of Object.entries({ apiVersion: 'string', kind: 'string', metadata: 'object' })) {
    const { type = '' } = propertyOf(schema, name) ?? { type: wanted };
    if (type !== wanted) errors.push(fieldInvalid(`${path}.properties[${name}].type`, type, `must be ${wanted}`));
  }
  if (isRoot && restrictsMoreThanNames(propertyOf(schema, 'metadata') ?? {}))
    errors.push(
      fieldForbidden(
        `${path}.properties[metadata]`,
        'must not specify anything other than name and generateName, but metadata is implicitly specified',
      ),
    );
  if (isEmbedded && schema['x-kubernetes-preserve-unknown-fields'] !== true && schema.properties === undefined)
    errors.push(
      fieldRequired(
        `${path}.properties`,
        'must not be empty if x-kubernetes-embedded-resource is true without x-kubernetes-preserve-unknown-fields',
      ),
    );
  return errors;
}

function restrictsMoreThanNames({ properties = {}, ...keywords }: JsonSchema): boolean {
  return (
    Object.keys(keywords).some((keyword) => !['type', 'default', 'example', 'externalDocs'].includes(keyword)) ||
    Object.keys(properties).some((name) => name !== 'name' && name !== 'generateName')
  );
}

function patternErrors({ pattern = '' }: JsonSchema, path: string): FieldError[] {
  try {
    compilePattern(pattern);
    return [];
  } catch (error) {
    const detail = `must be a valid regular expression, but isn't: ${(error as Error).message}`;
    return [fieldInvalid(`${path}.pattern`, pattern, detail)];
  }
}

/** Validates a schema inside allOf, anyOf, oneOf or not, which may only constrain values. */
function constraintErrors(schema: JsonSchema, path: string): FieldError[] {
  const errors = patternErrors(schema, path);
  for (const [keyword, zero] of Object.entries(structuralKeywords)) {
    const value = schema[keyword as keyof JsonSchema];
    if (value !== undefined && (zero === 'undefined' || (value !== false && value !== '')))
      errors.push(fieldForbidden(`${path}.${keyword}`, `must be ${zero} to be structural`));
  }
  if (propertyOf(schema, 'metadata') !== undefined)
    errors.push(fieldForbidden(`${path}.properties[metadata]`, 'must not be specified in a nested context'));
  return [...errors, ...nestedSchemasOf(schema).flatMap(([at, each]) => constraintErrors(each, `${path}.${at}`))];
}

/** Fields constrained inside allOf, anyOf, oneOf or not must be declared outside too. Upstream checks only those of the root. */
function undeclaredErrors(
  inner: JsonSchema,
  outer: JsonSchema | undefined,
  { path, outside }: { readonly path: string; readonly outside: string },
): FieldError[] {
  if (outer === undefined) return [fieldRequired(outside, `because it is defined in ${path}`)];
  const below = (at: string): { path: string; outside: string } => ({
    path: `${path}.${at}`,
    outside: `${outside}.${at}`,
  });
  return [
    ...junctorsOf(inner).flatMap(([at, each]) => undeclaredErrors(each, outer, { ...below(at), outside })),
    ...(inner.items === undefined ? [] : undeclaredErrors(inner.items, outer.items, below('items'))),
    ...Object.entries(inner.properties ?? {}).flatMap(([name, each]) =>
      undeclaredErrors(each, propertyOf(outer, name) ?? additionalOf(outer), below(`properties[${name}]`)),
    ),
  ];
}
