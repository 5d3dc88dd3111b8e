/** Decodes a parsed request body into an object of the resource's kind, checking its TypeMeta, schema and unknown fields. */
import {
  apiVersionOf,
  builtInResources,
  decodeCustomObject,
  decodeObject,
  type DefaultingOptions,
  fieldInvalid,
  type FieldValidation,
  isBuiltIn,
  newBadRequest,
  newInvalid,
  parseApiVersion,
  type Resource,
  type StatusError,
  type UnstructuredObject,
} from '@naru/api';
import type { TypeMeta } from '../protobuf/protobuf-codec.ts';

export interface DecodeOptions extends DefaultingOptions {
  readonly fieldValidation: FieldValidation;
  readonly warn: (message: string) => void;
}

/** The expected kind of a request body. */
export type BodyKind = Pick<Resource, 'group' | 'version' | 'kind' | 'model' | 'schema'>;

/** Validates and decodes a value in place as an object of the kind. Fills in a missing `kind` and `apiVersion`. */
export function checkObject(
  value: Record<string, unknown>,
  kind: BodyKind,
  options: DecodeOptions,
  strictErrors: readonly string[] = [],
): UnstructuredObject {
  const expected = apiVersionOf(kind);
  const given = typeMetaOf(value);
  const apiVersion = given.apiVersion === '' ? expected : given.apiVersion;
  if (given.kind !== '' && (given.kind !== kind.kind || apiVersion !== expected))
    throw newOtherKind(value, { apiVersion, kind: given.kind }, kind);
  value['kind'] = kind.kind;
  value['apiVersion'] = expected;
  const gvk = { group: kind.group, version: kind.version, kind: kind.kind };
  const { fieldValidation } = options;
  const request = { gvk, fieldValidation, strictErrors };
  const warnings =
    kind.schema === undefined
      ? decodeObject(value, { ...request, model: kind.model })
      : decodeCustomObject(value, kind.schema, { ...request, keepsNulls: options.keepsNulls === true });
  for (const warning of warnings.flatMap(warningsOf)) options.warn(warning);
  const object = value as UnstructuredObject;
  object.metadata ??= {};
  return object;
}

/** Source locations of upstream's schemes by group, which its "no kind is registered" error quotes. */
const schemes: Readonly<Record<string, string>> = {
  'apiextensions.k8s.io': 'pkg/apiserver/apiserver.go:55',
  'apiregistration.k8s.io': 'pkg/apiserver/scheme/scheme.go:28',
};
const coreScheme = 'pkg/api/legacyscheme/scheme.go:30';

/** The error for a body whose kind or version does not match the request path. */
function newOtherKind(value: Record<string, unknown>, given: TypeMeta, expected: BodyKind): StatusError {
  const { group, version } = parseApiVersion(given.apiVersion);
  const isSameKind = given.kind === expected.kind;
  if (!isBuiltIn(expected) && !isSameKind) {
    const { name = '' } = (value['metadata'] ?? {}) as { name?: string };
    const problem = fieldInvalid('kind', given.kind, `must be ${expected.kind}`);
    return newInvalid({ group: expected.group, kind: given.kind }, name, [problem]);
  }
  const isKnown = builtInResources.some(
    (each) => each.kind === given.kind && each.group === group && each.version === version,
  );
  if (isSameKind && (isKnown || !isBuiltIn(expected)))
    return newBadRequest(
      `the API version in the data (${given.apiVersion}) does not match the expected API version (${apiVersionOf(expected)})`,
    );
  const [internalPackage = ''] = expected.group.split('.');
  const why = isKnown
    ? `converting (${version}.${given.kind}) to (${internalPackage || 'core'}.${expected.kind}): unknown conversion`
    : `no kind ${JSON.stringify(given.kind)} is registered for version ${JSON.stringify(given.apiVersion)} in scheme ${JSON.stringify(schemes[expected.group] ?? coreScheme)}`;
  return newBadRequest(
    `${given.kind} in version ${JSON.stringify(version)} cannot be handled as a ${expected.kind}: ${why}`,
  );
}

function typeMetaOf(value: Record<string, unknown>): TypeMeta {
  const { kind, apiVersion } = value;
  for (const [field, each] of [
    ['kind', kind],
    ['apiVersion', apiVersion],
  ] as const)
    if (each !== undefined && each !== null && typeof each !== 'string')
      throw newBadRequest(
        `couldn't get version/kind; json parse error: json: cannot unmarshal ${typeof each} into Go struct field .${field} of type string`,
      );
  return { kind: (kind ?? '') as string, apiVersion: (apiVersion ?? '') as string };
}

/** Converts a strict decoding error to warnings, for `fieldValidation=Warn`. A YAML error yields one warning per key. */
export function warningsOf(strictError: string): readonly string[] {
  const [first, ...lines] = strictError.split('\n');
  return first === YAML_ERRORS ? lines.map((line) => line.trim()) : [strictError];
}

/** First line of the combined strict decoding error for a YAML body. */
export const YAML_ERRORS = 'yaml: unmarshal errors:';
