/** Translates the JSON of the corpus to and from protobuf, as a Go client would send and read it. */
import { isJsonObject, parseJson } from '@naru/api';
import { decodeEvent } from '../../../packages/apiserver/test/protobuf-events.ts';
import { protobufCodec } from '../../../packages/apiserver/src/protobuf/protobuf-codec.ts';
import { betaResources } from '../next-version.ts';

export const protobufType = 'application/vnd.kubernetes.protobuf';

const FRAME_HEAD_BYTES = 4;
/** These versions have the fields of v1. */
const aliases = new Map(Object.values(betaResources).map(([group, version]) => [`${group}/${version}`, `${group}/v1`]));

/** Returns undefined for a body that protobuf cannot express, such as a custom resource or malformed JSON. */
export function encodeBody(json: string): Buffer | undefined {
  try {
    const object = parseJson(json);
    if (!isJsonObject(object)) return undefined;
    // A ConfigMap's data cannot be a list in protobuf. The recorded request has the items under their indexes.
    if (object['kind'] === 'ConfigMap' && Array.isArray(object['data']))
      object['data'] = Object.fromEntries(object['data'].entries());
    return protobufCodec.encode(object);
  } catch {
    return undefined;
  }
}

export function decodeBody(body: Buffer): string {
  return JSON.stringify(protobufCodec.decode(body, aliases));
}

/** Converts the frames of a watch to lines of JSON. */
export async function* decodeFrames(stream: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let rest = Buffer.alloc(0);
  for await (const chunk of stream) {
    rest = Buffer.concat([rest, chunk]);
    while (rest.length >= FRAME_HEAD_BYTES && rest.length >= FRAME_HEAD_BYTES + rest.readUInt32BE(0)) {
      const end = FRAME_HEAD_BYTES + rest.readUInt32BE(0);
      yield Buffer.from(`${JSON.stringify(decodeEvent(rest.subarray(FRAME_HEAD_BYTES, end), aliases))}\n`);
      rest = rest.subarray(end);
    }
  }
}
