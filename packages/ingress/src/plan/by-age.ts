import { keyOf, type KubeObject } from '@naru/api';

const sortKey = (object: KubeObject): string => `${object.metadata.creationTimestamp ?? ''} ${keyOf(object)}`;

/** Orders objects oldest first, then by namespace and name. When routes conflict, the first in this order wins. */
export function byAge(a: KubeObject, b: KubeObject): number {
  return sortKey(a) < sortKey(b) ? -1 : 1;
}
