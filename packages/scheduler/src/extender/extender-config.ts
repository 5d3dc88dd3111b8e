/** Parses the `extenders` of KubeSchedulerConfiguration: HTTP services that take part in scheduling decisions. */
import { isExtendedResource } from '@naru/api';
import { parseDuration } from '@naru/component';
import type { ValueOf } from '@naru/component/configuration';
import { configError } from '../config/config-error.ts';
import type { extender } from '../config/config-schema.ts';

const TIMEOUT_MS = 5000;

/** An extender entry as written in the configuration file. */
type ExtenderEntry = ValueOf<typeof extender>;
type ExtenderTls = NonNullable<ExtenderEntry['tlsConfig']>;

export interface ExtenderConfig {
  readonly urlPrefix: string;
  /** An empty verb means that the extender does not implement that call. */
  readonly filterVerb: string;
  readonly preemptVerb: string;
  readonly prioritizeVerb: string;
  readonly bindVerb: string;
  readonly weight: number;
  readonly tls: ExtenderTls;
  readonly timeoutMs: number;
  /** Whether the extender caches nodes, so that only their names are sent. */
  readonly nodeCacheCapable: boolean;
  /** The extender is called only for pods that request one of these resources; if empty, for all pods. */
  readonly managedResources: ReadonlySet<string>;
  /** Whether scheduling continues without the extender when it fails. */
  readonly ignorable: boolean;
}

/** Returns the extenders in call order, with the ignorable ones last. @throws UsageError that names the field */
export function readExtenders(entries: readonly ExtenderEntry[]): readonly ExtenderConfig[] {
  const names = new Set<string>();
  for (const [i, entry] of entries.entries()) check(entry, `extenders[${i}]`, names);
  const binders = entries.filter(({ bindVerb = '' }) => bindVerb !== '').length;
  if (binders > 1)
    throw configError(
      'extenders',
      `found ${binders} extenders implementing bind: only one extender can implement bind`,
    );
  const configs = entries.map(configOf);
  return [...configs.filter(({ ignorable }) => !ignorable), ...configs.filter(({ ignorable }) => ignorable)];
}

/** The managed resources marked ignoredByScheduler, which NodeResourcesFit must skip. */
export function resourcesOfExtenders(entries: readonly ExtenderEntry[]): readonly string[] {
  return entries
    .flatMap(({ managedResources = [] }) => managedResources)
    .filter(({ ignoredByScheduler }) => ignoredByScheduler === true)
    .map(({ name = '' }) => name);
}

function check(entry: ExtenderEntry, path: string, names: Set<string>): void {
  const { urlPrefix = '', prioritizeVerb = '', weight = 0, managedResources = [] } = entry;
  if (!URL.canParse(urlPrefix)) throw configError(`${path}.urlPrefix`, `${JSON.stringify(urlPrefix)} is not a URL`);
  if (prioritizeVerb !== '' && weight <= 0)
    throw configError(`${path}.weight`, 'must have a positive weight applied to it');
  for (const [i, { name = '' }] of managedResources.entries()) {
    const at = `${path}.managedResources[${i}].name`;
    if (!isExtendedResource(name))
      throw configError(at, `${JSON.stringify(name)} is an invalid extended resource name`);
    if (names.has(name)) throw configError(at, 'duplicate extender managed resource name');
    names.add(name);
  }
}

function configOf(entry: ExtenderEntry): ExtenderConfig {
  const { urlPrefix = '', tlsConfig = {}, enableHTTPS = false, httpTimeout = '', managedResources = [] } = entry;
  const hasCa = (tlsConfig.caFile ?? '') !== '' || (tlsConfig.caData ?? '') !== '';
  const timeoutMs = parseDuration(httpTimeout) ?? 0;
  return {
    urlPrefix: urlPrefix.replace(/(?<!\/)\/+$/u, ''),
    filterVerb: entry.filterVerb ?? '',
    preemptVerb: entry.preemptVerb ?? '',
    prioritizeVerb: entry.prioritizeVerb ?? '',
    bindVerb: entry.bindVerb ?? '',
    weight: entry.weight ?? 0,
    tls: { ...tlsConfig, insecure: tlsConfig.insecure === true || (enableHTTPS && !hasCa) },
    timeoutMs: timeoutMs === 0 ? TIMEOUT_MS : timeoutMs,
    nodeCacheCapable: entry.nodeCacheCapable ?? false,
    managedResources: new Set(managedResources.map(({ name = '' }) => name)),
    ignorable: entry.ignorable ?? false,
  };
}
