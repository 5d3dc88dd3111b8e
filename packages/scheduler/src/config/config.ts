import { defaultLeaderElection, type LeaderElectionConfig } from '@naru/client';
import { parseDuration } from '@naru/component';
import { parseConfiguration, type ValueOf } from '@naru/component/configuration';
import { defaultPreemptionOptions, type Profile } from '../framework/framework.ts';
import { readExtenders, resourcesOfExtenders, type ExtenderConfig } from '../extender/extender-config.ts';
import { defaultPlugins, defaultScoreWeights } from '../plugins/default-plugins.ts';
import { DEFAULT_BINDING_TIMEOUT_MS } from '../plugins/dynamic-resources.ts';
import { defaultFitOptions } from '../plugins/node-resources-fit.ts';
import { configError } from './config-error.ts';
import { configSchema, type pluginSet, type profile as profileSchema } from './config-schema.ts';
import { readPluginConfig, takesArgs } from './plugin-config.ts';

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
  /** Entries that are valid but have no effect, each with its field path. */
  readonly warnings?: readonly string[];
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
  const { leaderElect = defaults.leaderElect } = election;
  if (leaderElect && (nonEmpty(election.resourceLock) ?? 'leases') !== 'leases')
    throw configError('leaderElection.resourceLock', 'must be "leases"');
  const duration = (text: string | undefined, fallback: number): number => {
    const ms = parseDuration(text ?? '0s') ?? 0;
    return ms === 0 ? fallback : ms;
  };
  const { extenders = [] } = config;
  const entries = config.profiles === undefined || config.profiles.length === 0 ? [{}] : config.profiles;
  const profiles = entries.map((profile, i) =>
    profileOf(profile, `profiles[${i}]`, {
      percentageOfNodesToScore: config.percentageOfNodesToScore ?? 0,
      ignoredResources: resourcesOfExtenders(extenders),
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
    warnings: entries.flatMap((profile, i) => ignoredEntries(profile, `profiles[${i}]`)),
  };
}

/** Upstream reads an empty string as unset. */
const nonEmpty = (text: string | undefined): string | undefined => (text === '' ? undefined : text);

/** Upstream plugins that are built into this scheduler. Only DefaultPreemption can be disabled. */
const builtIn: ReadonlySet<string> = new Set([DEFAULT_PREEMPTION, 'DefaultBinder', 'PrioritySort', 'SchedulingGates']);

const pluginExists = (name: string): boolean =>
  builtIn.has(name) || defaultPlugins().some((each) => each.name === name);

function checkEnabledPlugins(plugins: ProfileConfig['plugins'], path: string): void {
  for (const [point, set] of Object.entries(plugins ?? {}))
    for (const { name } of set?.enabled ?? [])
      if (!pluginExists(name))
        throw configError(`${path}.plugins.${point}`, `plugin ${JSON.stringify(name)} does not exist`);
}

/** Upstream accepts these entries, so that one file can serve several versions. They may also be misspellings. */
function ignoredEntries({ plugins = {}, pluginConfig = [] }: ProfileConfig, path: string): readonly string[] {
  return [
    ...Object.entries(plugins).flatMap(([point, set]) =>
      (set?.disabled ?? [])
        .filter(({ name }) => name !== '*' && !pluginExists(name))
        .map(({ name }) => `${path}.plugins.${point}.disabled: plugin ${JSON.stringify(name)} does not exist`),
    ),
    ...pluginConfig
      .filter(({ name }) => !takesArgs(name))
      .map(({ name }) => `${path}.pluginConfig: plugin ${JSON.stringify(name)} takes no configuration`),
  ];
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
  checkEnabledPlugins(config.plugins, path);
  const { multiPoint, filter, score, postFilter } = config.plugins ?? {};
  const weightOf = (name: string): number => {
    const entry = [score, multiPoint].flatMap((set) => set?.enabled ?? []).find((each) => each.name === name);
    // As upstream, an entry replaces the default weight even if it has no weight of its own.
    return Math.max(1, (entry === undefined ? defaultScoreWeights[name] : entry.weight) ?? 1);
  };
  return {
    schedulerName: config.schedulerName ?? DEFAULT_SCHEDULER_NAME,
    percentageOfNodesToScore,
    preempts: isEnabled(DEFAULT_PREEMPTION, postFilter, multiPoint),
    bindTimeoutMs: (options.volumeBinding?.bindTimeoutSeconds ?? 600) * 1000,
    deviceBindingTimeoutMs: options.deviceBindingTimeoutMs ?? DEFAULT_BINDING_TIMEOUT_MS,
    preemption: options.preemption ?? defaultPreemptionOptions,
    filters: plugins.filter((plugin) => plugin.filter !== undefined && isEnabled(plugin.name, filter, multiPoint)),
    scorers: plugins
      .filter((plugin) => plugin.score !== undefined && isEnabled(plugin.name, score, multiPoint))
      .map((plugin) => ({ plugin, weight: weightOf(plugin.name) })),
  };
}
