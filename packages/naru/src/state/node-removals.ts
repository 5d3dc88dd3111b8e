/** node-removals.json: the nodes that a change of options or a restore has dropped, until their Nodes are deleted. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { writeDurably } from '@naru/component';
import { files } from '../spec/data-dir-layout.ts';
import { formatJson, readJsonFile } from './json-file.ts';
import { nodeRemovalsFileSchema } from './options-file-schema.ts';

/** A Node of this name that has another address, or was created later, is not the dropped one. */
export interface NodeRemoval {
  readonly name: string;
  readonly address: string;
  readonly droppedAtMs: number;
  /** Set if the machine is lost, and a restore has put its volumes on this node. */
  readonly replacement?: string | undefined;
  /** Why the last attempt failed. */
  readonly failure?: string;
}

/** A missing or damaged file removes no node. */
export const readNodeRemovals = async (dataDir: string): Promise<readonly NodeRemoval[]> =>
  (await readJsonFile(join(dataDir, files.nodeRemovals), nodeRemovalsFileSchema))?.nodes ?? [];

export async function saveNodeRemovals(dataDir: string, nodes: readonly NodeRemoval[]): Promise<void> {
  const path = join(dataDir, files.nodeRemovals);
  if (nodes.length === 0) await rm(path, { force: true });
  else await writeDurably(path, formatJson({ nodes }), { createDirectory: false });
}
