// The runner behind `npm test`, on small test files that tap really runs.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { runProgram } from '@naru/testkit';
import { machineLimits } from '../machine-limits.ts';

const folder = await mkdtemp(join(tmpdir(), 'naru-runner-'));
t.teardown(async () => await rm(folder, { recursive: true }));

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
};
for (const [name, source] of Object.entries(sources))
  await writeFile(join(folder, `${name}.mjs`), `import t from '${import.meta.resolve('tap')}';\n${source}`);

async function run(
  names: readonly (keyof typeof sources)[],
  { CI }: { readonly CI: string },
): Promise<{ readonly code: number; readonly lines: readonly string[] }> {
  const args = [join(import.meta.dirname, '..', 'test.ts'), ...names.map((name) => join(folder, `${name}.mjs`))];
  const { code, stdout } = await runProgram(process.execPath, args, {
    env: { ...process.env, CI },
    allowFailure: true,
  });
  return { code, lines: stdout.replaceAll(`${folder}/`, '').trimEnd().split('\n') };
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
  t.equal(lines.at(-1), '2 passed, 0 failed, 5 skipped');
  t.equal(code, 0);
});

await t.test('a run in which nothing passed fails', async (t) => {
  const { code, lines } = await run(['file'], { CI: '' });
  t.match(lines[0], /^skip +file\.mjs/u);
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
  t.ok(lines.includes('    not ok 1 - quotes TAP'), 'the failure is repeated at the end');
  t.match(lines.at(-1), /^[01] passed, 3 failed, 0 skipped$/u);
  t.equal(code, 1);
});
