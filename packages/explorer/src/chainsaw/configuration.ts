/** Reads Chainsaw's configuration and values. */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { isJsonObject, type JsonObject } from '@naru/api';
import type { Variables } from '../steps/model.ts';
import { readMaps } from '../test-files/documents.ts';
import type { Problems } from '../test-files/problems.ts';
import { merge, readDocuments, V1ALPHA2 } from './documents.ts';
import { JmesPath, type Expression } from './expressions/jmespath.ts';
import { Reader } from './reader.ts';
import { defaultSettings, override, testSettingRules, type Settings, type TestSettingFields } from './settings.ts';

const CONFIGURATION_FILE = '.chainsaw.yaml';

export interface ChainsawFlags {
  readonly config?: string | undefined;
  readonly values?: readonly string[] | undefined;
  /** Milliseconds. It replaces the configuration's. */
  readonly 'assert-timeout'?: number | undefined;
}

export interface Configuration {
  readonly reader: Reader;
  readonly settings: Settings;
  readonly namespace: string | undefined;
  readonly namespaceTemplate: Expression | undefined;
  readonly values: JsonObject;
}

/** They do not decide whether a test passes. */
const ignored = {
  v1alpha1: ['failFast', 'fastNamespaceDeletion', 'fullName', 'parallel', 'reportFormat', 'reportName', 'reportPath'],
  v1alpha2: ['discovery.fullName', 'execution.failFast', 'execution.parallel', 'namespace.fastDelete', 'report'],
};

const v1alpha2Groups = new Set(['cleanup', 'deletion', 'discovery', 'error', 'execution', 'namespace', 'templating']);
const v1alpha2Paths = {
  catch: 'error.catch',
  compiler: 'templating.compiler',
  delayBeforeCleanup: 'cleanup.delayBeforeCleanup',
  deletionPropagationPolicy: 'deletion.propagation',
  forceTerminationGracePeriod: 'execution.forceTerminationGracePeriod',
  namespace: 'namespace.name',
  namespaceTemplate: 'namespace.template',
  namespaceTemplateCompiler: 'namespace.compiler',
  skipDelete: 'cleanup.skipDelete',
  template: 'templating.enabled',
  timeouts: 'timeouts',
} satisfies Record<keyof TestSettingFields, string>;

/** v1alpha2 has the same settings in groups. */
function readV1alpha2(spec: JsonObject, reader: Reader): Partial<TestSettingFields> {
  const flat = Object.entries(spec).flatMap(([group, value]): [string, unknown][] =>
    v1alpha2Groups.has(group) && isJsonObject(value)
      ? Object.entries(value).map(([name, each]) => [`${group}.${name}`, each])
      : [[group, value]],
  );
  const paths = Object.entries(v1alpha2Paths) as [keyof TestSettingFields, string][];
  const rules = Object.fromEntries(paths.map(([name, path]) => [path, testSettingRules[name]]));
  const fields = reader.fields<JsonObject>('Configuration.spec', Object.fromEntries(flat), rules, ignored.v1alpha2);
  return Object.fromEntries(paths.map(([name, path]) => [name, fields[path]]));
}

/** The directory and its parents, up to the working directory or the root of its repository; none if it is in neither. */
function projectDirsOf(dir: string): string[] {
  const dirs = [];
  for (let each = dir; resolve(each) !== resolve(each, '..'); each = join(each, '..')) {
    dirs.push(each);
    if (resolve(each) === resolve('.') || existsSync(join(each, '.git'))) return dirs;
  }
  return [];
}

/** The nearest .chainsaw.yaml of the first directory that has one, or else the working directory's. */
function findConfiguration(dirs: readonly string[], problems: Problems): string | undefined {
  const [file, ...others] = dirs.flatMap(
    (dir) => [dir, ...projectDirsOf(dir), '.'].map((each) => join(each, CONFIGURATION_FILE)).find(existsSync) ?? [],
  );
  for (const other of others)
    if (resolve(other) !== resolve(file ?? '')) problems.warn(other, `ignoring it, since ${file} is the configuration`);
  return file;
}

export function readChainsawConfiguration(
  { config, values = [], 'assert-timeout': assertMs }: ChainsawFlags,
  dirs: readonly string[],
  { env, problems }: { readonly env: Variables; readonly problems: Problems },
): Configuration {
  const file = config ?? findConfiguration(dirs, problems);
  const reader = new Reader(file ?? '', { problems, jmesPath: new JmesPath(env), hasValues: values.length > 0 });
  const [{ apiVersion, spec = {} } = {}] = file === undefined ? [] : readDocuments('Configuration', reader);
  const fields =
    apiVersion === V1ALPHA2
      ? readV1alpha2(spec, reader)
      : reader.fields<TestSettingFields>('Configuration.spec', spec, testSettingRules, ignored.v1alpha1);
  const { timeoutsMs, ...settings } = override(defaultSettings, fields, reader);
  return {
    reader,
    settings: { ...settings, timeoutsMs: { ...timeoutsMs, assert: assertMs ?? timeoutsMs.assert } },
    namespace: fields.namespace,
    namespaceTemplate: fields.namespaceTemplate && reader.template(fields.namespaceTemplate),
    values: values.flatMap((each) => readMaps(each, problems)).reduce((all, each) => merge(all, each), {}),
  };
}
