/**
 * API Priority and Fairness (flowcontrol.apiserver.k8s.io). A FlowSchema assigns each request to a flow and a priority level. The
 * request occupies seats of that level and may be queued until they are free. Each API server enforces its limits independently.
 *
 * Seats bound the requests in progress, and the memory that those hold. `long-work/` divides the one thread among them, by the same
 * levels and flows.
 */
import { createHash } from 'node:crypto';
import {
  BoundedMap,
  getOrInsert,
  type FlowSchema,
  flowSchemas,
  type KubeObject,
  type Model,
  type PriorityLevelConfiguration,
  priorityLevelConfigurations,
  type Stored,
} from '@naru/api';
import type { Clock } from '@naru/component';
import type { ObjectChange, ObjectObserver } from '../cache/object-observer.ts';
import type { RequestInfo } from '../request/request-info.ts';
import {
  type LimiterMetrics,
  type RequestKind,
  requestKindOf,
  TooManyRequests,
  type LimitedRequest,
  type RequestLimiter,
} from './request-limiter.ts';
import {
  mandatoryFlowSchemas,
  mandatoryPriorityLevels,
} from '../registry/strategies/flowcontrol/bootstrap-configuration-data.ts';
import {
  FlowStats,
  registerFlowControlMetrics,
  type LevelStats,
  type RejectionReason,
} from './flow-control-metrics.ts';
import {
  currentLimits,
  nominalLimits,
  seatsMaxOf,
  smoothDemand,
  type LevelLimits,
} from './queuing/concurrency-limits.ts';
import { distinguisherValue, FlowClassifier } from './queuing/flow-classifier.ts';
import { newTicket, QueueSet } from './queuing/queue-set.ts';
import { dealHand } from './queuing/shuffle-sharding.ts';
import { estimateSeats, type ResourceSize } from './queuing/work-estimate.ts';
import { dumpState, type DumpedRequest } from './state-dump.ts';

/** Interval between adjustments of seat borrowing. */
const BORROWING_INTERVAL_MS = 10_000;
/** Maximum flows per FlowSchema whose shuffle-sharding hand is cached. */
const FLOWS_MAX = 4096;

interface PriorityAndFairnessOptions {
  /** The sum of `--max-requests-inflight` and `--max-mutating-requests-inflight`. */
  readonly serverLimit: number;
  /** How long a request may wait for its seats. */
  readonly requestWaitLimitMs: number;
  readonly clock: Clock;
  readonly metrics: LimiterMetrics;
  /** Returns undefined for a resource that this server does not store. */
  readonly sizeOf: (info: RequestInfo) => ResourceSize | undefined;
}

/** The shuffle-sharding hand of all flows at a level without queuing. */
const onlyHand = [0] as const;

interface Level {
  config: PriorityLevelConfiguration;
  /** Undefined if the level rejects requests instead of queuing them. */
  queuing: Queuing | undefined;
  limits: LevelLimits;
  /** Maximum seats that one request may occupy. */
  seatsMax: number;
  smoothedDemand: number;
  highDemand: number;
  readonly queues: QueueSet;
  /** Cached shuffle-sharding hands, by FlowSchema name and flow distinguisher. */
  readonly hands: Map<string, Map<string, readonly number[]>>;
  readonly flowStats: Map<string, FlowStats>;
  /** The waiting and the executing requests. */
  readonly requests: Set<TrackedRequest>;
}

export class PriorityAndFairness implements RequestLimiter, ObjectObserver {
  readonly resources = [flowSchemas, priorityLevelConfigurations];
  readonly #options: PriorityAndFairnessOptions;
  readonly #schemas = new Map<string, FlowSchema>();
  readonly #configs = new Map<string, PriorityLevelConfiguration>();
  readonly #levels = new Map<string, Level>();
  #classifier = new FlowClassifier([]);
  #isStale = true;
  readonly #inflight = { mutating: 0, readOnly: 0 };

  constructor(options: PriorityAndFairnessOptions) {
    this.#options = options;
    for (const schema of mandatoryFlowSchemas) this.#schemas.set(schema.metadata.name ?? '', schema);
    for (const level of mandatoryPriorityLevels) this.#configs.set(level.metadata.name ?? '', level);
    registerFlowControlMetrics(options.metrics.registry, {
      flowStats: () => [...this.#levels.values()].flatMap((level) => [...level.flowStats.values()]),
      levels: () => [...this.#levels.values()].map(levelStatsOf),
    });
  }

  observe({ type, resource, object }: ObjectChange): void {
    if (resource.resource === flowSchemas.resource) applyChange(this.#schemas, type, object, mandatoryFlowSchemas);
    else applyChange(this.#configs, type, object, mandatoryPriorityLevels);
    this.#isStale = true;
  }

  acquire(request: LimitedRequest): (() => void) | Promise<() => void> {
    const { info, user, query, response } = request;
    const isWatch = info.verb === 'watch';
    if (request.longRunning && !isWatch) return () => undefined;
    if (this.#isStale) this.#applyConfiguration();
    const compiled = this.#classifier.classify(user, info);
    const levelName = compiled?.schema.spec?.priorityLevelConfiguration.name ?? '';
    const level = this.#levels.get(levelName);
    // The catch-all FlowSchema misses only users who are in neither system:authenticated nor system:unauthenticated.
    if (compiled === undefined || level === undefined) throw new TooManyRequests();
    const schemaName = compiled.schema.metadata.name ?? '';
    response.setHeader('X-Kubernetes-PF-FlowSchema-UID', compiled.schema.metadata.uid ?? '');
    response.setHeader('X-Kubernetes-PF-PriorityLevel-UID', level.config.metadata.uid ?? '');
    const { queuing, seatsMax } = level;
    const distinguisher = distinguisherValue(compiled, user, info);
    const hand = queuing === undefined ? onlyHand : handOf(level, schemaName, distinguisher);
    const ticket = newTicket(estimateSeats(info, query, this.#options.sizeOf, seatsMax), hand);
    const stats = getOrInsert(level.flowStats, schemaName, () => new FlowStats(levelName, schemaName));
    const refusal = level.queues.enqueue(ticket, this.#options.clock.monotonic());
    if (refusal !== undefined) throw reject(stats, refusal);
    const tracked: TrackedRequest = {
      level,
      stats,
      ticket,
      type: isWatch ? 'watch' : 'regular',
      kind: requestKindOf(info.verb),
      distinguisher,
      user: user.name,
      info,
    };
    level.requests.add(tracked);
    return ticket.state === 'executing' ? this.#begin(tracked) : this.#wait(tracked, request);
  }

  flowOf(user: LimitedRequest['user'], info: RequestInfo): readonly [string, string] {
    const compiled = this.#classifier.classify(user, info);
    if (compiled === undefined) return ['', ''];
    const { spec, metadata } = compiled.schema;
    return [
      spec?.priorityLevelConfiguration.name ?? '',
      `${metadata.name}/${distinguisherValue(compiled, user, info)}`,
    ];
  }

  dump(path: string, query: URLSearchParams): string | undefined {
    const { clock } = this.#options;
    return dumpState(path, query, this.#levels, clock.now() - clock.monotonic());
  }

  /** Adjusts seat borrowing periodically until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.#options.clock.sleep(BORROWING_INTERVAL_MS, { signal }).catch(() => undefined);
      if (!signal.aborted) this.adjust();
    }
  }

  /** Recomputes each priority level's concurrency limit from its recent seat demand. */
  adjust(): void {
    const { clock, serverLimit } = this.#options;
    const nowMs = clock.monotonic();
    let exempt = 0;
    const limited: Level[] = [];
    for (const level of this.#levels.values()) {
      const demand = level.queues.takeDemand(nowMs);
      level.smoothedDemand = smoothDemand(level.smoothedDemand, demand);
      level.highDemand = demand.high;
      if (isExempt(level.config)) exempt += Math.max(level.limits.min, demand.high);
      else limited.push(level);
    }
    const demands = limited.map(({ limits, smoothedDemand, highDemand }) => ({
      limits,
      smoothed: smoothedDemand,
      high: highDemand,
    }));
    const limits = currentLimits(demands, Math.max(0, serverLimit - exempt));
    for (const [i, level] of limited.entries()) level.queues.configure(limits[i] ?? 1, level.queuing, nowMs);
  }

  /** Returns the limits and seat demand of a priority level, for tests and diagnostics. */
  level(name: string): LevelStats | undefined {
    if (this.#isStale) this.#applyConfiguration();
    const level = this.#levels.get(name);
    return level === undefined ? undefined : levelStatsOf(level);
  }

  /** Applies the observed FlowSchemas and priority levels. A deleted level still finishes its queued and executing requests. */
  #applyConfiguration(): void {
    this.#isStale = false;
    const { clock, serverLimit } = this.#options;
    const nowMs = clock.monotonic();
    const limitsByName = nominalLimits([...this.#configs.values()], serverLimit);
    for (const [name, config] of this.#configs) {
      const limits = limitsByName.get(name);
      if (limits === undefined) continue;
      const seats = isExempt(config) ? Infinity : Math.max(1, limits.initial);
      const queuing = queuingOf(config);
      const seatsMax = queuing === undefined ? Infinity : seatsMaxOf(limits.nominal, queuing.handSize);
      const level = this.#levels.get(name);
      if (level === undefined)
        this.#levels.set(name, {
          config,
          queuing,
          limits,
          seatsMax,
          smoothedDemand: 0,
          highDemand: 0,
          queues: new QueueSet(seats, queuing, nowMs),
          hands: new Map(),
          flowStats: new Map(),
          requests: new Set(),
        });
      else if (level.config !== config || level.limits.nominal !== limits.nominal) {
        level.config = config;
        level.queuing = queuing;
        level.limits = limits;
        level.seatsMax = seatsMax;
        level.hands.clear();
        level.queues.configure(seats, queuing, nowMs);
      }
    }
    for (const name of this.#levels.keys()) if (!this.#configs.has(name)) this.#levels.delete(name);
    const schemas = [...this.#schemas.values()];
    // As upstream, a FlowSchema whose priority level does not exist matches nothing.
    this.#classifier = new FlowClassifier(
      schemas.filter(({ spec }) => this.#configs.has(spec?.priorityLevelConfiguration.name ?? '')),
    );
  }

  #begin(tracked: TrackedRequest): () => void {
    const { level, stats, ticket, type, kind } = tracked;
    const { clock, metrics } = this.#options;
    metrics.setInflight(kind, ++this.#inflight[kind]);
    stats.dispatched++;
    stats.executing++;
    stats.seatsInUse += ticket.seats;
    stats.waits.true.observe((ticket.startedMs - ticket.arrivedMs) / 1000);
    return () => {
      if (ticket.state !== 'executing') return;
      const nowMs = clock.monotonic();
      metrics.setInflight(kind, --this.#inflight[kind]);
      stats.executing--;
      stats.seatsInUse -= ticket.seats;
      stats.executions[type].observe((nowMs - ticket.startedMs) / 1000);
      level.requests.delete(tracked);
      level.queues.finish(ticket, nowMs);
    };
  }

  async #wait(tracked: TrackedRequest, { response }: LimitedRequest): Promise<() => void> {
    const { level, stats, ticket } = tracked;
    const { clock, requestWaitLimitMs } = this.#options;
    stats.waiting++;
    const turn = Promise.withResolvers<RejectionReason | undefined>();
    const giveUp = (reason: RejectionReason): void => {
      level.queues.cancel(ticket, clock.monotonic());
      turn.resolve(reason);
    };
    const leave = (): void => giveUp('cancelled');
    ticket.start = () => turn.resolve(undefined);
    const cancel = clock.after(requestWaitLimitMs, () => giveUp('time-out'));
    response.once('close', leave);
    const reason = await turn.promise;
    cancel();
    response.off('close', leave);
    stats.waiting--;
    if (reason === undefined) return this.#begin(tracked);
    level.requests.delete(tracked);
    stats.waits.false.observe((clock.monotonic() - ticket.arrivedMs) / 1000);
    throw reject(stats, reason);
  }
}

interface TrackedRequest extends DumpedRequest {
  readonly level: Level;
  readonly type: 'regular' | 'watch';
  readonly kind: RequestKind;
}

function applyChange<T extends KubeObject>(
  byName: Map<string, T>,
  type: ObjectChange['type'],
  object: Stored,
  mandatory: readonly T[],
): void {
  const { name } = object.metadata;
  if (type !== 'DELETED') {
    byName.set(name, object as T);
    return;
  }
  const own = mandatory.find((each) => each.metadata.name === name);
  if (own === undefined) byName.delete(name);
  else byName.set(name, own);
}

function isExempt({ spec }: PriorityLevelConfiguration): boolean {
  return spec?.type === 'Exempt';
}

type Queuing = Required<Model<'V1QueuingConfiguration'>>;

/** Returns a level's queuing settings with defaults, or undefined if it does not queue requests. */
function queuingOf({ spec }: PriorityLevelConfiguration): Queuing | undefined {
  const response = spec?.limited?.limitResponse;
  if (spec?.type !== 'Limited' || response?.type !== 'Queue') return undefined;
  const { queues = 64, handSize = 8, queueLengthLimit = 50 } = response.queuing ?? {};
  return { queues, handSize, queueLengthLimit };
}

function handOf(level: Level, schema: string, distinguisher: string): readonly number[] {
  const hands = getOrInsert(level.hands, schema, () => new BoundedMap(FLOWS_MAX));
  return getOrInsert(hands, distinguisher, () => {
    const hash = createHash('sha256').update(`${schema}\0${distinguisher}`).digest().readBigUInt64LE(0);
    return level.queuing === undefined ? onlyHand : dealHand(hash, level.queuing.queues, level.queuing.handSize);
  });
}

function levelStatsOf({ config, limits, queues, smoothedDemand, highDemand }: Level): LevelStats {
  const { nominal, min, max } = limits;
  const current = isExempt(config) ? nominal : queues.limit;
  return {
    name: config.metadata.name ?? '',
    nominal,
    min,
    max,
    current,
    demandHigh: highDemand,
    demandSmoothed: smoothedDemand,
  };
}

function reject(stats: FlowStats, reason: RejectionReason): TooManyRequests {
  stats.rejected[reason]++;
  return new TooManyRequests();
}
