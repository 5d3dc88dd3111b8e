import {
  equalJson,
  findJsonPath,
  isJsonNumber,
  listUniquenessErrors,
  parseJsonPath,
  validateValue,
  type FieldError,
  type FieldErrorType,
  type JsonSchema,
  type UnstructuredObject,
} from '@naru/api';
import { compileSchemaRules } from '@naru/cel';
import type { Strategy } from '../strategy.ts';

interface CustomStrategyOptions {
  readonly schema: JsonSchema;
  /** Whether the version has the status subresource. */
  readonly hasStatus: boolean;
  /** JSON paths of `selectableFields`. */
  readonly selectablePaths: readonly string[];
}

/** Schema errors of these types prevent the CEL validation rules from being evaluated. */
const blocking: ReadonlySet<FieldErrorType> = new Set<FieldErrorType>([
  'FieldValueNotSupported',
  'FieldValueRequired',
  'FieldValueTooLong',
  'FieldValueTooMany',
  'FieldValueTypeInvalid',
]);
const unchecked: FieldError = {
  type: 'FieldValueInvalid',
  field: '<nil>',
  value: null,
  detail:
    'some validation rules were not checked because the object was invalid; correct the existing errors to complete validation',
};

/** The strategy of one version of a custom resource. Objects are already pruned and defaulted during decoding. */
export function customResourceStrategy({ schema, hasStatus, selectablePaths }: CustomStrategyOptions): Strategy {
  const rules = compileSchemaRules(schema);
  const validate = (object: UnstructuredObject, old?: UnstructuredObject): FieldError[] => {
    const errors = validateValue(object, schema, '', old);
    // Validation ratcheting: list uniqueness is not enforced if the old object already violated it.
    if (old === undefined || listUniquenessErrors(old, schema).length === 0)
      errors.push(...listUniquenessErrors(object, schema));
    if (rules === undefined) return errors;
    // CEL rules assume that required fields are present and have the declared type and size.
    if (errors.some(({ type }) => blocking.has(type))) return [...errors, unchecked];
    return [...errors, ...rules(object, old)];
  };
  return {
    allowUnconditionalUpdate: false,
    validate: (object) => validate(object),
    validateUpdate: validate,
    resetFields: { status: ['spec', 'metadata'] },
    validateStatusUpdate: validate,
    ...(hasStatus ? {} : { specChanged: differsBeyondMetadata }),
    selectableFields: selectableFieldsOf(selectablePaths),
  };
}

function differsBeyondMetadata(object: UnstructuredObject, old: UnstructuredObject): boolean {
  const { metadata: _new, ...rest } = object;
  const { metadata: _old, ...oldRest } = old;
  return !equalJson(rest, oldRest);
}

/** Maps JSON paths to field selector getters. The path `.spec.color` becomes the field `spec.color`. */
export function selectableFieldsOf(
  paths: readonly string[],
): Readonly<Record<string, (object: UnstructuredObject) => string>> {
  return Object.fromEntries(
    paths.map((text) => {
      const path = parseJsonPath(text);
      const valueOf = (object: UnstructuredObject): string => {
        const [value] = findJsonPath(object, path);
        if (typeof value === 'string') return value;
        return isJsonNumber(value) || typeof value === 'boolean' ? String(value) : '';
      };
      return [text.replace(/^\./u, ''), valueOf];
    }),
  );
}
