import { join } from 'node:path';
import { readLastGood, readOptionsFile, writeOptionsFile } from '../options-file.ts';
import { nodeFileSchema } from '../options-file-schema.ts';
import { files } from '../topology.ts';
import type { JoinOptions } from './joined-node.ts';

const REMEDY = 'delete it and run `naru join SERVER` again, with a token from `naru token create` and the same flags';

/** Reads node.json; undefined if the directory holds no joined node. @throws UsageError if the file is damaged */
export async function readJoinOptions(dataDir: string): Promise<JoinOptions | undefined> {
  const options = await readOptionsFile(join(dataDir, files.joinedNode), nodeFileSchema, REMEDY);
  return options === undefined ? undefined : { ...options, dataDir };
}

/**
 * Reads the options for `down` and `reset`, falling back to the last good copy if node.json is damaged. Undefined if neither is
 * usable.
 */
export async function lastGoodJoinOptions(dataDir: string): Promise<JoinOptions | undefined> {
  const options = await readLastGood(join(dataDir, files.joinedNode), nodeFileSchema);
  return options === undefined ? undefined : { ...options, dataDir };
}

export async function saveJoinOptions(options: JoinOptions): Promise<void> {
  await writeOptionsFile(join(options.dataDir, files.joinedNode), options);
}
