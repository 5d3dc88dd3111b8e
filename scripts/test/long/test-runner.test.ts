// The runner behind `npm test`, on small test files that tap really runs.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import t, { containing } from '@naru/testkit/tap';
import { runProgram } from '@naru/testkit';
import { machineLimits } from '../../machine-limits.ts';
import { revisionOf } from '../../passed-tests.ts';
import { readTap } from '../../tap-report.ts';
import { endHung, runTogether, type FileOutput } from '../../test-process.ts';
import { stagesOf, testFileAt } from '../../test-suites.ts';

const dir = await mkdtemp(join(tmpdir(), 'naru-runner-'));
t.teardown(async () => {
  await rm(dir, { recursive: true });
  const markers = join(import.meta.dirname, '..', '..', '..', '.cache', 'passed-tests');
  for (const name of await readdir(markers)) if (name.includes(basename(dir))) await rm(join(markers, name));
});

const sources = {
  passes: `await t.test('a # SKIP in a name', async (t) => t.ok(true, 'and a # TODO'));`,
  file: `t.plan(0, 'needs root');`,
  parts: `
    await t.test('top', { skip: 'no program #1' }, async (t) => t.fail());
    await t.test('later', { todo: 'not written' }, async (t) => t.fail());
    await t.test('half', async (t) => {
      t.ok(true);
      await t.test('inner', async (t) => await t.test('deep', { skip: true }, async (t) => t.fail()));
    });
    await t.test('hollow', async (t) => await t.test('planned', async (t) => t.plan(0, 'no disk')));`,
  limit: `await t.test('ipvs', { skip: ${JSON.stringify(machineLimits.ipvs)} }, async (t) => t.fail());`,
  fails: `await t.test('wrong', async (t) => t.fail('quotes TAP', { output: 'x\\n  ok 1 - a # SKIP b\\nok 2 - c # SKIP d' }));`,
  crashes: `await t.test('first', async (t) => t.ok(true)); process.kill(process.pid, 'SIGKILL');`,
  silent: '',
  waits: `
    const { eventually } = await import('${import.meta.resolve('../../../packages/testkit/src/eventually.ts')}');
    const { spawn } = await import('node:child_process');
    let tries = 0;
    await t.test('the stuck test', async () => {
      spawn('sleep', ['600'], { stdio: 'inherit' });
      await eventually(() => { if (tries++ === 1) console.log('# is waiting'); throw new Error('the pod is Pending'); });
    });`,
  teardown: `
    globalThis.events = [];
    t.teardown(() => globalThis.events.push('teardown'));
    await t.test('has a directory', async (t) => t.match(t.testdir(), /teardown.mjs-[0-9]+-has-a-directory$/));`,
  'after-teardown': `await t.test('runs in the same process', async (t) => t.strictSame(globalThis.events, ['teardown']));`,
  sized: `
    const { scaled, slow, testSeed } = await import('${import.meta.resolve('@naru/testkit/scale')}');
    await t.test('the slow test', slow, async (t) => t.ok(true));
    await t.test('the quick test', async (t) => t.equal(scaled(100) + testSeed, Number(process.env.EXPECTED)));`,
  sleeps: `await t.test('sleeps', async (t) => t.resolves(new Promise((resolve) => setTimeout(resolve, 2600))));`,
  throws: `throw new Error('thrown on import');`,
};
for (const [name, source] of Object.entries(sources))
  await writeFile(join(dir, `${name}.mjs`), `import t from '${import.meta.resolve('@naru/testkit/tap')}';\n${source}`);

type Name = keyof typeof sources;
const pathOf = (name: Name): string => join(dir, `${name}.mjs`);

async function run(
  names: readonly Name[],
  { flags = [], ...env }: { readonly CI: string; readonly EXPECTED?: string; readonly flags?: readonly string[] },
): Promise<{ readonly code: number; readonly lines: readonly string[] }> {
  const args = [join(import.meta.dirname, '..', '..', 'test.ts'), ...flags, ...names.map(pathOf)];
  const { code, stdout } = await runProgram(process.execPath, args, {
    env: { ...process.env, ...env },
    allowFailure: true,
  });
  return { code, lines: stdout.replaceAll(`${dir}/`, '').trimEnd().split('\n') };
}

await t.test('skips at any depth are listed with their reasons, and do not count as passed', async (t) => {
  const { code, lines } = await run(['passes', 'file', 'parts'], { CI: '' });
  t.strictSame(lines.filter((line) => line.startsWith('skipped: ')).toSorted(), [
    'skipped: file.mjs: needs root',
    'skipped: parts.mjs > half > inner > deep: no reason given',
    'skipped: parts.mjs > hollow > planned: no disk',
    'skipped: parts.mjs > later: todo: not written',
    'skipped: parts.mjs > top: no program #1',
  ]);
  t.match(
    lines.join('\n'),
    /^default suite: \d+ s, 3 files, 2 tests passed; slowest files:\n +[\d.]+ s {2}\w+\.mjs$/mu,
  );
  t.equal(lines.at(-1), '2 passed, 0 failed, 5 skipped');
  t.equal(code, 0);
});

await t.test('a run in which nothing passed fails', async (t) => {
  const { code, lines } = await run(['file'], { CI: '' });
  t.match(lines[1], /^\[1\/1\] skip file\.mjs \(1 file, /u);
  t.equal(lines.at(-1), '0 passed, 0 failed, 1 skipped');
  t.equal(code, 1);
});

await t.test('in CI a skip fails, unless it is a limit of the machine', async (t) => {
  const allowed = await run(['passes', 'limit'], { CI: 'true' });
  t.equal(allowed.lines.at(-1), '1 passed, 0 failed, 1 skipped');
  t.equal(allowed.code, 0);
  const { code, lines } = await run(['file', 'parts'], { CI: 'true' });
  t.ok(lines.includes('CI does not allow this skip: file.mjs: needs root'));
  t.equal(lines.at(-1), '1 passed, 5 failed, 0 skipped');
  t.equal(code, 1);
});

await t.test('a failure, a crash and a file without tests fail; quoted TAP is not counted', async (t) => {
  const { code, lines } = await run(['fails', 'crashes', 'silent'], { CI: '' });
  t.match(lines.slice(1, 4), [/ FAILED /u, / FAILED /u, / FAILED /u], 'the progress comes first');
  t.match(lines.join('\n'), /\nFAILED fails\.mjs\n {4}TAP version 14\n/u, 'the whole output follows');
  t.ok(lines.includes('    not ok 1 - quotes TAP'), 'the failure is repeated at the end');
  t.match(lines.at(-1), /^[01] passed, 3 failed, 0 skipped$/u);
  t.equal(code, 1);
});

await t.test('--resume leaves out the files that passed, but not those that failed or were skipped', async (t) => {
  // The tests above have run these files.
  const { lines } = await run(['passes', 'fails', 'file'], { CI: '', flags: ['--resume', '--list'] });
  t.strictSame(lines, ['fails.mjs', 'file.mjs']);
  for (const setting of ['--scale=2', '--seed=2'])
    t.same((await run(['passes'], { CI: '', flags: ['--resume', '--list', setting] })).lines, ['passes.mjs'], setting);
});

await t.test('a result is keyed by the commit, and by the content of changed and untracked files', async (t) => {
  const cwd = t.testdir({ a: '1', '.gitignore': 'ignored' });
  const git = async (...args: readonly string[]): Promise<unknown> =>
    await runProgram('git', ['-C', cwd, '-c', 'user.name=a', '-c', 'user.email=a@example.com', ...args]);
  t.equal(revisionOf(cwd), undefined, 'the repository of a parent directory does not count');
  await git('init');
  await git('add', '.');
  await git('commit', '--message=first');
  const revisions = [revisionOf(cwd)];
  await writeFile(join(cwd, 'ignored'), '');
  t.equal(revisionOf(cwd), revisions[0]);
  for (const change of [
    async () => await writeFile(join(cwd, 'a'), '2'),
    async () => await writeFile(join(cwd, 'a'), '3'),
    async () => await git('commit', '--all', '--message=second'),
    async () => await writeFile(join(cwd, 'b'), '1'),
    async () => await writeFile(join(cwd, 'b'), '2'),
    async () => await rm(join(cwd, 'a')),
  ]) {
    await change();
    revisions.push(revisionOf(cwd));
  }
  t.equal(new Set(revisions).size, revisions.length);
});

await t.test(
  'below scale 1, slow tests are left out and files over the budget are named; CI refuses that',
  async (t) => {
    const flags = ['--scale=0.1', '--seed=5'];
    const quick = await run(['sized', 'sleeps'], { CI: '', EXPECTED: '15', flags });
    t.match(quick.lines.join('\n'), /files above the budget of 2\.5 s:\n(?:.*\n)? +[\d.]+ s {2}sleeps\.mjs$/mu);
    t.match(quick.lines.slice(-2), [/^left out: 1 slow test;/u, '2 passed, 0 failed, 0 skipped']);
    t.equal((await run(['sized'], { CI: '', EXPECTED: '101' })).lines.at(-1), '2 passed, 0 failed, 0 skipped');
    t.equal((await run(['sized'], { CI: 'true', EXPECTED: '15', flags })).code, 1);
  },
);

await t.test('a line stands for a package, or with --verbose for a file', async (t) => {
  const flags = ['packages/api/test/ip.test.ts', 'packages/api/test/meta.test.ts'];
  const { lines } = await run([], { CI: '', flags });
  t.match(lines.slice(0, 2), [/^running 2 test files \(commit \w+/u, /^\[1\/1\] ok api \(2 files, [\d.]+ s\)$/u]);
  const verbose = await run([], { CI: '', flags: [...flags, '--verbose'] });
  t.match(verbose.lines.slice(1, 3), [/^\[1\/2\] ok packages\/api\/test\/ip\./u, /^\[2\/2\] ok .*\/meta\./u]);
});

await t.test('--coverage reports the lines that ran, for the package of the test only', async (t) => {
  const runner = join(import.meta.dirname, '..', '..', 'test.ts');
  const { stdout } = await runProgram(process.execPath, [runner, '--coverage', 'packages/api/test/ip.test.ts']);
  t.match(stdout, /^ +ip\.ts +\| +[1-9]/mu);
  t.match(stdout, /^ +pod-spec\.ts +\| +0 \|/mu, 'a file that was never loaded is listed');
  t.notMatch(stdout, /testkit|apiserver/u);
});

await t.test('an unknown flag or area exits 2', async (t) => {
  for (const flags of [['--slow'], ['--scale=0'], ['--long', 'no-such-area']])
    t.equal((await run([], { CI: '', flags })).code, 2, flags.join(' '));
});

await t.test('a file that prints nothing for --timeout seconds fails', async (t) => {
  const { code, lines } = await run(['waits'], { CI: '', flags: ['--timeout=1'] });
  t.ok(lines.includes('    # hung: no output for 1 s'));
  t.equal(code, 1);
});

await t.test('a hung file prints its current test, its pending condition and its child processes', async (t) => {
  const env = { ...process.env, TAP_TIMEOUT: '0' };
  const child = spawn(process.execPath, [pathOf('waits')], { env, stdio: ['ignore', 'pipe', 'inherit'] });
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (output += text));
  while (!output.includes('is waiting')) await once(child.stdout, 'data');
  await endHung(child, (line) => (output += line));
  for (const part of ['Subtest: the stuck test', 'last failure: Error: the pod is Pending', 'sleep 600'])
    t.match(output, containing(part));
});

await t.test('files that share a process get their own results, and the rest still run after a crash', async (t) => {
  const outputs: FileOutput[] = [];
  const names = ['teardown', 'after-teardown', 'fails', 'throws', 'crashes', 'parts', 'passes'] as const;
  await runTogether(names.map(pathOf), 180, (output) => outputs.push(output));
  t.strictSame(
    outputs.map(({ file, ok }) => [file, ok]),
    names.map((name) => [pathOf(name), !['fails', 'throws', 'crashes'].includes(name)]),
  );
  t.match(outputs[3]?.lines.join('\n'), /thrown on import/u);
  t.match(readTap(outputs[5]?.lines ?? []), {
    passed: 1,
    failed: 0,
    skips: [Object, Object, Object, Object],
    isComplete: true,
  });
});

await t.test('the directory decides the suite and the process', async (t) => {
  for (const [path, suite, neighbor] of [
    ['packages/api/test/a.test.ts', 'default', 'packages/apiserver/test/b.test.ts'],
    ['packages/api/test/nested/a.test.ts', 'default', 'packages/api/test/b.test.ts'],
    ['packages/new/test/a.test.ts', 'default', 'packages/new/test/b.test.ts'],
    ['packages/api/test/isolated/a.test.ts', 'default'],
    ['packages/api/test/system/a.test.ts', 'system'],
    ['packages/api/test/long/a.test.ts', 'long'],
    ['scripts/test/a.test.ts', 'default', 'scripts/test/b.test.ts'],
    ['scripts/test/system/a.test.ts', 'system'],
    ['test/integration/a.test.ts', 'default', 'test/integration/b.test.ts'],
    ['test/integration/system/a.test.ts', 'system'],
    ['test/docs/a.test.ts', 'default'],
    ['test/e2e/a.test.ts', 'system'],
    ['test/e2e/long/a.test.ts', 'long'],
    ['test/interop/a.test.ts', 'long'],
  ] as const)
    t.match(
      testFileAt(path),
      { suite, processKey: neighbor === undefined ? path : testFileAt(neighbor).processKey },
      path,
    );
  t.not(testFileAt('packages/api/test/a.test.ts').processKey, testFileAt('packages/kubelet/test/a.test.ts').processKey);
  t.throws(() => testFileAt('test/new/a.test.ts'), /belongs to no suite/u);
  const files = ['packages/api/test/ip.test.ts', 'packages/api/test/meta.test.ts'].map(testFileAt);
  t.strictSame(stagesOf(files), [[files]]);
  const machines = ['cgroup-v2', 'nfs', 'reboot'].map((name) => testFileAt(`test/virtual-machine/${name}.test.ts`));
  t.strictSame(
    stagesOf(machines).map((stage) => stage.length),
    [1, 2],
    "a virtual machine on the host's clock runs alone, and those that count instructions run together",
  );
});
