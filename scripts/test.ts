// The test runner. It ends with the line `N passed, N failed, N skipped`, and exits 0 only if nothing failed and something passed.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { isSourceRequested, makeBundles } from '@naru/bundler';
import { SERVER_DATA_DIR } from '../packages/naru/src/base/default-data-dir.ts';
import { reportCoverage, startCoverage } from './coverage.ts';
import { PassedTests, revisionOf } from './passed-tests.ts';
import { ensurePrograms, ensureSystemPrograms } from './programs.ts';
import { runAlone, runTogether, type FileOutput } from './test-process.ts';
import { selectFiles, stagesOf, suites, type Suite } from './test-suites.ts';
import { TestTally, type SuiteRun } from './test-tally.ts';

const QUICK_SCALE = 0.1;
/** For each file of the default suite, below scale 1. */
const FILE_BUDGET_SECONDS = 2.5;

const usage = `usage: npm test -- [OPTION…] [FILE | DIRECTORY | AREA]…

Without arguments, runs the default suite at a small scale. A file runs whatever its suite. A directory or an area (a package, or a
directory in test/) runs its files in the chosen suites, or all of them if it has none there.

  --system           the system suite instead
  --long             the long suite instead, as npm run test:long
  --all              npm run check, and the default and system suites, as CI
  --scale X          multiply the runs of random tests by X; below 1, also leave out the tests marked slow
                     (default: 1 in CI or if a suite or name is given, else ${QUICK_SCALE})
  --seed N           the seed of random tests (default: 1)
  --verbose          print a line for each file of the default suite, and each failure at once
  --resume           leave out the files that have passed with this commit, changes, scale and seed
  --coverage         report which lines of the sources ran, also as HTML in .cache/coverage
  --list             print the files instead of running them
  --jobs N           processes at a time (default: the number of cores, one more outside the default suite, and at most 8)
  --timeout SECONDS  end a file that prints nothing for this long (default: 180 in the default suite, else 420)
`;

const root = join(import.meta.dirname, '..');
const JOBS_MAX = 8;
/** Image builds and some conformance tests are silent for five minutes. */
const silenceSecondsOf: Readonly<Record<Suite, number>> = { default: 180, system: 420, long: 420 };

function exitWithUsage(message: string): never {
  process.stderr.write(`${message}\n${usage}`);
  process.exit(2);
}

function orUsage<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    return exitWithUsage((error as Error).message);
  }
}

function positiveInteger(flag: string, text: string | undefined): number | undefined {
  if (text !== undefined && !/^[1-9]\d*$/u.test(text)) exitWithUsage(`--${flag} must be a positive integer`);
  return text === undefined ? undefined : Number(text);
}

const flag = { type: 'boolean', default: false } as const;
const text = { type: 'string' } as const;
const options = {
  system: flag,
  long: flag,
  all: flag,
  scale: text,
  seed: text,
  verbose: flag,
  resume: flag,
  coverage: flag,
  list: flag,
  help: flag,
  jobs: text,
  timeout: text,
};
const { values, positionals } = orUsage(() => parseArgs({ options, allowPositionals: true }));
const givenJobs = positiveInteger('jobs', values.jobs);
/** A test with real processes waits for them and for timers during about a third of its time. */
const jobsOf = (suite: Suite): number =>
  givenJobs ?? Math.min(availableParallelism() + (suite === 'default' ? 0 : 1), JOBS_MAX);
const timeoutSeconds = positiveInteger('timeout', values.timeout);
const isOn: Readonly<Record<Suite, boolean>> = {
  default: values.all || !(values.system || values.long),
  system: values.all || values.system,
  long: values.long,
};
const chosen = suites.filter((each) => isOn[each]);
const selected = orUsage(() => selectFiles(chosen, positionals));
const isCi = !['', '0', 'false'].includes(process.env['CI'] ?? '');
const isQuick = !isCi && positionals.length === 0 && !isOn.system && !isOn.long;
const scale = Number(values.scale ?? (isQuick ? QUICK_SCALE : 1));
if (!(Number.isFinite(scale) && scale > 0)) exitWithUsage('--scale must be a positive number');
const seed = positiveInteger('seed', values.seed) ?? 1;
const revision = revisionOf(root);
if (values.resume && revision === undefined) exitWithUsage('--resume needs a git checkout');
const settings = `${revision === undefined ? '' : `commit ${revision}, `}scale ${scale}, seed ${seed}`;
const passed = new PassedTests(join(root, '.cache', 'passed-tests'), settings);
const files = values.resume ? selected.filter(({ path }) => !passed.has(path)) : selected;
if (values.help || values.list) {
  process.stdout.write(values.help ? usage : files.map(({ path }) => `${path}\n`).join(''));
  process.exit(0);
}
if (process.getuid?.() === 0 && existsSync(SERVER_DATA_DIR)) {
  process.stderr.write(
    `as root, the tests' commands would act on the cluster in ${SERVER_DATA_DIR}; run them without root, or on another machine\n`,
  );
  process.exit(2);
}
const resumed = values.resume ? `; ${selected.length - files.length} passed earlier` : '';
process.stdout.write(`running ${files.length} test file${files.length === 1 ? '' : 's'} (${settings})${resumed}\n`);
if (values.resume && files.length === 0) process.exit(0);
for (const { path } of files) passed.delete(path);

async function runSuite({ name, files: own }: SuiteRun, add: (output: FileOutput) => boolean): Promise<void> {
  const silenceSeconds = timeoutSeconds ?? silenceSecondsOf[name];
  const record = (output: FileOutput): void => {
    if (add(output)) passed.add(output.file);
  };
  for (const stage of stagesOf(own)) {
    const queue = stage.map((group) => group.map(({ path }) => path));
    const work = async (): Promise<void> => {
      for (let paths = queue.shift(); paths !== undefined; paths = queue.shift()) {
        const [only, ...others] = paths;
        if (only !== undefined && others.length === 0) record(await runAlone(only, silenceSeconds));
        else await runTogether(paths, silenceSeconds, record);
      }
    };
    await Promise.all(Array.from({ length: jobsOf(name) }, work));
  }
}

const tally = new TestTally({ isCi });

async function runCheck(): Promise<void> {
  const check = spawn(process.execPath, ['scripts/check.ts'], { cwd: root, stdio: 'inherit' });
  await once(check, 'exit');
  tally.addCheck(check.exitCode === 0);
}

const [path] = await Promise.all([
  ensurePrograms(),
  // Tests start components from the bundles: see componentMain in the testkit.
  makeBundles(root),
  values.all && positionals.length === 0 && runCheck(),
]);
process.env['PATH'] = path;
process.env['NARU_TEST_SCALE'] = String(scale);
process.env['NARU_TEST_SEED'] = String(seed);
process.env['NODE_COMPILE_CACHE'] ??= join(root, '.cache', 'compile');
if (values.coverage) startCoverage();
if (!isSourceRequested()) process.env['NARU_TEST_BUNDLES'] = join(root, 'dist');
// By default, kubectl spends a good part of its short life collecting garbage.
process.env['GOGC'] ??= '400';
process.env['GOMEMLIMIT'] ??= '2GiB';
for (const name of suites) {
  const suite: SuiteRun = {
    name,
    files: files.filter((each) => each.suite === name),
    // A file of the other suites can take minutes.
    isVerbose: values.verbose || name !== 'default',
    budgetSeconds: name === 'default' && scale < 1 ? FILE_BUDGET_SECONDS : undefined,
  };
  if (suite.files.length === 0) continue;
  if (name !== 'default') await ensureSystemPrograms();
  await tally.countSuite(suite, async (add) => await runSuite(suite, add));
}
if (values.coverage) reportCoverage(files.map(({ area }) => area));
process.exitCode = tally.summarize() ? 0 : 1;
