import { hostname } from 'node:os';
import { createPrivateKey, randomUUID, type KeyObject } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { parseCidr, type Cidr } from '@naru/api';
import {
  defaultLeaderElection,
  EventRecorder,
  followKubeconfig,
  leaderElectionOf,
  LeaderElector,
  newLeaderElectionClient,
  RestClient,
  SharedInformerFactory,
  withoutManagedFields,
} from '@naru/client';
import {
  collectProcessMetrics,
  DynamicTls,
  HealthServer,
  parseHostPort,
  systemClock,
  UsageError,
  type Clock,
  type Component,
  type FlagValues,
  type Logger,
} from '@naru/component';
import { Registry } from 'prom-client';
import { readSigningOptions } from './certificates/signing-flags.ts';
import type { ControllerContext } from './controller-context.ts';
import { selectControllers } from './controllers.ts';
import type { controllerManagerFlags } from './flags.ts';
import { LoopStarter } from './loop-starter.ts';
import type { ControllerManagerOptions } from './options.ts';

type Values = FlagValues<typeof controllerManagerFlags>;

interface Dependencies {
  readonly logger: Logger;
  readonly signal: AbortSignal;
  readonly clock?: Clock;
}

/** Starts the process: the health server at once, the controllers when this instance leads. */
export async function startControllerManager(values: Values, dependencies: Dependencies): Promise<Component> {
  const { logger, clock = systemClock } = dependencies;
  const make = selectControllers(values.controllers);
  const election = leaderElectionOf(values, defaultLeaderElection('kube-controller-manager'));
  const options = await optionsOf(values);
  const stop = new AbortController();
  const signal = AbortSignal.any([dependencies.signal, stop.signal]);
  for (const each of new Set([options.rootCa, ...(options.signing?.signers.values() ?? [])]))
    void each?.follow({ clock, logger }, signal);
  const config = await followKubeconfig(values.kubeconfig, { clock, logger, signal });
  const client = new RestClient({ ...config, userAgent: 'kube-controller-manager' });
  const identity = `${hostname()}_${randomUUID()}`;
  const { leaderElect, resourceNamespace: namespace, resourceName: name, ...times } = election;
  const leaseClient = newLeaderElectionClient({ ...config, userAgent: 'kube-controller-manager' }, times);
  const elector = leaderElect
    ? new LeaderElector({ ...times, client: leaseClient, namespace, name, identity, logger, clock })
    : undefined;
  const health = await startHealthServer(values['healthz-bind-address'], logger);
  const registry = health?.registry ?? new Registry();
  const run = async (leading: AbortSignal): Promise<void> => {
    // The controllers of each term have metrics of their own.
    registry.clear();
    collectProcessMetrics(registry);
    await runControllers(make, { client, clock, logger, registry, options }, leading);
  };
  const running = elector === undefined ? run(signal) : leadWheneverElected(elector, run, signal);
  // Ended because it was told to: the process is ending anyway.
  const failed = running.then(async () => await new Promise<never>(() => {}));
  failed.catch(() => {});
  return {
    failed,
    async [Symbol.asyncDispose]() {
      stop.abort(new Error('the controller manager is disposed'));
      await running.catch(() => {});
      await health?.[Symbol.asyncDispose]();
      await Promise.all([client[Symbol.asyncDispose](), leaseClient[Symbol.asyncDispose]()]);
    },
  };
}

async function startHealthServer(address: string, logger: Logger): Promise<HealthServer | undefined> {
  if (address === '') return undefined;
  const health = new HealthServer({ ...parseHostPort('healthz-bind-address', address), logger });
  await health.start();
  return health;
}

/** A lost Lease ends what was led, not the process: it stands again, and waits for an API server that is gone. */
async function leadWheneverElected(
  elector: LeaderElector,
  run: (leading: AbortSignal) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  while ((await elector.run(run, signal)) === 'lost');
}

/** Runs the controllers until `signal` aborts, then waits for what they are doing. */
async function runControllers(
  make: ReturnType<typeof selectControllers>,
  base: Pick<ControllerContext, 'client' | 'clock' | 'logger' | 'registry' | 'options'>,
  signal: AbortSignal,
): Promise<void> {
  const { client, clock, logger } = base;
  await using stack = new AsyncDisposableStack();
  const recorders = new Map<string, EventRecorder>();
  const informers = stack.use(new SharedInformerFactory({ client, clock, logger, transform: withoutManagedFields }));
  const context: ControllerContext = {
    ...base,
    informers,
    random: Math.random,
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
  await new Promise((resolve) => {
    if (signal.aborted) resolve(undefined);
    else signal.addEventListener('abort', resolve, { once: true });
  });
}

function parseLoadBalancerCidr(text: string): Cidr | undefined {
  if (text === '') return undefined;
  const cidr = parseCidr(text);
  if (cidr === undefined)
    throw new UsageError(`invalid argument ${JSON.stringify(text)} for "--load-balancer-cidr" flag: must be a CIDR`);
  return cidr;
}

async function optionsOf(values: Values): Promise<ControllerManagerOptions> {
  const rootCaFile = values['root-ca-file'];
  if (values['allocate-node-cidrs'] && values['cluster-cidr'] === '')
    throw new UsageError('--cluster-cidr is required with --allocate-node-cidrs');
  return {
    concurrentSyncs: {
      cronJob: values['concurrent-cron-job-syncs'],
      daemonSet: values['concurrent-daemonset-syncs'],
      deployment: values['concurrent-deployment-syncs'],
      endpoint: values['concurrent-endpoint-syncs'],
      ephemeralVolume: values['concurrent-ephemeralvolume-syncs'],
      garbageCollector: values['concurrent-gc-syncs'],
      horizontalPodAutoscaler: values['concurrent-horizontal-pod-autoscaler-syncs'],
      job: values['concurrent-job-syncs'],
      mirroringServiceEndpoint: values['mirroring-concurrent-service-endpoint-syncs'],
      namespace: values['concurrent-namespace-syncs'],
      replicationController: values['concurrent-rc-syncs'],
      replicaSet: values['concurrent-replicaset-syncs'],
      resourceQuota: values['concurrent-resource-quota-syncs'],
      service: values['concurrent-service-endpoint-syncs'],
      serviceAccount: values['concurrent-serviceaccount-token-syncs'],
      statefulSet: values['concurrent-statefulset-syncs'],
      ttlAfterFinished: values['concurrent-ttl-after-finished-syncs'],
    },
    maxEndpointsPerSlice: values['max-endpoints-per-slice'],
    mirroringMaxEndpointsPerSubset: values['mirroring-max-endpoints-per-subset'],
    allocateNodeCidrs: values['allocate-node-cidrs'],
    clusterCidr: values['cluster-cidr'],
    nodeCidrMaskSize: values['node-cidr-mask-size'],
    loadBalancerCidr: parseLoadBalancerCidr(values['load-balancer-cidr']),
    localStorageClass: values['local-storage-class'],
    podAutoscaler: {
      syncPeriodMs: values['horizontal-pod-autoscaler-sync-period'],
      downscaleStabilizationMs: values['horizontal-pod-autoscaler-downscale-stabilization'],
      tolerance: numberOf(values, 'horizontal-pod-autoscaler-tolerance'),
      cpuInitializationPeriodMs: values['horizontal-pod-autoscaler-cpu-initialization-period'],
      initialReadinessDelayMs: values['horizontal-pod-autoscaler-initial-readiness-delay'],
    },
    nodeMonitorPeriodMs: values['node-monitor-period'],
    nodeMonitorGracePeriodMs: values['node-monitor-grace-period'],
    nodeStartupGracePeriodMs: values['node-startup-grace-period'],
    nodeEvictionRatePerSecond: numberOf(values, 'node-eviction-rate'),
    terminatedPodGcThreshold: values['terminated-pod-gc-threshold'],
    resourceQuotaSyncPeriodMs: values['resource-quota-sync-period'],
    rootCa: rootCaFile === '' ? undefined : await readRootCa(rootCaFile),
    serviceAccountKey: await readKey(values['service-account-private-key-file']),
    signing: await readSigningOptions(values),
    legacyServiceAccountTokens: !gateOf(values['feature-gates'], 'LegacyServiceAccountTokenNoAutoGeneration', true),
  };
}

/** @throws UsageError when it is none, or negative */
function numberOf(values: Values, flag: 'horizontal-pod-autoscaler-tolerance' | 'node-eviction-rate'): number {
  const number = values[flag].trim() === '' ? Number.NaN : Number(values[flag]);
  if (!(number >= 0)) throw new UsageError(`invalid argument for "--${flag}" flag: must be a number`);
  return number;
}

async function readKey(file: string): Promise<KeyObject | undefined> {
  if (file === '') return undefined;
  try {
    return createPrivateKey(await readFile(file));
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    throw new UsageError(`--service-account-private-key-file: ${why}`, { cause: error });
  }
}

/** Whether a feature is on; the last word counts. Features that are not there are accepted. */
function gateOf(gates: readonly string[], name: string, byDefault: boolean): boolean {
  let on = byDefault;
  for (const gate of gates) {
    const match = /^([A-Za-z0-9]+)=(true|false)$/u.exec(gate);
    if (match === null)
      throw new UsageError(
        `invalid argument ${JSON.stringify(gate)} for "--feature-gates" flag: must be NAME=true|false`,
      );
    if (match[1] === name) on = match[2] === 'true';
  }
  return on;
}

async function readRootCa(file: string): Promise<DynamicTls> {
  try {
    return await DynamicTls.ofFiles({ ca: file });
  } catch (error) {
    throw new UsageError(`--root-ca-file: ${error instanceof Error ? error.message : String(error)}`, { cause: error });
  }
}
