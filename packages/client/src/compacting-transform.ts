import { BoundedMap, controllerOf, type KubeObject, type Pod, pods, shareJson } from '@naru/api';
import { withoutManagedFields } from './shared-informer.ts';

/** The most owners whose last pod is remembered. */
const OWNERS_MAX = 1024;

/**
 * Returns an informer transform that drops managedFields, and makes each pod share its equal parts with its previous version or
 * with a similar pod. No other field is lost.
 */
export function newCompactingTransform(): <T extends KubeObject>(object: T, previous?: T) => T {
  /** The last pod received, by the UID of its controller. */
  const byOwner = new BoundedMap<string, Pod>(OWNERS_MAX);
  let last: Pod | undefined;
  const share = (pod: Pod, previous: Pod | undefined): void => {
    const owner = controllerOf(pod)?.uid ?? '';
    const similar = byOwner.get(owner) ?? last;
    const model = previous ?? similar;
    pod.metadata = shareJson(pod.metadata, model?.metadata);
    if (pod.spec !== undefined) pod.spec = shareJson(pod.spec, model?.spec);
    // Pods tend to pass through the same states together, so a status is more like a sibling's than like the previous one.
    if (pod.status !== undefined) pod.status = shareJson(pod.status, similar?.status);
    byOwner.set(owner, pod);
    last = pod;
  };
  return (object, previous) => {
    withoutManagedFields(object);
    if (object.kind === pods.kind && object.apiVersion === pods.version) share(object, previous);
    return object;
  };
}
