import type { DeleteOptions, KubeList, KubeObject, Resource, Stored, WatchEventType } from '@naru/api';

export interface CallOptions {
  readonly signal?: AbortSignal;
}

export interface NamespaceOptions extends CallOptions {
  /** Required for single objects of a namespaced resource; for lists and watches, none means all namespaces. */
  readonly namespace?: string | undefined;
}

export interface SubresourceOptions extends NamespaceOptions {
  readonly subresource?: string;
}

export interface WriteOptions extends NamespaceOptions {
  /** How the server treats unknown and duplicate fields. Default: `Warn`. */
  readonly fieldValidation?: 'Ignore' | 'Warn' | 'Strict';
  /** Runs admission and validation, but stores nothing. */
  readonly dryRun?: 'All';
}

export interface PatchOptions extends SubresourceOptions, WriteOptions {
  /** The field manager's name; required for the patch type `apply`. */
  readonly fieldManager?: string;
  /** For `apply`: takes ownership of conflicting fields from other managers. */
  readonly force?: boolean;
}

export interface ListOptions extends NamespaceOptions {
  readonly labelSelector?: string;
  readonly fieldSelector?: string;
  readonly limit?: number;
  readonly continue?: string;
  readonly resourceVersion?: string;
  /** Requests PartialObjectMetadata only. The server may still send whole objects. */
  readonly metadataOnly?: boolean;
}

export interface WatchOptions extends ListOptions {
  readonly allowWatchBookmarks?: boolean;
  readonly sendInitialEvents?: boolean;
  readonly timeoutSeconds?: number;
}

export interface RawOptions extends CallOptions {
  readonly body?: unknown;
  /** The Accept header. Default: JSON. */
  readonly accept?: string;
}

export interface WatchEvent<T extends KubeObject> {
  readonly type: Exclude<WatchEventType, 'ERROR'>;
  readonly object: Stored<T>;
}

/** The content type of each patch type. */
export const patchTypes = {
  json: 'application/json-patch+json',
  merge: 'application/merge-patch+json',
  strategic: 'application/strategic-merge-patch+json',
  apply: 'application/apply-patch+yaml',
} as const;

export type PatchType = keyof typeof patchTypes;

/**
 * A Kubernetes API client. Every method rejects with a StatusError if the server returns a failure (test it with isNotFound,
 * isConflict and so on), and with another Error if the server is unreachable. Requests are not retried.
 */
export interface Client {
  get<T extends KubeObject>(resource: Resource<T>, name: string, options?: SubresourceOptions): Promise<Stored<T>>;
  list<T extends KubeObject>(resource: Resource<T>, options?: ListOptions): Promise<KubeList<Stored<T>>>;
  /** Runs one watch request until the server closes it. An ERROR event is thrown as a StatusError; after a 410, relist. */
  watch<T extends KubeObject>(resource: Resource<T>, options?: WatchOptions): AsyncIterable<WatchEvent<T>>;
  create<T extends KubeObject>(resource: Resource<T>, object: T, options?: WriteOptions): Promise<Stored<T>>;
  /** POSTs to a subresource such as `binding` or `eviction`, whose body has its own kind. */
  createSubresource<T extends KubeObject>(
    resource: Resource<T>,
    name: string,
    subresource: string,
    body: KubeObject,
    options?: NamespaceOptions,
  ): Promise<KubeObject>;
  /** Replaces the object with a PUT. Its resourceVersion, if set, must match the stored one. */
  update<T extends KubeObject>(
    resource: Resource<T>,
    object: T,
    options?: SubresourceOptions & WriteOptions,
  ): Promise<Stored<T>>;
  patch<T extends KubeObject>(
    resource: Resource<T>,
    name: string,
    type: PatchType,
    patch: unknown,
    options?: PatchOptions,
  ): Promise<Stored<T>>;
  delete<T extends KubeObject>(
    resource: Resource<T>,
    name: string,
    options?: NamespaceOptions & { readonly body?: DeleteOptions },
  ): Promise<void>;
  deleteCollection<T extends KubeObject>(
    resource: Resource<T>,
    options?: ListOptions & { readonly body?: DeleteOptions },
  ): Promise<void>;
  /**
   * Requests an arbitrary path, such as discovery or logs. Resolves with the parsed JSON body, or with the text if it is not
   * JSON.
   */
  raw(method: string, path: string, options?: RawOptions): Promise<unknown>;
}
