/** Which cluster a data directory belongs to: one of `naru up`, or one of compose. */
import { UsageError } from '@naru/component';
import { resolveOptions } from './cluster-file.ts';
import { describeCompose, readComposeNodes } from './compose/compose-cluster.ts';
import { describeCluster, type Topology } from './topology.ts';

/** The compose cluster whose volume this is, as its front service sees it; undefined for any other directory. */
export async function findComposeCluster(dataDir: string): Promise<Topology | undefined> {
  const nodes = await readComposeNodes(dataDir);
  // Only the flags depend on the address, and commands do not start these processes.
  return nodes === undefined ? undefined : describeCompose({ dataDir, nodes, address: '192.0.2.1' });
}

/** @throws UsageError */
export async function findCluster(dataDir: string): Promise<Topology> {
  return (await findComposeCluster(dataDir)) ?? describeCluster(await resolveOptions(dataDir, {}));
}

/** For commands that manage processes themselves. @throws UsageError with `advice` if compose manages them */
export async function refuseCompose(dataDir: string, advice: string): Promise<void> {
  if ((await readComposeNodes(dataDir)) !== undefined)
    throw new UsageError(`this cluster is managed by Docker Compose: ${advice}`);
}
