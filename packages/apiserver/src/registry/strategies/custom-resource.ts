import {
  equalJson,
  isJsonNumber,
  isJsonObject,
  listUniquenessErrors,
  propertyOf,
  additionalOf,
  pushAll,
  someSchema,
  validateValue,
  type FieldError,
  type FieldErrorType,
  type JsonSchema,
  type UnstructuredObject,
} from '@naru/api';
import { standardFinalizers } from '@naru/api/rules';
import { compileSchemaRules } from '@naru/cel';
import { withoutOldErrors } from '../old-errors.ts';
import type { Strategy, StrategyContext } from '../strategy.ts';
import { embeddedResourceErrors } from './embedded-resource-rules.ts';
import { errorsBelow } from './errors-below.ts';
import { scaleErrors, type ScalePaths } from './custom-scale-rules.ts';

interface CustomStrategyOptions {
  readonly schema: JsonSchema;
  /** Whether the version has the status subresource. */
  readonly hasStatus: boolean;
  readonly scale: ScalePaths | undefined;
  readonly selectableFields: NonNullable<Strategy['selectableFields']>;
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
export function customResourceStrategy({
  schema,
  hasStatus,
  scale,
  selectableFields,
}: CustomStrategyOptions): Strategy {
  const rules = compileSchemaRules(schema);
  const hasEmbedded = someSchema(schema, (each) => each['x-kubernetes-embedded-resource'] === true);
  const implicitErrors = (object: UnstructuredObject, isStatus: boolean): FieldError[] => [
    ...(scale === undefined ? [] : scaleErrors(object, scale, { isStatus })),
    // As upstream, a status update does not check embedded resources.
    ...(hasEmbedded && !isStatus ? embeddedResourceErrors(object, schema) : []),
  ];
  const validate = (object: UnstructuredObject, { old, warn, isStatus = false }: Validation): FieldError[] => {
    if (!isStatus) for (const warning of finalizerWarnings(object, old)) warn?.(warning);
    const errors = isStatus
      ? statusErrors(object, old, schema)
      : errorsBelow('', validateValue(object, schema, '', old));
    // As upstream, these errors do not ratchet. A terminating object is exempt, because a stored one may have such values.
    const isTerminating = old?.metadata.deletionTimestamp !== undefined;
    pushAll(
      errors,
      withoutOldErrors(implicitErrors(object, isStatus), () => (isTerminating ? implicitErrors(old, isStatus) : [])),
    );
    const duplicates = listUniquenessErrors(object, schema);
    if (duplicates.length > 0 && listUniquenessErrors(old, schema).length === 0) pushAll(errors, duplicates);
    if (rules === undefined) return errors;
    // CEL rules assume that required fields are present and have the declared type and size.
    if (errors.some(({ type }) => blocking.has(type))) return [...errors, unchecked];
    return [...errors, ...rules(object, old, warn)];
  };
  return {
    allowUnconditionalUpdate: false,
    validate: (object, context) => validate(object, { warn: context?.warn }),
    validateUpdate: (object, old, context) => validate(object, { old, warn: context?.warn }),
    resetFields: { status: ['metadata', 'spec'] },
    validateStatusUpdate: (object, old, context) => validate(object, { old, warn: context?.warn, isStatus: true }),
    ...(hasStatus ? {} : { specChanged: differsBeyondMetadata }),
    selectableFields,
  };
}

interface Validation {
  readonly old?: UnstructuredObject;
  readonly warn: StrategyContext['warn'];
  readonly isStatus?: boolean;
}

/** A status update validates only the status, so its messages have paths relative to that. */
function statusErrors(
  { status }: UnstructuredObject,
  old: UnstructuredObject | undefined,
  root: JsonSchema,
): FieldError[] {
  const schema = propertyOf(root, 'status');
  if (status === undefined || schema === undefined) return [];
  return errorsBelow('status', validateValue(status, schema, '', old?.['status']));
}

function finalizerWarnings({ metadata }: UnstructuredObject, old: UnstructuredObject | undefined): string[] {
  const added = new Set(metadata.finalizers).difference(new Set(old?.metadata.finalizers));
  return [...added]
    .filter((name) => !name.includes('/') && !standardFinalizers.has(name))
    .toSorted()
    .map(
      (name) =>
        `metadata.finalizers: ${JSON.stringify(name)}: prefer a domain-qualified finalizer name${name.includes('.') ? ' including a path (/)' : ''} to avoid accidental conflicts with other finalizer writers`,
    );
}

function differsBeyondMetadata(object: UnstructuredObject, old: UnstructuredObject): boolean {
  const { metadata: _new, ...rest } = object;
  const { metadata: _old, ...oldRest } = old;
  return !equalJson(rest, oldRest);
}

/**
 * Maps paths such as `.spec.color` to the getters of fields such as `spec.color`. The getters see stored objects, so they apply the
 * defaults of the object's version on the way.
 */
export function selectableFieldsOf(
  paths: readonly string[],
  schemaOf: (apiVersion: string) => JsonSchema | undefined,
): Readonly<Record<string, (object: UnstructuredObject) => string>> {
  return Object.fromEntries(
    paths.map((path) => {
      const names = path.split('.').slice(1);
      const valueOf = (object: UnstructuredObject): string => {
        let value: unknown = object;
        let schema = schemaOf(object.apiVersion);
        for (const name of names) {
          if (!isJsonObject(value)) return '';
          schema &&= propertyOf(schema, name) ?? additionalOf(schema);
          value = Object.hasOwn(value, name) ? value[name] : schema?.default;
        }
        return isJsonNumber(value) || typeof value === 'string' || typeof value === 'boolean' ? String(value) : '';
      };
      return [names.join('.'), valueOf];
    }),
  );
}
