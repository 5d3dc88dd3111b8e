/** The tables below `/debug/api_priority_and_fairness`, with upstream's columns. */
import { apiVersionOf } from '@naru/api';
import type { RequestInfo } from '../request/request-info.ts';
import type { FlowStats } from './flow-control-metrics.ts';
import { ESTIMATED_SERVICE_MS, type QueueSet, type Ticket } from './queuing/queue-set.ts';

/** A level may be configured with ten million queues. */
const QUEUES_SHOWN_MAX = 10_000;
const COLUMN_WIDTH_MIN = 8;
/** Go's zero time, which is the start time of a waiting request. */
const NEVER = '0001-01-01T00:00:00Z';

export interface DumpedRequest {
  readonly ticket: Ticket;
  readonly stats: FlowStats;
  readonly distinguisher: string;
  readonly user: string;
  readonly info: RequestInfo;
}

export interface DumpedLevel {
  /** Undefined if the level has no queues. */
  readonly queuing: { readonly queues: number } | undefined;
  readonly queues: QueueSet;
  readonly flowStats: ReadonlyMap<string, FlowStats>;
  /** The waiting and the executing requests. */
  readonly requests: ReadonlySet<DumpedRequest>;
}

type Row = readonly (string | number | boolean)[];
type Levels = readonly (readonly [string, DumpedLevel])[];

/** `epochMs` is the time at which the monotonic clock was 0. Returns undefined for an unknown path. */
export function dumpState(
  path: string,
  query: URLSearchParams,
  byName: ReadonlyMap<string, DumpedLevel>,
  epochMs: number,
): string | undefined {
  const levels = [...byName].sort(([a], [b]) => (a < b ? -1 : 1));
  switch (path) {
    case '/debug/api_priority_and_fairness/dump_priority_levels':
      return formatRows(levelRows(levels));
    case '/debug/api_priority_and_fairness/dump_queues':
      return formatRows(queueRows(levels));
    case '/debug/api_priority_and_fairness/dump_requests':
      return formatRows(requestRows(levels, epochMs, (query.get('includeRequestDetails') ?? '') !== ''));
    default:
      return undefined;
  }
}

const sum = <T>(items: Iterable<T>, valueOf: (item: T) => number): number =>
  Iterator.from(items).reduce((total, each) => total + valueOf(each), 0);

function* levelRows(levels: Levels): Generator<Row> {
  yield 'PriorityLevelName ActiveQueues IsIdle IsQuiescing WaitingRequests ExecutingRequests DispatchedRequests RejectedRequests TimedoutRequests CancelledRequests'.split(
    ' ',
  );
  for (const [name, { queues, flowStats, requests }] of levels) {
    const total = (valueOf: (stats: FlowStats) => number): number => sum(flowStats.values(), valueOf);
    const waiting = [...requests].filter(({ ticket }) => ticket.state === 'waiting');
    yield [
      name,
      new Set(waiting.map(({ ticket }) => ticket.queue)).size,
      requests.size === 0,
      false,
      queues.waiting,
      queues.executing,
      total(({ dispatched }) => dispatched),
      total(({ rejected }) => sum(Object.values(rejected), (count) => count)),
      total(({ rejected }) => rejected['time-out']),
      total(({ rejected }) => rejected.cancelled),
    ];
  }
}

const seatSeconds = (seatMs: number): string => `${(Math.max(0, seatMs) / 1000).toFixed(8)}ss`;

function* queueRows(levels: Levels): Generator<Row> {
  yield 'PriorityLevelName Index PendingRequests ExecutingRequests SeatsInUse NextDispatchR InitialSeatsSum MaxSeatsSum TotalWorkSum'.split(
    ' ',
  );
  for (const [name, { queuing, queues }] of levels)
    for (let i = 0; i < Math.min(queuing?.queues ?? 0, QUEUES_SHOWN_MAX); i++) {
      const { waiting, executing, seatsInUse, nextDispatchR, waitingSeats } = queues.queueAt(i);
      const work = seatSeconds(waitingSeats * ESTIMATED_SERVICE_MS);
      yield [
        name,
        i,
        waiting.length,
        executing,
        seatsInUse,
        seatSeconds(nextDispatchR),
        waitingSeats,
        waitingSeats,
        work,
      ];
    }
}

function* requestRows(levels: Levels, epochMs: number, hasDetails: boolean): Generator<Row> {
  // The misspelling is upstream's.
  const columns =
    'PriorityLevelName FlowSchemaName QueueIndex RequestIndexInQueue FlowDistingsher ArriveTime InitialSeats FinalSeats AdditionalLatency StartTime';
  const details = ' UserName Verb APIPath Namespace Name APIVersion Resource SubResource';
  yield (hasDetails ? columns + details : columns).split(' ');
  const timeOf = (monotonicMs: number): string => new Date(epochMs + monotonicMs).toISOString();
  for (const [level, { queuing, requests }] of levels)
    for (const { ticket, stats, distinguisher, user, info } of requests) {
      const { queue, state, seats, arrivedMs, startedMs } = ticket;
      const place = [queuing === undefined ? -1 : (queue?.index ?? -1), queue?.waiting.indexOf(ticket) ?? -1];
      const started = state === 'waiting' ? NEVER : timeOf(startedMs);
      const row = [
        level,
        stats.labels.flow_schema,
        ...place,
        distinguisher,
        timeOf(arrivedMs),
        seats,
        0,
        '0s',
        started,
      ];
      const { verb, path, namespace, name, resource, subresource } = info;
      yield hasDetails ? [...row, user, verb, path, namespace, name, apiVersionOf(info), resource, subresource] : row;
    }
}

/** Separates cells with commas, and aligns them. */
function formatRows(rows: Iterable<Row>): string {
  const table = Array.from(rows, (row) => row.map((cell, i) => `${cell}${i < row.length - 1 ? ', ' : '\n'}`));
  const widths = (table[0] ?? [])
    .slice(0, -1)
    .map((_, i) => table.reduce((width, row) => Math.max(width, row[i]?.length ?? 0), COLUMN_WIDTH_MIN));
  return table.flatMap((row) => row.map((cell, i) => cell.padEnd(widths[i] ?? 0))).join('');
}
