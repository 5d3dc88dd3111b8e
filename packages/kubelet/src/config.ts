/** `--config`: converts a KubeletConfiguration to flag values. */
import { dirname, resolve } from 'node:path';
import type { Taint } from '@naru/api';
import { flagValues, parseDuration, UsageError, type FlagValues, type GivenFlags } from '@naru/component';
import { fieldError, loadConfigurationFile, parseConfiguration } from '@naru/component/configuration';
import { configFields, configSchema, type FieldKind } from './config-schema.ts';
import { DEFAULT_ENDPOINT, flags } from './flags.ts';

type Flag = keyof typeof flags;
const fields: ReadonlyMap<string, readonly [Flag, FieldKind]> = new Map(Object.entries(configFields));

/** Where the file's defaults differ from those of the flags. They are upstream's. */
const fileDefaults = {
  address: '0.0.0.0',
  'anonymous-auth': 'false',
  'authentication-token-webhook': 'true',
  'authorization-mode': 'Webhook',
  'cluster-domain': '',
} satisfies Partial<Record<Flag, string>>;
/** The same for settings of a CRI runtime. They do not apply if a flag selects another runtime. */
const criDefaults = {
  'container-runtime-endpoint': DEFAULT_ENDPOINT,
  'fail-swap-on': 'true',
} satisfies Partial<Record<Flag, string>>;

/** Unimplemented settings that restrict the node. Ignoring one would leave it more open than the file says, so it is refused. */
const restrictions: Readonly<Record<string, unknown>> = {
  enableServer: true,
  imagePullCredentialsVerificationPolicy: 'NeverVerifyPreloadedImages',
  registerNode: true,
};

/** Unimplemented fields, each with the value that describes what the kubelet does. That value causes no warning. */
const fixedValues: ReadonlyMap<string, unknown> = new Map(
  Object.entries({
    ...restrictions,
    configMapAndSecretChangeDetectionStrategy: 'Watch',
    cpuCFSQuota: true,
    cpuCFSQuotaPeriod: '100ms',
    cpuManagerPolicy: 'none',
    enableContentionProfiling: false,
    enableControllerAttachDetach: true,
    enableDebugFlagsHandler: false,
    enableProfilingHandler: false,
    enableSystemLogQuery: false,
    failCgroupV1: false,
    fileCheckFrequency: '20s',
    localStorageCapacityIsolation: true,
    'logging.flushFrequency': 0,
    'logging.format': 'json',
    'logging.options.json.infoBufferSize': '0',
    'logging.options.text.infoBufferSize': '0',
    'logging.verbosity': 0,
    makeIPTablesUtilChains: false,
    memoryManagerPolicy: 'None',
    'memorySwap.swapBehavior': 'NoSwap',
    nodeLeaseDurationSeconds: 40,
    podsPerCore: 0,
    readOnlyPort: 0,
    syncFrequency: '1m',
    topologyManagerPolicy: 'none',
    topologyManagerScope: 'container',
  }),
);

export interface Configured {
  readonly values: FlagValues<typeof flags>;
  /** The fields that are set, but unknown or not implemented. */
  readonly ignored: readonly string[];
  /** The field that each flag's value came from, by flag name. */
  readonly origins: ReadonlyMap<string, string>;
}

/**
 * Reads the file at `path` and combines it with the command line. A flag replaces its field; only feature gates are merged.
 * @throws UsageError that names the file and the field
 */
export async function readConfig(path: string, given: GivenFlags): Promise<Configured> {
  const configured = await loadConfigurationFile('config', path, (text) =>
    parseConfig(text, dirname(resolve(path)), given),
  );
  const { values } = configured;
  // kubeadm passes no --node-ip, and the flag's default is of use only to nodes that share a host.
  if (given.has('node-ip') || values['container-runtime-endpoint'] === undefined) return configured;
  return { ...configured, values: { ...values, 'node-ip': '0.0.0.0' } };
}

/** @param dir the directory at which relative paths start. @throws UsageError that names the field */
export function parseConfig(text: string, dir: string, given: GivenFlags): Configured {
  const type = { flag: 'config', kind: 'KubeletConfiguration', apiVersions: ['kubelet.config.k8s.io/v1beta1'] };
  const {
    apiVersion: _version,
    kind: _kind,
    mergeDefaultEvictionSettings: mergesThresholds,
    ...root
  } = parseConfiguration(text, configSchema, type);
  const isCri = (given.get('container-runtime')?.at(-1) ?? 'remote') === 'remote';
  const defaults = { ...fileDefaults, ...(isCri ? criDefaults : {}) };
  const ofFile = new Map<string, readonly string[]>(Object.entries(defaults).map(([flag, each]) => [flag, [each]]));
  const origins = new Map<string, string>();
  const ignored: string[] = [];
  for (const [field, value] of settingsOf(root)) {
    const [flag, kind] = fields.get(field) ?? [];
    if (flag === undefined || kind === undefined) {
      if (isDefault(field, value)) continue;
      if (Object.hasOwn(restrictions, field))
        throw fieldError('--config', field, `only ${JSON.stringify(restrictions[field])} is supported`);
      ignored.push(field);
      continue;
    }
    const texts = textsOf(kind, value, dir);
    if (texts === undefined) continue;
    ofFile.set(flag, texts);
    if (!given.has(flag)) origins.set(flag, field);
  }
  if (mergesThresholds === true) ofFile.set('eviction-hard', withDefaultThresholds(ofFile.get('eviction-hard') ?? []));
  // In the file, port 0 disables the endpoint; the flag's 0 picks a free port.
  if (ofFile.get('healthz-port')?.[0] === '0' && !given.has('healthz-port')) ofFile.set('healthz-bind-address', ['']);
  // An endpoint would imply a CRI runtime, against the flag.
  if (!isCri) ofFile.delete('container-runtime-endpoint');
  const gates = [ofFile, given].flatMap((each) => each.get('feature-gates') ?? []);
  try {
    return { values: flagValues(flags, new Map([...ofFile, ...given, ['feature-gates', gates]])), ignored, origins };
  } catch (error) {
    throw withOrigins(error, origins);
  }
}

/** Adds the fields of the file to a UsageError that names their flags. Other errors are returned unchanged. */
export function withOrigins(error: unknown, origins: Configured['origins']): unknown {
  if (!(error instanceof UsageError)) return error;
  const named = new Set([...error.message.matchAll(/--([a-z\d-]+)/gu)].map(([, flag = '']) => flag));
  const notes = [...origins].filter(([flag]) => named.has(flag)).map(([flag, field]) => `${field} sets --${flag}`);
  return notes.length === 0
    ? error
    : new UsageError(`${error.message} (in the configuration file, ${notes.join(' and ')})`, { cause: error });
}

/** The file's values by field path. */
function settingsOf(section: object, prefix = ''): (readonly [field: string, value: unknown])[] {
  return Object.entries(section).flatMap(([name, value]: [string, unknown]) => {
    // A name with a dot is quoted, so that it cannot pass for a path.
    const field = `${prefix}${name.includes('.') ? JSON.stringify(name) : name}`;
    const isSection = typeof value === 'object' && value !== null && !Array.isArray(value) && !fields.has(field);
    return isSection ? settingsOf(value, `${field}.`) : [[field, value] as const];
  });
}

/** Whether an unimplemented field asks for nothing new. kubeadm writes many fields with their zero values. */
function isDefault(field: string, value: unknown): boolean {
  const comparable = (each: unknown): unknown => (typeof each === 'string' ? (parseDuration(each) ?? each) : each);
  if (value === null || value === '' || value === '0s' || (Array.isArray(value) && value.length === 0)) return true;
  return comparable(value) === comparable(fixedValues.get(field));
}

/** A validated field's value as the arguments of its flag; undefined if it means the default. */
function textsOf(kind: FieldKind, value: unknown, dir: string): readonly string[] | undefined {
  const text = String(value);
  switch (kind) {
    case 'string':
      return text === '' ? undefined : [text];
    case 'path':
      return text === '' ? undefined : [resolve(dir, text)];
    case 'optionalPath':
      return [text === '' ? '' : resolve(dir, text)];
    case 'boolean':
    case 'integer':
      return [text];
    case 'count':
    case 'duration':
      return parseDuration(text) === 0 ? undefined : [text];
    case 'list':
      return value as readonly string[];
    case 'pairs':
    case 'gates':
    case 'thresholds':
      return Object.entries(value as object).map((pair) => pair.join(kind === 'thresholds' ? '<' : '='));
    case 'taints':
      return (value as readonly Taint[]).map(
        (taint) => `${taint.key}${taint.value === undefined ? '' : `=${taint.value}`}:${taint.effect}`,
      );
    default:
      return kind satisfies never;
  }
}

/** Adds the default threshold of each signal that has none. */
function withDefaultThresholds(thresholds: readonly string[]): readonly string[] {
  const all = [...flags['eviction-hard'].default, ...thresholds];
  return [...new Map(all.map((each) => [each.split('<', 1)[0], each])).values()];
}
