// Runs the example operator as a process of its own, which finds the cluster through KUBECONFIG.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { startCluster } from 'naru';

const cluster = await startCluster();
await cluster.apply(['crds/*.yaml', 'ferry.yaml']);
const env = { ...process.env, KUBECONFIG: cluster.kubeconfigPath };
const operator = spawn(process.execPath, ['src/main.ts'], { env, stdio: 'inherit' });
const exited = once(operator, 'exit');
try {
  const { status } = await cluster.waitFor('Ferry/one', (ferry) => ferry.status?.phase === 'Ready', {
    timeout: 120_000,
  });
  console.log(`${status.readyReplicas} ready`);
} finally {
  operator.kill();
  await exited;
  await cluster.stop();
}
