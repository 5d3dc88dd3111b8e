import type { Payload } from '../src/state-machine/snapshot.ts';

/** Joins the parts of each payload. */
export function* wholePayloads(payloads: Iterable<Payload>): Generator<Buffer, void, undefined> {
  for (const payload of payloads) yield Buffer.concat(Array.from(payload(), (part) => Buffer.from(part ?? [])));
}
