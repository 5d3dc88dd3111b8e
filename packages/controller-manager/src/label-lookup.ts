import { labelTerms, namespaceOf, selectorTerms, type KubeObject, type Selector, type Stored } from '@naru/api';
import type { Lister } from '@naru/client';

const BY_LABEL = 'label';

/** Indexes objects for `selectedBy`. */
export const labelIndex = {
  [BY_LABEL]: (object: KubeObject): readonly string[] => labelTerms(namespaceOf(object), object.metadata.labels),
};

/** The objects of a namespace that match the selector. `index` holds their `labelTerms`; by default it is the `labelIndex`. */
export function selectedBy<T extends KubeObject>(
  lister: Lister<T>,
  namespace: string,
  selector: Selector,
  index = BY_LABEL,
): readonly Stored<T>[] {
  return selectorTerms(namespace, selector.requirements)
    .map((term) => lister.byIndex(index, term))
    .reduce((fewest, each) => (each.length < fewest.length ? each : fewest))
    .filter(({ metadata }) => selector.matches(metadata.labels));
}
