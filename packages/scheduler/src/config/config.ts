import { equalJson } from '@naru/api';
import { defaultLeaderElection, type LeaderElectionConfig } from '@naru/client';
import { parseDuration } from '@naru/component';
import { parseConfiguration, type ValueOf } from '@naru/component/configuration';
import { defaultPreemptionOptions, type Profile } from '../framework/framework.ts';
import { readExtenders, resourcesOfExtenders, type ExtenderConfig } from '../extender/extender-config.ts';
import { defaultPlugins } from '../plugins/default-plugins.ts';
import { DEFAULT_BINDING_TIMEOUT_MS } from '../plugins/dynamic-resources.ts';
import { defaultFitOptions } from '../plugins/node-resources-fit.ts';
import { configError, notPortable, type Warn } from './config-error.ts';
import { configSchema, type profile as profileSchema } from './config-schema.ts';
import { ExtensionPoints } from './extension-points.ts';
import { API_VERSION, readPluginConfig, takesArgs } from './plugin-config.ts';

export const DEFAULT_SCHEDULER_NAME = 'default-scheduler';

/** The supported fields of KubeSchedulerConfiguration (kubescheduler.config.k8s.io/v1), with defaults applied. */
export interface SchedulerConfig {
  readonly kubeconfig: string | undefined;
  readonly leaderElection: LeaderElectionConfig;
  readonly podInitialBackoffMs: number;
  readonly podMaxBackoffMs: number;
  readonly profiles: readonly Profile[];
  readonly extenders: readonly ExtenderConfig[];
  /** Entries that have no effect or that kube-scheduler refuses, each with its field path. */
  readonly warnings?: readonly string[];
}

type Config = ValueOf<typeof configSchema>;
type ProfileConfig = ValueOf<typeof profileSchema>;

/** Parses a KubeSchedulerConfiguration. @throws UsageError that names the field */
export function parseConfig(text: string): SchedulerConfig {
  const config = parseConfiguration(text, configSchema, { flag: 'config' });
  if (config.apiVersion !== API_VERSION)
    throw configError('apiVersion', `${JSON.stringify(config.apiVersion)} is not ${API_VERSION}`);
  if (config.kind !== 'KubeSchedulerConfiguration')
    throw configError('kind', `${JSON.stringify(config.kind)} is not KubeSchedulerConfiguration`);
  return configOf(config);
}

export function defaultConfig(): SchedulerConfig {
  return configOf({});
}

function configOf(config: Config): SchedulerConfig {
  const { leaderElection: election = {}, podInitialBackoffSeconds = 1, podMaxBackoffSeconds = 10 } = config;
  if (podMaxBackoffSeconds < podInitialBackoffSeconds)
    throw configError('podMaxBackoffSeconds', 'must be greater than or equal to podInitialBackoffSeconds');
  const defaults = defaultLeaderElection('kube-scheduler');
  const { leaderElect = defaults.leaderElect } = election;
  if (leaderElect && (nonEmpty(election.resourceLock) ?? 'leases') !== 'leases')
    throw configError('leaderElection.resourceLock', 'must be "leases"');
  const duration = (text: string | undefined, fallback: number): number => {
    const ms = parseDuration(text ?? '0s') ?? 0;
    return ms === 0 ? fallback : ms;
  };
  const { extenders = [] } = config;
  const entries: readonly ProfileConfig[] =
    config.profiles === undefined || config.profiles.length === 0 ? [{}] : config.profiles;
  const warnings: string[] = [];
  const warn: Warn = (path, why) => void warnings.push(`${path}: ${why}`);
  const { percentageOfNodesToScore = 0 } = config;
  if (percentageOfNodesToScore < 0 || percentageOfNodesToScore > 100) {
    const why = 'not in valid range [0-100]';
    if (entries.some((profile) => profile.percentageOfNodesToScore === undefined))
      throw configError('percentageOfNodesToScore', why);
    warn('percentageOfNodesToScore', notPortable(why));
  }
  for (const [i, { schedulerName, plugins }] of entries.entries()) {
    if (schedulerName === undefined && entries.length > 1)
      warn(`profiles[${i}].schedulerName`, notPortable('a name is required if there are several profiles'));
    if (!equalJson(queueSortOf(plugins), queueSortOf(entries[0]?.plugins)))
      warn(`profiles[${i}].plugins.queueSort`, notPortable('must be the same in all profiles'));
  }
  warnOfUnsupported(config, warn);
  const profiles = entries.map((profile, i) =>
    profileOf(profile, `profiles[${i}]`, {
      percentageOfNodesToScore,
      ignoredResources: resourcesOfExtenders(extenders),
      warn,
    }),
  );
  const names = new Set(profiles.map(({ schedulerName }) => schedulerName));
  if (names.size < profiles.length) throw configError('profiles', 'schedulerName: Duplicate value');
  return {
    kubeconfig: nonEmpty(config.clientConnection?.kubeconfig),
    leaderElection: {
      leaderElect,
      leaseDurationMs: duration(election.leaseDuration, defaults.leaseDurationMs),
      renewDeadlineMs: duration(election.renewDeadline, defaults.renewDeadlineMs),
      retryPeriodMs: duration(election.retryPeriod, defaults.retryPeriodMs),
      resourceName: nonEmpty(election.resourceName) ?? defaults.resourceName,
      resourceNamespace: nonEmpty(election.resourceNamespace) ?? defaults.resourceNamespace,
    },
    podInitialBackoffMs: podInitialBackoffSeconds * 1000,
    podMaxBackoffMs: podMaxBackoffSeconds * 1000,
    profiles,
    extenders: readExtenders(extenders),
    warnings,
  };
}

/** Upstream reads an empty string as unset. */
const nonEmpty = (text: string | undefined): string | undefined => (text === '' ? undefined : text);

/** The profiles share one queue. */
function queueSortOf({ queueSort }: ProfileConfig['plugins'] = {}): unknown {
  return [queueSort?.enabled, queueSort?.disabled].map((list = []) => list.map(({ name }) => name));
}

/** A value that describes what this scheduler does anyway causes no warning. */
function warnOfUnsupported(config: Config, warn: Warn): void {
  const { clientConnection: client = {}, parallelism = 1 } = config;
  if (parallelism > 1) warn('parallelism', 'a scheduling cycle runs on one thread');
  for (const field of ['qps', 'burst'] as const)
    if ((client[field] ?? 0) > 0) warn(`clientConnection.${field}`, 'the client has no rate limit');
  for (const field of ['contentType', 'acceptContentTypes'] as const)
    if ((nonEmpty(client[field]) ?? 'application/json') !== 'application/json')
      warn(`clientConnection.${field}`, 'the client uses JSON');
  for (const field of ['enableProfiling', 'enableContentionProfiling'] as const)
    if (config[field] === true) warn(field, 'there are no profiling endpoints');
  if (config.delayCacheUntilActive === true) warn('delayCacheUntilActive', 'the caches are filled before the election');
}

function profileOf(
  config: ProfileConfig,
  path: string,
  shared: {
    readonly percentageOfNodesToScore: number;
    readonly ignoredResources: readonly string[];
    readonly warn: Warn;
  },
): Profile {
  const { pluginConfig = [] } = config;
  const options = readPluginConfig(pluginConfig, `${path}.pluginConfig`, shared.warn);
  const fit = options.nodeResourcesFit ?? defaultFitOptions;
  const ignoredResources = [...(fit.ignoredResources ?? []), ...shared.ignoredResources];
  const plugins = defaultPlugins({ ...options, nodeResourcesFit: { ...fit, ignoredResources } });
  const points = new ExtensionPoints(config.plugins ?? {}, plugins, `${path}.plugins`);
  points.warnOfIgnored(shared.warn);
  for (const { name } of pluginConfig)
    if (!takesArgs(name)) shared.warn(`${path}.pluginConfig`, `plugin ${JSON.stringify(name)} takes no configuration`);
    else if (!points.runs(name)) shared.warn(`${path}.pluginConfig`, `plugin "${name}" is disabled`);
  return {
    schedulerName: config.schedulerName ?? DEFAULT_SCHEDULER_NAME,
    percentageOfNodesToScore: config.percentageOfNodesToScore ?? shared.percentageOfNodesToScore,
    bindTimeoutMs: (options.volumeBinding?.bindTimeoutSeconds ?? 600) * 1000,
    deviceBindingTimeoutMs: options.deviceBindingTimeoutMs ?? DEFAULT_BINDING_TIMEOUT_MS,
    preemption: options.preemption ?? defaultPreemptionOptions,
    ...points.profile,
  };
}
