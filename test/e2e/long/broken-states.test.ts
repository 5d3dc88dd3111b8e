// Every command, on each broken state of a stopped cluster's data directory: no stack trace, and only commands that can be pasted.
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { chmod, cp, mkdir, readdir, rm, stat, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { shellWord } from '@naru/component';
import t, { containing } from '@naru/testkit/tap';
import { ProcessCluster, runProgram } from '@naru/testkit';
import { rerunUnshared } from '../../containers/private-namespaces.ts';
import { fillDisk } from '../full-disk.ts';

rerunUnshared(['--mount']);

await using cluster = await ProcessCluster.start({ flags: ['--compact', '--nodes=1'] });
const disk = t.testdir();
const dataDir = join(disk, 'my cluster');
await cluster.naru('backup', join(cluster.dataDir, 'full.tar'), '--full');
await cluster.naru('down');
execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=40m', 'disk', disk]);
// `up` runs its checks, and then stops at this port.
await using taken = createServer().listen(cluster.portBase + 4, '127.0.0.1');
await once(taken, 'listening');
using _disk = { [Symbol.dispose]: () => void execFileSync('umount', [disk]) };

/** Those that change the directory are last. */
const commands =
  `status, logs kv-1, dashboard, doctor, member list, token list, token create, load absent.tar, service print,
  kill kv-1, pause kv-1, resume kv-1, restart kv-1, upgrade, join, backup out.tar --full, backup --rotate, leader, watch,
  backup --list, volume restore default/data,
  envtest --bin-dir=bin, explore . --faults=none, completion bash, image list, kubeconfig merge --kubeconfig=merged,
  up --detach, server, down, pki --server=https://localhost:1, restore ${cluster.dataDir}/full.tar, reset`.split(
    /,\s+/u,
  );

async function eachFile(pattern: RegExp, change: (path: string) => Promise<unknown>): Promise<undefined> {
  for (const name of await readdir(dataDir, { recursive: true }))
    if (pattern.test(name) && (await stat(join(dataDir, name))).isFile()) await change(join(dataDir, name));
  return undefined;
}

const overwrite = (pattern: RegExp, text: string) => async () =>
  await eachFile(pattern, async (path) => await writeFile(path, text));
const NOT_OPTIONS = /^(?!cluster\.json|ownership\.json)/u;

const states: Readonly<Record<string, () => Promise<AsyncDisposable | undefined | void>>> = {
  'a full disk': async () => await fillDisk(disk),
  'a read-only disk': async () => {
    await runProgram('mount', ['-o', 'remount,ro', disk]);
    return {
      [Symbol.asyncDispose]: async () => {
        await runProgram('mount', ['-o', 'remount,rw', disk]);
      },
    };
  },
  "another user's directory": async () => await chmod(dataDir, 0),
  'a file in place of the directory': async () => {
    await rm(dataDir, { recursive: true });
    await writeFile(dataDir, '');
  },
  'truncated options': overwrite(/^cluster\.json$/u, '{"portB'),
  'JSON of the wrong type': overwrite(/\.json$/u, 'null'),
  'garbage in all other files': overwrite(NOT_OPTIONS, '[\0garbage'),
  'directories in place of all other files': async () =>
    await eachFile(NOT_OPTIONS, async (path) => await rm(path).then(async () => await mkdir(path))),
  'no other files': async () => await eachFile(NOT_OPTIONS, async (path) => await rm(path)),
};

async function run(line: string): Promise<string> {
  const [name = '', ...args] = line.split(' ');
  const flags = ['doctor', 'envtest', 'explore', 'completion'].includes(name) ? [] : [`--data-dir=${dataDir}`];
  // Without these capabilities, file modes apply to root.
  const command = [
    '--bounding-set=-dac_override,-dac_read_search',
    ...cluster.command(name, ...args).slice(0, -1),
    ...flags,
  ];
  const { stdout, stderr } = await runProgram('setpriv', command, { cwd: disk, allowFailure: true });
  return name === 'logs' ? stderr : stdout + stderr;
}

await t.test('the list of tested commands covers every command in --help', async (t) => {
  const [program, main] = cluster.command('');
  const { stdout } = await runProgram(program, [main ?? '', '--help']);
  t.strictSame(
    new Set(Array.from(stdout.matchAll(/^ {2}([a-z]+) +[A-Z]/gmu), ([, name]) => name)),
    new Set(commands.map((each) => each.split(' ')[0])),
  );
});

for (const [state, breakIt] of Object.entries(states))
  await t.test(`no command crashes with ${state}`, async (t) => {
    for (const name of await readdir(disk)) await rm(join(disk, name), { recursive: true });
    await cp(cluster.dataDir, dataDir, { recursive: true });
    await using _state = (await breakIt()) ?? undefined;
    const first = commands.indexOf('up --detach');
    const outputs = await Promise.all(commands.slice(0, first).map(run));
    for (const line of commands.slice(first)) outputs.push(await run(line));
    for (const [i, line] of commands.entries()) {
      const output = outputs[i] ?? '';
      t.notMatch(output, /^\s+at |internal error|Node\.js v/mu, line);
      for (const [suggested] of output.matchAll(/`[^`]*naru\S* (?:up|down|status|reset|logs|restore)\b[^`]*`/gu))
        if (!['doctor', 'token create'].includes(line))
          t.match(suggested, containing(` --data-dir ${shellWord(dataDir)}\``), line);
    }
  });
