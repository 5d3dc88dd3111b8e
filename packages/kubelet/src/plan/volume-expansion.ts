/** The node's part of a claim's expansion, and the statuses by which it takes turns with the external resizer (KEP-1790). */
import { formatTime, storageOf, volumeAnnotations, type PersistentVolumeClaim, type Quantity } from '@naru/api';

type ClaimStatus = NonNullable<PersistentVolumeClaim['status']>;

const resizeConditions = new Set(['Resizing', 'FileSystemResizePending', 'ControllerResizeError', 'NodeResizeError']);

export interface Expansion {
  /**
   * - `pending`: the resizer waits for a node, which reports its progress in the claim;
   * - `untracked`: the resizer predates `allocatedResources`, or another node has finished the expansion of a shared volume;
   * - `done`: the volume has this size without a call on this node.
   */
  readonly kind: 'pending' | 'untracked' | 'done';
  readonly size: Quantity;
}

export function awaitsNodeExpansion({ status }: PersistentVolumeClaim): boolean {
  const state = status?.allocatedResourceStatuses?.['storage'];
  return state === 'NodeResizePending' || state === 'NodeResizeInProgress';
}

/**
 * Undefined while it is the resizer's turn.
 * @param sizes the PersistentVolume's capacity, and the size that the volume is known to have on this node
 */
export function planExpansion(
  claim: PersistentVolumeClaim,
  sizes: { readonly volume: Quantity; readonly node: Quantity },
): Expansion | undefined {
  const { allocatedResources, allocatedResourceStatuses, capacity } = claim.status ?? {};
  const isTracked = allocatedResources?.['storage'] !== undefined;
  const size = isTracked ? storageOf(allocatedResources) : sizes.volume;
  if (awaitsNodeExpansion(claim)) return { kind: 'pending', size };
  if (allocatedResourceStatuses?.['storage'] !== undefined) return undefined;
  if (storageOf(capacity).compare(size) < 0) return isTracked ? undefined : { kind: 'untracked', size };
  const isPerNode =
    claim.spec?.accessModes?.includes('ReadWriteMany') === true &&
    claim.metadata.annotations?.[volumeAnnotations.nodeExpansionNotRequired] === undefined;
  return { kind: sizes.node.compare(size) < 0 && (isPerNode || !isTracked) ? 'untracked' : 'done', size };
}

export function withResizeState(
  status: ClaimStatus | undefined,
  storage: 'NodeResizeInProgress' | 'NodeResizeInfeasible',
): ClaimStatus {
  return { ...status, allocatedResourceStatuses: { ...status?.allocatedResourceStatuses, storage } };
}

/** The first error stays, as upstream, so that retries do not rewrite the claim. */
export function withResizeError(status: ClaimStatus | undefined, error: string, now: number): ClaimStatus {
  const { conditions = [] } = status ?? {};
  const type = 'NodeResizeError';
  if (conditions.some((each) => each.type === type)) return { ...status };
  const message = `failed to expand pvc with ${error}`;
  return {
    ...status,
    conditions: [...conditions, { type, status: 'True', lastTransitionTime: formatTime(now), message }],
  };
}

export function withExpansionFinished(status: ClaimStatus | undefined, size: Quantity): ClaimStatus {
  const { storage: _state, ...allocatedResourceStatuses } = status?.allocatedResourceStatuses ?? {};
  return {
    ...status,
    allocatedResourceStatuses,
    capacity: { ...status?.capacity, storage: size.toString() },
    conditions: status?.conditions?.filter(({ type }) => !resizeConditions.has(type)) ?? [],
  };
}
