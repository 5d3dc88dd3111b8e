// Requeueing, preemption, volume limits and ResourceClaims against the real API server, as system:kube-scheduler.
import assert from 'node:assert/strict';
import { RestClient } from '@naru/client';
import { testEnvironment } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { startComponents } from '../../packages/embedded/src/cluster-components.ts';
import { OperationQueue } from '../../packages/embedded/src/operation-queue.ts';
import { ClusterTime } from '../../packages/embedded/src/time/cluster-time.ts';
import { ScenarioCluster, type Wait } from '../../packages/scheduler/test/scenario-cluster.ts';
import { scenarios } from '../../packages/scheduler/test/scenarios.ts';

// The parts of an embedded cluster, because each scenario creates its objects before the scheduler starts.
const environment = testEnvironment();
using time = new ClusterTime({ time: 'frozen', seed: 1 }, environment, new OperationQueue());
await using components = await startComponents({ nodes: 0, hollowNodes: [], controllers: [], time }, environment);
await using client = new RestClient(components.api);
await time.start(() => false);
await components.scheduler.stop();
await ScenarioCluster.prepare(client);

async function startScheduler(): Promise<AsyncDisposable> {
  await components.scheduler.start();
  return { [Symbol.asyncDispose]: async () => await components.scheduler.stop() };
}

/** Checks once, after twice the longest backoff: a preemptor backs off both before and after the eviction. */
const wait: Wait = async <T>(check: () => Promise<T>) => {
  await time.advance('20s');
  const value = await check();
  assert.notEqual(value, false);
  return value as Exclude<T, false>;
};

for (const [name, run] of Object.entries(scenarios))
  await t.test(name, async (t) => {
    await using cluster = new ScenarioCluster(client, startScheduler, wait);
    await run(cluster, t);
  });
