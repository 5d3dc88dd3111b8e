import { createRequire } from 'node:module';
import { startCluster as start, type Cluster, type StartClusterOptions } from '@naru/testing';

/**
 * Starts a cluster for a test: the store, the API server, the controllers, the scheduler and hollow nodes, in a worker thread.
 * Resolves when the nodes are Ready.
 * @throws ClusterError, or the signal's reason
 */
export async function startCluster(options: StartClusterOptions = {}): Promise<Cluster> {
  // Not import.meta.resolve, which test runners that transform modules do not all provide.
  return await start(createRequire(import.meta.filename).resolve('#naru/src/library/worker-main.ts'), options);
}
