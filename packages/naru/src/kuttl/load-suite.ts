/** Finds the tests that the command line names, and reads kuttl-test.yaml. */
import { existsSync, readdirSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { UsageError } from '@naru/component';
import { texts } from '@naru/testing/command';
import type { Variables } from './command-words.ts';
import {
  headerRules,
  Problems,
  readDocuments,
  readFields,
  records,
  string,
  type FieldRules,
  type Header,
} from './documents.ts';
import {
  entriesOf,
  isDirectory,
  isUrl,
  loadSteps,
  parseFileName,
  pathFrom,
  readCommands,
  timeoutSeconds,
  type KuttlCommand,
  type Step,
} from './load-test.ts';

const SUITE_FILE = 'kuttl-test.yaml';
const DEFAULT_TIMEOUT_MS = 30_000;
/** Unlike kuttl's, it is not random, since the runs of a test are compared. */
const DEFAULT_NAMESPACE = 'kuttl-test';

export interface Test {
  readonly name: string;
  readonly dir: string;
  readonly steps: readonly Step[];
}

export interface Suite {
  /** The directory in which kuttl would run. */
  readonly dir: string;
  readonly crdFiles: readonly string[];
  readonly manifestFiles: readonly string[];
  readonly commands: readonly KuttlCommand[];
  readonly namespace: string;
  /** Limits a command or a write. */
  readonly timeoutMs: number;
  readonly tests: readonly Test[];
  /** Whether the paths have more than one test, so that a replay must name its own. */
  readonly hasSeveralTests: boolean;
  readonly warnings: readonly string[];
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

const isStep = (path: string): boolean => parseFileName(path)?.index !== undefined;
const subdirectoriesOf = (dir: string): string[] =>
  entriesOf(dir).filter((each) => !basename(each).startsWith('.') && isDirectory(each));

/** A numbered subdirectory is a step, unless it has numbered entries itself, as a test of a suite does. */
function isTest(dir: string): boolean {
  const steps = entriesOf(dir).filter(isStep);
  if (steps.some((each) => !isDirectory(each))) return true;
  return steps.length > 0 && !subdirectoriesOf(dir).some((each) => entriesOf(each).some(isStep));
}

function readSuiteFile(file: string, problems: Problems): Partial<SuiteFields> {
  const found = readDocuments(file, problems).findLast(({ object }) => object.kind === 'TestSuite');
  if (found === undefined)
    problems.error(file, "it has no TestSuite; name a test's directory or a suite's configuration");
  return readFields(found?.object ?? {}, suiteRules, { file, path: 'TestSuite', problems });
}

const manifestsBelow = (dir: string): string[] =>
  (isDirectory(dir) ? readdirSync(dir, { recursive: true, encoding: 'utf8' }) : [''])
    .map((name) => join(dir, name))
    .filter((each) => /\.(?:json|ya?ml)$/u.test(each) && !isDirectory(each))
    .toSorted();

/**
 * Each path is a test, a directory of tests, a directory with kuttl-test.yaml, or such a file under any name.
 * @param only the names of the tests to run; empty for all
 * @throws UsageError that names every unsupported or invalid field
 */
export function loadSuite(paths: readonly string[], only: readonly string[], env: Variables): Suite {
  const missing = paths.find((each) => !existsSync(each));
  if (missing !== undefined) throw new UsageError(`${missing} does not exist`);
  const problems = new Problems();
  const configured = paths.filter((each) => !isDirectory(each) || existsSync(join(each, SUITE_FILE)));
  if (configured.length > 1)
    throw new UsageError(`only one suite configuration can be used, but got ${configured.join(', ')}`);
  const [given] = configured;
  const file = given !== undefined && isDirectory(given) ? join(given, SUITE_FILE) : given;
  // As in `kuttl test --config FILE`, the paths in a file that is named are relative to the working directory.
  const dir = file === given ? '.' : dirname(file ?? '.');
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

  const named = paths.filter((each) => each !== given);
  const parents =
    named.length > 0 ? named : fields.testDirs === undefined ? [dir] : locate('testDirs', fields.testDirs);
  const dirs = [
    ...new Set(parents.flatMap((each) => (!isDirectory(each) || isTest(each) ? each : subdirectoriesOf(each)))),
  ].filter((each) => {
    if (isDirectory(each) && entriesOf(each).some(isStep)) return true;
    problems.warn(each, 'ignoring it, since it has no steps');
    return false;
  });
  const baseOf = (path: string): string => basename(resolve(path));
  const nameOf = (path: string): string =>
    dirs.some((other) => other !== path && baseOf(other) === baseOf(path)) ? path : baseOf(path);
  const timeoutMs = (fields.timeout ?? 0) * 1000 || DEFAULT_TIMEOUT_MS;
  const context = { problems, env, timeoutMs, ignoreFiles: fields.ignoreFiles ?? [] };
  const invalid: string[] = [];
  const tests = dirs
    .filter((each) => only.length === 0 || only.includes(nameOf(each)))
    .map((each) => {
      const { errorCount } = problems;
      const test = { name: nameOf(each), dir: each, steps: loadSteps(each, context) };
      if (problems.errorCount > errorCount) invalid.push(test.name);
      return test;
    });
  const suite = {
    dir,
    crdFiles: locate('crdDir', fields.crdDir === undefined ? [] : [fields.crdDir]).flatMap(manifestsBelow),
    manifestFiles: locate('manifestDirs', fields.manifestDirs).flatMap(manifestsBelow),
    commands: readCommands(fields.commands ?? [], { file: file ?? '', path: 'TestSuite', problems }),
    namespace: fields.namespace ?? DEFAULT_NAMESPACE,
    timeoutMs,
    tests,
    hasSeveralTests: dirs.length > 1,
    warnings: problems.warnings,
  };
  const isPartial = invalid.length > 0 && invalid.length < tests.length;
  problems.throwErrors(isPartial ? [`That affects ${invalid.join(', ')}. Select other tests with --test.`] : []);
  if (dirs.length === 0)
    throw new UsageError(
      `no tests in ${parents.join(', ')}; a test is a directory with files such as 00-create.yaml and 00-assert.yaml`,
    );
  const unknown = only.find((name) => !tests.some((each) => each.name === name));
  if (unknown !== undefined) throw new UsageError(`--test ${unknown}: the tests are ${dirs.map(nameOf).join(', ')}`);
  return suite;
}
