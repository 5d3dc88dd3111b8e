/** `matchLabelKeys` and `mismatchLabelKeys` of pod affinity terms and topology spread constraints. */
import { fieldForbidden, fieldInvalid, type FieldError } from '../field-error.ts';
import type { Model, Pod } from '../object.ts';
import { labelName } from './field-rules.ts';

type KeyedSelector = Pick<Model<'V1PodAffinityTerm'>, 'labelSelector' | 'matchLabelKeys' | 'mismatchLabelKeys'>;

/** Adds a requirement to the selector for each key that the new pod has a label for. */
export function mergeLabelKeys({ metadata: { labels = {} }, spec }: Pod): void {
  const terms: (KeyedSelector | undefined)[] = [
    ...[spec?.affinity?.podAffinity, spec?.affinity?.podAntiAffinity].flatMap((affinity) => [
      ...(affinity?.requiredDuringSchedulingIgnoredDuringExecution ?? []),
      ...(affinity?.preferredDuringSchedulingIgnoredDuringExecution ?? []).map((each) => each.podAffinityTerm),
    ]),
    ...(spec?.topologySpreadConstraints ?? []),
  ];
  for (const term of terms) {
    if (term?.labelSelector === undefined) continue;
    const requirements = (operator: string, keys: readonly string[] = []) =>
      keys.filter((key) => Object.hasOwn(labels, key)).map((key) => ({ key, operator, values: [labels[key] ?? ''] }));
    const added = [...requirements('In', term.matchLabelKeys), ...requirements('NotIn', term.mismatchLabelKeys)];
    if (added.length > 0)
      term.labelSelector.matchExpressions = [...(term.labelSelector.matchExpressions ?? []), ...added];
  }
}

/** Validates the keys of the term at `path`. */
export function validateLabelKeys(path: string, term: KeyedSelector): FieldError[] {
  const { labelSelector, matchLabelKeys = [], mismatchLabelKeys = [] } = term;
  const errors = Object.entries({ matchLabelKeys, mismatchLabelKeys }).flatMap(([field, keys]) =>
    keys.length > 0 && labelSelector === undefined
      ? [fieldForbidden(`${path}.${field}`, 'must not be specified when labelSelector is not set')]
      : keys.flatMap((key, i) => labelName(`${path}.${field}[${i}]`, key)),
  );
  const indexes = new Map(matchLabelKeys.map((key, i) => [key, i]));
  // A pod's selector already has the merged requirement, so only a second use of the key is a conflict.
  const used = new Set(Object.keys(labelSelector?.matchLabels ?? {}));
  for (const { key } of labelSelector?.matchExpressions ?? []) {
    if (indexes.has(key) && used.has(key))
      errors.push(fieldInvalid(`${path}[${indexes.get(key)}]`, key, 'exists in both matchLabelKeys and labelSelector'));
    used.add(key);
  }
  const mismatched = new Set(mismatchLabelKeys);
  for (const [i, key] of matchLabelKeys.entries())
    if (mismatched.has(key))
      errors.push(
        fieldInvalid(`${path}.matchLabelKeys[${i}]`, key, 'exists in both matchLabelKeys and mismatchLabelKeys'),
      );
  return errors;
}
