/**
 * The Kubernetes protobuf encoding of bodies and watch frames:
 *
 *     body    = "k8s\0" Unknown
 *     Unknown = typeMeta { apiVersion, kind }, raw: bytes of the object's message, contentEncoding '', contentType ''
 *     frame   = 4-byte big-endian length, WatchEvent { type, object { raw: a body } }
 *
 * The structure differs from JSON. Structs that JSON inlines are separate messages, as are scalars such as Quantity and Time.
 * Fields that are not pointers in Go are sent even if they are zero.
 */
import type * as Protobuf from 'protobufjs';
import { JsonCursor, OPEN_OBJECT } from '../storage/json-scan.ts';
import { ProtobufMessages } from './messages.ts';
import { readMessage } from './protobuf-reader.ts';
import { ProtobufWriter } from './protobuf-writer.ts';

export interface TypeMeta {
  readonly apiVersion: string;
  readonly kind: string;
}

const magic = Buffer.from('k8s\0');
const unknownMessage = 'runtime.Unknown';
/** The fields of Unknown after the object: an empty contentEncoding and contentType, which upstream sends. */
const unknownTail = Buffer.from([0x1a, 0, 0x22, 0]);
export const FRAME_HEAD_BYTES = 4;
/** Tags of the length-delimited fields 1 and 2. */
const TAG_ONE = 0x0a;
const TAG_TWO = 0x12;

export function isProtobuf(bytes: Buffer): boolean {
  return bytes.subarray(0, magic.length).equals(magic);
}

/** The message definitions are loaded on first use. */
class ProtobufCodec {
  #loaded: ProtobufMessages | undefined;
  readonly #writer = new ProtobufWriter();

  get #messages(): ProtobufMessages {
    return (this.#loaded ??= ProtobufMessages.load());
  }

  /** Whether a kind has a protobuf message. */
  supports(apiVersion: string, kind: string): boolean {
    return this.#messages.ofKind(apiVersion, kind) !== undefined;
  }

  /**
   * Decodes a body to its JSON form, including kind and apiVersion. `aliases` maps an apiVersion to the one to decode it as.
   * @throws Error with a message for the client.
   */
  decode(body: Buffer, aliases?: ReadonlyMap<string, string>): Record<string, unknown> {
    if (!isProtobuf(body))
      throw new Error('provided data does not appear to be a protobuf message, expected prefix "k8s\\0"');
    const { typeMeta, raw } = this.#unknown().decode(body.subarray(magic.length)) as {
      readonly typeMeta?: Partial<TypeMeta> | null;
      readonly raw?: unknown;
    };
    const { apiVersion: given = '', kind = '' } = typeMeta ?? {};
    const apiVersion = aliases?.get(given) ?? given;
    const type = this.#messages.ofKind(apiVersion, kind);
    if (type === undefined)
      throw new Error(`no kind ${JSON.stringify(kind)} is registered for version ${JSON.stringify(apiVersion)}`);
    return {
      kind,
      ...(apiVersion === '' ? {} : { apiVersion }),
      ...readMessage(type, Buffer.isBuffer(raw) ? raw : Buffer.alloc(0)),
    };
  }

  #unknown(): Protobuf.Type {
    const type = this.#messages.named(unknownMessage);
    if (type === undefined) throw new Error(`${unknownMessage} is missing`);
    return type;
  }

  /** Encodes an object with its envelope. @throws Error if the kind has no protobuf message; check `supports` first. */
  encode(object: object): Buffer {
    return this.transcode(Buffer.from(JSON.stringify(object)));
  }

  /** Like `encode`, for the object's JSON. */
  transcode(json: Buffer, typeMeta = typeMetaOf(json)): Buffer {
    const raw = this.transcodeMessage(json, typeMeta);
    return Buffer.concat([envelopeHead(typeMeta, raw.length), raw, unknownTail]);
  }

  /** Transcodes an object without the envelope. The next call overwrites the result. */
  transcodeMessage(json: Buffer, { apiVersion, kind }: TypeMeta): Buffer {
    const type = this.#messages.ofKind(apiVersion, kind);
    if (type === undefined) throw new Error(`no message for ${kind} of ${apiVersion}`);
    return this.#writer.write(type, json);
  }

  /** Transcodes an object to one element of a list's `items` field. */
  transcodeItem(json: Buffer, typeMeta: TypeMeta): Buffer {
    const message = this.transcodeMessage(json, typeMeta);
    // This version's PartialObjectMetadataList is the only list whose items are field 1.
    const tag = typeMeta.apiVersion === 'meta.k8s.io/v1beta1' ? TAG_ONE : TAG_TWO;
    const prefix = lengthPrefix(tag, message.length);
    // Items are kept for a while, and a slice of Node's buffer pool would keep the garbage beside it.
    const item = Buffer.allocUnsafeSlow(prefix.length + message.length);
    message.copy(item, prefix.copy(item));
    return item;
  }

  /** Encodes the bytes before and after the items of a list. `itemBytes` is the total size of the items. */
  encodeList(
    list: { readonly apiVersion: string; readonly kind: string; readonly metadata: object },
    itemBytes: number,
  ): { readonly head: Buffer; readonly tail: Buffer } {
    const metadata = this.transcodeMessage(Buffer.from(JSON.stringify(list)), list);
    const envelope = envelopeHead(list, metadata.length + itemBytes);
    return { head: Buffer.concat([envelope, metadata]), tail: unknownTail };
  }

  /** Encodes one watch event. `body` is the result of `encode` for its object. */
  frame(type: string, body: Buffer): Buffer {
    const typeText = Buffer.from(type);
    const object = lengthPrefix(TAG_ONE, body.length);
    const event = Buffer.concat([
      lengthPrefix(TAG_ONE, typeText.length),
      typeText,
      lengthPrefix(TAG_TWO, object.length + body.length),
      object,
    ]);
    const head = Buffer.allocUnsafe(FRAME_HEAD_BYTES);
    head.writeUInt32BE(event.length + body.length);
    return Buffer.concat([head, event, body]);
  }

  /** The inverse of `frame`. Undefined if `bytes` does not begin with a complete frame. */
  readFrame(bytes: Buffer): { readonly type: string; readonly body: Buffer; readonly length: number } | undefined {
    const length = bytes.length < FRAME_HEAD_BYTES ? Infinity : FRAME_HEAD_BYTES + bytes.readUInt32BE();
    if (bytes.length < length) return undefined;
    // An event's type is shorter than 128 bytes, so its tag and length take two.
    const typeStart = FRAME_HEAD_BYTES + 2;
    const typeEnd = typeStart + bytes.readUInt8(typeStart - 1);
    const body = bytes.subarray(bytes.indexOf(magic, typeEnd), length);
    return { type: bytes.toString('latin1', typeStart, typeEnd), body, length };
  }
}

/** Reads the kind and apiVersion of an object's JSON, where they normally come first. */
export function typeMetaOf(bytes: Buffer): TypeMeta {
  const found = { apiVersion: '', kind: '' };
  const json = new JsonCursor(bytes);
  if (json.enter(OPEN_OBJECT))
    while ((found.apiVersion === '' || found.kind === '') && json.hasNext()) {
      const key = json.value();
      if (key === 'apiVersion' || key === 'kind') found[key] = String(json.value());
      else json.skip();
    }
  return found;
}

function envelopeHead({ apiVersion, kind }: TypeMeta, rawBytes: number): Buffer {
  const [version, name] = [Buffer.from(apiVersion), Buffer.from(kind)];
  const typeMeta = Buffer.concat([
    lengthPrefix(TAG_ONE, version.length),
    version,
    lengthPrefix(TAG_TWO, name.length),
    name,
  ]);
  return Buffer.concat([magic, lengthPrefix(TAG_ONE, typeMeta.length), typeMeta, lengthPrefix(TAG_TWO, rawBytes)]);
}

/** Encodes the tag and varint length of a length-delimited field. */
function lengthPrefix(fieldTag: number, length: number): Buffer {
  const bytes = [fieldTag];
  let rest = length;
  while (rest > 0x7f) {
    bytes.push((rest % 0x80) | 0x80);
    rest = Math.floor(rest / 0x80);
  }
  bytes.push(rest);
  return Buffer.from(bytes);
}

/** One codec serves the whole process, because its message definitions and encoding plans never change. */
export const protobufCodec = new ProtobufCodec();
