/**
 * Field and label selectors as authorization attributes. Requirements are ANDed, so it is safe to drop an unsupported one: the
 * authorizer then checks a broader request than the actual one.
 */
import {
  attempt,
  labelOperators,
  newLabelRequirement,
  parseFieldSelector,
  parseLabelSelector,
  type FieldRequirement,
  type LabelOperator,
  type LabelRequirement,
} from '@naru/api';

export interface SelectorRequirements {
  readonly fieldSelector?: readonly FieldRequirement[];
  readonly labelSelector?: readonly LabelRequirement[];
}

/** A selector in a SubjectAccessReview: as text, or as its requirements. */
export interface ReviewedSelector {
  readonly rawSelector?: string;
  readonly requirements?: readonly ReviewedRequirement[];
}

interface ReviewedRequirement {
  readonly key: string;
  readonly operator: string;
  readonly values?: readonly string[];
}

const reviewedOperators: Readonly<Partial<Record<LabelOperator, string>>> = {
  '=': 'In',
  '==': 'In',
  in: 'In',
  '!=': 'NotIn',
  notin: 'NotIn',
  exists: 'Exists',
  '!': 'DoesNotExist',
};

/** Parses the `fieldSelector` and `labelSelector` query parameters. */
export function parseSelectors(query: { get(name: string): string | null | undefined }): SelectorRequirements {
  return requirementsOf(
    requirements(query.get('fieldSelector'), parseFieldSelector),
    requirements(query.get('labelSelector'), parseLabelSelector),
  );
}

/** Parses the selectors in the resource attributes of a SubjectAccessReview. */
export function reviewedSelectors(attributes: {
  readonly fieldSelector?: ReviewedSelector;
  readonly labelSelector?: ReviewedSelector;
}): SelectorRequirements {
  const { fieldSelector = {}, labelSelector = {} } = attributes;
  return requirementsOf(
    (fieldSelector.requirements ?? []).length === 0
      ? requirements(fieldSelector.rawSelector, parseFieldSelector)
      : (fieldSelector.requirements ?? []).flatMap(fieldRequirementOf),
    (labelSelector.requirements ?? []).length === 0
      ? requirements(labelSelector.rawSelector, parseLabelSelector)
      : (labelSelector.requirements ?? []).flatMap(labelRequirementOf),
  );
}

/** Converts selectors to SubjectAccessReview format, for the authorization webhook. */
export function selectorsToReview({ fieldSelector = [], labelSelector = [] }: SelectorRequirements): {
  readonly fieldSelector?: ReviewedSelector;
  readonly labelSelector?: ReviewedSelector;
} {
  const fields = fieldSelector.map(({ field, operator, value }) => ({
    key: field,
    operator: operator === '=' ? 'In' : 'NotIn',
    values: [value],
  }));
  const labels = labelSelector.flatMap(({ key, operator, values }) => {
    const reviewed = reviewedOperators[operator];
    return reviewed === undefined ? [] : [{ key, operator: reviewed, ...(values.length === 0 ? {} : { values }) }];
  });
  return {
    ...(fields.length === 0 ? {} : { fieldSelector: { requirements: fields } }),
    ...(labels.length === 0 ? {} : { labelSelector: { requirements: labels } }),
  };
}

function requirementsOf(
  fieldSelector: readonly FieldRequirement[],
  labelSelector: readonly LabelRequirement[],
): SelectorRequirements {
  return {
    ...(fieldSelector.length === 0 ? {} : { fieldSelector }),
    ...(labelSelector.length === 0 ? {} : { labelSelector }),
  };
}

/** Returns no requirements for an invalid selector. The request handler rejects it later. */
function requirements<T>(
  text: string | null | undefined,
  parse: (text: string) => { readonly requirements: readonly T[] },
): readonly T[] {
  if (text === null || text === undefined || text === '') return [];
  return attempt(() => parse(text).requirements) ?? [];
}

function fieldRequirementOf({ key, operator, values = [] }: ReviewedRequirement): FieldRequirement[] {
  const [value] = values;
  if (value === undefined || values.length > 1 || (operator !== 'In' && operator !== 'NotIn')) return [];
  return [{ field: key, operator: operator === 'In' ? '=' : '!=', value }];
}

function labelRequirementOf({ key, operator: reviewed, values = [] }: ReviewedRequirement): LabelRequirement[] {
  const operator = labelOperators[reviewed];
  if (operator === undefined) return [];
  return attempt(() => [newLabelRequirement({ key, operator, values })]) ?? [];
}
