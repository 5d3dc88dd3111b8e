/** Reads the tests that the command line names, in any format. */
import { existsSync } from 'node:fs';
import { basename, dirname, resolve } from 'node:path';
import { UsageError } from '@naru/component';
import { readChainsawConfiguration, type ChainsawFlags } from '../chainsaw/configuration.ts';
import { chainsawFileIn, loadChainsawTests, TEST_FILES, testsDeclaredAs } from '../chainsaw/load-test.ts';
import { isKuttlConfiguration, readKuttlConfiguration } from '../kuttl/configuration.ts';
import { loadKuttlTest } from '../kuttl/load-test.ts';
import { testOfSamples } from '../samples/generate.ts';
import { hasSamples, readSamples } from '../samples/read-samples.ts';
import { SAMPLES_TEST } from '../samples/samples-test.ts';
import type { Variables } from '../steps/model.ts';
import type { Suite, SuiteTest } from '../steps/suite.ts';
import { isDirectory } from '../test-files/paths.ts';
import { Problems } from '../test-files/problems.ts';
import { findTests, isChainsawTest } from './find-tests.ts';

/** Unlike upstream's, they are not random, since the runs of a test are compared. */
const defaultNamespaces = { kuttl: 'kuttl-test', chainsaw: 'chainsaw-test', samples: 'default' };

/** A test has its directory's name, or its path if that is ambiguous. */
function namesOf(dirs: readonly string[]): Map<string, string> {
  const baseOf = (dir: string): string => basename(resolve(dir));
  const byBase = Map.groupBy(dirs, baseOf);
  return new Map(dirs.map((dir) => [dir, byBase.get(baseOf(dir))?.length === 1 ? baseOf(dir) : dir]));
}

/** The tests of a Chainsaw file that has several are named `DIRECTORY:NAME`. */
const isPartOf = (name: string, whole: string): boolean => name === whole || name.startsWith(`${whole}:`);

/** A name that no directory has may be the `metadata.name` of Chainsaw tests. */
function resolveName(wanted: string, names: ReadonlyMap<string, string>): string[] {
  if ([...names.values()].some((name) => isPartOf(wanted, name))) return [wanted];
  const declared = [...names].flatMap(([dir, name]) => {
    const file = chainsawFileIn(dir);
    return file === undefined ? [] : testsDeclaredAs(wanted, { name, file });
  });
  return declared.length > 0 ? declared : [wanted];
}

const isSamples = (path: string): boolean =>
  (!isDirectory(path) || findTests(path, new Problems()).length === 0) && hasSamples(path);

/**
 * Each argument is a test, a directory of tests, a directory with kuttl-test.yaml, such a file under any name, or samples.
 * All samples together are one test.
 * @param wanted the names of the tests to run; empty for all
 * @throws UsageError that names every unsupported or invalid field
 */
export function loadSuite(
  args: readonly string[],
  wanted: readonly string[],
  env: Variables,
  flags: ChainsawFlags = {},
): Suite {
  const missing = args.find((each) => !existsSync(each));
  if (missing !== undefined) throw new UsageError(`${missing} does not exist`);
  const given = args.map((each) => (TEST_FILES.includes(basename(each)) ? dirname(each) : each));
  const samplePaths = given.filter(isSamples);
  const paths = given.filter((each) => !samplePaths.includes(each));
  const configured = paths.filter((each) => isKuttlConfiguration(each) && !isChainsawTest(each));
  if (configured.length > 1)
    throw new UsageError(`only one suite configuration can be used, but got ${configured.join(', ')}`);
  const problems = new Problems();
  const kuttl = readKuttlConfiguration(configured[0], problems);
  const named = paths.filter((each) => each !== configured[0]);
  const parents = named.length > 0 || configured.length === 0 ? named : kuttl.testDirs();
  const dirs = [...new Set(parents.flatMap((each) => findTests(each, problems)))];
  const chainsaw = dirs.some(isChainsawTest) ? readChainsawConfiguration(flags, paths, { env, problems }) : undefined;

  const names = namesOf(dirs);
  const only = wanted.flatMap((each) => resolveName(each, names));
  const selected = [...names].filter(([, name]) => only.length === 0 || only.some((each) => isPartOf(each, name)));
  const isSelected = (name: string): boolean => only.length === 0 || only.some((each) => isPartOf(name, each));
  const invalid: string[] = [];
  const tests = selected.flatMap(([dir, name]): SuiteTest[] => {
    const { errorCount } = problems;
    const file = chainsawFileIn(dir);
    const loaded =
      file === undefined || chainsaw === undefined
        ? [loadKuttlTest(name, dir, { ...kuttl, problems, env })]
        : loadChainsawTests({ name, file, isSelected }, chainsaw);
    if (problems.errorCount > errorCount) invalid.push(name);
    return loaded;
  });
  if (samplePaths.length > 0 && isSelected(SAMPLES_TEST)) tests.push(testOfSamples(readSamples(samplePaths, problems)));
  const isPartial = invalid.length > 0 && invalid.length < selected.length;
  problems.throwErrors(isPartial ? [`That affects ${invalid.join(', ')}. Select other tests with --test.`] : []);
  if (dirs.length === 0 && samplePaths.length === 0)
    throw new UsageError(
      `no tests in ${parents.join(', ')}; a test is a directory with chainsaw-test.yaml, or with files such as 00-create.yaml and 00-assert.yaml, and samples are a manifest file or a directory that has some`,
    );
  const all = [...names.values(), ...(samplePaths.length > 0 ? [SAMPLES_TEST] : [])];
  const unknown = only.find((name) => !tests.some((each) => isPartOf(each.name, name)));
  if (unknown !== undefined) throw new UsageError(`--test ${unknown}: the tests are ${all.join(', ')}`);
  const unused = (['config', 'values', 'assert-timeout'] as const).find(
    (flag) => chainsaw === undefined && flags[flag] !== undefined,
  );
  if (unused !== undefined) throw new UsageError(`--${unused} has no effect without a Chainsaw test`);
  const format = dirs.length === 0 ? 'samples' : dirs.every(isChainsawTest) ? 'chainsaw' : 'kuttl';
  return {
    ...kuttl.setup,
    namespace: kuttl.namespace ?? chainsaw?.namespace ?? defaultNamespaces[format],
    tests,
    hasSeveralTests: all.length > 1 || tests.some(({ name }) => name !== all[0]),
    warnings: problems.warnings,
  };
}
