import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Payload } from './snapshot.ts';

/** Reads from the disk block the thread, so the encoding of a part pauses after this long. */
const SLICE_MS = 10;

/** Yields the parts of a payload, and lets the event loop turn while slow reads hold one up. `now` is a monotonic clock. */
export async function* payloadParts(
  parts: ReturnType<Payload>,
  now: () => number = () => 0,
): AsyncGenerator<Buffer, void, undefined> {
  let endMs = now() + SLICE_MS;
  for (const part of parts) {
    if (part !== undefined) yield part;
    else if (now() >= endMs) await nextTurn();
    else continue;
    endMs = now() + SLICE_MS;
  }
}
