/** Metrics of API Priority and Fairness. The request path only updates plain numbers; labels are resolved at scrape time. */
import { Counter, Gauge, type Registry } from 'prom-client';
import { PlainHistogram, registerPlainHistograms } from '@naru/component';

/** Upstream's histogram buckets, in seconds. */
const durationBuckets = [0, 0.005, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 30];

const rejectionReasons = ['queue-full', 'concurrency-limit', 'time-out', 'cancelled'] as const;
export type RejectionReason = (typeof rejectionReasons)[number];

/** Request counts and durations of one FlowSchema at one priority level. */
export class FlowStats {
  readonly labels: { readonly priority_level: string; readonly flow_schema: string };
  readonly rejected: Record<RejectionReason, number> = {
    'queue-full': 0,
    'concurrency-limit': 0,
    'time-out': 0,
    cancelled: 0,
  };
  readonly waits = { true: new PlainHistogram(durationBuckets), false: new PlainHistogram(durationBuckets) };
  readonly executions = { regular: new PlainHistogram(durationBuckets), watch: new PlainHistogram(durationBuckets) };
  dispatched = 0;
  waiting = 0;
  executing = 0;
  seatsInUse = 0;

  constructor(priorityLevel: string, flowSchema: string) {
    this.labels = { priority_level: priorityLevel, flow_schema: flowSchema };
  }
}

export interface LevelStats {
  readonly name: string;
  readonly nominal: number;
  readonly min: number;
  readonly max: number;
  readonly current: number;
  readonly demandHigh: number;
  readonly demandSmoothed: number;
}

interface FlowControlStats {
  flowStats(): Iterable<FlowStats>;
  levels(): Iterable<LevelStats>;
}

const flowLabels = ['priority_level', 'flow_schema'] as const;

/** Registers upstream's priority and fairness metrics. `source` is read at scrape time. */
export function registerFlowControlMetrics(registry: Registry, source: FlowControlStats): void {
  const prefix = 'apiserver_flowcontrol';
  registry.registerMetric(
    new Counter({
      name: `${prefix}_rejected_requests_total`,
      help: 'Number of requests rejected by API Priority and Fairness subsystem',
      labelNames: [...flowLabels, 'reason'],
      registers: [],
      collect(): void {
        this.reset();
        for (const { labels, rejected } of source.flowStats())
          for (const reason of rejectionReasons)
            if (rejected[reason] > 0) this.inc({ ...labels, reason }, rejected[reason]);
      },
    }),
  );
  registry.registerMetric(
    new Counter({
      name: `${prefix}_dispatched_requests_total`,
      help: 'Number of requests executed by API Priority and Fairness subsystem',
      labelNames: flowLabels,
      registers: [],
      collect(): void {
        this.reset();
        for (const { labels, dispatched } of source.flowStats()) this.inc(labels, dispatched);
      },
    }),
  );
  registerGauges(registry, prefix, source);
  registerHistograms(registry, prefix, source);
}

function registerGauges(registry: Registry, prefix: string, source: FlowControlStats): void {
  const flowGauges: readonly (readonly [string, string, (stats: FlowStats) => number])[] = [
    [
      'current_inqueue_requests',
      'Number of requests currently pending in queues of the API Priority and Fairness subsystem',
      (stats) => stats.waiting,
    ],
    [
      'current_executing_requests',
      'Number of requests in initial (for a WATCH) or any (for a non-WATCH) execution stage in the API Priority and Fairness subsystem',
      (stats) => stats.executing,
    ],
    [
      'current_executing_seats',
      'Concurrency (number of seats) occupied by the currently executing (initial stage for a WATCH, any stage otherwise) requests in the API Priority and Fairness subsystem',
      (stats) => stats.seatsInUse,
    ],
  ];
  for (const [name, help, value] of flowGauges)
    registry.registerMetric(
      new Gauge({
        name: `${prefix}_${name}`,
        help,
        labelNames: flowLabels,
        registers: [],
        collect(): void {
          this.reset();
          for (const stats of source.flowStats()) this.set(stats.labels, value(stats));
        },
      }),
    );
  const levelGauges: readonly (readonly [string, string, (level: LevelStats) => number])[] = [
    ['nominal_limit_seats', 'Nominal number of execution seats configured for each priority level', (l) => l.nominal],
    [
      'lower_limit_seats',
      'Configured lower bound on number of execution seats available to each priority level',
      (l) => l.min,
    ],
    [
      'upper_limit_seats',
      'Configured upper bound on number of execution seats available to each priority level',
      (l) => l.max,
    ],
    [
      'current_limit_seats',
      'current derived number of execution seats available to each priority level',
      (l) => l.current,
    ],
    [
      'demand_seats_high_watermark',
      'High watermark, over last adjustment period, of demand_seats',
      (l) => l.demandHigh,
    ],
    ['demand_seats_smoothed', 'Smoothed seat demands', (l) => l.demandSmoothed],
  ];
  for (const [name, help, value] of levelGauges)
    registry.registerMetric(
      new Gauge({
        name: `${prefix}_${name}`,
        help,
        labelNames: ['priority_level'],
        registers: [],
        collect(): void {
          this.reset();
          for (const level of source.levels()) this.set({ priority_level: level.name }, value(level));
        },
      }),
    );
}

function registerHistograms(registry: Registry, prefix: string, source: FlowControlStats): void {
  const register = (
    name: string,
    help: string,
    of: (stats: FlowStats) => readonly (readonly [Readonly<Record<string, string>>, PlainHistogram])[],
  ): void =>
    registerPlainHistograms(registry, { name: `${prefix}_${name}`, help }, () =>
      [...source.flowStats()].flatMap((stats) =>
        of(stats).map(([labels, histogram]) => [{ ...stats.labels, ...labels }, histogram] as const),
      ),
    );
  register('request_wait_duration_seconds', 'Length of time a request spent waiting in its queue', ({ waits }) => [
    [{ execute: 'true' }, waits.true],
    [{ execute: 'false' }, waits.false],
  ]);
  register(
    'request_execution_seconds',
    'Duration of initial stage (for a WATCH) or any (for a non-WATCH) stage of request execution in the API Priority and Fairness subsystem',
    ({ executions }) => [
      [{ type: 'regular' }, executions.regular],
      [{ type: 'watch' }, executions.watch],
    ],
  );
}
