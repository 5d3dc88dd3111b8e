import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KubeConfig } from '@kubernetes/client-node';
import { startCluster } from 'naru';
import { startController } from '../src/controller.ts';

await test('the operator recovers from crashes, failed writes and missed events', async (t) => {
  const cluster = await startCluster();
  t.after(async () => await cluster.stop());
  await cluster.apply(['crds/*.yaml', 'rbac.yaml']);

  const report = await cluster.explore({
    identity: { serviceAccount: 'ferry-system/ferry-operator' },
    async operator({ kubeconfig }) {
      const config = new KubeConfig();
      config.loadFromString(kubeconfig);
      // The faults cause errors, so only the resulting objects count.
      return await startController(config, () => {});
    },
    // After each step, the objects must be the same as in a run without faults.
    async scenario() {
      await cluster.apply('ferry.yaml');
      await cluster.settle();
      await cluster.apply({
        apiVersion: 'example.com/v1',
        kind: 'Ferry',
        metadata: { name: 'one' },
        spec: { route: 'Mapo to Jamsil', image: 'naru.dev/hello:1', replicas: 1 },
      });
      await cluster.settle();
      await cluster.delete('Ferry/one');
    },
    budget: { trials: 10 },
  });
  assert.ok(report.ok, report.summary);
});
