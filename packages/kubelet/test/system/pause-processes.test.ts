// A pause with each of the machine's cgroup freezers, and with signals.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, rmdirSync, statSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { readMounts } from '@naru/node';
import { readProcessStat } from '@naru/node/processes';
import { eventually } from '@naru/testkit';
import t from '@naru/testkit/tap';

const ROOT = '/sys/fs/cgroup';
const name = `naru-test-pause-${process.pid}`;
const trees = readMounts()
  .filter(({ type, path }) => path.startsWith(ROOT) && (type === 'cgroup2' || path.endsWith('/freezer')))
  .map(({ path }) => path);
if (process.getuid?.() !== 0) {
  t.plan(0, 'creating cgroups needs root');
  process.exit(0);
}

const KUBELET = `const { pauseProcesses } = await import(process.argv[1]);
const [cgroup, pid, script] = process.argv.slice(2);
await pauseProcesses([{ cgroup, pids: async () => [Number(pid)] }], script, 600_000).started;
console.log('paused');`;

t.ok(trees.length > 0, 'the machine has a freezer');
for (const tree of [...trees, undefined])
  await t.test(`with ${tree ?? 'signals'}, a pod stands still until its kubelet is killed`, async (t) => {
    const dir = t.testdir({ file: '' });
    const [file, script] = [join(dir, 'file'), join(dir, 'resume.sh')];
    const writer = spawn('sh', ['-c', 'while :; do echo >> "$0"; done', file], { stdio: 'ignore' });
    await using cleanup = new AsyncDisposableStack();
    cleanup.defer(async () => {
      writer.kill('SIGKILL');
      await once(writer, 'exit');
      if (tree !== undefined) rmdirSync(join(tree, name));
    });
    if (tree !== undefined) {
      mkdirSync(join(tree, name));
      writeFileSync(join(tree, name, 'cgroup.procs'), String(writer.pid));
    }
    const cgroup = tree === undefined ? '' : join(relative(ROOT, tree).replace('freezer', ''), name);
    const module = import.meta.resolve('../../src/backup/pause-processes.ts');
    // With a freezer, signals must not be what stops the writer.
    const pid = String(tree === undefined ? writer.pid : 2 ** 30);
    const kubelet = spawn(process.execPath, ['--input-type=module', '-e', KUBELET, module, cgroup, pid, script]);
    cleanup.defer(() => void kubelet.kill('SIGKILL'));
    await once(kubelet.stdout, 'data');
    // A signal takes effect only when its process next runs.
    if (tree === undefined) await eventually(() => readProcessStat(Number(pid))?.state === 'T');
    const { size } = statSync(file);
    await delay(200);
    t.equal(statSync(file).size, size);
    kubelet.kill('SIGKILL');
    await t.resolves(eventually(() => statSync(file).size > size && !existsSync(script)));
  });
