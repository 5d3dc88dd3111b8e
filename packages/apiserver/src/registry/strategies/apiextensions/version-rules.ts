/** Validates the entries of a CRD's `spec.versions` (k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/validation). */
import {
  equalJson,
  fieldInvalid,
  fieldRequired,
  hasDefaults,
  isDns1035Label,
  pushAll,
  resolveFieldPath,
  type CustomResourceDefinition,
  type FieldError,
  type JsonSchema,
} from '@naru/api';
import { eachOf, invalidAll, required, tooMany, unique } from '@naru/api/rules';
import { schemaErrors } from './schema-rules.ts';

type Version = CustomResourceDefinition['spec']['versions'][number];

const SELECTABLE_FIELDS_MAX = 8;
const DEPRECATION_WARNING_BYTES_MAX = 256;
const columnTypes = ['boolean', 'date', 'integer', 'number', 'string'];
const columnFormats = ['byte', 'date', 'date-time', 'double', 'float', 'int32', 'int64', 'password'];

export function schemaOfVersion(version: Version): JsonSchema | undefined {
  return version.schema?.openAPIV3Schema as JsonSchema | undefined;
}

interface VersionOptions {
  /** The versions of the old CRD. */
  readonly before: readonly Version[];
  /** Whether the CRD has `preserveUnknownFields`, with which schemas are optional. */
  readonly isLegacy: boolean;
}

export function versionErrors(versions: readonly Version[], { before, isLegacy }: VersionOptions): FieldError[] {
  /** Upstream validates a field that is equal in all versions once, under its v1beta1 name at the top of the spec. */
  const each = (field: keyof Version, check: (version: Version, path: string) => FieldError[]): FieldError[] => {
    const [first] = versions;
    if (first !== undefined && versions.every((version) => equalJson(version[field], first[field])))
      return check(first, `spec.${field === 'schema' ? 'validation' : field}`);
    return versions.flatMap((version, i) => check(version, `spec.versions[${i}].${field}`));
  };
  const errors = eachOf('spec.versions', versions, (path, version) => {
    const schema = schemaOfVersion(version);
    return [
      ...(schema === undefined && !isLegacy ? [fieldRequired(`${path}.schema.openAPIV3Schema`)] : []),
      ...(schema !== undefined && isLegacy && hasDefaults(schema)
        ? [fieldInvalid('spec.preserveUnknownFields', true, 'must be false in order to use defaults in the schema')]
        : []),
      ...invalidAll(`${path}.name`, version.name ?? '', isDns1035Label(version.name ?? '')),
      ...invalidAll(`${path}.deprecationWarning`, version.deprecationWarning ?? '', deprecationProblems(version)),
    ];
  });
  const oldSchemas = new Map(before.map(({ name, schema }) => [name, schema]));
  return [
    ...errors,
    ...each('schema', (version, path) => {
      const schema = schemaOfVersion(version);
      if (schema === undefined) return [];
      const sharing = path === 'spec.validation' ? versions : [version];
      return schemaErrors(schema, `${path}.openAPIV3Schema`, {
        isLegacy,
        hasStatus: sharing.some(({ subresources }) => subresources?.status !== undefined),
        isUnchanged: equalJson(version.schema, oldSchemas.get(version.name)),
      });
    }),
    ...each('subresources', scaleErrors),
    ...each('additionalPrinterColumns', columnErrors),
    ...each('selectableFields', selectableErrors),
  ];
}

function deprecationProblems({ deprecated, deprecationWarning: warning }: Version): string[] {
  if (warning === undefined) return [];
  if (deprecated !== true) return ['can only be set for deprecated versions'];
  if (warning === '') return ['must not be an empty string'];
  const problems: string[] = [];
  if (Buffer.byteLength(warning) > DEPRECATION_WARNING_BYTES_MAX)
    problems.push(`must be <= ${DEPRECATION_WARNING_BYTES_MAX} characters long`);
  const at = warning.search(/(?! )[\p{C}\p{Z}]/u);
  if (at !== -1)
    problems.push(
      `must only contain printable UTF-8 characters; non-printable character found at index ${Buffer.byteLength(warning.slice(0, at))}`,
    );
  return problems;
}

function scaleErrors({ subresources }: Version, path: string): FieldError[] {
  if (subresources?.scale === undefined) return [];
  const { specReplicasPath, statusReplicasPath, labelSelectorPath = '' } = subresources.scale;
  const check = (field: string, text: string | undefined, ...parents: string[]): FieldError[] => {
    const at = `${path}.scale.${field}`;
    const errors = pathErrors(at, text);
    if (errors.length > 0 || parents.some((parent) => text?.startsWith(`${parent}.`) === true)) return errors;
    return [
      fieldInvalid(
        at,
        text,
        `should be a json path under ${parents.length > 1 ? 'either ' : ''}${parents.join(' or ')}`,
      ),
    ];
  };
  return [
    ...check('specReplicasPath', specReplicasPath, '.spec'),
    ...check('statusReplicasPath', statusReplicasPath, '.status'),
    ...(labelSelectorPath === '' ? [] : check('labelSelectorPath', labelSelectorPath, '.spec', '.status')),
  ];
}

function columnErrors({ additionalPrinterColumns = [] }: Version, path: string): FieldError[] {
  return eachOf(path, additionalPrinterColumns, (at, { name, type, format = '', jsonPath }) => {
    const errors = required(`${at}.name`, name);
    const types = `must be one of ${columnTypes.join(',')}`;
    if (type === '') errors.push(fieldRequired(`${at}.type`, types));
    else if (!columnTypes.includes(type)) errors.push(fieldInvalid(`${at}.type`, type, types));
    if (format !== '' && !columnFormats.includes(format))
      errors.push(fieldInvalid(`${at}.format`, format, `must be one of ${columnFormats.join(',')}`));
    return [...errors, ...pathErrors(`${at}.JSONPath`, jsonPath)];
  });
}

function pathErrors(path: string, text: string | undefined): FieldError[] {
  if (text === undefined || text === '') return [fieldRequired(path)];
  return text.startsWith('.') ? [] : [fieldInvalid(path, text, 'must be a simple json path starting with .')];
}

/** Each selectable field must be a string, integer or boolean field of the schema. */
function selectableErrors(version: Version, path: string): FieldError[] {
  const errors: FieldError[] = [];
  const seen = new Set<string>();
  for (const [i, { jsonPath }] of (version.selectableFields ?? []).entries()) {
    const at = `${path}[${i}].jsonPath`;
    const refuse = (detail: string): void => void errors.push(fieldInvalid(at, jsonPath, detail));
    const found = jsonPath.includes('[')
      ? { problem: 'array notation is not allowed' }
      : resolveFieldPath(jsonPath, schemaOfVersion(version) ?? {});
    if (jsonPath === '') errors.push(fieldRequired(at));
    else if ('problem' in found) refuse(`is an invalid path: ${found.problem}`);
    else {
      if (found.names[0] === 'metadata') refuse('must not point to fields in metadata');
      if (!['boolean', 'integer', 'string'].includes(found.schema.type ?? ''))
        refuse(
          'must point to a field of type string, boolean or integer. Enum string fields and strings with formats are allowed.',
        );
      pushAll(errors, unique(at, jsonPath, seen));
    }
  }
  return seen.size > SELECTABLE_FIELDS_MAX ? [...errors, tooMany(path, seen.size, SELECTABLE_FIELDS_MAX)] : errors;
}
