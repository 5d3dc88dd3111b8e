import { spliceRevision } from '../storage/object-codec.ts';
import type { CachedObject } from './cached-object.ts';

export type CacheEventType = 'ADDED' | 'MODIFIED' | 'DELETED';

/** Encodes watch events in a client's format. Each event is encoded once per `key`, and watchers share the bytes. */
export interface FrameEncoder {
  /** Identifies the format, such as `table Metadata`. */
  readonly key: string;
  /** Encodes a whole frame, including its delimiter. The bytes of `object` carry the event's resourceVersion. */
  encode(type: CacheEventType, object: CachedObject): Buffer;
  /** The encoder for all frames after a watch's first, if that one carries extra data such as table columns. */
  readonly subsequent?: FrameEncoder;
  /** Encodes a BOOKMARK or ERROR frame. Default: JSON. */
  encodeControlFrame?(type: 'BOOKMARK' | 'ERROR', object: Readonly<Record<string, unknown>>): Buffer;
}

/** Encodes a BOOKMARK or ERROR frame in the watch's format. */
export function encodeControlFrame(
  type: 'BOOKMARK' | 'ERROR',
  object: object,
  encoder: FrameEncoder | undefined,
): Buffer {
  return (
    encoder?.encodeControlFrame?.(type, object as Record<string, unknown>) ??
    encodeFrame(type, Buffer.from(JSON.stringify(object)))
  );
}

const frameTail = '}\n';

export function frameHead(type: string): string {
  return `{"type":"${type}","object":`;
}

/** Wraps an object's JSON bytes in `{"type":T,"object":O}` and a newline. */
export function encodeFrame(type: string, object: Buffer): Buffer {
  const head = frameHead(type);
  const frame = Buffer.allocUnsafeSlow(head.length + object.length + frameTail.length);
  frame.write(head, 0, 'latin1');
  object.copy(frame, head.length);
  frame.write(frameTail, head.length + object.length, 'latin1');
  return frame;
}

/**
 * Builds the watch frame of a put from stored bytes. The returned object bytes are a view into the frame, to save an allocation.
 */
export function encodePut(
  type: 'ADDED' | 'MODIFIED',
  stored: Buffer,
  revision: number,
): { frame: Buffer; bytes: Buffer } {
  const frame = spliceRevision(stored, revision, frameHead(type), frameTail);
  return { frame, bytes: objectIn(frame, type) };
}

function objectIn(frame: Buffer, type: CacheEventType): Buffer {
  return frame.subarray(frameHead(type).length, frame.length - frameTail.length);
}

/**
 * One change to one object. For a watch with a selector, an object that starts to match is ADDED. One that stops matching is
 * DELETED, with its previous state and the resourceVersion of the change.
 */
export class CacheEvent {
  readonly type: CacheEventType;
  readonly revision: number;
  /** The object after the change. For DELETED, its last state with the revision of the deletion. */
  readonly object: CachedObject;
  /** The object before the change; undefined for ADDED. It may be `object` if no selector can tell the two apart. */
  readonly previous: CachedObject | undefined;
  /** The JSON frame of the event's own type, which most watchers get. */
  #frame: Buffer | undefined;
  #otherFrames: Map<string, Buffer> | undefined;

  constructor(type: CacheEventType, object: CachedObject, previous: CachedObject | undefined, frame?: Buffer) {
    this.type = type;
    this.revision = object.revision;
    this.object = object;
    this.previous = previous;
    this.#frame = frame;
  }

  /** Bytes of object data that the event retains. */
  get size(): number {
    return Math.max(this.object.size, this.previous?.size ?? 0);
  }

  /** Returns the cached frame for a watch that sees the event as `type`. Without an `encoder`, the frame is plain JSON. */
  frame(type: CacheEventType, encoder: FrameEncoder | undefined): Buffer {
    if (encoder === undefined && type === this.type) return (this.#frame ??= encodeFrame(type, this.object.bytes));
    const key = encoder === undefined ? type : `${type} ${encoder.key}`;
    let frame = this.#otherFrames?.get(key);
    if (frame === undefined) {
      const object = type === 'DELETED' && this.type !== 'DELETED' ? this.#previousAtRevision() : this.object;
      frame = encoder === undefined ? encodeFrame(type, object.bytes) : encoder.encode(type, object);
      (this.#otherFrames ??= new Map()).set(key, frame);
    }
    return frame;
  }

  /** Frees the frames of other types and formats. A watch that resumes from the history encodes them again. */
  releaseFrames(): void {
    this.#otherFrames = undefined;
  }

  #previousAtRevision(): CachedObject {
    const previous = this.previous ?? this.object;
    return atRevision(previous, this.revision);
  }
}

/** The event of an object's deletion. It holds one copy of the bytes, which is what the history's size limit counts. */
export function deletionOf(last: CachedObject, revision: number): CacheEvent {
  const deleted = atRevision(last, revision);
  const frame = encodeFrame('DELETED', deleted.bytes);
  const object = { ...deleted, bytes: objectIn(frame, 'DELETED') };
  return new CacheEvent('DELETED', object, object, frame);
}

/** The same object with another resourceVersion. */
function atRevision(object: CachedObject, revision: number): CachedObject {
  const from = `"resourceVersion":"${object.revision}"`;
  const { key, namespace, name, labels, fields, bytes: old } = object;
  const at = old.indexOf(from);
  const to = `"resourceVersion":"${revision}"`;
  const bytes = at === -1 ? old : Buffer.concat([old.subarray(0, at), Buffer.from(to), old.subarray(at + from.length)]);
  return { key, namespace, name, revision, bytes, size: bytes.length, isOnDisk: false, labels, fields };
}
