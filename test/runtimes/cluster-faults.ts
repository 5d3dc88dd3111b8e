/** Faults for clusters of container nodes. */
import { execFile } from 'node:child_process';
import { readdir, readFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { eventually, type ProcessCluster } from '@naru/testkit';
import { savedCluster } from '../../packages/naru/src/machine/saved-machine.ts';

const run = promisify(execFile);

/** Sends SIGKILL to the kubelets and the controller manager, which the supervisor then restarts. */
export async function killComponents(cluster: ProcessCluster): Promise<void> {
  const status = await cluster.naru('status');
  const pids = [...status.matchAll(/^(?:kubelet-\d|controller-manager) +\S+ +(\d+)/gmu)].map(([, pid]) => Number(pid));
  for (const pid of pids) process.kill(pid, 'SIGKILL');
}

/** All processes of the cluster, with those in its pods. */
async function processes(cluster: ProcessCluster): Promise<readonly number[]> {
  const marks = [cluster.dataDir, `/run/naru-${cluster.portBase}/`];
  const isOurs = async (pid: string): Promise<boolean> => {
    const read = async (file: string): Promise<string> =>
      await readFile(`/proc/${pid}/${file}`, 'utf8').catch(() => '');
    const [command, cgroups] = await Promise.all([read('cmdline'), read('cgroup')]);
    return marks.some((each) => command.includes(each)) || cgroups.includes(`/naru-${cluster.portBase}/`);
  };
  const pids = (await readdir('/proc')).filter((name) => /^\d+$/u.test(name));
  const ours = await Promise.all(pids.map(isOurs));
  return pids.filter((_, i) => ours[i]).map(Number);
}

/** Simulates a power loss and a boot: no process stops gracefully, and only files remain. */
export async function reboot(cluster: ProcessCluster): Promise<void> {
  await eventually(async () => {
    const pids = await processes(cluster);
    for (const pid of pids) process.kill(pid, 'SIGKILL');
    if (pids.length > 0) throw new Error(`${pids.length} processes are left`);
  });
  const mounts = (await readFile('/proc/self/mounts', 'utf8')).split('\n').map((line) => line.split(' ')[1] ?? '');
  const ours = mounts.filter(
    (path) => path.startsWith(cluster.dataDir) || path.startsWith(`/run/naru-${cluster.portBase}/`),
  );
  for (const path of ours.toReversed()) await run('umount', ['--lazy', path]);
  await (
    await savedCluster(cluster.dataDir)
  ).nodes
    .openHost({
      env: process.env,
      print: () => undefined,
    })
    .release();
  await cluster.up();
}
