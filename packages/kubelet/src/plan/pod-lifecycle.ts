/** The states of a pod worker, and the transitions between them. */
import type { PodFailure } from './pod-status.ts';

/** The kubelet's decision to fail a pod: a rejection, an eviction, a node shutdown or an exceeded deadline. */
interface Kill {
  readonly failure: PodFailure;
  /** The limit on the pod's own grace period. */
  readonly graceSecondsMax: number;
}

export type PodState =
  /** The containers are kept as the spec demands, until the pod's phase is terminal. */
  | { readonly name: 'syncing' }
  /** The containers are stopped, but the pod stays in the API. */
  | { readonly name: 'failed'; readonly kill: Kill }
  /** The pod is being deleted, and its containers may still run. */
  | {
      readonly name: 'terminating';
      /** Whether the pod no longer exists in the API, or for a static pod, in the manifests. */
      readonly isGone: boolean;
      readonly kill: Kill | undefined;
      /** The progress of the `stopMs` for which a deleted pod keeps running. Absent until that delay begins. */
      readonly stopDelay?: 'waiting' | 'over';
    }
  /** The deleted pod's containers have stopped, and its resources are being released. */
  | { readonly name: 'terminated'; readonly isGone: boolean };

export const syncing: PodState = { name: 'syncing' };

export const isDeleted = (state: PodState) => state.name === 'terminating' || state.name === 'terminated';

export const killOf = (state: PodState): Kill | undefined => ('kill' in state ? state.kill : undefined);

/** The state for the pod's latest metadata. Only a restore of the store can take a `deletionTimestamp` away. */
export function afterUpdate(
  state: PodState,
  { deletionTimestamp }: { readonly deletionTimestamp?: string | undefined },
): PodState {
  if (deletionTimestamp !== undefined)
    return isDeleted(state) ? state : { name: 'terminating', isGone: false, kill: killOf(state) };
  if (state.name !== 'terminating' || state.isGone) return state;
  return state.kill === undefined ? syncing : { name: 'failed', kill: state.kill };
}

/** The state once the pod no longer exists in the API or the manifests. */
export function afterRemoval(state: PodState): PodState {
  return isDeleted(state) ? { ...state, isGone: true } : { name: 'terminating', isGone: true, kill: killOf(state) };
}

/** Records a failure. The grace period can only become shorter. */
export function afterFailure(state: PodState, failure: PodFailure, graceSeconds = Infinity): PodState {
  if (state.name === 'terminated') return state;
  const kill = { failure, graceSecondsMax: Math.min(killOf(state)?.graceSecondsMax ?? Infinity, graceSeconds) };
  return state.name === 'terminating' ? { ...state, kill } : { name: 'failed', kill };
}
