import type { EventBatch, HubEvent } from './watch-hub.ts';

/** The events of one response. */
export interface BatchSlice {
  readonly events: readonly HubEvent[];
  /** The revision in the response's header. */
  readonly revision: number;
  readonly fragment: boolean;
  readonly bytes: number;
}

/**
 * Splits a batch into responses of at most `bytesMax`. A fragment can end after any event, and other responses only after a
 * revision. An event or revision that exceeds the limit gets a response of its own.
 */
export function splitBatch(
  { events, revision }: EventBatch,
  options: { readonly fragment: boolean; readonly bytesMax: number; readonly bytesOf: (event: HubEvent) => number },
): readonly BatchSlice[] {
  const { fragment, bytesMax, bytesOf } = options;
  const slices: BatchSlice[] = [];
  // The current response has the events from `start` to `end`. Those after `end` are pending until a response may end.
  let start = 0;
  let end = 0;
  let bytes = 0;
  let pendingBytes = 0;
  for (const [index, event] of events.entries()) {
    const { main } = event.change;
    pendingBytes += bytesOf(event);
    if (!fragment && events[index + 1]?.change.main === main) continue;
    if (end > start && bytes + pendingBytes > bytesMax) {
      slices.push({ events: events.slice(start, end), revision: fragment ? revision : main - 1, fragment, bytes });
      start = end;
      bytes = 0;
    }
    end = index + 1;
    bytes += pendingBytes;
    pendingBytes = 0;
  }
  slices.push({ events: events.slice(start), revision, fragment: false, bytes });
  return slices;
}
