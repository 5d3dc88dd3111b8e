import { equalJson, namespaceOf, shareJson, type Stored, type UnstructuredObject } from '@naru/api';

/** An object in the watch cache: its JSON bytes, plus the labels and fields that selectors match. */
export interface CachedObject {
  /** The store's key, such as `/registry/pods/default/x`. */
  readonly key: string;
  readonly namespace: string;
  readonly name: string;
  /** The store's modRevision: the object's resourceVersion. */
  readonly revision: number;
  /** The object's JSON with its resourceVersion, as sent to clients. The buffer is shared and must not be modified. */
  readonly bytes: Buffer;
  /** The length of `bytes`. */
  readonly size: number;
  /** Whether each access to `bytes` reads a file, and may throw. */
  readonly isOnDisk: boolean;
  readonly labels: Readonly<Record<string, string>>;
  /** Values of the selectable fields, metadata.name and metadata.namespace included. */
  readonly fields: Readonly<Record<string, string>>;
}

/** Getters for the fields that a kind's field selectors support besides name and namespace. */
export type SelectableFields = Readonly<Record<string, (object: UnstructuredObject) => string>>;

const noLabels: Readonly<Record<string, string>> = Object.freeze({});

/**
 * Extracts the labels and selectable fields of an object. `parsed` is the decoded form of `bytes`. Labels and fields that equal those
 * of `previous` are shared with it.
 */
export function newCachedObject(
  key: string,
  revision: number,
  bytes: Buffer,
  parsed: Stored<UnstructuredObject>,
  selectable: SelectableFields,
  previous?: CachedObject,
): CachedObject {
  const { name } = parsed.metadata;
  const namespace = namespaceOf(parsed);
  const labels = parsed.metadata.labels ?? noLabels;
  const fields: Record<string, string> = { 'metadata.name': name };
  if (namespace !== '') fields['metadata.namespace'] = namespace;
  for (const [field, valueOf] of Object.entries(selectable)) fields[field] = valueOf(parsed);
  return {
    key,
    namespace,
    name,
    revision,
    bytes,
    size: bytes.length,
    isOnDisk: false,
    labels: previous !== undefined && equalJson(labels, previous.labels) ? previous.labels : labels,
    fields: shareJson(fields, previous?.fields),
  };
}
