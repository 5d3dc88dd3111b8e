/** Decides whether to keep, update or delete a dependent, given the state of its owners. */
import type { ObjectMeta, OwnerReference } from '@naru/api';
import { FOREGROUND_FINALIZER, isDeletingDependents, ORPHAN_FINALIZER, type GraphNode } from './plan/graph.ts';

/** The classification of an owner reference, in upstream's terms. */
export type OwnerState =
  /** The owner exists. */
  | 'solid'
  /** No object has that name and UID. */
  | 'dangling'
  /** The owner is in foreground deletion and waits for its dependents. */
  | 'waiting';

type PropagationPolicy = 'Background' | 'Foreground' | 'Orphan';

type DependentPlan =
  | { readonly type: 'keep' }
  /** At least one owner still exists, so only the other references are removed. */
  | { readonly type: 'dropOwners'; readonly ownerReferences: readonly OwnerReference[] }
  /** `unblock` holds non-blocking owner references to write first, which breaks a cycle of foreground deletions. */
  | {
      readonly type: 'delete';
      readonly propagationPolicy: PropagationPolicy;
      readonly unblock: readonly OwnerReference[] | undefined;
    };

const unblocked = (reference: OwnerReference): OwnerReference =>
  reference.blockOwnerDeletion === true ? { ...reference, blockOwnerDeletion: false } : reference;

export function planDependent(
  node: GraphNode,
  metadata: ObjectMeta,
  states: ReadonlyMap<OwnerReference, OwnerState>,
): DependentPlan {
  const references = metadata.ownerReferences ?? [];
  if (references.length === 0) return { type: 'keep' };
  const solid = references.filter((each) => states.get(each) === 'solid');
  if (solid.length === references.length) return { type: 'keep' };
  if (solid.length > 0) return { type: 'dropOwners', ownerReferences: solid };
  const waiting = references.some((each) => states.get(each) === 'waiting');
  if (waiting && node.dependents.size > 0) {
    const circle = [...node.dependents].some(isDeletingDependents);
    return {
      type: 'delete',
      propagationPolicy: 'Foreground',
      unblock: circle ? references.map(unblocked) : undefined,
    };
  }
  const finalizers = metadata.finalizers ?? [];
  const propagationPolicy = finalizers.includes(ORPHAN_FINALIZER)
    ? 'Orphan'
    : finalizers.includes(FOREGROUND_FINALIZER)
      ? 'Foreground'
      : 'Background';
  return { type: 'delete', propagationPolicy, unblock: undefined };
}
