import { test, vi } from 'vitest';
import { useCluster } from './use-cluster.mjs';

test('a cluster works under fake timers', { timeout: 300_000 }, async () => {
  vi.useFakeTimers({ now: 0 });
  await useCluster();
});
