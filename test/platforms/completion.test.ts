// Presses Tab in real shells, on a pseudo-terminal, after the manual's line for each.
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import t from '@naru/testkit/tap';
import { componentMain, runProgram } from '@naru/testkit';
import { resolveOptions, saveOptions } from '../../packages/naru/src/machine/saved-options.ts';
import { ensureShell } from '../../scripts/programs.ts';
import { linesOf, stepsOf } from '../e2e/manual.ts';

/** The keys after `naru `, and the arguments that they result in. */
const cases = {
  'dash\t': 'dashboard',
  '--vers\t': '--version',
  'up --deta\t': 'up --detach',
  'status --deta\t': 'status --deta',
  'up --runtime hol\t': 'up --runtime hollow',
  'up --runtime=hol\t': 'up --runtime=hollow',
  'up --runtime=hollow --deta\t': 'up --runtime=hollow --detach',
  'up --disable ing\t': 'up --disable ingress',
  'up --disable=ingress,met\t': 'up --disable=ingress,metrics-server',
  'explore --faults no\t': 'explore --faults none',
  'logs sched\t': 'logs scheduler',
  'kill kv-l\t': 'kill kv-leader',
  'kill kv-1 sched\t': 'kill kv-1 sched',
  'restart --data-dir=small com\t': 'restart --data-dir=small compact',
  'member --data-dir small replace k\t': 'member --data-dir small replace kv-1',
  'logs kv-1 --he\t': 'logs kv-1 --help',
  'restore --he\t': 'restore --help',
  'token cr\t': 'token create',
  'token --data-dir up cr\t': 'token --data-dir up create',
  'token delete cr\t': 'token delete cr',
  'completion z\t': 'completion zsh',
  'restore my\t': 'restore my backup.tar',
  'status --data-dir=my\t': 'status --data-dir=my backup.tar',
};

const naru = componentMain('naru');
const lines = (await stepsOf('docs/installation.md', 'Install')).flatMap((each) => linesOf(each));
const documented = (shell: string): string => lines.find((each) => each.includes(`completion ${shell}`)) ?? '';
const compinit = 'autoload compinit; compinit -u';
const setups = [
  ['bash', '--norc', documented('bash')],
  ['zsh', '-f', `${compinit}; ${documented('zsh')}`],
  ['zsh', '-f', `naru completion zsh > _naru; fpath+=$PWD; ${compinit}`],
  ['fish', '--no-config', documented('fish')],
] as const;

for (const [shell, flag, setup] of setups)
  await t.test(`${shell} completes commands, flags, values, names and files after: ${setup}`, async (t) => {
    const cwd = await mkdtemp(join(tmpdir(), 'naru-completion-'));
    t.teardown(async () => await rm(cwd, { recursive: true }));
    const recorder = `#!/bin/sh\n[ -e typed ] && [ "$3" != -- ] || exec '${process.execPath}' '${naru}' "$@"\necho "$*" >> typed\n`;
    await writeFile(join(cwd, 'naru'), recorder, { mode: 0o755 });
    await writeFile(join(cwd, 'my backup.tar'), '');
    await saveOptions(await resolveOptions(join(cwd, '.naru'), {}));
    await saveOptions(await resolveOptions(join(cwd, 'small'), { compact: true }));
    const input = [setup, 'touch typed', ...Object.keys(cases).map((each) => `naru ${each}`), 'exit\n'].join('\n');
    const env = { HOME: cwd, TERM: 'xterm', PATH: [cwd, process.env['PATH']].join(delimiter) };
    await runProgram('script', ['-qc', `${await ensureShell(shell)} ${flag}`, '/dev/null'], { cwd, env, input });
    t.strictSame((await readFile(join(cwd, 'typed'), 'utf8')).trimEnd().split('\n'), Object.values(cases));
  });

await t.test('an unknown shell is a usage error that lists the known ones', async (t) => {
  t.match(await runProgram(process.execPath, [naru, 'completion', 'csh'], { allowFailure: true }), {
    code: 2,
    stdout: '',
    stderr: 'naru: usage: naru completion (bash | zsh | fish)\n',
  });
});
