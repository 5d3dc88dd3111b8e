// The test runner. It ends with the line `N passed, N failed, N skipped`, and exits 0 only if nothing failed and something passed.
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { isSourceRequested, makeBundles } from '@naru/bundler';
import { reportCoverage, startCoverage } from './coverage.ts';
import { ensurePrograms, ensureSystemPrograms } from './programs.ts';
import { runAlone, runTogether, type FileOutput } from './test-process.ts';
import { selectFiles, stagesOf, suites, type Suite } from './test-suites.ts';
import { TestTally } from './test-tally.ts';

const usage = `usage: npm test -- [OPTION…] [FILE | DIRECTORY | AREA]…

Without arguments, runs the checks and the default suite. A file runs whatever its suite. A directory or an area (a package, or a
directory in test/) runs its files in the chosen suites, or all of them if it has none there.

  --system           the system suite instead
  --long             the long suite instead, as npm run test:long
  --all              the default and system suites, as CI
  --resume           leave out the files that passed when they last ran
  --coverage         report which lines of the sources ran, also as HTML in .cache/coverage
  --list             print the files instead of running them
  --jobs N           processes at a time (default: the number of cores, one more in the system suite, and at most 8)
  --timeout SECONDS  end a file that prints nothing for this long (default: 180 in the default suite, else 420)
`;

const root = join(import.meta.dirname, '..');
const JOBS_MAX = 8;
/** Image builds and some conformance tests are silent for five minutes. */
const silenceSecondsOf: Readonly<Record<Suite, number>> = { default: 180, system: 420, long: 420 };
/** Holds an empty file for each test file that passed when it last ran. */
const passedDir = join(root, '.cache', 'passed-tests');
const markerOf = (path: string): string => join(passedDir, encodeURIComponent(path));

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
  resume: flag,
  coverage: flag,
  list: flag,
  help: flag,
  jobs: text,
  timeout: text,
};
const { values, positionals } = orUsage(() => parseArgs({ options, allowPositionals: true }));
const givenJobs = positiveInteger('jobs', values.jobs);
/** A system test waits for timers and other processes during about a third of its time. */
const jobsOf = (suite: Suite): number =>
  givenJobs ?? Math.min(availableParallelism() + (suite === 'system' ? 1 : 0), JOBS_MAX);
const timeoutSeconds = positiveInteger('timeout', values.timeout);
const isOn: Readonly<Record<Suite, boolean>> = {
  default: values.all || !(values.system || values.long),
  system: values.all || values.system,
  long: values.long,
};
const chosen = suites.filter((each) => isOn[each]);
const selected = orUsage(() => selectFiles(chosen, positionals));
const files = values.resume ? selected.filter(({ path }) => !existsSync(markerOf(path))) : selected;
if (values.help || values.list) {
  process.stdout.write(values.help ? usage : files.map(({ path }) => `${path}\n`).join(''));
  process.exit(0);
}
if (values.resume) process.stdout.write(`resuming: ${selected.length - files.length} files passed earlier\n`);
if (values.resume && files.length === 0) process.exit(0);
mkdirSync(passedDir, { recursive: true });
for (const { path } of files) rmSync(markerOf(path), { force: true });

const tally = new TestTally({ isCi: !['', '0', 'false'].includes(process.env['CI'] ?? '') });

function record(output: FileOutput): void {
  if (tally.addFile(output)) writeFileSync(markerOf(output.file), '');
}

async function runSuite(suite: Suite): Promise<void> {
  const silenceSeconds = timeoutSeconds ?? silenceSecondsOf[suite];
  for (const stage of stagesOf(files.filter((each) => each.suite === suite))) {
    const queue = stage.map((group) => group.map(({ path }) => path));
    const work = async (): Promise<void> => {
      for (let paths = queue.shift(); paths !== undefined; paths = queue.shift()) {
        const [only, ...others] = paths;
        if (only !== undefined && others.length === 0) record(await runAlone(only, silenceSeconds));
        else await runTogether(paths, silenceSeconds, record);
      }
    };
    await Promise.all(Array.from({ length: jobsOf(suite) }, work));
  }
}

let startedMs = performance.now();
const hasCheck = isOn.default && positionals.length === 0;
const [path] = await Promise.all([
  ensurePrograms(),
  // Tests start components from the bundles: see componentMain in the testkit.
  makeBundles(root),
  hasCheck && runAlone('scripts/check.ts', silenceSecondsOf.system).then((output) => tally.addCheck(output)),
]);
process.env['PATH'] = path;
process.env['NODE_COMPILE_CACHE'] ??= join(root, '.cache', 'compile');
if (values.coverage) startCoverage();
if (!isSourceRequested()) process.env['NARU_TEST_BUNDLES'] = join(root, 'dist');
// By default, kubectl spends a good part of its short life collecting garbage.
process.env['GOGC'] ??= '400';
process.env['GOMEMLIMIT'] ??= '2GiB';
for (const suite of suites.filter((name) => files.some((each) => each.suite === name))) {
  if (suite !== 'default') await ensureSystemPrograms();
  await runSuite(suite);
  tally.endSuite(suite, (performance.now() - startedMs) / 1000);
  startedMs = performance.now();
}
if (values.coverage) reportCoverage(files.map(({ area }) => area));
process.exitCode = tally.summarize() ? 0 : 1;
