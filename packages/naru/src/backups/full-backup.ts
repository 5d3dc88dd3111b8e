/** Takes a full backup: the store's snapshot, and everything else that a new machine needs to run the cluster. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { RefusedError } from '../base/errors.ts';
import type { CommandContext } from '../base/terminal.ts';
import { files } from '../spec/data-dir-layout.ts';
import type { Topology } from '../spec/topology.ts';
import { takeBackup, withTemporaryFile, writeWhole, type SnapshotOptions } from '../store/take-backup.ts';
import { encodeArchive, type Configuration } from './backup-archive.ts';
import { readKeys, unusableKey } from './cluster-keys.ts';
import { readOptionFiles } from './option-files.ts';

async function readConfiguration({ options, pki }: Topology, { remark }: CommandContext): Promise<Configuration> {
  const keys = await readKeys(pki);
  const unusable = unusableKey(keys);
  if (unusable !== undefined)
    throw new RefusedError(`${join(pki, unusable)} is missing or damaged, so a full backup would be incomplete`);
  const named = await readOptionFiles(options, (reason, { isEssential }) => {
    if (isEssential) throw new RefusedError(`the backup would be unreadable without ${reason}`);
    remark(`warning: the backup lacks ${reason}`);
  });
  // The options of a Compose cluster are in its Compose files.
  const hasOptions = existsSync(join(options.dataDir, files.cluster));
  const saved = { ...options, machines: undefined, launcher: undefined };
  return { options: hasOptions ? `${JSON.stringify(saved, undefined, 2)}\n` : undefined, keys, files: named };
}

/** @throws RefusedError */
export async function takeFullBackup(options: SnapshotOptions, context: CommandContext): Promise<void> {
  await withTemporaryFile(context, async (snapshot) => {
    await takeBackup({ ...options, file: snapshot }, context);
    // After the snapshot, so that the encryption keys include those of all its objects.
    const archive = encodeArchive(await readConfiguration(options.topology, context), snapshot);
    if (options.file === undefined) await pipeline(archive, context.stdout, { end: false });
    else await writeWhole(options.file, archive);
  });
}
