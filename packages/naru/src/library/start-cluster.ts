import { join } from 'node:path';
import { startCluster as start, type Cluster, type StartClusterOptions } from '@naru/testing';

/**
 * Starts a cluster for a test: the store, the API server, the controllers, the scheduler and hollow nodes, in a worker thread.
 * Resolves when the nodes are Ready.
 * @throws ClusterError, or the signal's reason
 */
export async function startCluster(options: StartClusterOptions = {}): Promise<Cluster> {
  // Not a subpath import, which a test runner would resolve with the aliases of the user's project.
  const worker = import.meta.filename.endsWith('.ts') ? 'worker-main.ts' : 'cluster-worker.mjs';
  return await start(join(import.meta.dirname, worker), options);
}
