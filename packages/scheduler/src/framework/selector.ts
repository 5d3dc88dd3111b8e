import {
  isStatusError,
  labelSelectorFrom,
  selectorFromSet,
  type LabelRequirement,
  type Labels,
  type LabelSelector,
  type Selector,
} from '@naru/api';

export type { Labels };

/** A label selector compiled for repeated matching. */
export interface LabelMatcher {
  /** A cache key that is equal for identical selectors. */
  readonly key: string;
  /** Every matching set of labels meets these. They serve to narrow a search. */
  readonly requirements: readonly LabelRequirement[];
  matches(labels: Labels | undefined): boolean;
}

const nothing: LabelMatcher = { key: '!', requirements: [], matches: () => false };

/** Compiles a metav1.LabelSelector. An undefined or invalid selector matches nothing; an empty one matches everything. */
export function compileLabelSelector(selector: LabelSelector | undefined): LabelMatcher {
  if (selector === undefined) return nothing;
  try {
    return matcherOf(labelSelectorFrom(selector));
  } catch (error) {
    if (isStatusError(error)) return nothing;
    throw error;
  }
}

/** Compiles an equality-based selector, such as a Service's. */
export function compileLabelSet(labels: Labels): LabelMatcher {
  return matcherOf(selectorFromSet(labels));
}

export function matcherOf(selector: Selector): LabelMatcher {
  return {
    key: selector.toString(),
    requirements: selector.requirements,
    matches: (labels) => selector.matches(labels),
  };
}

/** Combines matchers with a logical AND. */
export function matchAll(matchers: readonly LabelMatcher[]): LabelMatcher {
  const [only] = matchers;
  if (matchers.length === 1 && only !== undefined) return only;
  return {
    key: [...new Set(matchers.map((each) => each.key))].sort().join(';'),
    requirements: matchers.flatMap((each) => each.requirements),
    matches: (labels) => matchers.every((each) => each.matches(labels)),
  };
}
