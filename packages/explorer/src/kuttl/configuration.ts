/** Reads kuttl-test.yaml. */
import { existsSync, readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { texts } from '@naru/testing-core/calls';
import type { Suite } from '../steps/suite.ts';
import { headerRules, readFields, records, string, type FieldRules, type Header } from '../test-files/fields.ts';
import { isDirectory, isUrl, pathFrom } from '../test-files/paths.ts';
import type { Problems } from '../test-files/problems.ts';
import { commandOf, readCommands } from './commands.ts';
import { readDocuments } from './documents.ts';
import { timeoutSeconds, type LoadContext } from './load-test.ts';

const SUITE_FILE = 'kuttl-test.yaml';
const DEFAULT_TIMEOUT_MS = 30_000;

export interface KuttlConfiguration extends Omit<LoadContext, 'problems' | 'env'> {
  readonly setup: Pick<Suite, 'crdFiles' | 'manifestFiles' | 'commands'>;
  readonly namespace: string | undefined;
  /** Reports those that do not exist, so it is called only if the command line names no tests. */
  readonly testDirs: () => string[];
}

interface SuiteFields extends Header {
  readonly testDirs: readonly string[];
  readonly crdDir: string;
  readonly manifestDirs: readonly string[];
  readonly commands: readonly object[];
  readonly namespace: string;
  readonly timeout: number;
  readonly ignoreFiles: readonly string[];
}

const suiteRules: FieldRules<SuiteFields> = {
  supported: {
    ...headerRules,
    testDirs: texts,
    crdDir: string,
    manifestDirs: texts,
    commands: records,
    namespace: string,
    timeout: timeoutSeconds,
    ignoreFiles: texts,
  },
  ignored: [
    'artifactsDir',
    'attachControlPlaneOutput',
    'config',
    'controlPlaneArgs',
    'kindConfig',
    'kindContainers',
    'kindContext',
    'kindNodeCache',
    'parallel',
    'reportFormat',
    'reportGranularity',
    'reportName',
    'skipClusterDelete',
    'skipDelete',
    'startControlPlane',
    'startKIND',
    'suppress',
  ],
};

function readSuiteFile(file: string, problems: Problems): Partial<SuiteFields> {
  const found = readDocuments(file, problems).findLast(({ object }) => object.kind === 'TestSuite');
  if (found === undefined)
    problems.error(
      file,
      "it has no TestSuite; name a test's directory or kuttl's configuration, and Chainsaw's with --config",
    );
  return readFields(found?.object ?? {}, suiteRules, { file, path: 'TestSuite', problems });
}

const manifestsBelow = (dir: string): string[] =>
  (isDirectory(dir) ? readdirSync(dir, { recursive: true, encoding: 'utf8' }) : [''])
    .map((name) => join(dir, name))
    .filter((each) => /\.(?:json|ya?ml)$/u.test(each) && !isDirectory(each))
    .toSorted();

export const isKuttlConfiguration = (path: string): boolean => !isDirectory(path) || existsSync(join(path, SUITE_FILE));

/** @param given the file or its directory; undefined for the defaults */
export function readKuttlConfiguration(given: string | undefined, problems: Problems): KuttlConfiguration {
  const file = given !== undefined && isDirectory(given) ? join(given, SUITE_FILE) : given;
  // As in `kuttl test --config FILE`, the paths in a file that is named are relative to the working directory.
  const dir = file === given ? '.' : (given ?? '.');
  const fields = file === undefined ? {} : readSuiteFile(file, problems);
  const locate = (name: string, entries: readonly string[] = []): string[] =>
    entries.flatMap((entry) => {
      const path = pathFrom(dir, entry);
      if (existsSync(path)) return path;
      problems.error(
        file ?? '',
        `TestSuite.${name}: ${isUrl(entry) ? 'URLs are not supported' : `${resolve(path)} does not exist`}`,
      );
      return [];
    });
  const defaults = { suiteDir: dir, timeoutMs: (fields.timeout ?? 0) * 1000 || DEFAULT_TIMEOUT_MS };
  const commands = readCommands(fields.commands ?? [], { file: file ?? '', path: 'TestSuite', problems });
  return {
    ...defaults,
    ignoreFiles: fields.ignoreFiles ?? [],
    namespace: fields.namespace,
    testDirs: () => (fields.testDirs === undefined ? [dir] : locate('testDirs', fields.testDirs)),
    setup: {
      crdFiles: locate('crdDir', fields.crdDir === undefined ? [] : [fields.crdDir]).flatMap(manifestsBelow),
      manifestFiles: locate('manifestDirs', fields.manifestDirs).flatMap(manifestsBelow),
      commands: commands.map((each) => commandOf(each, { ...defaults, dir })),
    },
  };
}
