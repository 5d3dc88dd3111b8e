import { test } from 'node:test';
import { useCluster } from './use-cluster.mjs';

await test('a cluster works under fake timers', async (t) => {
  t.mock.timers.enable();
  await useCluster();
});
