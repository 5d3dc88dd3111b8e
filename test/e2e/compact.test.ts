/** `naru up --compact`: a cluster whose components share one process. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { eventually, ProcessCluster } from '@naru/testkit';
import t from 'tap';
import { ControlClient } from '../../packages/naru/src/supervisor/control-client.ts';
import { processStartTime } from '../../packages/naru/src/supervisor/process-table.ts';

const root = join(import.meta.dirname, '..', '..');
const PORT_BASE = 22_100;
t.setTimeout(5 * 60_000);

await t.test(
  'a compact cluster runs pods, and keeps its data through a crash, an upgrade and a conversion',
  async (t) => {
    await using cluster = await ProcessCluster.start({ root, portBase: PORT_BASE, flags: ['--compact', '--nodes=1'] });
    const control = new ControlClient(cluster.dataDir);
    /** The distinct pids, once every component runs in a process other than `former`. */
    const pids = async (former?: number): Promise<readonly number[]> =>
      await eventually(async () => {
        const { processes } = await control.status();
        const areUp = processes.every(({ state, pid }) => state === 'running' && pid !== former);
        return areUp && [...new Set(processes.flatMap(({ pid }) => pid ?? []))];
      });
    const onlyPid = async (former?: number): Promise<number> => {
      const [pid, ...others] = await pids(former);
      if (pid === undefined || others.length > 0) throw new Error('expected one process');
      return pid;
    };
    const stored = async (): Promise<string> => await cluster.kubectl('get', 'configmap/kept', '-o=jsonpath={.data.a}');

    const first = await onlyPid();
    await cluster.kubectl('run', 'sleeper', '--image=sh', '--command', '--', 'sh', '-c', 'echo $$$$; exec sleep 600');
    const podPid = await eventually(async () => Number(await cluster.kubectl('logs', 'sleeper')) || false);
    t.match(await cluster.naru('logs', 'scheduler'), /^(?:\{.*"name":"kube-scheduler".*\n)+$/u, 'logs stay separate');

    await t.rejects(control.act('kill', 'kv-1'), /kv-1 shares a process/u);
    await t.rejects(control.act('pause', 'node-1'), /node-1 shares a process/u);
    await control.act('restart', 'node-1');
    t.equal(await onlyPid(), first, 'components restart within the process');

    await cluster.kubectl('create', 'configmap', 'kept', '--from-literal=a=b');
    process.kill(first, 'SIGKILL');
    const second = await onlyPid(first);
    t.equal(await stored(), 'b', 'an acknowledged write survives SIGKILL');

    await cluster.naru('upgrade');
    const third = await onlyPid(second);
    t.equal(await processStartTime(second), undefined, 'an upgrade replaces the process');
    t.ok(await processStartTime(podPid), 'the pod has kept running');

    await cluster.naru('down');
    t.equal(await processStartTime(third), undefined, 'down ends the process');
    t.equal(await processStartTime(podPid), undefined, 'and the pod');

    await t.rejects(cluster.up(['--apiservers=2']), /a compact cluster \(--compact\) cannot have 2 API servers/u);
    await cluster.up(['--compact=false', '--nodes=0']);
    t.equal((await pids()).length, 4, '--compact=false separates the processes');
    t.equal(await stored(), 'b');
    await cluster.naru('reset');
    t.notOk(existsSync(join(cluster.dataDir, 'logs')), 'reset deletes every log');
  },
);
