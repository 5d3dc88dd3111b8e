import { isStatusError, labelSelectorFrom, selectorFromSet, type LabelSelector, type Labels } from '@naru/api';

export type { Labels };

/** A label selector compiled for repeated matching. */
export interface LabelMatcher {
  /** A cache key that is equal for identical selectors. It is '' for the empty selector. */
  readonly key: string;
  matches(labels: Labels | undefined): boolean;
}

const nothing: LabelMatcher = { key: '!', matches: () => false };

/** Compiles a metav1.LabelSelector. An undefined or invalid selector matches nothing; an empty one matches everything. */
export function compileLabelSelector(selector: LabelSelector | undefined): LabelMatcher {
  if (selector === undefined) return nothing;
  try {
    const compiled = labelSelectorFrom(selector);
    return { key: compiled.toString(), matches: (labels) => compiled.matches(labels) };
  } catch (error) {
    if (isStatusError(error)) return nothing;
    throw error;
  }
}

/** Compiles an equality-based selector, such as a Service's. */
export function compileLabelSet(labels: Labels): LabelMatcher {
  const compiled = selectorFromSet(labels);
  return { key: compiled.toString(), matches: (others) => compiled.matches(others) };
}

/** Combines matchers with a logical AND. */
export function matchAll(matchers: readonly LabelMatcher[]): LabelMatcher {
  const [only] = matchers;
  if (matchers.length === 1 && only !== undefined) return only;
  return {
    key: [...new Set(matchers.map((each) => each.key))].sort().join(';'),
    matches: (labels) => matchers.every((each) => each.matches(labels)),
  };
}
