import { hostname } from 'node:os';
import { randomUUID } from 'node:crypto';
import { Registry } from 'prom-client';
import {
  EventRecorder,
  LeaderElector,
  newLeaderElectionClient,
  RestClient,
  SharedInformerFactory,
  type RestClientOptions,
  type LeaderElectionConfig,
} from '@naru/client';
import {
  collectProcessMetrics,
  HealthServer,
  systemClock,
  type Clock,
  type Component,
  type Logger,
} from '@naru/component';
import { ClusterState } from './cluster-state.ts';
import { DEFAULT_SCHEDULER_NAME, type SchedulerConfig } from './config/config.ts';
import { EXTENDER, Extenders } from './extender/extenders.ts';
import { HttpExtender } from './extender/http-extender.ts';
import { eventKinds } from './framework/cluster-event.ts';
import { Framework } from './framework/framework.ts';
import { SchedulerMetrics } from './metrics.ts';
import { Nominator } from './nominator.ts';
import { SchedulingQueue } from './queue/scheduling-queue.ts';
import { Scheduler } from './scheduler.ts';

/** Connections to the API server: room for all bindings and status writes at once. */
const CONNECTIONS = 64;

export interface ServerOptions {
  readonly api: RestClientOptions;
  readonly config: SchedulerConfig;
  /** Where health and metrics are served; undefined: nowhere. */
  readonly healthz: { readonly host: string; readonly port: number } | undefined;
  readonly logger: Logger;
  readonly clock?: Clock;
}

/** Starts a kube-scheduler: follows the cluster at once, places pods while it leads. */
export async function startScheduler(options: ServerOptions, signal: AbortSignal): Promise<Component> {
  const { config, logger, clock = systemClock } = options;
  const stop = new AbortController();
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => stop.abort(new Error('the scheduler is shutting down')));
  const api = { ...options.api, userAgent: 'kube-scheduler' };
  const client = cleanup.use(new RestClient({ ...api, connections: CONNECTIONS }));
  const leaseClient = cleanup.use(newLeaderElectionClient(api, config.leaderElection));
  const component = config.profiles[0]?.schedulerName ?? DEFAULT_SCHEDULER_NAME;
  const recorder = cleanup.use(new EventRecorder({ client, component, logger, clock }));
  const registry = new Registry();
  const identity = `${hostname()}_${randomUUID()}`;
  const parts = { config, client, leaseClient, identity, recorder, registry, clock, logger };
  let candidacy = startCandidacy(parts, stop.signal);
  if (options.healthz !== undefined) {
    const synced = (): void => {
      if (!candidacy.hasSynced()) throw new Error('informers have not synced');
    };
    const readyChecks = { 'informer-sync': synced };
    await cleanup.use(new HealthServer({ ...options.healthz, logger, registry, readyChecks })).start();
  }
  signal.throwIfAborted();
  const running = (async () => {
    // A lost Lease ends what was led, not the process: it stands again, with nothing that it assumed before.
    while ((await candidacy.ended) === 'lost') candidacy = startCandidacy(parts, stop.signal);
  })();
  const started = cleanup.move();
  return {
    failed: failureOf(running, stop.signal),
    async [Symbol.asyncDispose]() {
      stop.abort(new Error('the scheduler is shutting down'));
      await running.catch(() => undefined);
      await started.disposeAsync();
    },
  };
}

interface CandidacyParts extends Omit<Parts, 'informers'> {
  readonly leaseClient: RestClient;
  /** The same in each candidacy: a process need not wait for a Lease that still names it. */
  readonly identity: string;
}

interface Candidacy {
  readonly hasSynced: () => boolean;
  /** When all that belongs to it is disposed of. */
  readonly ended: Promise<'lost' | 'stopped'>;
}

/** Follows the cluster, and places pods from when this process is elected until it leads no more. */
function startCandidacy(parts: CandidacyParts, signal: AbortSignal): Candidacy {
  const { config, client, identity, registry, clock, logger } = parts;
  const cleanup = new AsyncDisposableStack();
  registry.clear();
  collectProcessMetrics(registry);
  const informers = cleanup.use(new SharedInformerFactory({ client, clock, logger }));
  const { scheduler, state } = assemble({ ...parts, informers }, cleanup);
  informers.start(signal);
  const lead = async (leading: AbortSignal): Promise<void> => {
    await informers.synced({ signal: leading });
    logger.info({ nodes: state.cache.nodes.length, pods: state.cache.podCount }, 'scheduling');
    await scheduler.run(leading);
  };
  const end = async (): Promise<'lost' | 'stopped'> => {
    await using _ = cleanup;
    return await runElected(
      config.leaderElection,
      { client: parts.leaseClient, identity, clock, logger },
      lead,
      signal,
    );
  };
  return { hasSynced: () => state.pods.hasSynced, ended: end() };
}

interface Parts {
  readonly config: SchedulerConfig;
  readonly client: RestClient;
  readonly informers: SharedInformerFactory;
  readonly recorder: EventRecorder;
  readonly registry: Registry;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Builds the scheduler around its cache and queue, and lets events flow into them. */
function assemble(parts: Parts, cleanup: AsyncDisposableStack): { scheduler: Scheduler; state: ClusterState } {
  const { config, informers, registry, clock } = parts;
  const nominator = new Nominator();
  const state = new ClusterState(informers, nominator);
  const frameworks = new Map(
    config.profiles.map((profile) => [
      profile.schedulerName,
      new Framework(profile, { random: Math.random, nominations: nominator }),
    ]),
  );
  const plugins = new Map(config.profiles.flatMap(({ filters }) => filters.map((each) => [each.name, each])));
  const queue = cleanup.use(
    new SchedulingQueue({
      clock,
      initialBackoffMs: config.podInitialBackoffMs,
      maxBackoffMs: config.podMaxBackoffMs,
      // Extenders cannot say what would help.
      plugins: [...plugins.values(), { name: EXTENDER, events: eventKinds.map((kind) => ({ kind })) }],
      onReady: () => scheduler.wake(),
      onIncoming: (queue, event) => metrics.queueIncomingPods.inc({ queue, event }),
    }),
  );
  const metrics = new SchedulerMetrics(registry, {
    queueCounts: () => queue.counts,
    cacheSizes: () => ({
      nodes: state.cache.nodes.length,
      pods: state.cache.podCount,
      assumed_pods: state.cache.assumedCount,
    }),
  });
  const extenders = cleanup.use(
    new Extenders(
      config.extenders.map((each) => new HttpExtender(each)),
      parts.logger,
    ),
  );
  const scheduler = cleanup.use(new Scheduler({ ...parts, state, queue, nominator, frameworks, extenders, metrics }));
  state.attach(queue, (pod) => frameworks.has(pod.spec?.schedulerName ?? ''));
  return { scheduler, state };
}

/** Runs `lead` while this process holds the Lease, or right away without an election. */
async function runElected(
  config: LeaderElectionConfig,
  parts: Pick<CandidacyParts, 'client' | 'identity' | 'clock' | 'logger'>,
  lead: (signal: AbortSignal) => Promise<void>,
  signal: AbortSignal,
): Promise<'lost' | 'stopped'> {
  if (!config.leaderElect) {
    await lead(signal);
    return 'stopped';
  }
  const { resourceNamespace: namespace, resourceName: name, leaderElect: _, ...durations } = config;
  return await new LeaderElector({ ...parts, ...durations, namespace, name }).run(lead, signal);
}

/** Rejects when the scheduler cannot go on. */
async function failureOf(running: Promise<void>, stopping: AbortSignal): Promise<never> {
  try {
    await running;
  } catch (error) {
    if (!stopping.aborted) throw error;
  }
  return await new Promise<never>(() => undefined);
}
