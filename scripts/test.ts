// `npm test`: the checks and the tests; with `--system` those of containers and conformance instead, with `--all` both, with files only
// those. Ends with one line `N passed, N failed`; exits 0 only if nothing failed and something passed.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { makeBundles } from '../packages/naru/src/supervisor/bundle.ts';
import { ensurePrograms } from './programs.ts';
import { ordinaryTests, systemTests, timedTests } from './test-suites.ts';

const root = join(import.meta.dirname, '..');
/** Tests of clusters wait for half of their time. */
const JOBS = Math.min(2 * availableParallelism(), 8);
/** For a file that sets no time of its own. */
const PACKAGE_TEST_SECONDS = 600;
const CLUSTER_TEST_SECONDS = 2400;
/** After them, for its teardown. */
const KILL_AFTER_SECONDS = 60;
const REASON_LENGTH_MAX = 500;
let passed = 0;
let failed = 0;
/** What is said of each that failed, once more at the end: a log may be long. */
const reasons: string[] = [];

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

/** The lines of TAP that say what failed, and why. */
function failuresOf(lines: readonly string[]): readonly string[] {
  let indent: string | undefined;
  return lines.filter((line) => {
    const [, found] = /^( *)not ok /u.exec(line) ?? [];
    if (found !== undefined) indent = found;
    else if (indent !== undefined && !line.startsWith(`${indent}  `)) indent = undefined;
    return indent !== undefined;
  });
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
  const failures = lines.filter((line) => line.startsWith('not ok ')).length;
  // It stands at the end, with the reason if all was skipped.
  const plan = lines.find((line) => /^1\.\.\d/u.test(line));
  passed += lines.filter((line) => line.startsWith('ok ')).length;
  if (ok && failures === 0 && plan !== undefined) {
    process.stdout.write(`ok     ${file} ${time}${plan.replace(/^\S+/u, '')}\n`);
    return;
  }
  failed += Math.max(1, failures);
  reasons.push(file, ...failuresOf(lines));
  process.stdout.write(`FAILED ${file} ${time}\n${lines.map((line) => `    ${line}\n`).join('')}`);
}

async function testAll(files: readonly string[], jobs = JOBS): Promise<void> {
  const waiting = files.values();
  const work = async (): Promise<void> => {
    for (const file of waiting) await test(file);
  };
  await Promise.all(Array.from({ length: jobs }, work));
}

const { values, positionals: files } = parseArgs({
  options: { system: { type: 'boolean', default: false }, all: { type: 'boolean', default: false } },
  allowPositionals: true,
});
process.env['PATH'] = await ensurePrograms();
// Hundreds of processes load the same sources.
process.env['NODE_COMPILE_CACHE'] ??= join(root, '.cache', 'compile');
// kubectl runs thousands of times, and by default spends a good part of its short life collecting garbage.
process.env['GOGC'] ??= '400';
process.env['GOMEMLIMIT'] ??= '2GiB';
if (files.length > 0) await testAll(files);
else {
  // Once, and not by each of the first clusters.
  await makeBundles(root);
  if (!values.system) {
    await testAll(timedTests, 1);
    await Promise.all([check(), testAll(ordinaryTests)]);
  }
  // Making images and starting containers is work, not waiting.
  if (values.system || values.all) await testAll(systemTests, JOBS / 2);
}
for (const line of reasons) process.stdout.write(`${line.slice(0, REASON_LENGTH_MAX)}\n`);
process.stdout.write(`${passed} passed, ${failed} failed\n`);
process.exitCode = failed === 0 && passed > 0 ? 0 : 1;
