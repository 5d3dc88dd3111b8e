import { once } from 'node:events';
import { hostname } from 'node:os';
import { createPrivateKey, type KeyObject } from 'node:crypto';
import {
  defaultLeaderElection,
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
  DynamicTls,
  HealthServer,
  newProcessRegistry,
  RestClientMetrics,
  Suspender,
  type Component,
  type Environment,
  type HostPort,
  type Suspendable,
  type TlsMaterial,
} from '@naru/component';
import type { ControllerContext } from './controller-context.ts';
import { selectControllers } from './controllers.ts';
import { LoopStarter } from './loop-starter.ts';
import { NodePatcher } from './node-patcher.ts';
import { defaultOptions, type ControllerManagerOptions } from './options.ts';

const NAME = 'kube-controller-manager';

/** Omitted controller settings take their values from `defaultOptions`. */
export interface ServerOptions extends Partial<
  Omit<ControllerManagerOptions, 'rootCa' | 'serviceAccountKey' | 'signing'>
> {
  readonly api: RestClientOptions;
  /** Controllers to run: `*` (the default) selects those that are on by default, `foo` enables foo and `-foo` disables it. */
  readonly controllers?: readonly string[];
  /** Default: enabled, with upstream's Lease name and durations. */
  readonly leaderElection?: LeaderElectionConfig;
  /** Address of the health and metrics server. Default: none. */
  readonly healthz?: HostPort | undefined;
  /** The same over HTTPS, with authentication and authorization. Default: none. */
  readonly secureServing?: SecureServingOptions | undefined;
  /** Its `ca` is published as kube-root-ca.crt in every namespace. */
  readonly rootCa?: TlsMaterial | DynamicTls | undefined;
  /** Private key (PEM text or a key object) that signs the tokens in ServiceAccount Secrets. */
  readonly serviceAccountKey?: string | KeyObject | undefined;
  /** CA certificate and key by signer name, and the maximum validity of the certificates that they issue. */
  readonly signing?:
    | { readonly signers: ReadonlyMap<string, TlsMaterial | DynamicTls>; readonly durationMs: number }
    | undefined;
}

export interface ControllerManager extends Component, Suspendable {
  /** Port of the health and metrics server, if there is one. */
  readonly healthzPort: number | undefined;
}

/** Starts the health server immediately, and the controllers whenever this instance is the leader. */
export async function start(serverOptions: ServerOptions, environment: Environment): Promise<ControllerManager> {
  const {
    api,
    controllers = ['*'],
    leaderElection = defaultLeaderElection(NAME),
    healthz,
    secureServing,
    ...settings
  } = serverOptions;
  const { clock, random, logger } = environment;
  const make = selectControllers(controllers);
  const options = withDefaults(settings);
  await using cleanup = new AsyncDisposableStack();
  const registry = newProcessRegistry();
  const access = { ...api, clock, userAgent: NAME, metrics: new RestClientMetrics(registry) };
  const client = cleanup.use(new RestClient(access));
  const { leaderElect, resourceNamespace: namespace, resourceName: name, ...times } = leaderElection;
  const leaseClient = cleanup.use(newLeaderElectionClient(access, times));
  const identity = leaderElection.identity ?? `${hostname()}_${environment.uuid()}`;
  const elector = leaderElect
    ? new LeaderElector({ ...times, client: leaseClient, namespace, name, identity, logger, clock, random, registry })
    : undefined;
  const resetMetrics = checkpointMetrics(registry);
  const healthzPort = await cleanup.use(healthz && new HealthServer({ ...healthz, registry, logger }))?.start();
  cleanup.use(secureServing && (await serveSecurely({ ...secureServing, registry }, environment)));
  environment.signal.throwIfAborted();

  const stop = new AbortController();
  const { signal } = stop;
  for (const each of new Set([options.rootCa, ...(options.signing?.signers.values() ?? [])]))
    void each?.follow({ clock, logger }, signal);
  const suspender = new Suspender();
  const run = async (leading: AbortSignal): Promise<void> => {
    // A cache from before the previous leader's last writes would repeat them, and count a Job's pod twice.
    await using shared = new SharedInformerFactory({
      client,
      clock,
      random,
      logger,
      transform: newCompactingTransform(),
      consistentStart: true,
    });
    await suspender.run(async (active) => {
      // New controllers register their metrics again.
      resetMetrics();
      await using informers = shared.scope();
      await runControllers(make, { client, informers, clock, random, logger, registry, options }, active);
    }, leading);
  };
  const running = elector === undefined ? run(signal) : leadWheneverElected(elector, run, signal);
  // `running` resolves only on disposal, which is not a failure.
  const failed = running.then(async () => await new Promise<never>(() => {}));
  failed.catch(() => {});
  const started = cleanup.move();
  return {
    failed,
    healthzPort,
    suspend: async () => await suspender.suspend(),
    resume: async () => await suspender.resume(),
    async [Symbol.asyncDispose]() {
      stop.abort(new Error('the controller manager is disposed'));
      await running.catch(() => {});
      await started.disposeAsync();
    },
  };
}

function withDefaults({
  rootCa,
  serviceAccountKey: key,
  signing,
  ...settings
}: Omit<ServerOptions, 'api'>): ControllerManagerOptions {
  return {
    ...defaultOptions,
    ...settings,
    rootCa: rootCa && DynamicTls.of(rootCa),
    serviceAccountKey: typeof key === 'string' ? createPrivateKey(key) : key,
    signing: signing && {
      ...signing,
      signers: new Map([...signing.signers].map(([name, tls]) => [name, DynamicTls.of(tls)])),
    },
  };
}

/** Rejoins the election after losing the Lease. Only the controllers stop, so the process survives an API server outage. */
async function leadWheneverElected(
  elector: LeaderElector,
  run: (leading: AbortSignal) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  while ((await elector.run(run, signal)) === 'lost');
}

/** Runs the controllers until `signal` aborts, then waits for in-flight work to finish. */
async function runControllers(
  make: ReturnType<typeof selectControllers>,
  base: Omit<ControllerContext, 'recorder' | 'nodePatcher'>,
  signal: AbortSignal,
): Promise<void> {
  const { client, clock, logger } = base;
  await using stack = new AsyncDisposableStack();
  const recorders = new Map<string, EventRecorder>();
  const context: ControllerContext = {
    ...base,
    nodePatcher: new NodePatcher(client),
    recorder(component) {
      const recorder = recorders.get(component) ?? stack.use(new EventRecorder({ client, component, logger, clock }));
      recorders.set(component, recorder);
      return recorder;
    },
  };
  const starter = new LoopStarter(context);
  for (const each of make) stack.use(starter.add(each));
  try {
    await starter.start(signal);
  } catch (error) {
    if (signal.aborted) return;
    throw error;
  }
  if (!signal.aborted) await once(signal, 'abort');
}
