import { join } from 'node:path';
import t, { containing } from '@naru/testkit/tap';
import { findWindowsProgram, windowsCommand } from '../src/windows-command.ts';

await t.test(
  "a Windows program is found by its extension, in the order of the PATH, and npm's shell script is ignored",
  async (t) => {
    const cwd = t.testdir({ a: { tsx: '', 'tsx.cmd': '' }, b: { 'tsx.exe': '', 'run.sh': '' } });
    const find = (program: string): string | undefined => findWindowsProgram(program, cwd, { Path: `"${cwd}/a";;b` });
    t.equal(find('tsx'), join(cwd, 'a', 'tsx.cmd'));
    for (const program of ['tsx.exe', './b/tsx']) t.equal(find(program), join(cwd, 'b', 'tsx.exe'));
    for (const program of ['run.sh', './tsx', '']) t.equal(find(program), undefined);
  },
);

await t.test('a Windows variable overrides one whose name differs in case', async (t) => {
  const cwd = t.testdir({ 'go.exe': '' });
  t.strictSame(windowsCommand(['go', 'a b'], cwd, { PATH: 'other', Path: cwd }), {
    file: join(cwd, 'go.exe'),
    args: ['a b'],
    env: { Path: cwd },
  });
});

await t.test("a batch file's arguments are quoted for cmd.exe, and a line break is refused", async (t) => {
  const cwd = t.testdir({ 'npm.cmd': '' });
  t.match(windowsCommand(['./npm', 'run', '', 'a"&b', 'c d\\', '%e%'], cwd, {}), {
    file: 'cmd.exe',
    env: { NARU_COMMAND_LINE: containing(String.raw` run "" "a""&b" "c d\\" "%e%"`) },
  });
  t.match(windowsCommand(['./npm', 'a\nb'], cwd, {}), { error: /line break/u });
});
