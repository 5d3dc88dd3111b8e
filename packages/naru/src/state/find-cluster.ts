/** Finds the cluster that a data directory belongs to, whether `naru up` or Docker Compose runs it. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { UsageError } from '@naru/component';
import { describeCompose, type ComposeNodes } from '../spec/compose-cluster.ts';
import { files } from '../spec/data-dir-layout.ts';
import { describeCluster, type Topology } from '../spec/topology.ts';
import { resolveOptions } from './saved-options.ts';

/** The topology of a Compose cluster as seen from its front service; undefined if the directory is not a Compose volume. */
export async function findComposeCluster(dataDir: string): Promise<Topology | undefined> {
  const nodes = await readComposeNodes(dataDir);
  // A placeholder address is enough: it only affects component flags, and callers do not start the components.
  return nodes === undefined ? undefined : describeCompose({ dataDir, nodes, address: '192.0.2.1' });
}

/** The topology of the data directory's cluster. @throws UsageError if its options cannot be resolved */
export async function findCluster(dataDir: string): Promise<Topology> {
  return (await findComposeCluster(dataDir)) ?? describeCluster(await resolveOptions(dataDir, {}));
}

/** Guards commands that manage processes directly. @throws UsageError with `advice` if Compose manages the cluster */
export async function refuseCompose(dataDir: string, advice: string): Promise<void> {
  if ((await readComposeNodes(dataDir)) !== undefined)
    throw new UsageError(`this cluster is managed by Docker Compose: ${advice}`);
}

/** The node type that scripts/preflight.sh recorded; undefined if the directory is not a Compose cluster's volume. */
export async function readComposeNodes(dataDir: string): Promise<ComposeNodes | undefined> {
  const text = await readFile(join(dataDir, files.composeNodes), 'utf8').catch(() => '');
  return (['images', 'processes'] as const).find((each) => each === text.trim());
}
