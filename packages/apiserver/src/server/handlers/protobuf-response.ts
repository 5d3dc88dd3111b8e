/** Lists and watches in Kubernetes protobuf. */
import { setImmediate } from 'node:timers/promises';
import { apiVersionOf, type Resource } from '@naru/api';
import type { FrameEncoder } from '../../cache/cache-event.ts';
import type { CachedObject } from '../../cache/cached-object.ts';
import { protobufCodec } from '../../protobuf/protobuf-codec.ts';
import type { ListResult } from './cache-reads.ts';
import { listKindOf, listMetadata, type ListBody } from './list-response.ts';
import { metaApiVersionOf, type MediaType } from '../negotiation/negotiation.ts';
import { concatChunks, parseCached, partialMetadataChunks } from '../negotiation/table.ts';
import type { ReadView } from '../negotiation/version-view.ts';

/** Objects to encode before yielding to the event loop. */
const OBJECTS_PER_TURN = 256;
/** Bytes to encode before yielding to the event loop. */
const BYTES_PER_TURN = 1024 * 1024;
/** Maximum size of the encoded items that one list keeps in memory. */
const KEPT_BYTES_MAX = 32 * 1024 * 1024;

interface ProtobufForm extends Pick<MediaType, 'as' | 'metaVersion'> {
  readonly resource: Resource;
  readonly view: ReadView | undefined;
}

function shownObject(form: ProtobufForm, bytes: Buffer): Record<string, unknown> {
  const { view, as } = form;
  if (as === 'metadata') return parseCached(concatChunks(partialMetadataChunks({ bytes }, metaApiVersionOf(form))));
  const object = parseCached(bytes);
  return view?.fromStored(object) ?? object;
}

/**
 * Builds a protobuf list body. Its length comes first, so all items are encoded in advance. Items beyond `keptBytesMax` are
 * discarded and encoded again when they are sent.
 */
export async function protobufListBody(
  form: ProtobufForm,
  result: ListResult,
  keptBytesMax = KEPT_BYTES_MAX,
): Promise<ListBody> {
  const encode = ({ bytes }: CachedObject): Buffer => protobufCodec.encodeItem(shownObject(form, bytes));
  const kept: Buffer[] = [];
  let itemBytes = 0;
  let turnBytes = 0;
  for (const [i, object] of result.objects.entries()) {
    const item = encode(object);
    itemBytes += item.length;
    if (itemBytes <= keptBytesMax) kept.push(item);
    turnBytes += object.size;
    if (turnBytes < BYTES_PER_TURN && (i + 1) % OBJECTS_PER_TURN !== 0) continue;
    turnBytes = 0;
    await setImmediate();
  }
  function* items(): Generator<Buffer> {
    for (const [i, object] of result.objects.entries()) yield kept[i] ?? encode(object);
  }
  const { resource, as } = form;
  const typeMeta =
    as === 'metadata'
      ? { apiVersion: metaApiVersionOf(form), kind: 'PartialObjectMetadataList' }
      : { apiVersion: apiVersionOf(resource), kind: listKindOf(resource) };
  const { head, tail } = protobufCodec.encodeList({ ...typeMeta, metadata: listMetadata(result) }, itemBytes);
  return { head, items: items(), tail, length: head.length + itemBytes + tail.length };
}

/** Encodes watch frames as protobuf. */
export function protobufEncoder(form: ProtobufForm): FrameEncoder {
  const { resource, as } = form;
  return {
    key: `protobuf ${as === 'metadata' ? metaApiVersionOf(form) : apiVersionOf(resource)}`,
    encode: (type, { bytes }) => protobufCodec.frame(type, protobufCodec.encode(shownObject(form, bytes))),
    encodeControlFrame: (type, object) => protobufCodec.frame(type, protobufCodec.encode(object)),
  };
}
