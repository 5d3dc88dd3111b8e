/** Supports migrating from client-side to server-side apply through kubectl's last-applied-configuration annotation. */
import { parseJson } from '../int64.ts';
import { isJsonObject } from '../json.ts';
import type { UnstructuredObject } from '../object.ts';
import { type Application, typeIn } from './entries.ts';
import { difference, union, type FieldSet } from './field-set.ts';
import { changedFields, removedFields, setOf } from './typed-value.ts';
import { wellKnownAnnotations } from '../well-known-names.ts';

const LAST_APPLIED = wellKnownAnnotations.lastApplied;
/** Maximum total size of an object's annotation keys and values, in bytes. */
const ANNOTATIONS_BYTES_MAX = 256 * 1024;

/** The migration applies only to kubectl's default field manager. Using another manager name opts out. */
function isKubectl({ manager }: Application): boolean {
  return manager === 'kubectl';
}

/** Fields that kubectl may take over without a conflict, because their live values match its last client-side apply. */
export function fieldsOfLastApplied(live: UnstructuredObject, application: Application): FieldSet | undefined {
  const text = live.metadata.annotations?.[LAST_APPLIED];
  if (!isKubectl(application) || text === undefined) return undefined;
  let applied: unknown;
  try {
    applied = parseJson(text);
  } catch {
    return undefined;
  }
  const { apiVersion } = application;
  if (!isJsonObject(applied) || applied['apiVersion'] !== apiVersion || live.apiVersion !== apiVersion)
    return undefined;
  const type = typeIn(application, apiVersion);
  const differs = union(changedFields(applied, live, type), removedFields(applied, live, type));
  return difference(setOf(applied, type), differs);
}

/** Sorts object keys recursively, as kubectl serializes them. */
function sorted(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(sorted);
  if (!isJsonObject(value)) return value;
  const names = Object.keys(value).toSorted();
  return Object.fromEntries(names.map((name) => [name, sorted(value[name])]));
}

/** Updates an existing last-applied-configuration annotation to the configuration that kubectl is applying. */
export function withLastApplied(object: UnstructuredObject, application: Application): UnstructuredObject {
  const { annotations } = object.metadata;
  if (!isKubectl(application) || annotations?.[LAST_APPLIED] === undefined) return object;
  const { metadata, ...config } = application.config;
  const { [LAST_APPLIED]: _last, ...others } = metadata.annotations ?? {};
  const { annotations: _annotations, ...meta } = metadata;
  const hasOthers = Object.keys(others).length > 0;
  const text = JSON.stringify(sorted({ ...config, metadata: hasOthers ? { ...meta, annotations: others } : meta }));
  annotations[LAST_APPLIED] = `${text}\n`;
  const bytes = Object.entries(annotations).reduce(
    (sum, [key, value]) => sum + Buffer.byteLength(key) + Buffer.byteLength(value),
    0,
  );
  if (bytes > ANNOTATIONS_BYTES_MAX) annotations[LAST_APPLIED] = '';
  return object;
}
