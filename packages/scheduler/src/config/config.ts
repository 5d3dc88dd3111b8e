import { defaultLeaderElection, type LeaderElectionConfig } from '@naru/client';
import { parseDuration, type UsageError } from '@naru/component';
import { parseConfiguration, type ValueOf } from '@naru/component/configuration';
import { defaultPreemptionOptions, type Profile } from '../framework/framework.ts';
import { readExtenders, resourcesOfExtenders, type ExtenderConfig } from '../extender/extender-config.ts';
import { defaultPlugins, defaultScoreWeights } from '../plugins/default-plugins.ts';
import { defaultFitOptions } from '../plugins/node-resources-fit.ts';
import { configError } from './config-error.ts';
import { configSchema, type pluginSet, type profile as profileSchema } from './config-schema.ts';
import { readPluginConfig } from './plugin-config.ts';

export const DEFAULT_SCHEDULER_NAME = 'default-scheduler';
const DEFAULT_PREEMPTION = 'DefaultPreemption';

/** The supported fields of KubeSchedulerConfiguration (kubescheduler.config.k8s.io/v1), with defaults applied. */
export interface SchedulerConfig {
  readonly kubeconfig: string | undefined;
  readonly leaderElection: LeaderElectionConfig;
  readonly podInitialBackoffMs: number;
  readonly podMaxBackoffMs: number;
  readonly profiles: readonly Profile[];
  readonly extenders: readonly ExtenderConfig[];
}

type Config = ValueOf<typeof configSchema>;
type ProfileConfig = ValueOf<typeof profileSchema>;
type PluginSetConfig = ValueOf<typeof pluginSet>;

/** Parses a KubeSchedulerConfiguration. @throws UsageError that names the field */
export function parseConfig(text: string): SchedulerConfig {
  const config = parseConfiguration(text, configSchema, { flag: 'config' });
  if (config.apiVersion !== 'kubescheduler.config.k8s.io/v1')
    throw configError('apiVersion', `${JSON.stringify(config.apiVersion)} is not kubescheduler.config.k8s.io/v1`);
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
  const duration = (text: string | undefined, fallback: number): number =>
    text === undefined ? fallback : (parseDuration(text) ?? fallback);
  const { extenders = [] } = config;
  const profiles = (config.profiles ?? [{}]).map((profile, i) =>
    profileOf(profile, `profiles[${i}]`, {
      percentageOfNodesToScore: config.percentageOfNodesToScore ?? 0,
      ignoredResources: resourcesOfExtenders(extenders),
    }),
  );
  const names = new Set(profiles.map(({ schedulerName }) => schedulerName));
  if (names.size < profiles.length) throw configError('profiles', 'schedulerName: Duplicate value');
  return {
    kubeconfig: config.clientConnection?.kubeconfig,
    leaderElection: {
      leaderElect: election.leaderElect ?? defaults.leaderElect,
      leaseDurationMs: duration(election.leaseDuration, defaults.leaseDurationMs),
      renewDeadlineMs: duration(election.renewDeadline, defaults.renewDeadlineMs),
      retryPeriodMs: duration(election.retryPeriod, defaults.retryPeriodMs),
      resourceName: election.resourceName ?? defaults.resourceName,
      resourceNamespace: election.resourceNamespace ?? defaults.resourceNamespace,
    },
    podInitialBackoffMs: podInitialBackoffSeconds * 1000,
    podMaxBackoffMs: podMaxBackoffSeconds * 1000,
    profiles,
    extenders: readExtenders(extenders),
  };
}

/** Upstream plugins that are not implemented. A configuration may disable them but not enable them. */
const absentPlugins: ReadonlySet<string> = new Set(['AzureDiskLimits', 'DynamicResources', 'EBSLimits', 'GCEPDLimits']);
/** Upstream plugins that are built into this scheduler. Only DefaultPreemption can be disabled. */
const builtIn: ReadonlySet<string> = new Set([DEFAULT_PREEMPTION, 'DefaultBinder', 'PrioritySort', 'SchedulingGates']);

function checkPluginNames(plugins: ProfileConfig['plugins'], known: ReadonlySet<string>, path: string): void {
  for (const [point, set] of Object.entries(plugins ?? {})) {
    const refuse = (name: string): UsageError =>
      configError(`${path}.plugins.${point}`, `plugin ${JSON.stringify(name)} does not exist`);
    for (const { name } of set?.enabled ?? []) if (!known.has(name) && !builtIn.has(name)) throw refuse(name);
    for (const { name } of set?.disabled ?? [])
      if (name !== '*' && !known.has(name) && !builtIn.has(name) && !absentPlugins.has(name)) throw refuse(name);
  }
}

/** Whether a plugin is enabled at an extension point. The point's own settings take precedence over multiPoint. */
function isEnabled(name: string, point: PluginSetConfig | undefined, multiPoint: PluginSetConfig | undefined): boolean {
  const lists = (entries: PluginSetConfig['enabled'], wildcard: boolean): boolean =>
    (entries ?? []).some((entry) => entry.name === name || (wildcard && entry.name === '*'));
  if (lists(point?.enabled, false)) return true;
  if (lists(point?.disabled, true)) return false;
  return lists(multiPoint?.enabled, false) || !lists(multiPoint?.disabled, true);
}

function profileOf(
  config: ProfileConfig,
  path: string,
  shared: { readonly percentageOfNodesToScore: number; readonly ignoredResources: readonly string[] },
): Profile {
  const percentageOfNodesToScore = config.percentageOfNodesToScore ?? shared.percentageOfNodesToScore;
  if (percentageOfNodesToScore < 0 || percentageOfNodesToScore > 100)
    throw configError(`${path}.percentageOfNodesToScore`, 'not in valid range [0-100]');
  const options = readPluginConfig(config.pluginConfig ?? [], `${path}.pluginConfig`);
  const fit = options.nodeResourcesFit ?? defaultFitOptions;
  const ignoredResources = [...(fit.ignoredResources ?? []), ...shared.ignoredResources];
  const plugins = defaultPlugins({ ...options, nodeResourcesFit: { ...fit, ignoredResources } });
  checkPluginNames(config.plugins, new Set(plugins.map(({ name }) => name)), path);
  const { multiPoint, filter, score, postFilter } = config.plugins ?? {};
  const weightOf = (name: string): number =>
    [score, multiPoint]
      .flatMap((set) => set?.enabled ?? [])
      .find((entry) => entry.name === name && (entry.weight ?? 0) > 0)?.weight ??
    defaultScoreWeights[name] ??
    1;
  return {
    schedulerName: config.schedulerName ?? DEFAULT_SCHEDULER_NAME,
    percentageOfNodesToScore,
    preempts: isEnabled(DEFAULT_PREEMPTION, postFilter, multiPoint),
    bindTimeoutMs: (options.volumeBinding?.bindTimeoutSeconds ?? 600) * 1000,
    preemption: options.preemption ?? defaultPreemptionOptions,
    filters: plugins.filter((plugin) => plugin.filter !== undefined && isEnabled(plugin.name, filter, multiPoint)),
    scorers: plugins
      .filter((plugin) => plugin.score !== undefined && isEnabled(plugin.name, score, multiPoint))
      .map((plugin) => ({ plugin, weight: weightOf(plugin.name) })),
  };
}
