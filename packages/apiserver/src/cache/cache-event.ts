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
  const head = frameHead(type);
  const frame = spliceRevision(stored, revision, head, frameTail);
  return { frame, bytes: frame.subarray(head.length, frame.length - frameTail.length) };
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
  /** The object before the change; undefined for ADDED. */
  readonly previous: CachedObject | undefined;
  readonly #frames = new Map<string, Buffer>();

  constructor(type: CacheEventType, object: CachedObject, previous: CachedObject | undefined, frame?: Buffer) {
    this.type = type;
    this.revision = object.revision;
    this.object = object;
    this.previous = previous;
    if (frame !== undefined) this.#frames.set(type, frame);
  }

  /** Bytes of object data that the event retains. */
  get size(): number {
    return Math.max(this.object.bytes.length, this.previous?.bytes.length ?? 0);
  }

  /** Returns the cached frame for a watch that sees the event as `type`. Without an `encoder`, the frame is plain JSON. */
  frame(type: CacheEventType, encoder: FrameEncoder | undefined): Buffer {
    const key = encoder === undefined ? type : `${type} ${encoder.key}`;
    let frame = this.#frames.get(key);
    if (frame === undefined) {
      const object = type === 'DELETED' && this.type !== 'DELETED' ? this.#previousAtRevision() : this.object;
      frame = encoder === undefined ? encodeFrame(type, object.bytes) : encoder.encode(type, object);
      this.#frames.set(key, frame);
    }
    return frame;
  }

  #previousAtRevision(): CachedObject {
    const previous = this.previous ?? this.object;
    return atRevision(previous, this.revision);
  }
}

/** The same object with another resourceVersion. */
export function atRevision(object: CachedObject, revision: number): CachedObject {
  const from = `"resourceVersion":"${object.revision}"`;
  const at = object.bytes.indexOf(from);
  const to = `"resourceVersion":"${revision}"`;
  const bytes =
    at === -1
      ? object.bytes
      : Buffer.concat([object.bytes.subarray(0, at), Buffer.from(to), object.bytes.subarray(at + from.length)]);
  return { ...object, revision, bytes };
}
