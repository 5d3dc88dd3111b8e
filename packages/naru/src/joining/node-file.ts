import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { readOptionsFile } from '../options-file.ts';
import { nodeFileSchema } from '../options-file-schema.ts';
import { files } from '../topology.ts';
import type { JoinOptions } from './joined-node.ts';

/** What the node of a data dir was joined with; undefined: it has none. */
export async function readJoinOptions(dataDir: string): Promise<JoinOptions | undefined> {
  const options = await readOptionsFile(join(dataDir, files.joinedNode), nodeFileSchema);
  return options === undefined ? undefined : { ...options, dataDir };
}

export async function saveJoinOptions({ dataDir, ...options }: JoinOptions): Promise<void> {
  await mkdir(dataDir, { recursive: true, mode: 0o700 });
  await writeFile(join(dataDir, files.joinedNode), `${JSON.stringify(options, undefined, 2)}\n`);
}
