/** Estimates a request's cost in seats, as upstream does: by the size of the objects that it holds in memory at once. */
import { booleanParameter } from '@naru/api';
import type { RequestInfo } from '../../request/request-info.ts';

/** Maximum seats per request. */
const SEATS_MAX = 100;
const BYTES_PER_SEAT = 100_000;
/** A list from the watch cache is streamed, so it counts as no larger than this. */
const STREAMED_BYTES_MAX = 1_000_000;

/** The number and total size of a resource's objects. */
export interface ResourceSize {
  readonly size: number;
  readonly sizeBytes: number;
}

/**
 * Lists, and watches that start with the existing objects, take seats by size. Other requests take one. `sizeOf` returns undefined for
 * a resource that is not stored here. `seatsMax` is the priority level's limit per request.
 */
export function estimateSeats(
  info: RequestInfo,
  query: URLSearchParams,
  sizeOf: (info: RequestInfo) => ResourceSize | undefined,
  seatsMax: number,
): number {
  const { verb, name } = info;
  if (verb !== 'list' && (verb !== 'watch' || !hasInitialEvents(query))) return 1;
  const { size: count = 0, sizeBytes = 0 } = sizeOf(info) ?? {};
  if (count === 0) return 1;
  const limit = Number(query.get('limit') ?? 0);
  const isStreamed = verb === 'watch' || !needsHistory(query, limit);
  const hasSelector = (query.get('labelSelector') ?? '') !== '' || (query.get('fieldSelector') ?? '') !== '';
  let loaded = limit > 0 ? Math.min(limit, count) : count;
  if (name !== '') loaded = 1;
  else if (!isStreamed && hasSelector) loaded = Math.max(loaded, Math.floor(count / 2));
  const bytes = Math.min((loaded * sizeBytes) / count, isStreamed ? STREAMED_BYTES_MAX : Infinity);
  return Math.max(1, Math.min(SEATS_MAX, seatsMax, Math.ceil(bytes / BYTES_PER_SEAT)));
}

const hasVersion = (query: URLSearchParams): boolean => !['', '0'].includes(query.get('resourceVersion') ?? '');

function hasInitialEvents(query: URLSearchParams): boolean {
  return !hasVersion(query) || booleanParameter(query, 'sendInitialEvents') === true;
}

/** Whether a list is of a past revision, which may have to be read from the store. */
function needsHistory(query: URLSearchParams, limit: number): boolean {
  const match = query.get('resourceVersionMatch') ?? '';
  if (match !== '') return match !== 'NotOlderThan';
  return (query.get('continue') ?? '') !== '' || (limit > 0 && hasVersion(query));
}
