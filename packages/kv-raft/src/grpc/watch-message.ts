/** A gRPC message starts with its length, so that of a large watch response is computed before any value is read. */
import { valueLength, type Version } from '../mvcc/version.ts';
import type { HubEvent } from '../watch/watch-hub.ts';

/** The frame header and the encoded `fields` of a WatchResponse, which `events` will follow. */
export function watchMessageHead(fields: Uint8Array, events: readonly HubEvent[]): Buffer {
  const length = events.reduce((sum, each) => sum + bytesField(eventLength(each)), fields.length);
  const head = Buffer.alloc(5);
  head.writeUInt32BE(length, 1);
  return Buffer.concat([head, fields]);
}

/** Must equal the encoded length of response-codec.ts's `watchEvent`. */
function eventLength({ change, previous }: HubEvent): number {
  const type = change.version === 0 ? 1 : 0;
  return varintField(type) + keyValueField(change) + (previous === undefined ? 0 : keyValueField(previous));
}

function keyValueField(kv: Version): number {
  const revisions = varintField(kv.create) + varintField(kv.main) + varintField(kv.version);
  const lease = kv.lease === 0n ? 0 : 1 + Math.ceil(BigInt.asUintN(64, kv.lease).toString(2).length / 7);
  return bytesField(bytesField(kv.key.length) + revisions + bytesField(valueLength(kv)) + lease);
}

function bytesField(length: number): number {
  return varintField(length) + length;
}

/** A default is omitted, and every tag takes one byte. */
function varintField(value: number): number {
  if (value === 0) return 0;
  let bytes = 2;
  for (let rest = value; rest >= 128; rest /= 128) bytes++;
  return bytes;
}
