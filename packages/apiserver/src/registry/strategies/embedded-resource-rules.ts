/** Validates the type and metadata of embedded resources (k8s.io/apiextensions-apiserver/pkg/apiserver/schema/objectmeta). */
import {
  embeddedResourcesOf,
  fieldInvalid,
  fieldRequired,
  isDns1035Label,
  type FieldError,
  type JsonSchema,
  type KubeObject,
} from '@naru/api';
import { validateObjectMeta } from '@naru/api/rules';

/** The embedded resources in `value` must already be decoded. */
export function embeddedResourceErrors(value: unknown, schema: JsonSchema): FieldError[] {
  return embeddedResourcesOf(value, schema).flatMap(({ resource, prefix }) =>
    [...typeErrors(resource), ...metadataErrors(resource)].map((error) => ({ ...error, field: prefix + error.field })),
  );
}

function typeErrors({ apiVersion, kind }: Partial<KubeObject>): FieldError[] {
  const errors = Object.entries({ apiVersion, kind }).flatMap(([field, text]) => {
    if (text === undefined) return [fieldRequired(field)];
    return text === '' ? [fieldInvalid(field, text, 'must not be empty')] : [];
  });
  if (apiVersion !== undefined && apiVersion.split('/').length > 2)
    errors.push(fieldInvalid('apiVersion', apiVersion, `unexpected GroupVersion string: ${apiVersion}`));
  const problems = kind === undefined || kind === '' ? [] : isDns1035Label(kind.toLowerCase());
  if (problems.length > 0)
    errors.push(fieldInvalid('kind', kind, `may have mixed case, but should otherwise match: ${problems.join(',')}`));
  return errors;
}

function metadataErrors({ metadata = {} }: Partial<KubeObject>): FieldError[] {
  // An embedded resource needs no name, and dots alone are a valid prefix.
  const { name = 'unnamed', generateName = '', namespace } = metadata;
  const named = { ...metadata, name, generateName: generateName.replace(/^\.+$/u, '') };
  return validateObjectMeta(
    named,
    { group: '', resource: '', namespaced: namespace !== undefined, schema: {} },
    'path-segment',
  );
}
