/** Inverted indexes between labels and selectors, which replace a scan of a namespace. */
import type { LabelRequirement, Labels } from './label-selector.ts';

const termOf = (namespace: string, key: string, value: string): string => `${namespace}/${key}=${value}`;

/** The index terms of an object: its namespace, and each of its labels in that namespace. */
export function labelTerms(namespace: string, labels: Labels | undefined): readonly string[] {
  const terms = [namespace];
  for (const [key, value] of Object.entries(labels ?? {})) terms.push(termOf(namespace, key, value));
  return terms;
}

/** Terms that are among the `labelTerms` of every object that meets the requirements. There is at least one. */
export function selectorTerms(namespace: string, requirements: readonly LabelRequirement[]): readonly string[] {
  const terms = requirements
    .filter(
      ({ operator, values }) => values.length === 1 && (operator === '=' || operator === '==' || operator === 'in'),
    )
    .map(({ key, values: [value = ''] }) => termOf(namespace, key, value));
  return terms.length === 0 ? [namespace] : terms;
}

const none: ReadonlySet<never> = new Set();

class TermSets<T> {
  /** Invariant: no set is empty. */
  readonly #sets = new Map<string, Set<T>>();

  get(term: string): ReadonlySet<T> {
    return this.#sets.get(term) ?? none;
  }

  rarest(terms: readonly string[]): string {
    return terms.reduce((rarest, term) => (this.get(term).size < this.get(rarest).size ? term : rarest));
  }

  add(term: string, item: T): void {
    const set = this.#sets.get(term);
    if (set === undefined) this.#sets.set(term, new Set([item]));
    else set.add(item);
  }

  delete(term: string, item: T): void {
    const set = this.#sets.get(term);
    if (set?.delete(item) === true && set.size === 0) this.#sets.delete(term);
  }
}

/** Finds the items that a selector may match. */
export class LabelIndex<T> {
  readonly #items = new TermSets<T>();

  add(item: T, namespace: string, labels: Labels | undefined): void {
    for (const term of labelTerms(namespace, labels)) this.#items.add(term, item);
  }

  /** The namespace and labels must be those that the item was added with. */
  delete(item: T, namespace: string, labels: Labels | undefined): void {
    for (const term of labelTerms(namespace, labels)) this.#items.delete(term, item);
  }

  /** Items of the namespace, among which are all that meet the requirements. */
  candidates(namespace: string, requirements: readonly LabelRequirement[]): ReadonlySet<T> {
    return this.#items.get(this.#items.rarest(selectorTerms(namespace, requirements)));
  }
}

/** Finds the items whose selector may match an object. Each item is filed under the rarest term of its selector. */
export class SelectorIndex<T> {
  readonly #items = new TermSets<T>();
  readonly #terms = new Map<T, string>();

  /** Adds an item, or replaces its selector. */
  set(item: T, namespace: string, requirements: readonly LabelRequirement[]): void {
    this.delete(item);
    const term = this.#items.rarest(selectorTerms(namespace, requirements));
    this.#terms.set(item, term);
    this.#items.add(term, item);
  }

  delete(item: T): void {
    const term = this.#terms.get(item);
    if (term === undefined) return;
    this.#terms.delete(item);
    this.#items.delete(term, item);
  }

  /** Distinct items of the namespace, among which are all whose selector matches the labels. */
  candidates(namespace: string, labels: Labels | undefined): readonly T[] {
    if (this.#terms.size === 0) return [];
    const found: T[] = [];
    for (const term of labelTerms(namespace, labels)) for (const item of this.#items.get(term)) found.push(item);
    return found;
  }
}
