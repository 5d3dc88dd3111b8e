/** Validation of scheduling constraints: node selectors, affinity, tolerations, taints and topology spread. */
import { fieldDuplicate, fieldInvalid, fieldNotSupported, fieldRequired, type FieldError } from '../field-error.ts';
import type { Affinity, PodSpec, Taint, Toleration, Unvalidated } from '../object.ts';
import { pushAll } from '../push-all.ts';
import { isDns1123Subdomain, isValidLabelValue } from '../validation.ts';
import { dnsLabel, eachOf, invalidAll, labelName, optionalOneOf, required, unique } from './field-rules.ts';
import { validateLabelKeys } from './label-keys.ts';
import { validateLabelSelector, validateRequirement } from './label-selectors.ts';

type Term = Unvalidated<'V1NodeSelectorTerm'>;
type Requirement = Unvalidated<'V1NodeSelectorRequirement'>;

const effects = ['NoSchedule', 'PreferNoSchedule', 'NoExecute'];

export function validateTolerations(path: string, tolerations: readonly Toleration[] | undefined): FieldError[] {
  return eachOf(path, tolerations, (at, toleration) => {
    const { key = '', operator = '', value = '', effect = '', tolerationSeconds } = toleration;
    const errors: FieldError[] = [];
    if (key !== '') pushAll(errors, labelName(`${at}.key`, key));
    else if (operator !== 'Exists')
      errors.push(
        fieldInvalid(
          `${at}.operator`,
          operator,
          'operator must be Exists when `key` is empty, which means "match all values and all keys"',
        ),
      );
    if (tolerationSeconds !== undefined && effect !== 'NoExecute')
      errors.push(fieldInvalid(`${at}.effect`, effect, "effect must be 'NoExecute' when `tolerationSeconds` is set"));
    if (operator === '' || operator === 'Equal')
      pushAll(errors, invalidAll(`${at}.operator`, value, isValidLabelValue(value)));
    else if (operator === 'Exists') {
      if (value !== '')
        errors.push(fieldInvalid(`${at}.operator`, value, "value must be empty when `operator` is 'Exists'"));
    } else errors.push(fieldNotSupported(`${at}.operator`, operator, ['Equal', 'Exists']));
    if (effect !== '' && !effects.includes(effect)) errors.push(fieldNotSupported(`${at}.effect`, effect, effects));
    return errors;
  });
}

/** Validates a node's `spec.taints`. */
export function validateTaints(path: string, taints: readonly Taint[] | undefined): FieldError[] {
  const seen = new Set<string>();
  return eachOf(path, taints, (at, { key, value = '', effect }) => {
    const errors = [...labelName(`${at}.key`, key), ...invalidAll(`${at}.value`, value, isValidLabelValue(value))];
    if (effect === undefined || effect === '') errors.push(fieldRequired(`${at}.effect`));
    else if (!effects.includes(effect)) errors.push(fieldNotSupported(`${at}.effect`, effect, effects));
    const id = `${key}:${effect}`;
    if (seen.has(id))
      errors.push({
        ...fieldDuplicate(at, { key, value, effect }),
        detail: 'taints must be unique by key and effect pair',
      });
    seen.add(id);
    return errors;
  });
}

export function validateAffinity(path: string, affinity: Affinity | undefined): FieldError[] {
  if (affinity === undefined) return [];
  return [
    ...validateNodeAffinity(`${path}.nodeAffinity`, affinity),
    ...validatePodAffinity(`${path}.podAffinity`, affinity.podAffinity),
    ...validatePodAffinity(`${path}.podAntiAffinity`, affinity.podAntiAffinity),
  ];
}

function validateNodeAffinity(path: string, { nodeAffinity }: Affinity): FieldError[] {
  if (nodeAffinity === undefined) return [];
  const errors: FieldError[] = [];
  const requiredTerms = nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution;
  if (requiredTerms !== undefined)
    pushAll(
      errors,
      validateNodeSelector(`${path}.requiredDuringSchedulingIgnoredDuringExecution`, requiredTerms.nodeSelectorTerms),
    );
  // A missing `preference` is treated as empty, like a Go zero value.
  for (const [i, { weight, preference = {} }] of (
    nodeAffinity.preferredDuringSchedulingIgnoredDuringExecution ?? []
  ).entries()) {
    const at = `${path}.preferredDuringSchedulingIgnoredDuringExecution[${i}]`;
    // The values of a preference need not be valid label values.
    const ofTerm = validateTerm(`${at}.preference`, preference).filter(
      ({ field }) => !/matchExpressions\[\d+\]\.values\[/u.test(field),
    );
    pushAll(errors, [...validateWeight(`${at}.weight`, weight), ...ofTerm]);
  }
  return errors;
}

export function validateNodeSelector(path: string, terms: readonly Term[] | undefined): FieldError[] {
  if ((terms ?? []).length === 0)
    return [fieldRequired(`${path}.nodeSelectorTerms`, 'must have at least one node selector term')];
  return (terms ?? []).flatMap((term, i) => validateTerm(`${path}.nodeSelectorTerms[${i}]`, term));
}

function validateTerm(path: string, { matchExpressions = [], matchFields = [] }: Term): FieldError[] {
  return [
    ...matchExpressions.flatMap((each, i) => validateRequirement(`${path}.matchExpressions[${i}]`, each, 'node')),
    ...matchFields.flatMap((each, i) => validateFieldRequirement(`${path}.matchFields[${i}]`, each)),
  ];
}

function validateFieldRequirement(path: string, { key = '', operator = '', values = [] }: Requirement): FieldError[] {
  const errors: FieldError[] = [];
  if (operator === 'In' || operator === 'NotIn') {
    if (values.length !== 1)
      errors.push(
        fieldRequired(
          `${path}.values`,
          "must be only one value when `operator` is 'In' or 'NotIn' for node field selector",
        ),
      );
  } else errors.push(fieldInvalid(`${path}.operator`, operator, 'not a valid selector operator'));
  if (key !== 'metadata.name') errors.push(fieldInvalid(`${path}.key`, key, 'not a valid field selector key'));
  else
    for (const [i, value] of values.entries())
      pushAll(errors, invalidAll(`${path}.values[${i}]`, value, isDns1123Subdomain(value)));
  return errors;
}

function validateWeight(path: string, weight = 0): FieldError[] {
  return weight < 1 || weight > 100 ? [fieldInvalid(path, weight, 'must be in the range 1-100')] : [];
}

function validatePodAffinity(
  path: string,
  affinity: Affinity['podAffinity'] | Affinity['podAntiAffinity'],
): FieldError[] {
  if (affinity === undefined) return [];
  const errors = eachOf(
    `${path}.requiredDuringSchedulingIgnoredDuringExecution`,
    affinity.requiredDuringSchedulingIgnoredDuringExecution,
    validateAffinityTerm,
  );
  for (const [i, { weight, podAffinityTerm = { topologyKey: '' } }] of (
    affinity.preferredDuringSchedulingIgnoredDuringExecution ?? []
  ).entries()) {
    const at = `${path}.preferredDuringSchedulingIgnoredDuringExecution[${i}]`;
    pushAll(errors, [
      ...validateWeight(`${at}.weight`, weight),
      ...validateAffinityTerm(`${at}.podAffinityTerm`, podAffinityTerm),
    ]);
  }
  return errors;
}

type AffinityTerm = NonNullable<
  NonNullable<Affinity['podAffinity']>['requiredDuringSchedulingIgnoredDuringExecution']
>[number];

function validateAffinityTerm(path: string, term: AffinityTerm): FieldError[] {
  return [
    ...validateLabelSelector(`${path}.labelSelector`, term.labelSelector),
    ...validateLabelSelector(`${path}.namespaceSelector`, term.namespaceSelector),
    ...(term.namespaces ?? []).flatMap((each) => dnsLabel(`${path}.namespace`, each)),
    ...validateLabelKeys(path, term),
    ...topologyKey(`${path}.topologyKey`, term.topologyKey),
  ];
}

function topologyKey(path: string, key: string | undefined): FieldError[] {
  return [...required(path, key, 'can not be empty'), ...labelName(path, key)];
}

const unsatisfiableActions = ['DoNotSchedule', 'ScheduleAnyway'];

export function validateTopologySpread(path: string, constraints: PodSpec['topologySpreadConstraints']): FieldError[] {
  const seen = new Set<string>();
  return eachOf(path, constraints, (at, constraint) => {
    const { maxSkew, topologyKey: key, whenUnsatisfiable, minDomains } = constraint;
    const errors: FieldError[] = [];
    if (maxSkew === undefined || maxSkew <= 0)
      errors.push(fieldInvalid(`${at}.maxSkew`, maxSkew ?? 0, 'must be greater than zero'));
    pushAll(errors, required(`${at}.topologyKey`, key, 'can not be empty'));
    if (!unsatisfiableActions.includes(whenUnsatisfiable))
      errors.push(fieldNotSupported(`${at}.whenUnsatisfiable`, whenUnsatisfiable, unsatisfiableActions));
    const id = `{${key}, ${whenUnsatisfiable}}`;
    pushAll(errors, unique(`${at}.{topologyKey, whenUnsatisfiable}`, id, seen));
    if (minDomains !== undefined && minDomains <= 0)
      errors.push(fieldInvalid(`${at}.minDomains`, minDomains, 'must be greater than zero'));
    if (minDomains !== undefined && whenUnsatisfiable !== 'DoNotSchedule')
      errors.push(
        fieldInvalid(
          `${at}.minDomains`,
          minDomains,
          `can only use minDomains if whenUnsatisfiable=DoNotSchedule, not ${whenUnsatisfiable}`,
        ),
      );
    for (const field of ['nodeAffinityPolicy', 'nodeTaintsPolicy'] as const)
      pushAll(errors, optionalOneOf(`${at}.${field}`, constraint[field], ['Honor', 'Ignore']));
    pushAll(errors, validateLabelKeys(at, constraint));
    pushAll(errors, validateLabelSelector(`${at}.labelSelector`, constraint.labelSelector));
    return errors;
  });
}
