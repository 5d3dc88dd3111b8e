/** Computes a CRD's accepted names and conditions (k8s.io/apiextensions-apiserver/pkg/controller/status). */
import {
  cloneJson,
  fieldInvalid,
  findCondition,
  formatFieldErrors,
  isConditionTrue,
  pushAll,
  removeCondition,
  setCondition,
  type CustomResourceDefinition,
  type JsonSchema,
  type Resource,
} from '@naru/api';
import { approvalCondition } from './api-approval.ts';
import { caBundleErrors } from './conversion-rules.ts';
import { cleanupFinalizer } from './custom-resource-definition.ts';
import { decodeNestedSchemas } from './schema-rules.ts';
import { structuralErrors } from './structural-rules.ts';

type Status = NonNullable<CustomResourceDefinition['status']>;
type Names = CustomResourceDefinition['spec']['names'];
type Condition = NonNullable<Status['conditions']>[number];

/** Names already used by other resources in the group. */
interface TakenNames {
  readonly resources: ReadonlySet<string>;
  readonly kinds: ReadonlySet<string>;
}

/**
 * Computes the desired status of a CRD. Names that no other resource in the group uses are accepted. Once all names are accepted
 * and its caBundle is valid, the CRD is Established and stays so.
 * The result equals the current status if that is up to date. A caller may pass `nonStructuralOf` to memoize that check.
 */
export function definitionStatus(
  definition: CustomResourceDefinition,
  others: readonly CustomResourceDefinition[],
  builtIn: readonly Resource[],
  now: string,
  nonStructuralOf = nonStructuralCondition,
): Status {
  const { metadata, spec, status } = definition;
  const before = status ?? {};
  const taken = takenNames(definition, others, builtIn);
  const { accepted, conflict } = acceptNames(spec.names, before.acceptedNames, taken);
  const namesAccepted: Condition =
    conflict === undefined
      ? { type: 'NamesAccepted', status: 'True', reason: 'NoConflicts', message: 'no conflicts found' }
      : { type: 'NamesAccepted', status: 'False', ...conflict };
  const isDeleting =
    metadata.deletionTimestamp !== undefined && metadata.finalizers?.includes(cleanupFinalizer) === true;
  const nonStructural = nonStructuralOf(definition);
  const wanted: readonly (Condition | undefined)[] = [
    approvalCondition(definition),
    namesAccepted,
    establishedCondition(definition, conflict),
    nonStructural,
    isDeleting ? deletionInProgress : undefined,
  ];
  const observed = metadata.generation === undefined ? {} : { observedGeneration: metadata.generation };
  let conditions =
    nonStructural === undefined ? removeCondition(before.conditions, 'NonStructuralSchema') : (before.conditions ?? []);
  for (const each of wanted)
    if (each !== undefined) conditions = setCondition(conditions, { ...each, ...observed }, now);
  return { ...before, ...observed, acceptedNames: accepted, conditions: [...conditions] };
}

const deletionInProgress: Condition = {
  type: 'Terminating',
  status: 'True',
  reason: 'InstanceDeletionInProgress',
  message: 'CustomResource deletion is in progress',
};

export const deletionCompleted: Condition = {
  type: 'Terminating',
  status: 'False',
  reason: 'InstanceDeletionCompleted',
  message: 'removed all instances',
};

function establishedCondition(
  { spec, status }: CustomResourceDefinition,
  conflict: Conflict | undefined,
): Condition | undefined {
  const type = 'Established';
  if (isConditionTrue(status?.conditions, type)) return findCondition(status?.conditions, type);
  if (conflict !== undefined)
    return { type, status: 'False', reason: 'NotAccepted', message: 'not all names are accepted' };
  return caBundleErrors(spec.conversion).length > 0
    ? { type, status: 'False', reason: 'InvalidCABundle', message: 'The conversion webhook CABundle is invalid' }
    : { type, status: 'True', reason: 'InitialNamesAccepted', message: 'the initial names have been accepted' };
}

/** Only CRDs that were stored under laxer rules, such as those of v1beta1, can have this condition. */
export function nonStructuralCondition({ spec }: CustomResourceDefinition): Condition | undefined {
  const errors =
    spec.preserveUnknownFields === true ? [fieldInvalid('spec.preserveUnknownFields', true, 'must be false')] : [];
  for (const [i, version] of spec.versions.entries()) {
    const schema = cloneJson(version.schema?.openAPIV3Schema) as JsonSchema | undefined;
    const path = `spec.versions[${i}].schema.openAPIV3Schema`;
    if (schema === undefined) continue;
    const error = decodeNestedSchemas(schema);
    pushAll(errors, error === undefined ? structuralErrors(schema, path) : [fieldInvalid(path, '', error)]);
  }
  if (errors.length === 0) return undefined;
  return { type: 'NonStructuralSchema', status: 'True', reason: 'Violations', message: formatFieldErrors(errors) };
}

function takenNames(
  definition: CustomResourceDefinition,
  others: readonly CustomResourceDefinition[],
  builtIn: readonly Resource[],
): TakenNames {
  const resources = new Set<string>();
  const kinds = new Set<string>();
  const { group } = definition.spec;
  for (const other of others) {
    if (other.spec.group !== group || other.metadata.name === definition.metadata.name) continue;
    const { plural, singular, shortNames = [], kind, listKind } = (other.status?.acceptedNames ?? {}) as Partial<Names>;
    for (const each of [plural, singular, ...shortNames]) if (each !== undefined && each !== '') resources.add(each);
    for (const each of [kind, listKind]) if (each !== undefined && each !== '') kinds.add(each);
  }
  for (const each of builtIn) {
    if (each.group !== group) continue;
    for (const name of [each.resource, each.singular, ...each.shortNames]) resources.add(name);
    kinds.add(each.kind).add(`${each.kind}List`);
  }
  return { resources, kinds };
}

interface Conflict {
  readonly reason: string;
  readonly message: string;
}

/**
 * Accepts each name independently. A conflicting name keeps its previously accepted value. Only the last conflict is reported.
 */
function acceptNames(
  wanted: Names,
  before: Names | undefined,
  { resources, kinds }: TakenNames,
): { readonly accepted: Names; readonly conflict: Conflict | undefined } {
  let conflict: Conflict | undefined;
  const choose = (name: string, old: string | undefined, taken: ReadonlySet<string>, reason: string): string => {
    if (!taken.has(name)) return name;
    conflict = { reason, message: `${JSON.stringify(name)} is already in use` };
    return old ?? '';
  };
  const plural = choose(wanted.plural, before?.plural, resources, 'PluralConflict');
  const singular = choose(wanted.singular ?? '', before?.singular, resources, 'SingularConflict');
  const shortNames = wanted.shortNames ?? [];
  const takenShort = shortNames.filter((each) => resources.has(each));
  if (takenShort.length > 0) {
    const all = takenShort.map((each) => `${JSON.stringify(each)} is already in use`);
    conflict = { reason: 'ShortNamesConflict', message: all.length === 1 ? (all[0] ?? '') : `[${all.join(', ')}]` };
  }
  const kind = choose(wanted.kind, before?.kind, kinds, 'KindConflict');
  const listKind = choose(wanted.listKind ?? '', before?.listKind, kinds, 'ListKindConflict');
  const short = takenShort.length > 0 ? (before?.shortNames ?? []) : shortNames;
  return {
    accepted: {
      plural,
      kind,
      // Empty optional names are not stored. With them, the stored status would never equal this one.
      ...(singular === '' ? {} : { singular }),
      ...(listKind === '' ? {} : { listKind }),
      ...(short.length === 0 ? {} : { shortNames: short }),
      ...(wanted.categories === undefined ? {} : { categories: wanted.categories }),
    },
    conflict,
  };
}
