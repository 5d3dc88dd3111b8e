/** `naru up --compact`: a cluster whose components share one process. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { eventually, ProcessCluster } from '@naru/testkit';
import { processStartTime } from '../../packages/naru/src/host/processes/process-table.ts';
import { ControlClient } from '../../packages/naru/src/supervisor/control/control-client.ts';
import { zombiesOf } from './zombies.ts';

await using cluster = await ProcessCluster.start({ flags: ['--compact', '--nodes=1'] });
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

await cluster.kubectl('run', 'sleeper', '--image=host', '--command', '--', 'sh', '-c', 'echo $$$$; exec sleep 600');
const podPid = await eventually(async () => Number(await cluster.kubectl('logs', 'sleeper')) || false);

await t.test('the components share one process, and keep separate logs', async (t) => {
  const pid = await onlyPid();
  t.match(await cluster.naru('logs', 'scheduler'), /^(?:\{.*"name":"kube-scheduler".*\n)+$/u);
  await t.rejects(control.act('kill', 'kv-1'), /kv-1 shares a process/u);
  await t.rejects(control.act('pause', 'node-1'), /node-1 shares a process/u);
  await control.act('restart', 'node-1');
  t.equal(await onlyPid(), pid, 'components restart within the process');
});

await t.test('an acknowledged write survives SIGKILL', async (t) => {
  const pid = await onlyPid();
  await cluster.kubectl('create', 'configmap', 'kept', '--from-literal=a=b');
  process.kill(pid, 'SIGKILL');
  await onlyPid(pid);
  t.equal(await stored(), 'b');
});

await t.test('an upgrade replaces the process, and the pod keeps running', async (t) => {
  const pid = await onlyPid();
  const { supervisorPid } = await control.status();
  await cluster.naru('upgrade');
  await onlyPid(pid);
  t.equal((await control.status()).supervisorPid, supervisorPid);
  t.strictSame(await zombiesOf(supervisorPid), []);
  t.equal(await processStartTime(pid), undefined);
  t.ok(await processStartTime(podPid));
});

await t.test('down stops the shared process and the pod', async (t) => {
  const pid = await onlyPid();
  await cluster.naru('down');
  t.equal(await processStartTime(pid), undefined);
  t.equal(await processStartTime(podPid), undefined);
});

await t.test('--compact=false separates the processes and keeps the data', async (t) => {
  await t.rejects(cluster.up(['--apiservers=2']), /a compact cluster \(--compact\) cannot have 2 API servers/u);
  await cluster.up(['--compact=false', '--nodes=0']);
  t.equal((await pids()).length, 4);
  t.equal(await cluster.kubectl('get', 'nodes', '-o', 'name'), '', 'the dropped node is removed');
  t.equal(await stored(), 'b');
});

await t.test('reset deletes every log', async (t) => {
  await cluster.naru('reset');
  t.notOk(existsSync(join(cluster.dataDir, 'logs')));
});
