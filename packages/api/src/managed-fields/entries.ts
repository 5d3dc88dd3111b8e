/**
 * Encodes and decodes metadata.managedFields, and defines which fields are tracked (k8s.io/apimachinery/pkg/util/managedfields).
 */
import type { ObjectMeta, UnstructuredObject } from '../object.ts';
import { jsonKey } from '../equality.ts';
import { isJsonObject, setOwn, type JsonObject } from '../json.ts';
import type { JsonSchema } from '../structural/structural-schema.ts';
import { LEAF, parseFieldsV1, sorted, unionAll, type FieldSet } from './field-set.ts';
import { structuralType, type Typed } from './shape.ts';

export type ManagedFieldsEntry = NonNullable<ObjectMeta['managedFields']>[number];

/** The schema of a kind. Without a known schema, each field is owned individually. */
export interface KindModel {
  /** The key of the kind's built-in schema, such as `V1Pod`. */
  readonly model: string;
  /** The structural schema, for custom resources. */
  readonly schema?: JsonSchema | undefined;
}

/** The attributes of a write that determine field ownership. */
export interface FieldOwnership {
  readonly manager: string;
  /** The subresource being written, or '' for the main resource. */
  readonly subresource: string;
  /** The API version of the write. */
  readonly apiVersion: string;
  /** The kind's schema in an API version. Undefined if that version does not exist, in which case its entries are dropped. */
  modelOf(apiVersion: string): KindModel | undefined;
  /** Fields that this write cannot set, such as `status` or `metadata.labels`. It never takes ownership of them. */
  readonly resetFields: readonly string[];
  /** For a write to the scale subresource, the field names that lead to the replicas. */
  readonly replicasPath?: readonly string[] | undefined;
  /** The time of the write, in RFC 3339. */
  readonly now: string;
}

export interface Application extends FieldOwnership {
  /** The applied configuration: decoded, without defaults. */
  readonly config: UnstructuredObject;
  /** Whether to take ownership of conflicting fields from other managers. */
  readonly force: boolean;
}

/** Maximum number of Update entries. Older ones are merged into an `ancient-changes` entry. */
const UPDATE_ENTRIES_MAX = 10;

/** Fields that no manager ever owns (upstream's stripMeta). */
export const ignored: FieldSet = {
  'f:apiVersion': LEAF,
  'f:kind': LEAF,
  'f:metadata': {
    '.': LEAF,
    ...Object.fromEntries(
      [
        'name',
        'namespace',
        'creationTimestamp',
        'selfLink',
        'uid',
        'clusterName',
        'generation',
        'managedFields',
        'resourceVersion',
      ].map((field) => [`f:${field}`, LEAF]),
    ),
  },
};
export const ignoredMeta = new Set(Object.keys(ignored['f:metadata'] ?? {}).map((element) => element.slice(2)));

/** The fields of an object that this write can own: all except the ignored metadata and `resetFields`. */
export function ownedPart(object: UnstructuredObject, { resetFields }: FieldOwnership): Record<string, unknown> {
  const { metadata }: { readonly metadata: JsonObject } = object;
  const part: JsonObject = {};
  let meta: JsonObject | undefined;
  for (const field in metadata) if (!ignoredMeta.has(field)) (meta ??= {})[field] = metadata[field];
  if (meta !== undefined && !resetFields.includes('metadata')) part['metadata'] = meta;
  for (const field in object)
    if (field !== 'apiVersion' && field !== 'kind' && field !== 'metadata' && !resetFields.includes(field))
      setOwn(part, field, object[field]);
  for (const path of resetFields) {
    if (!path.includes('.')) continue;
    const [field = '', below = ''] = path.split('.', 2);
    if (isJsonObject(part[field])) part[field] = without(part[field], below);
  }
  return part;
}

function without(object: JsonObject, field: string): JsonObject {
  const { [field]: _dropped, ...rest } = object;
  return rest;
}

/** The kind's type in an API version, or undefined if that version does not exist. */
export function typeIn({ modelOf }: FieldOwnership, apiVersion: string | undefined): Typed {
  const kind = apiVersion === undefined ? undefined : modelOf(apiVersion);
  return kind === undefined ? undefined : typeOf(kind);
}

export function typeOf({ model, schema }: KindModel): Typed {
  return schema === undefined ? { type: 'ref', ref: model } : structuralType(schema);
}

export interface Entry {
  readonly meta: Omit<ManagedFieldsEntry, 'fieldsV1'>;
  readonly set: FieldSet | undefined;
}

const hasTime = ({ meta }: Entry): boolean => meta.time !== undefined;

/** Reads a stored object's entries. They were validated on write, so they are not checked again. */
export function storedEntries(object: UnstructuredObject | undefined): Entry[] {
  const entries = (object?.metadata.managedFields ?? []).map(({ fieldsV1, ...meta }) => ({
    meta,
    set: fieldsV1 as FieldSet | undefined,
  }));
  if (entries.every(hasTime)) return entries;
  // A write to the scale subresource can leave a manager two entries, of which the one with a time counts.
  const timed = new Set(entries.filter(hasTime).map(({ meta }) => jsonKey({ ...meta, time: undefined })));
  return entries.filter((each) => hasTime(each) || !timed.has(jsonKey(each.meta)));
}

/** Decodes client-supplied entries. Returns undefined if any of them is invalid. */
export function decodeEntries(entries: readonly ManagedFieldsEntry[] | undefined): Entry[] | undefined {
  try {
    return (entries ?? []).map(({ fieldsV1, ...meta }) => {
      if (meta.operation !== 'Apply' && meta.operation !== 'Update') throw new Error('unknown operation');
      if ((meta.apiVersion ?? '') === '' || meta.fieldsType !== 'FieldsV1') throw new Error('unknown fields');
      return { meta, set: parseFieldsV1(fieldsV1) };
    });
  } catch {
    return undefined;
  }
}

/** Whether the client is clearing managedFields, by sending `[]` or `[{}]`. */
export function isReset(entries: readonly ManagedFieldsEntry[] | undefined): boolean {
  if (entries === undefined || entries.length > 1) return false;
  return Object.keys(entries[0] ?? {}).length === 0;
}

/** Upstream's order: Apply entries first, then by time, manager, version and subresource. */
function compareEntries({ meta: a }: Entry, { meta: b }: Entry): number {
  const keys = ['operation', 'time', 'manager', 'apiVersion', 'subresource'] as const;
  for (const key of keys) {
    const [left, right] = [a[key] ?? '', b[key] ?? ''];
    if (left !== right) return left < right ? -1 : 1;
  }
  return 0;
}

function encodeEntries(entries: readonly Entry[]): ManagedFieldsEntry[] {
  const kept = entries.filter((each) => each.set !== undefined).toSorted(compareEntries);
  return mergeOldest(kept).map(({ meta, set }) => ({ ...meta, fieldsType: 'FieldsV1', fieldsV1: sorted(set ?? LEAF) }));
}

const ANCIENT = 'ancient-changes';

/** Merges the oldest Update entries of the same API version until their number is within the limit. */
function mergeOldest(entries: Entry[]): Entry[] {
  const updates = entries.filter((each) => each.meta.operation === 'Update');
  let surplus = updates.length - UPDATE_ENTRIES_MAX;
  if (surplus <= 0) return entries;
  const kept = new Set(entries);
  const oldest = new Map<string, Entry[]>();
  for (const entry of updates) {
    if (surplus === 0) break;
    const { apiVersion = '' } = entry.meta;
    const older = oldest.get(apiVersion);
    if (older === undefined) oldest.set(apiVersion, [entry]);
    else {
      older.push(entry);
      surplus--;
    }
  }
  for (const [apiVersion, merged] of oldest) {
    if (merged.length === 1) continue;
    for (const entry of merged) kept.delete(entry);
    const time = merged.at(-1)?.meta.time;
    const meta = { manager: ANCIENT, operation: 'Update', apiVersion, ...(time === undefined ? {} : { time }) };
    kept.add({ meta, set: unionAll(merged.map(({ set }) => set)) });
  }
  return [...kept].toSorted(compareEntries);
}

export function setEntries(object: UnstructuredObject, entries: readonly Entry[]): void {
  const encoded = encodeEntries(entries);
  if (encoded.length === 0) delete object.metadata.managedFields;
  else object.metadata.managedFields = encoded;
}

export function isEntryOf(
  entry: Entry,
  operation: string,
  { manager, subresource }: FieldOwnership,
  apiVersion?: string,
): boolean {
  const { meta } = entry;
  return (
    meta.operation === operation &&
    meta.manager === manager &&
    (meta.subresource ?? '') === subresource &&
    (apiVersion === undefined || meta.apiVersion === apiVersion)
  );
}

export function metaOf(operation: 'Apply' | 'Update', apiVersion: string, owner: FieldOwnership): Entry['meta'] {
  const { manager, subresource, now } = owner;
  // As upstream, an entry of the scale subresource has no time.
  if (subresource === 'scale') return { manager, operation, apiVersion, subresource };
  return { manager, operation, apiVersion, time: now, ...(subresource === '' ? {} : { subresource }) };
}
