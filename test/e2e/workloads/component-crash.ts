/** SIGKILL of cluster components while a Deployment scales. */
import { eventually } from '@naru/testkit';
import type { Test } from '@naru/testkit/tap';
import { processes } from '../cluster-status.ts';
import type { HelloDeployment } from './hello-deployment.ts';

/** One process of each component that takes part in scaling. */
export const scalingComponents = ['apiserver-1', 'controller-manager', 'scheduler', 'kubelet-1', 'kube-proxy-2'];

/** Checks that the supervisor restarts the processes, and that one more replica starts exactly once. */
export async function crashWhileScaling(t: Test, hello: HelloDeployment, names: readonly string[]): Promise<void> {
  const named = async () => (await processes(hello.cluster)).filter(({ name }) => names.includes(name));
  const before = await hello.pods();
  const killed = (await named()).map(({ pid }) => pid);
  t.equal(killed.length, names.length);
  for (const pid of killed) process.kill(Number(pid), 'SIGKILL');
  const scaled = await hello.scale(before.length + 1);
  await eventually(async () => (await named()).every(({ state, pid }) => state === 'running' && !killed.includes(pid)));
  const uids = new Set(scaled.map(({ metadata }) => metadata.uid));
  t.ok(
    before.every(({ metadata }) => uids.has(metadata.uid)),
    'the earlier pods remain',
  );
  t.ok(
    scaled.every(({ status }) => (status?.containerStatuses ?? []).every(({ restartCount }) => restartCount === 0)),
    'no container was started twice',
  );
  await hello.scale(before.length);
}
