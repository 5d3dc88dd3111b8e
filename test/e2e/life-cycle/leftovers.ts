/** Finds what a cluster has left running, by other means than naru's own. */
import { readdirSync } from 'node:fs';
import { readOrEmpty } from '@naru/node';
import { eventually, type ProcessCluster } from '@naru/testkit';

/** The command lines that name the data directory. */
export const processesOf = ({ dataDir }: ProcessCluster): string[] =>
  readdirSync('/proc')
    .filter((each) => /^\d+$/u.test(each))
    .map((pid) => `${pid} ${readOrEmpty(`/proc/${pid}/cmdline`).replaceAll('\0', ' ')}`)
    .filter((each) => each.includes(dataDir));

/** Runs a pod that ignores SIGTERM and has an empty environment, unless it exists, and waits for its process. */
export async function runStubbornPod(cluster: ProcessCluster): Promise<void> {
  const command = ['env', '-i', '/bin/sh', '-c', 'trap "" TERM; sleep 3000; :', cluster.dataDir];
  const spec = { terminationGracePeriodSeconds: 1, containers: [{ name: 'main', image: 'host', command }] };
  const input = JSON.stringify({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'stubborn' }, spec });
  await eventually(async () => await cluster.kubectlResult(['apply', '--validate=false', '-f', '-'], { input }));
  await eventually(() => processesOf(cluster).some((each) => each.includes('sleep 3000')));
}
