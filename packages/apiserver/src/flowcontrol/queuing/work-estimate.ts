/** Estimates a request's cost in seats. A request for a single object costs one seat. */
import { booleanParameter } from '@naru/api';
import type { RequestInfo } from '../../request/request-info.ts';

/** Maximum seats per request, as upstream. */
const SEATS_MAX = 10;
/** A list costs one seat per this many objects. */
const OBJECTS_PER_SEAT = 100;

/**
 * Lists and watches with `sendInitialEvents` take one seat per hundred objects; other requests take one seat. `countOf` returns a
 * resource's object count, if known. `seatsMax` is the priority level's limit per request.
 */
export function estimateSeats(
  info: RequestInfo,
  query: URLSearchParams,
  countOf: (info: RequestInfo) => number | undefined,
  seatsMax: number,
): number {
  const { verb, name } = info;
  const isList = verb === 'list' || (verb === 'watch' && booleanParameter(query, 'sendInitialEvents') === true);
  if (!isList || name !== '') return 1;
  const count = countOf(info) ?? 0;
  const limit = Number(query.get('limit') ?? 0);
  const processed = limit > 0 ? Math.min(limit, count) : count;
  return Math.max(1, Math.min(SEATS_MAX, seatsMax, Math.ceil(processed / OBJECTS_PER_SEAT)));
}
