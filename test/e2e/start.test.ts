/** README.md's "Run it without containers": its own commands, in a fresh clone. */
import { execFile } from 'node:child_process';
import { mkdtemp, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { commandsOf } from './manual.ts';
import { ShellSession } from './shell-session.ts';

const run = promisify(execFile);
const root = join(import.meta.dirname, '..', '..');
const PORT_BASE = 21_700;
t.setTimeout(5 * 60_000);

await t.test('npm start, kubectl and curl', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'naru-start-'));
  t.teardown(async () => await rm(folder, { recursive: true, force: true }));
  await run('git', ['clone', '--quiet', root, folder]);
  await symlink(join(root, 'node_modules'), join(folder, 'node_modules'));
  // Its code is not that of the other tests' clusters, and would take that code's place.
  const { NODE_COMPILE_CACHE: _, ...env } = process.env;
  const shell = new ShellSession({ cwd: folder, env });
  const [start = '', ...others] = await commandsOf('README.md', 'Run it without containers');
  t.equal(start, 'npm start');
  const terminal = shell.open(`${start} -- --port-base ${PORT_BASE}`);
  t.teardown(async () => await terminal.interrupt());
  await terminal.sees(/Ctrl-C stops the cluster/u);
  t.match(
    terminal.shown.replaceAll(/ \(\d.*\)$/gmu, ''),
    /generating API and configuration schemas[^]*generating certificates\n[^]*  store ready\n[^]*  API ready\n[^]*  nodes ready\ndashboard: http:\S+\nready in /u,
    'a line for each phase',
  );
  t.equal(others.length, 2);
  for (const command of others)
    t.match(await shell.type(command.replace('6443', String(PORT_BASE + 3))), /node-1[^]*node-2/u, command);
  await terminal.interrupt();
  t.match(terminal.shown, /^stopping…$/mu);
});
