/** Lists and watches in Kubernetes protobuf. */
import { apiVersionOf, type Resource } from '@naru/api';
import type { Steps } from '@naru/component';
import type { FrameEncoder } from '../../cache/cache-event.ts';
import type { CachedObject } from '../../cache/cached-object.ts';
import { protobufCodec, type TypeMeta } from '../../protobuf/protobuf-codec.ts';
import type { ListResult } from './cache-reads.ts';
import { listKindOf, listMetadata, type ListBody } from './list-response.ts';
import { metaApiVersionOf, type MediaType } from '../negotiation/negotiation.ts';
import { concatChunks, partialMetadataChunks } from '../negotiation/table.ts';
import { viewBytes, type ReadView } from '../negotiation/version-view.ts';

/** Maximum size of the encoded items that are kept for all lists together. */
const KEPT_BYTES_MAX = 32 * 1024 * 1024;
/** The memory of a kept item in addition to its bytes. */
const ITEM_OVERHEAD_BYTES = 200;

interface ProtobufForm extends Pick<MediaType, 'as' | 'metaVersion'> {
  readonly resource: Resource;
  readonly view: ReadView | undefined;
}

function shownJson(form: ProtobufForm, bytes: Buffer): Buffer {
  const { view, as } = form;
  if (as === 'metadata') return concatChunks(partialMetadataChunks({ bytes }, metaApiVersionOf(form)));
  return view === undefined ? bytes : viewBytes(view, bytes);
}

function shownType(form: ProtobufForm): TypeMeta {
  return form.as === 'metadata'
    ? { apiVersion: metaApiVersionOf(form), kind: 'PartialObjectMetadata' }
    : { apiVersion: apiVersionOf(form.resource), kind: form.resource.kind };
}

const keyOf = (form: ProtobufForm): string => `protobuf ${shownType(form).apiVersion}`;

/** The encoded items of recent lists. Lists share them, so neither time nor memory grows with the number of clients. */
export class ProtobufItems {
  readonly #bytesMax: number;
  readonly #byForm = new Map<string, WeakMap<CachedObject, Buffer>>();
  #bytes = 0;

  constructor(bytesMax = KEPT_BYTES_MAX) {
    this.#bytesMax = bytesMax;
  }

  encoderOf(form: ProtobufForm): (object: CachedObject) => Buffer {
    const [key, typeMeta] = [keyOf(form), shownType(form)];
    return (object) => {
      let item = this.#byForm.get(key)?.get(object);
      if (item !== undefined) return item;
      item = protobufCodec.transcodeItem(shownJson(form, object.bytes), typeMeta);
      if (this.#bytes > this.#bytesMax) this.clear();
      this.#bytes += item.length + ITEM_OVERHEAD_BYTES;
      this.#byForm.set(key, (this.#byForm.get(key) ?? new WeakMap()).set(object, item));
      return item;
    };
  }

  clear(): void {
    this.#byForm.clear();
    this.#bytes = 0;
  }
}

/** Builds a protobuf list body. Its length comes first, so all items are encoded in advance, and again if `kept` has dropped them. */
export function* protobufListBody(form: ProtobufForm, result: ListResult, kept: ProtobufItems): Steps<ListBody> {
  const encode = kept.encoderOf(form);
  let itemBytes = 0;
  for (const object of result.objects) {
    itemBytes += encode(object).length;
    yield;
  }
  const kind = form.as === 'metadata' ? 'PartialObjectMetadataList' : listKindOf(form.resource);
  const { head, tail } = protobufCodec.encodeList(
    { ...shownType(form), kind, metadata: listMetadata(result) },
    itemBytes,
  );
  return { head, items: result.objects.values().map(encode), tail, length: head.length + itemBytes + tail.length };
}

/** Encodes watch frames as protobuf. */
export function protobufEncoder(form: ProtobufForm): FrameEncoder {
  const typeMeta = shownType(form);
  return {
    key: keyOf(form),
    encode: (type, { bytes }) => protobufCodec.frame(type, protobufCodec.transcode(shownJson(form, bytes), typeMeta)),
    encodeControlFrame: (type, object) => protobufCodec.frame(type, protobufCodec.encode(object)),
  };
}
