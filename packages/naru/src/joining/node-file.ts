import { join } from 'node:path';
import { readLastGood, readOptionsFile, writeOptionsFile } from '../options-file.ts';
import { nodeFileSchema } from '../options-file-schema.ts';
import { files } from '../topology.ts';
import type { JoinOptions } from './joined-node.ts';

const REMEDY = 'delete it and run `naru join SERVER` again, with a token from `naru token create` and the same flags';

/** The options that the node of a data directory joined with; undefined if it holds no node. @throws UsageError */
export async function readJoinOptions(dataDir: string): Promise<JoinOptions | undefined> {
  const options = await readOptionsFile(join(dataDir, files.joinedNode), nodeFileSchema, REMEDY);
  return options === undefined ? undefined : { ...options, dataDir };
}

/** For stopping and deleting: if node.json is damaged, the options of the last start; undefined if those are lost too. */
export async function lastGoodJoinOptions(dataDir: string): Promise<JoinOptions | undefined> {
  const options = await readLastGood(join(dataDir, files.joinedNode), nodeFileSchema);
  return options === undefined ? undefined : { ...options, dataDir };
}

export async function saveJoinOptions(options: JoinOptions): Promise<void> {
  await writeOptionsFile(join(options.dataDir, files.joinedNode), options);
}
