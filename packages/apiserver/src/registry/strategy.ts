import type { FieldError, KubeObject, Resource, UnstructuredObject } from '@naru/api';
import type { UserInfo } from '../authentication/authenticator.ts';

/** The request details available to a strategy. Otherwise a strategy depends only on the objects. */
export interface StrategyContext {
  /** Time of the request in RFC 3339 format, with second precision. */
  readonly now: string;
  /** The requesting user, for kinds that record it. */
  readonly user?: UserInfo;
  /** The API version that the client wrote, for kinds that are served in several. Undefined means the object's version. */
  readonly apiVersion?: string | undefined;
  /** Sends the client a warning that depends on the old object or on validation. Others belong in `warnings`. */
  readonly warn?: (message: string) => void;
}

/** A method, so that a strategy for one kind is assignable to the registry's `Strategy`. */
interface FieldGetter<T> {
  get(object: T): string;
}

/** The strategy of a subresource that updates part of an object, such as `pods/resize`. */
export interface SubresourceStrategy<T extends KubeObject = UnstructuredObject> {
  /** Restores from `old` the fields that this subresource may not change. */
  prepareForUpdate(object: T, old: T, context: StrategyContext): void;
  validateUpdate(object: T, old: T): readonly FieldError[];
}

/**
 * The per-kind logic: defaulting, validation and update rules. PURE: no I/O, no clock.
 * The generic registry has already checked the body's types and unknown fields, and handles ObjectMeta (name, generateName, uid,
 * timestamps, resourceVersion, generation, finalizers, owner references). It does not check required fields: `validate` must.
 * `applyDefaults` and `prepare*` may mutate the new object; `validate*` must not. The default `validateUpdate` is `validate`.
 */
export interface Strategy<T extends KubeObject = UnstructuredObject> {
  /** Sets defaults. Runs on every incoming object, including the result of a patch, and must be idempotent. */
  applyDefaults?(object: T): void;
  /** Drops fields that a client may not set on create. Default: drops `status` if there is a status subresource. */
  prepareForCreate?(object: T, context: StrategyContext): void;
  /** The initial status of a new object, for kinds whose upstream status has fields that are always serialized. */
  readonly emptyStatus?: Readonly<Record<string, unknown>>;
  /** `context` is undefined when a stored object is validated for ratcheting. */
  validate?(object: T, context?: StrategyContext): readonly FieldError[];
  /** Restores fields that an update may not change. Default: keeps the old `status` if there is a status subresource. */
  prepareForUpdate?(object: T, old: T, context: StrategyContext): void;
  validateUpdate?(object: T, old: T, context?: StrategyContext): readonly FieldError[];
  /**
   * Prepares an update of the status subresource. Default: restores all but `status` and `metadata`, then applies `resetFields`.
   */
  prepareForStatusUpdate?(object: T, old: T, context: StrategyContext): void;
  validateStatusUpdate?(object: T, old: T, context?: StrategyContext): readonly FieldError[];
  /**
   * Fields that a write cannot change, such as `spec` or `metadata.labels`, keyed by subresource ('' for the main resource).
   * Default: `spec` for the status subresource; otherwise `status`, if there is a status subresource.
   */
  readonly resetFields?: Readonly<Record<string, readonly string[]>>;
  /** Strategies of the subresources, other than status, that update part of the object. */
  readonly subresources?: Readonly<Record<string, SubresourceStrategy<T>>>;
  /** Whether an update increments `metadata.generation`. Default: if anything but metadata and status differs. */
  specChanged?(object: T, old: T): boolean;
  /** Warnings for the client (Warning headers). `old` is set for an update. */
  warnings?(object: T, old?: T): readonly string[];
  statusWarnings?(object: T): readonly string[];
  /** Mutates an object when its deletion begins, for example to add a finalizer. */
  prepareForDelete?(object: T, context: StrategyContext): void;
  /** The deletion grace period in seconds (pods: 30 by default). Undefined deletes the object immediately. */
  gracePeriodSeconds?(object: T, requested: number | undefined): number | undefined;
  /** Fields usable in field selectors besides metadata.name and metadata.namespace, each with a function that gets its value. */
  readonly selectableFields?: Readonly<Record<string, FieldGetter<T>['get']>>;
  /** The propagation policy of a DELETE that does not specify one. Default: Background. `Unsupported` ignores every policy. */
  readonly defaultPropagation?: 'Orphan' | 'Unsupported';
  /** The warning for a DELETE that does not specify a propagation policy. */
  readonly orphanWarning?: string;
  /** Whether a PUT creates a missing object, as upstream allows for some kinds. Default: false. */
  readonly allowCreateOnUpdate?: boolean;
  /** Whether an update may omit `resourceVersion`. Default: true. */
  readonly allowUnconditionalUpdate?: boolean;
}

/** A column of `kubectl get`. */
export interface TableColumn {
  readonly name: string;
  readonly type: 'string' | 'integer' | 'date' | 'boolean' | 'number';
  readonly format?: string;
  readonly description?: string;
  /** 0 is always shown, 1 with -o wide. */
  readonly priority?: number;
}

/** Converts objects of one kind to the Table that `kubectl get` prints. */
export interface TableConvertor {
  readonly columns: readonly TableColumn[];
  /** One cell per column, in column order. Relative times are `Elapsed` values, so that the other cells can be cached. */
  cells(object: UnstructuredObject): unknown[];
}

/** A resource together with its strategy and table. */
export interface ResourceRegistration<T extends KubeObject = KubeObject> {
  readonly resource: Resource<T>;
  readonly strategy: Strategy;
  readonly table: TableConvertor;
}
