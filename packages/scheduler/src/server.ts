import { hostname } from 'node:os';
import {
  EventRecorder,
  LeaderElector,
  newCompactingTransform,
  newLeaderElectionClient,
  RestClient,
  serveSecurely,
  SharedInformerFactory,
  type LeaderElectionConfig,
  type RestClientOptions,
  type SecureServingOptions,
} from '@naru/client';
import {
  checkpointMetrics,
  HealthServer,
  newProcessRegistry,
  RestClientMetrics,
  Suspender,
  type Component,
  type Environment,
  type HostPort,
  type Suspendable,
} from '@naru/component';
import { assemble, type Parts } from './assemble.ts';
import { DEFAULT_SCHEDULER_NAME, type SchedulerConfig } from './config/config.ts';

/** Size of the API server connection pool, which bindings and status writes share. */
const CONNECTIONS = 64;

export interface SchedulerOptions {
  readonly api: RestClientOptions;
  readonly config: SchedulerConfig;
  /** Address of the health and metrics server. Default: none. */
  readonly healthz?: HostPort | undefined;
  /** The same over HTTPS, with authentication and authorization. Default: none. */
  readonly secureServing?: SecureServingOptions | undefined;
}

export interface SchedulerServer extends Component, Suspendable {
  /** Port of the health and metrics server, if there is one. */
  readonly healthzPort: number | undefined;
}

/** Starts a kube-scheduler. It fills its caches immediately, and schedules pods whenever it is the leader. */
export async function start(options: SchedulerOptions, environment: Environment): Promise<SchedulerServer> {
  const { config, healthz, secureServing } = options;
  const { clock, random, uuid, logger } = environment;
  const stop = new AbortController();
  await using cleanup = new AsyncDisposableStack();
  const registry = newProcessRegistry();
  const api = { ...options.api, clock, userAgent: 'kube-scheduler', metrics: new RestClientMetrics(registry) };
  const client = cleanup.use(new RestClient({ ...api, connections: CONNECTIONS }));
  const leaseClient = cleanup.use(newLeaderElectionClient(api, config.leaderElection));
  const suspender = new Suspender();
  const resetMetrics = checkpointMetrics(registry);
  const identity = config.leaderElection.identity ?? `${hostname()}_${uuid()}`;
  const parts = {
    config,
    client,
    leaseClient,
    identity,
    suspender,
    registry,
    resetMetrics,
    clock,
    random,
    uuid,
    logger,
  };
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
  const served = { registry, readyChecks: { 'informer-sync': synced } };
  const healthzPort = await cleanup.use(healthz && new HealthServer({ ...healthz, ...served, logger }))?.start();
  cleanup.use(secureServing && (await serveSecurely({ ...secureServing, ...served }, environment)));
  environment.signal.throwIfAborted();
  const started = cleanup.move();
  return {
    failed,
    healthzPort,
    suspend: async () => await suspender.suspend(),
    resume: async () => await suspender.resume(),
    async [Symbol.asyncDispose]() {
      // Stop scheduling before the health server closes.
      stop.abort(new Error('the scheduler is shutting down'));
      await started.disposeAsync();
    },
  };
}

interface CandidacyParts extends Omit<Parts, 'informers' | 'deviceInformers' | 'recorder'> {
  readonly suspender: Suspender;
  readonly leaseClient: RestClient;
  /** Removes the metrics of the previous candidacy from the registry. */
  readonly resetMetrics: () => void;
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
  const shared = new SharedInformerFactory({ client, clock, random, logger, transform: newCompactingTransform() });
  let hasSynced = false;
  const run = async (active: AbortSignal): Promise<'lost' | 'stopped'> => {
    await using cleanup = new AsyncDisposableStack();
    parts.resetMetrics();
    const component = config.profiles[0]?.schedulerName ?? DEFAULT_SCHEDULER_NAME;
    const recorder = cleanup.use(new EventRecorder({ client, component, logger, clock }));
    const informers = cleanup.use(shared.scope());
    const deviceInformers = cleanup.use(shared.scope());
    const { scheduler, state } = assemble({ ...parts, recorder, informers, deviceInformers }, cleanup);
    informers.start(active);
    deviceInformers.start(active);
    informers.synced({ signal: active }).then(
      () => (hasSynced = true),
      () => undefined,
    );
    const lead = async (leading: AbortSignal): Promise<void> => {
      await informers.synced({ signal: leading });
      logger.info({ nodes: state.cache.nodes.length, pods: state.cache.podCount }, 'scheduling');
      await scheduler.run(leading);
    };
    const election = { client: parts.leaseClient, identity, clock, random, logger, registry };
    return await runElected(config.leaderElection, election, lead, active);
  };
  const end = async (): Promise<'lost' | 'stopped'> => {
    await using _ = shared;
    return (await parts.suspender.run(run, signal)) ?? 'stopped';
  };
  return { hasSynced: () => hasSynced, ended: end() };
}

/** Runs `lead` while this process holds the Lease, or right away without an election. */
async function runElected(
  config: LeaderElectionConfig,
  parts: Pick<CandidacyParts, 'client' | 'identity' | 'clock' | 'random' | 'logger' | 'registry'>,
  lead: (signal: AbortSignal) => Promise<void>,
  signal: AbortSignal,
): Promise<'lost' | 'stopped'> {
  if (!config.leaderElect) {
    await lead(signal);
    return 'stopped';
  }
  const { resourceNamespace: namespace, resourceName: name, leaderElect: _, ...durations } = config;
  return await new LeaderElector({ ...durations, ...parts, namespace, name }).run(lead, signal);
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
