/** Validates ObjectMeta with upstream's rules and messages (k8s.io/apimachinery/pkg/api/validation). */
import { fieldForbidden, fieldInvalid, fieldRequired, fieldTooLong, type FieldError } from '../field-error.ts';
import type { ObjectMeta, OwnerReference } from '../object.ts';
import { pushAll } from '../push-all.ts';
import { isBuiltIn, type Resource } from '../resource.ts';
import {
  isDns1123Label,
  isDns1123Subdomain,
  isNegativeErrorMessage,
  isQualifiedName,
  isValidLabelValue,
  isValidPathSegmentName,
} from '../validation.ts';

const ANNOTATIONS_BYTES_MAX = 256 * 1024;

/** The facts about a resource that the rules for its metadata depend on. */
type MetaResource = Pick<Resource, 'group' | 'resource' | 'namespaced' | 'schema'>;

type NameRule = 'dns-subdomain' | 'dns-label' | 'path-segment';

/** Name rules of the resources whose names are not validated as DNS subdomains. */
const nameRules: Readonly<Record<string, NameRule>> = {
  'namespaces.': 'dns-label',
  'services.': 'dns-label',
  // An APIService is named VERSION.GROUP, and the core group's name is empty.
  'apiservices.apiregistration.k8s.io': 'path-segment',
  'statefulsets.apps': 'dns-label',
  'certificatesigningrequests.certificates.k8s.io': 'path-segment',
  // Its strategy checks the name, which depends on the signer.
  'clustertrustbundles.certificates.k8s.io': 'path-segment',
  'events.': 'path-segment',
  'ipaddresses.networking.k8s.io': 'path-segment',
  'poddisruptionbudgets.policy': 'path-segment',
  'roles.rbac.authorization.k8s.io': 'path-segment',
  'rolebindings.rbac.authorization.k8s.io': 'path-segment',
  'clusterroles.rbac.authorization.k8s.io': 'path-segment',
  'clusterrolebindings.rbac.authorization.k8s.io': 'path-segment',
};

export function nameRuleOf(resource: MetaResource): NameRule {
  return nameRules[`${resource.resource}.${resource.group}`] ?? 'dns-subdomain';
}

const nameProblemsByRule: Readonly<Record<NameRule, (name: string) => readonly string[]>> = {
  'dns-subdomain': isDns1123Subdomain,
  'dns-label': isDns1123Label,
  'path-segment': isValidPathSegmentName,
};

/** Validation messages for a name; empty if it is valid. */
export function nameProblems(name: string, rule: NameRule): readonly string[] {
  return nameProblemsByRule[rule](name);
}

export function validateLabels(labels: Readonly<Record<string, string>> | undefined, field: string): FieldError[] {
  const errors: FieldError[] = [];
  for (const [key, value] of Object.entries(labels ?? {})) {
    pushAll(
      errors,
      isQualifiedName(key).map((detail) => fieldInvalid(field, key, detail)),
    );
    pushAll(
      errors,
      isValidLabelValue(value).map((detail) => fieldInvalid(field, value, detail)),
    );
  }
  return errors;
}

export function validateAnnotations(
  annotations: Readonly<Record<string, string>> | undefined,
  field: string,
): FieldError[] {
  const errors: FieldError[] = [];
  let size = 0;
  for (const [key, value] of Object.entries(annotations ?? {})) {
    pushAll(
      errors,
      isQualifiedName(key.toLowerCase()).map((detail) => fieldInvalid(field, key, detail)),
    );
    size += Buffer.byteLength(key) + Buffer.byteLength(value);
  }
  if (size > ANNOTATIONS_BYTES_MAX) errors.push(fieldTooLong(field, ANNOTATIONS_BYTES_MAX));
  return errors;
}

function validateOwnerReferences(references: readonly OwnerReference[] | undefined): FieldError[] {
  const errors: FieldError[] = [];
  let controller: OwnerReference | undefined;
  const field = 'metadata.ownerReferences';
  for (const reference of references ?? []) {
    const { apiVersion = '', kind = '', name = '', uid = '' } = reference as Partial<OwnerReference>;
    const version = apiVersion.slice(apiVersion.indexOf('/') + 1);
    if (version === '' || version.includes('/'))
      errors.push(fieldInvalid(`${field}.apiVersion`, apiVersion, 'version must not be empty'));
    for (const [part, value] of Object.entries({ kind, name, uid }))
      if (value === '') errors.push(fieldInvalid(`${field}.${part}`, value, 'must not be empty'));
    if (apiVersion === 'v1' && kind === 'Event')
      errors.push(
        fieldInvalid(field, `${apiVersion}, Kind=${kind}`, `/v1, Kind=Event is disallowed from being an owner`),
      );
    if (reference.controller !== true) continue;
    if (controller !== undefined)
      errors.push(
        fieldInvalid(
          'metadata.ownerReferences',
          references,
          `Only one reference can have Controller set to true. Found "true" in references for ${controller.kind}/${controller.name} and ${kind}/${name}`,
        ),
      );
    else controller = reference;
  }
  return errors;
}

/** Groups whose kinds accept finalizers without a domain prefix, as custom resources do. */
const extensionGroups: ReadonlySet<string> = new Set([
  'admissionregistration.k8s.io',
  'apiextensions.k8s.io',
  'apiregistration.k8s.io',
  'coordination.k8s.io',
  'node.k8s.io',
  'policy',
]);
export const standardFinalizers: ReadonlySet<string> = new Set(['orphan', 'foregroundDeletion', 'kubernetes']);

function validateFinalizers(finalizers: readonly string[] | undefined, resource: MetaResource): FieldError[] {
  const isExtension = !isBuiltIn(resource) || extensionGroups.has(resource.group);
  const errors: FieldError[] = [];
  const all = finalizers ?? [];
  for (const finalizer of all)
    pushAll(
      errors,
      isQualifiedName(finalizer).map((detail) => fieldInvalid('metadata.finalizers', finalizer, detail)),
    );
  if (all.includes('orphan') && all.includes('foregroundDeletion'))
    errors.push(fieldInvalid('metadata.finalizers', all, 'finalizer orphan and foregroundDeletion cannot be both set'));
  if (isExtension) return errors;
  for (const [i, finalizer] of all.entries())
    if (!finalizer.includes('/') && !standardFinalizers.has(finalizer))
      errors.push(
        fieldInvalid(
          `metadata.finalizers[${i}]`,
          finalizer,
          'name is neither a standard finalizer name nor is it fully qualified',
        ),
      );
  return errors;
}

/** Validates ObjectMeta before a write. Updates pass a lenient `rule`, because an existing name may predate the current rule. */
export function validateObjectMeta(
  meta: ObjectMeta,
  resource: MetaResource,
  rule: NameRule = nameRuleOf(resource),
): FieldError[] {
  const errors: FieldError[] = [];
  if (meta.generateName !== undefined && meta.generateName !== '')
    pushAll(
      errors,
      nameProblems(meta.generateName.replace(/-$/u, 'a'), rule).map((detail) =>
        fieldInvalid('metadata.generateName', meta.generateName, detail),
      ),
    );
  if (meta.name === undefined || meta.name === '')
    errors.push(fieldRequired('metadata.name', 'name or generateName is required'));
  else
    pushAll(
      errors,
      nameProblems(meta.name, rule).map((detail) => fieldInvalid('metadata.name', meta.name, detail)),
    );
  if (resource.namespaced) {
    if (meta.namespace === undefined || meta.namespace === '') errors.push(fieldRequired('metadata.namespace'));
    else
      pushAll(
        errors,
        nameProblems(meta.namespace, 'dns-label').map((detail) =>
          fieldInvalid('metadata.namespace', meta.namespace, detail),
        ),
      );
  } else if (meta.namespace !== undefined && meta.namespace !== '')
    errors.push(fieldForbidden('metadata.namespace', 'not allowed on this type'));
  if ((meta.generation ?? 0) < 0)
    errors.push(fieldInvalid('metadata.generation', meta.generation, isNegativeErrorMessage));
  pushAll(errors, [
    ...validateLabels(meta.labels, 'metadata.labels'),
    ...validateAnnotations(meta.annotations, 'metadata.annotations'),
    ...validateOwnerReferences(meta.ownerReferences),
    ...validateFinalizers(meta.finalizers, resource),
    ...validateManagers(meta.managedFields),
  ]);
  return errors;
}

/** Maximum length of a field manager's name. */
export const FIELD_MANAGER_BYTES_MAX = 128;

function validateManagers(entries: ObjectMeta['managedFields'] = []): FieldError[] {
  return entries.flatMap(({ manager = '' }, i) =>
    Buffer.byteLength(manager) > FIELD_MANAGER_BYTES_MAX
      ? [fieldTooLong(`metadata.managedFields[${i}].manager`, FIELD_MANAGER_BYTES_MAX)]
      : [],
  );
}
