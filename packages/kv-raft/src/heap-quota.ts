import { getHeapStatistics } from 'node:v8';

export const QUOTA_BACKEND_BYTES_DEFAULT = 2 ** 31;
/** Share of V8's heap that the store may use. The rest is for the log, requests and garbage. */
const HEAP_SHARE = 0.6;

/** Caps the quota at what the heap can hold: a full store still accepts deletes, but a full heap ends the process. */
export function quotaWithinHeap(quotaBackendBytes: number): number {
  return Math.min(quotaBackendBytes, Math.floor(getHeapStatistics().heap_size_limit * HEAP_SHARE));
}
