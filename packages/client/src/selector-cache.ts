import {
  isStatusError,
  keyOf,
  namespaceOf,
  SelectorIndex,
  type KubeObject,
  type Selector,
  type Stored,
} from '@naru/api';
import type { Informer } from './informer.ts';

interface KeyedSelector {
  /** Of the object that has the selector. */
  readonly key: string;
  readonly selector: Selector;
}

/** The parsed and indexed selectors of an informer's objects, such as Services. The constructor registers the event handlers. */
export class SelectorCache<T extends KubeObject> {
  readonly #byKey = new Map<string, KeyedSelector>();
  readonly #index = new SelectorIndex<KeyedSelector>();

  /** An object selects nothing if `selectorOf` returns undefined or throws a StatusError, as for an invalid selector. */
  constructor(informer: Pick<Informer<T>, 'addHandlers'>, selectorOf: (object: Stored<T>) => Selector | undefined) {
    const set = (object: Stored<T>): void => {
      const key = keyOf(object);
      this.#delete(key);
      const selector = unlessInvalid(() => selectorOf(object));
      if (selector === undefined) return;
      const entry = { key, selector };
      this.#byKey.set(key, entry);
      this.#index.set(entry, namespaceOf(object), selector.requirements);
    };
    informer.addHandlers({ added: set, updated: set, deleted: (object) => this.#delete(keyOf(object)) });
  }

  /** The selectors in the object's namespace that match its labels. */
  matching(object: KubeObject): readonly KeyedSelector[] {
    const { labels } = object.metadata;
    return this.#index.candidates(namespaceOf(object), labels).filter(({ selector }) => selector.matches(labels));
  }

  #delete(key: string): void {
    const entry = this.#byKey.get(key);
    if (entry === undefined) return;
    this.#byKey.delete(key);
    this.#index.delete(entry);
  }
}

function unlessInvalid(parse: () => Selector | undefined): Selector | undefined {
  try {
    return parse();
  } catch (error) {
    if (isStatusError(error)) return undefined;
    throw error;
  }
}
