/**
 * The storage encoding of objects: JSON without resourceVersion, which is the key's modRevision. Encoding puts kind, apiVersion
 * and metadata first, so that the resourceVersion can be spliced in without parsing or re-encoding the object.
 */
import { parseJson, withGoEscapes, type ObjectMeta, type Stored, type UnstructuredObject } from '@naru/api';
import { CorruptObjectError } from './corrupt-object.ts';
import { endOfValue, OPEN_OBJECT, QUOTE } from './json-scan.ts';

const metadataStart = Buffer.from('"metadata":{');

/** Encodes an object for storage, without its resourceVersion and selfLink. */
export function encodeObject(object: UnstructuredObject): Buffer {
  const { kind, apiVersion, metadata, ...rest } = object;
  const { resourceVersion: _resourceVersion, selfLink: _selfLink, ...meta } = metadata;
  const json = JSON.stringify({ kind, apiVersion, metadata: meta, ...rest });
  // Go clients compare a revision's `data` byte for byte with their own encoding.
  return Buffer.from(kind === 'ControllerRevision' ? withGoEscapes(json) : json);
}

/** Returns the offset for inserting the resourceVersion, just after the opening brace of metadata, or -1 for another layout. */
function spliceOffset(stored: Buffer): number {
  const at = stored.indexOf(metadataStart);
  // Only kind and apiVersion may precede metadata: two short strings without nested objects.
  if (at === -1 || at > 512 || stored.subarray(1, at).includes(OPEN_OBJECT)) return -1;
  return at + metadataStart.length;
}

/**
 * Returns `head`, the object with its resourceVersion, and `tail` in one allocation. The fast path needs bytes from
 * `encodeObject`; any other JSON object is parsed and re-encoded.
 */
export function spliceRevision(stored: Buffer, revision: number, head = '', tail = ''): Buffer {
  // Bypass Node's buffer pool, because a long-lived frame would keep its whole slab alive.
  return splice(stored, revision, head, tail, ownMemory);
}

/** Like `spliceRevision`, for bytes that are dropped with the request. They come from Node's buffer pool, which is cheaper. */
export function responseBytes(stored: Buffer, revision: number): Buffer {
  return splice(stored, revision, '', '', pooledMemory);
}

const ownMemory = (size: number): Buffer => Buffer.allocUnsafeSlow(size);
const pooledMemory = (size: number): Buffer => Buffer.allocUnsafe(size);

function splice(
  stored: Buffer,
  revision: number,
  head: string,
  tail: string,
  allocate: (size: number) => Buffer,
): Buffer {
  const offset = spliceOffset(stored);
  if (offset === -1) return spliceParsed(stored, revision, head, tail);
  const insert = `"resourceVersion":"${revision}"${stored[offset] === QUOTE ? ',' : ''}`;
  const size = head.length + stored.length + insert.length + tail.length;
  const bytes = allocate(size);
  let position = bytes.write(head, 0, 'latin1');
  position += stored.copy(bytes, position, 0, offset);
  position += bytes.write(insert, position, 'latin1');
  position += stored.copy(bytes, position, offset);
  bytes.write(tail, position, 'latin1');
  return bytes;
}

function spliceParsed(stored: Buffer, revision: number, head: string, tail: string): Buffer {
  const { kind, apiVersion, metadata, ...rest } = parseJson(stored.toString()) as UnstructuredObject;
  const meta: ObjectMeta = { ...metadata, resourceVersion: String(revision) };
  return Buffer.from(head + JSON.stringify({ kind, apiVersion, metadata: meta, ...rest }) + tail);
}

/** Returns the JSON of an object's `metadata`. For bytes from `encodeObject`, the result is a view and not a copy. */
export function metadataOf(bytes: Buffer): Buffer {
  const offset = spliceOffset(bytes);
  if (offset === -1) return Buffer.from(JSON.stringify((parseJson(bytes.toString()) as UnstructuredObject).metadata));
  return bytes.subarray(offset - 1, endOfValue(bytes, offset - 1));
}

/** Decodes stored bytes and sets the resourceVersion. For bytes that may be corrupt, use `readObject`. */
export function decodeObject(stored: Buffer, revision: number): Stored<UnstructuredObject> {
  const object = parseObject(stored);
  object.metadata.resourceVersion = String(revision);
  return object;
}

/** Decodes a value from the store. @throws CorruptObjectError */
export function readObject(
  key: string,
  { value, modRevision }: { readonly value: Buffer | CorruptObjectError; readonly modRevision: number },
): Stored<UnstructuredObject> {
  if (value instanceof CorruptObjectError) throw value;
  try {
    return decodeObject(value, modRevision);
  } catch (error) {
    throw new CorruptObjectError({ key, modRevision }, 'undecodable', (error as Error).message);
  }
}

/** @throws Error that does not quote the bytes, which may be a secret. */
export function parseObject(bytes: Buffer): Stored<UnstructuredObject> {
  let value: { readonly metadata?: { readonly name?: unknown } | null } | null;
  try {
    value = parseJson(bytes.toString()) as typeof value;
  } catch {
    throw new Error('the value is neither JSON nor Kubernetes protobuf');
  }
  if (typeof value?.metadata?.name !== 'string') throw new Error('the value is not an object with metadata.name');
  return value as Stored<UnstructuredObject>;
}
