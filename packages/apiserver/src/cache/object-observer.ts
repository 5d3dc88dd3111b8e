import type { GroupResource, Stored } from '@naru/api';

export interface ObjectChange {
  readonly type: 'ADDED' | 'MODIFIED' | 'DELETED';
  readonly resource: GroupResource;
  /** The object's current state, or its last state if it was deleted. */
  readonly object: Stored;
}

/** Maintains an in-memory index of stored objects. It receives all existing objects, then every change in order. */
export interface ObjectObserver {
  /** The resources to observe. */
  readonly resources: readonly GroupResource[];
  observe(change: ObjectChange): void;
}
