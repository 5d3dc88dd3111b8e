import type { UnstructuredObject } from '@naru/api';

/**
 * A hook's pending side effects. They are committed if the write succeeds and rolled back if it is known not to have happened.
 */
export interface Transition {
  commit(): Promise<void>;
  rollback(): Promise<void>;
}

export interface HookContext {
  /** If true, the write will not happen and the hook must not persist anything. */
  readonly dryRun: boolean;
}

/**
 * Per-kind write steps that touch store keys other than the object's, such as allocating a Service's ClusterIP. They run between
 * validation and validating admission, may set fields of the object, and reject the request by throwing a StatusError.
 */
export interface StorageHooks {
  /** Runs before validation instead, to set the defaults that depend on the server's configuration. */
  prepare?(object: UnstructuredObject, old: UnstructuredObject | undefined): void;
  beforeCreate?(object: UnstructuredObject, context: HookContext): Promise<Transition | undefined>;
  beforeUpdate?(object: UnstructuredObject, old: UnstructuredObject, context: HookContext): Promise<Transition>;
  /** Called after the object has been deleted from the store. */
  afterDelete?(object: UnstructuredObject): Promise<void>;
}
