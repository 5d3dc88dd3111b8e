/** CustomResourceDefinitions (k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/validation). */
import {
  cloneJson,
  equalJson,
  fieldInvalid,
  fieldNotSupported,
  fieldRequired,
  isConditionTrue,
  isDns1035Label,
  isDns1123Subdomain,
  isJsonObject,
  isKnownFormat,
  jsonTypeOf,
  nestedSchemasOf,
  newDecodeError,
  pushAll,
  setCondition,
  someSchema,
  type CustomResourceDefinition,
  type FieldError,
  type JsonSchema,
} from '@naru/api';
import { immutableMessage, invalidAll } from '@naru/api/rules';
import type { Strategy, StrategyContext } from '../../strategy.ts';
import { copyFields } from '../copy-fields.ts';
import { approvalErrors } from './api-approval.ts';
import { caBundleErrors, conversionErrors } from './conversion-rules.ts';
import { decodeNestedSchemas } from './schema-rules.ts';
import { schemaOfVersion, versionErrors } from './version-rules.ts';

export const cleanupFinalizer = 'customresourcecleanup.apiextensions.k8s.io';

type Spec = CustomResourceDefinition['spec'];
type Version = Spec['versions'][number];
type Condition = NonNullable<NonNullable<CustomResourceDefinition['status']>['conditions']>[number];

const numberFormats: Readonly<Record<string, readonly string[]>> = {
  integer: ['int32', 'int64'],
  number: ['float', 'double'],
};

/** The formats that validation ignores, because they are unknown or belong to another type. */
function unrecognizedFormats(definition: CustomResourceDefinition | undefined): ReadonlySet<string> {
  const found = new Set<string>();
  for (const version of definition?.spec.versions ?? [])
    someSchema(schemaOfVersion(version) ?? {}, ({ type = 'string', format }) => {
      if (format === undefined) return false;
      if (type === 'string' ? !isKnownFormat(format) : numberFormats[type]?.includes(format) !== true)
        found.add(format);
      return false;
    });
  return found;
}

export const customResourceDefinitionStrategy: Strategy<CustomResourceDefinition> = {
  allowUnconditionalUpdate: false,
  resetFields: { status: ['spec', 'metadata'] },
  applyDefaults(object) {
    const { spec } = object as { spec?: Spec };
    if (spec === undefined) return;
    decodeSchemas(object);
    const { names } = spec as { names?: Spec['names'] };
    if (names !== undefined && (names.kind ?? '') !== '') {
      if ((names.singular ?? '') === '') names.singular = names.kind.toLowerCase();
      if ((names.listKind ?? '') === '') names.listKind = `${names.kind}List`;
    }
    // The status subresource is an empty struct, which the API's model leaves untyped.
    for (const { subresources } of specOf(object).versions ?? [])
      if (isJsonObject(subresources?.status)) subresources.status = {};
    spec.conversion ??= { strategy: 'None' };
    const { clientConfig, conversionReviewVersions } = spec.conversion.webhook ?? {};
    if (clientConfig === undefined && (conversionReviewVersions ?? []).length === 0) delete spec.conversion.webhook;
    const service = clientConfig?.service;
    if (service !== undefined) service.port ??= 443;
  },
  prepareForCreate(object) {
    checkDecoding(object, undefined);
    object.status = { storedVersions: storageVersionsOf(object) };
  },
  prepareForUpdate(object, old) {
    checkDecoding(object, old);
    const status = (old.status ?? {}) as { storedVersions?: string[] };
    const stored = status.storedVersions ?? [];
    const known = new Set(stored);
    const added = storageVersionsOf(object).filter((each) => !known.has(each));
    object.status = added.length === 0 ? status : { ...status, storedVersions: [...stored, ...added] };
  },
  // As upstream, a status update may change metadata, so that one write can finish the cleanup and remove its finalizer.
  prepareForStatusUpdate: (object, old) => copyFields(object, old, 'spec'),
  prepareForDelete(object, { now }) {
    object.metadata.deletionTimestamp = now;
    const finalizers = object.metadata.finalizers ?? [];
    if (!finalizers.includes(cleanupFinalizer)) object.metadata.finalizers = [...finalizers, cleanupFinalizer];
    const status = (object.status ?? {}) as { conditions?: Condition[] };
    const terminating = {
      type: 'Terminating',
      status: 'True',
      reason: 'InstanceDeletionPending',
      message: 'CustomResourceDefinition marked for deletion; CustomResource deletion will begin soon',
    };
    object.status = { ...status, conditions: [...setCondition(status.conditions, terminating as Condition, now)] };
  },
  validate: (object, context) => definitionErrors(object, undefined, context?.warn),
  validateUpdate: (object, old, context) => [
    ...definitionErrors(object, old, context?.warn),
    ...immutableErrors(object, old),
    ...changedCaBundleErrors(object, old),
  ],
  validateStatusUpdate: (object) => namesErrors(object.status?.acceptedNames ?? {}, 'status.acceptedNames'),
  warnings: (definition, old) =>
    [...unrecognizedFormats(definition).difference(unrecognizedFormats(old))].map(
      (format) => `unrecognized format ${JSON.stringify(format)}`,
    ),
};

function definitionErrors(
  definition: CustomResourceDefinition,
  old: CustomResourceDefinition | undefined,
  warn: StrategyContext['warn'],
): FieldError[] {
  if (warn !== undefined) {
    const known = new Set(old === undefined ? [] : unknownFormatsOf(old));
    for (const format of unknownFormatsOf(definition))
      if (!known.has(format)) warn(`unrecognized format ${JSON.stringify(format)}`);
  }
  return [
    ...nameErrors(definition),
    ...specErrors(definition, specOf(old ?? {}).versions),
    ...storedVersionErrors(definition),
    ...approvalErrors(definition, old),
    ...(definition.spec?.preserveUnknownFields === true ? [preserveUnknownFieldsError] : []),
  ];
}

const preserveUnknownFieldsError = fieldInvalid(
  'spec.preserveUnknownFields',
  true,
  'cannot set to true, set x-kubernetes-preserve-unknown-fields to true in spec.versions[*].schema instead',
);

const schemasOf = (object: object): JsonSchema[] =>
  (specOf(object).versions ?? []).flatMap((version) => schemaOfVersion(version) ?? []);

/** Completes the decoding of the schemas in place, and returns the first error. */
function decodeSchemas(object: object): string | undefined {
  return schemasOf(object)
    .map(decodeNestedSchemas)
    .find((error) => error !== undefined);
}

function decodingError(object: CustomResourceDefinition): string | undefined {
  const statuses = (specOf(object).versions ?? []).map(({ subresources }): unknown => subresources?.status ?? {});
  const wrong = statuses.find((status) => !isJsonObject(status));
  if (wrong === undefined) return decodeSchemas(object);
  return `json: cannot unmarshal ${jsonTypeOf(wrong)} into Go struct field CustomResourceSubresources.spec.versions.subresources.status of type v1.CustomResourceSubresourceStatus`;
}

/** @throws StatusError BadRequest if a version cannot be decoded, unless the CRD was stored with that error. */
function checkDecoding(object: CustomResourceDefinition, old: CustomResourceDefinition | undefined): void {
  const error = decodingError(object);
  if (error !== undefined && (old === undefined || error !== decodingError(cloneJson(old))))
    throw newDecodeError({ group: 'apiextensions.k8s.io', version: 'v1', kind: object.kind }, error);
}

function unknownFormatsOf(definition: CustomResourceDefinition): string[] {
  const within = (schema: JsonSchema): string[] => {
    const { type, format } = schema;
    const isUnknown = type === 'string' && typeof format === 'string' && !isKnownFormat(format);
    return [...(isUnknown ? [format] : []), ...nestedSchemasOf(schema).flatMap(([, each]) => within(each))];
  };
  return schemasOf(definition).flatMap(within);
}

/** An invalid caBundle is allowed until the CRD is established, because injectors fill it in after the CRD is created. */
function changedCaBundleErrors({ spec }: CustomResourceDefinition, old: CustomResourceDefinition): FieldError[] {
  const wasValid =
    isConditionTrue(old.status?.conditions, 'Established') && caBundleErrors(specOf(old).conversion).length === 0;
  return wasValid ? caBundleErrors(spec?.conversion) : [];
}

/** The spec before validation, in which any field may be missing. */
function specOf(object: object): Partial<Spec> {
  return (object as { readonly spec?: Partial<Spec> }).spec ?? {};
}

function storageVersionsOf(object: CustomResourceDefinition): string[] {
  return (specOf(object).versions ?? []).filter(({ storage }) => storage).map(({ name }) => name);
}

function nameErrors({ metadata, spec }: CustomResourceDefinition): FieldError[] {
  const { names, group } = (spec ?? {}) as Partial<Spec>;
  return metadata.name === `${names?.plural ?? ''}.${group ?? ''}`
    ? []
    : [fieldInvalid('metadata.name', metadata.name, 'must be spec.names.plural+"."+spec.group')];
}

/** On update, `before` holds the versions of the old CRD. */
function specErrors(definition: CustomResourceDefinition, before: readonly Version[] = []): FieldError[] {
  const { group, scope, names, versions = [], conversion, preserveUnknownFields } = specOf(definition);
  const errors: FieldError[] = [];
  if (group === undefined || group === '') errors.push(fieldRequired('spec.group'));
  else if (isDns1123Subdomain(group).length > 0)
    pushAll(errors, invalidAll('spec.group', group, isDns1123Subdomain(group)));
  else if (!group.includes('.'))
    errors.push(fieldInvalid('spec.group', group, 'should be a domain with at least one dot'));
  if ((scope ?? '') === '') errors.push(fieldRequired('spec.scope'));
  else if (scope !== 'Cluster' && scope !== 'Namespaced')
    errors.push(fieldNotSupported('spec.scope', scope, ['Cluster', 'Namespaced']));
  // Schemas that were stored before their nested parts were decoded may have keywords of any type.
  const decoded = cloneJson(versions);
  const isDecodable = decodeSchemas({ spec: { versions: decoded } }) === undefined;
  const isLegacy = preserveUnknownFields === true;
  if (isLegacy && conversion?.strategy === 'Webhook')
    errors.push(
      fieldInvalid('spec.conversion.strategy', 'Webhook', 'must be None if spec.preserveUnknownFields is true'),
    );
  const missing = (['plural', 'singular', 'kind', 'listKind'] as const).filter(
    (field) => (names?.[field] ?? '') === '',
  );
  return [
    ...errors,
    ...versionListErrors(versions),
    ...missing.map((field) => fieldRequired(`spec.names.${field}`)),
    ...namesErrors(names ?? {}, 'spec.names'),
    ...(isDecodable ? versionErrors(decoded, { before, isLegacy }) : []),
    ...conversionErrors(conversion),
  ];
}

/** Validates the names that are set. */
function namesErrors(names: Partial<Spec['names']>, path: string): FieldError[] {
  const { plural, singular, kind, listKind, shortNames = [], categories = [] } = names;
  const label = (field: string, value: string): FieldError[] => invalidAll(field, value, isDns1035Label(value));
  const errors: FieldError[] = [];
  for (const [field, value] of Object.entries({ plural, singular, kind, listKind })) {
    if (value !== undefined && value !== '') {
      // Kinds must be DNS labels, except that they may contain uppercase letters.
      const messages = isDns1035Label(field.toLowerCase().endsWith('kind') ? value.toLowerCase() : value);
      const prefix = field.toLowerCase().endsWith('kind') ? 'may have mixed case, but should otherwise match: ' : '';
      pushAll(
        errors,
        messages.map((message) => fieldInvalid(`${path}.${field}`, value, prefix + message)),
      );
    }
  }
  for (const [i, each] of shortNames.entries()) pushAll(errors, label(`${path}.shortNames[${i}]`, each));
  for (const [i, each] of categories.entries()) pushAll(errors, label(`${path}.categories[${i}]`, each));
  if ((kind ?? '') !== '' && kind === listKind)
    errors.push(fieldInvalid(`${path}.listKind`, listKind, 'kind and listKind may not be the same'));
  return errors;
}

function versionListErrors(versions: readonly Version[]): FieldError[] {
  const path = 'spec.versions';
  const errors: FieldError[] = [];
  const names = versions.map(({ name }) => name);
  if (new Set(names).size !== names.length) errors.push(fieldInvalid(path, names, 'must contain unique version names'));
  if (versions.filter(({ storage }) => storage).length !== 1)
    errors.push(fieldInvalid(path, names, 'must have exactly one version marked as storage version'));
  return errors;
}

function immutableErrors(definition: CustomResourceDefinition, old: CustomResourceDefinition): FieldError[] {
  const [now, before] = [specOf(definition), specOf(old)];
  const pairs: [string, unknown, unknown][] = [
    ['spec.group', now.group, before.group],
    ['spec.names.plural', now.names?.plural, before.names?.plural],
  ];
  // Once the CRD is established, objects may be stored with this scope and kind.
  if (isConditionTrue(old.status?.conditions, 'Established'))
    pairs.push(['spec.scope', now.scope, before.scope], ['spec.names.kind', now.names?.kind, before.names?.kind]);
  return pairs
    .filter(([, value, oldValue]) => !equalJson(value, oldValue))
    .map(([field, value]) => fieldInvalid(field, value, immutableMessage));
}

function storedVersionErrors(definition: CustomResourceDefinition): FieldError[] {
  const names = new Set(specOf(definition).versions?.map(({ name }) => name));
  const stored = definition.status?.storedVersions ?? [];
  if (stored.length === 0)
    return [fieldInvalid('status.storedVersions', null, 'must have at least one stored version')];
  return stored.flatMap((version, i) =>
    names.has(version)
      ? []
      : [
          fieldInvalid(
            `status.storedVersions[${i}]`,
            version,
            `missing from spec.versions; ${version} was previously a storage version, and must remain in spec.versions until a storage migration ensures no data remains persisted in ${version} and removes ${version} from status.storedVersions`,
          ),
        ],
  );
}
