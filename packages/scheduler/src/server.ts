import { hostname } from 'node:os';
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
  type Clock,
  type Component,
  type Environment,
  type HostPort,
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

/** Size of the API server connection pool, which bindings and status writes share. */
const CONNECTIONS = 64;

export interface SchedulerOptions {
  readonly api: RestClientOptions;
  readonly config: SchedulerConfig;
  /** Address of the health and metrics server. Default: none. */
  readonly healthz?: HostPort | undefined;
}

export interface SchedulerServer extends Component {
  /** Port of the health and metrics server, if there is one. */
  readonly healthzPort: number | undefined;
}

/** Starts a kube-scheduler. It fills its caches immediately, and schedules pods whenever it is the leader. */
export async function start(options: SchedulerOptions, environment: Environment): Promise<SchedulerServer> {
  const { config, healthz } = options;
  const { clock, random, logger } = environment;
  const stop = new AbortController();
  await using cleanup = new AsyncDisposableStack();
  const api = { ...options.api, clock, userAgent: 'kube-scheduler' };
  const client = cleanup.use(new RestClient({ ...api, connections: CONNECTIONS }));
  const leaseClient = cleanup.use(newLeaderElectionClient(api, config.leaderElection));
  const component = config.profiles[0]?.schedulerName ?? DEFAULT_SCHEDULER_NAME;
  const recorder = cleanup.use(new EventRecorder({ client, component, logger, clock }));
  const registry = new Registry();
  const identity = `${hostname()}_${environment.uuid()}`;
  const parts = { config, client, leaseClient, identity, recorder, registry, clock, random, logger };
  let candidacy = startCandidacy(parts, stop.signal);
  const running = (async () => {
    // After losing the Lease, run for election again with empty caches: assumed pods must not survive.
    while ((await candidacy.ended) === 'lost') candidacy = startCandidacy(parts, stop.signal);
  })();
  const failed = failureOf(running, stop.signal);
  failed.catch(() => {});
  cleanup.defer(async () => {
    stop.abort(new Error('the scheduler is shutting down'));
    await running.catch(() => undefined);
  });
  const synced = (): void => {
    if (!candidacy.hasSynced()) throw new Error('informers have not synced');
  };
  const health =
    healthz && new HealthServer({ ...healthz, logger, registry, readyChecks: { 'informer-sync': synced } });
  const healthzPort = await cleanup.use(health)?.start();
  environment.signal.throwIfAborted();
  const started = cleanup.move();
  return {
    failed,
    healthzPort,
    async [Symbol.asyncDispose]() {
      // Stop scheduling before the health server closes.
      stop.abort(new Error('the scheduler is shutting down'));
      await started.disposeAsync();
    },
  };
}

interface CandidacyParts extends Omit<Parts, 'informers'> {
  readonly leaseClient: RestClient;
  /** The leader election identity. It is reused across candidacies, so the process can reacquire its own Lease immediately. */
  readonly identity: string;
}

interface Candidacy {
  readonly hasSynced: () => boolean;
  /** Settles after the candidacy has ended and its resources are disposed of. */
  readonly ended: Promise<'lost' | 'stopped'>;
}

/** Starts the informers and runs for election. Pods are scheduled from the election until leadership ends. */
function startCandidacy(parts: CandidacyParts, signal: AbortSignal): Candidacy {
  const { config, client, identity, registry, clock, random, logger } = parts;
  const cleanup = new AsyncDisposableStack();
  registry.clear();
  collectProcessMetrics(registry);
  const informers = cleanup.use(new SharedInformerFactory({ client, clock, random, logger }));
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
      { client: parts.leaseClient, identity, clock, random, logger },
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
  readonly random: () => number;
  readonly logger: Logger;
}

/** Builds the scheduler with its cache and queue, and registers the informer handlers. */
function assemble(parts: Parts, cleanup: AsyncDisposableStack): { scheduler: Scheduler; state: ClusterState } {
  const { config, informers, registry, clock } = parts;
  const nominator = new Nominator();
  const state = new ClusterState(informers, nominator);
  const frameworks = new Map(
    config.profiles.map((profile) => [
      profile.schedulerName,
      new Framework(profile, { random: parts.random, nominations: nominator }),
    ]),
  );
  const plugins = new Map(config.profiles.flatMap(({ filters }) => filters.map((each) => [each.name, each])));
  const queue = cleanup.use(
    new SchedulingQueue({
      clock,
      initialBackoffMs: config.podInitialBackoffMs,
      maxBackoffMs: config.podMaxBackoffMs,
      // Extenders provide no queueing hints, so every event requeues the pods that they rejected.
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
  parts: Pick<CandidacyParts, 'client' | 'identity' | 'clock' | 'random' | 'logger'>,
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

/** Rejects if the scheduler fails before shutdown; otherwise never settles. */
async function failureOf(running: Promise<void>, stopping: AbortSignal): Promise<never> {
  try {
    await running;
  } catch (error) {
    if (!stopping.aborted) throw error;
  }
  return await new Promise<never>(() => undefined);
}
