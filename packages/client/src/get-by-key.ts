import { splitKey, type KubeObject, type Stored } from '@naru/api';
import type { Lister } from './informer.ts';

/** The cached object with this key: `NAMESPACE/NAME`, or `NAME` if it is cluster-scoped. */
export function getByKey<T extends KubeObject>(lister: Lister<T>, key: string): Stored<T> | undefined {
  const { namespace, name } = splitKey(key);
  return lister.get(namespace, name);
}
