// `npm test`: the checks and the ordinary tests; with `--system` the system tests instead (test-suites.ts), with `--all` both, with files
// only those. Ends with the reason for each skip and one line `N passed, N failed, N skipped`; exits 0 only if nothing failed and something
// passed. Where the variable CI is set, a skip fails unless its reason is in machine-limits.ts.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import { join, relative, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { makeBundles } from '../packages/naru/src/supervisor/bundle.ts';
import { isMachineLimit } from './machine-limits.ts';
import { ensurePrograms, ensureSystemPrograms } from './programs.ts';
import { readTap, type Skip } from './tap-report.ts';
import { isLight, machineTests, ordinaryTests, systemTests, timedTests } from './test-suites.ts';

const root = join(import.meta.dirname, '..');
/** Tests of clusters wait for half of their time. */
const JOBS = Math.min(2 * availableParallelism(), 8);
/** For a file that sets no time of its own. */
const PACKAGE_TEST_SECONDS = 600;
const CLUSTER_TEST_SECONDS = 3600;
/** After them, for its teardown. */
const KILL_AFTER_SECONDS = 60;
const REASON_LENGTH_MAX = 500;
const isCi = !['', '0', 'false'].includes(process.env['CI'] ?? '');
let passed = 0;
let failed = 0;
const skips: string[] = [];
/** Repeated at the end, since the log may be long. */
const failures: string[] = [];

/** Runs a file by Node alone. `tap run` would have it, and every process of its clusters, load hooks that nothing here needs. */
async function run(file: string): Promise<{ readonly ok: boolean; readonly lines: readonly string[] }> {
  const seconds = file.startsWith('test/') ? CLUSTER_TEST_SECONDS : PACKAGE_TEST_SECONDS;
  const child = spawn(process.execPath, [file], {
    cwd: root,
    env: { ...process.env, TAP_TIMEOUT: String(seconds) },
    stdio: ['ignore', 'pipe', 'inherit'],
    timeout: (seconds + KILL_AFTER_SECONDS) * 1000,
    killSignal: 'SIGKILL',
  });
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (output += text));
  await once(child, 'close');
  return { ok: child.exitCode === 0, lines: output.trimEnd().split('\n') };
}

async function check(): Promise<void> {
  const { ok, lines } = await run('scripts/check.ts');
  process.stdout.write(`${lines.join('\n')}\n`);
  if (ok) passed++;
  else failed++;
}

/** Prints a line for the file, and its whole output if it fails; counts the tests in it. */
async function test(file: string): Promise<void> {
  const started = performance.now();
  const { ok, lines } = await run(file);
  const time = `(${((performance.now() - started) / 1000).toFixed(1)} s)`;
  const report = readTap(lines);
  const describe = ({ path, reason }: Skip): string => `${[file, ...path].join(' > ')}: ${reason}`;
  const forbidden = isCi ? report.skips.filter(({ reason }) => !isMachineLimit(reason)) : [];
  const allowed = report.skips.filter((each) => !forbidden.includes(each));
  passed += report.passed;
  skips.push(...allowed.map(describe));
  failed += forbidden.length;
  failures.push(...forbidden.map((each) => `CI does not allow this skip: ${describe(each)}`));
  if (ok && report.failed === 0 && report.isComplete) {
    const status = forbidden.length > 0 ? 'FAILED' : report.passed === 0 ? 'skip  ' : 'ok    ';
    const note = report.skips.length === 0 ? '' : ` ${report.skips.length} skipped`;
    process.stdout.write(`${status} ${file} ${time}${note}\n`);
    return;
  }
  failed += Math.max(1, report.failed);
  failures.push(file, ...report.failureLines);
  process.stdout.write(`FAILED ${file} ${time}\n${lines.map((line) => `    ${line}\n`).join('')}`);
}

/** Takes files from the front of the queue and runs `jobs` at a time, until it is empty or the signal is aborted. */
async function drain(queue: string[], jobs: number, signal?: AbortSignal): Promise<void> {
  const next = (): string | undefined => (signal?.aborted === true ? undefined : queue.shift());
  const work = async (): Promise<void> => {
    for (let file = next(); file !== undefined; file = next()) await test(file);
  };
  await Promise.all(Array.from({ length: jobs }, work));
}

/** Runs the files of whole suites. */
async function testSuites(files: readonly string[]): Promise<void> {
  const among = (suite: readonly string[]): string[] => files.filter((each) => suite.includes(each));
  await drain(among(timedTests), 1);
  const light = among(ordinaryTests).filter(isLight);
  const machine = among(machineTests);
  const others = files.filter((each) => ![timedTests, light, machine].some((group) => group.includes(each)));
  if (machine.length > 0) {
    // Building images and starting containers takes CPU, so few run at once; light tests use what their waits leave idle.
    const done = new AbortController();
    await Promise.all([drain(machine, JOBS / 2).then(() => done.abort()), drain(light, 1, done.signal)]);
  }
  await drain([...others, ...light], JOBS);
}

const { values, positionals: files } = parseArgs({
  options: { system: { type: 'boolean', default: false }, all: { type: 'boolean', default: false } },
  allowPositionals: true,
});
const suites = [
  ...(values.system || values.all ? systemTests : []),
  ...(values.system && !values.all ? [] : ordinaryTests),
];
const selected = files.length > 0 ? files.map((each) => relative(root, resolve(root, each))) : suites;
process.env['PATH'] = await ensurePrograms();
if (selected.some((each) => systemTests.includes(each))) await ensureSystemPrograms();
// Hundreds of processes load the same sources.
process.env['NODE_COMPILE_CACHE'] ??= join(root, '.cache', 'compile');
// kubectl runs thousands of times, and by default spends a good part of its short life collecting garbage.
process.env['GOGC'] ??= '400';
process.env['GOMEMLIMIT'] ??= '2GiB';
// Once, and not by each of the first clusters. Tests start components from them, too: see componentMain in the testkit.
await makeBundles(root);
process.env['NARU_TEST_BUNDLES'] = join(root, 'dist');
if (files.length > 0) await drain(files, JOBS);
else {
  if (!values.system || values.all) await check();
  await testSuites(suites);
}
for (const line of skips) process.stdout.write(`skipped: ${line}\n`);
for (const line of failures) process.stdout.write(`${line.slice(0, REASON_LENGTH_MAX)}\n`);
process.stdout.write(`${passed} passed, ${failed} failed, ${skips.length} skipped\n`);
process.exitCode = failed === 0 && passed > 0 ? 0 : 1;
