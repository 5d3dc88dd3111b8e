import { ProtobufMessages } from '../src/protobuf/messages.ts';
import { protobufCodec } from '../src/protobuf/protobuf-codec.ts';

const watchEvent = ProtobufMessages.load().ofKind('meta.k8s.io/v1', 'WatchEvent');

/** Decodes a watch frame, given without its length prefix. */
export function decodeEvent(
  bytes: Buffer,
  aliases?: ReadonlyMap<string, string>,
): { readonly type: string; readonly object: Record<string, unknown> } {
  if (watchEvent === undefined) throw new Error('WatchEvent has no message');
  const { type, object } = watchEvent.decode(bytes) as unknown as { type: string; object: { raw: Buffer } };
  return { type, object: protobufCodec.decode(object.raw, aliases) };
}
