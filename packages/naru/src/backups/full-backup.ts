/** Takes a full backup: the store's snapshot, and everything else that a new machine needs to run the cluster. */
import { existsSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';
import { isLocalVolume } from '@naru/api';
import type { SnapshotContents } from '@naru/embedded/stored-data';
import { RefusedError } from '../base/errors.ts';
import type { CommandContext } from '../base/terminal.ts';
import type { ControlPlane } from '../machine/machine.ts';
import { optionsForBackup } from '../machine/restored-cluster.ts';
import { files } from '../spec/data-dir-layout.ts';
import { replaceFile, takeSnapshot, withTemporaryFile, type BackupTarget } from '../store/take-backup.ts';
import { encodeArchive, writeVerified, type Configuration } from './backup-archive.ts';
import { readKeys, unusableKey } from './cluster-keys.ts';
import { readOptionFiles } from './option-files.ts';
import { describeLackingClaims, describeMissingKeys, inspectSnapshot } from './snapshot-contents.ts';
import { findVolumes, packVolumes } from './volume-backup.ts';

async function readConfiguration(controlPlane: ControlPlane, { remark }: CommandContext): Promise<Configuration> {
  const { options, pki } = controlPlane;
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
  const machines = options.machines && [options.machines.self, ...options.machines.others];
  return { options: hasOptions ? optionsForBackup(controlPlane) : undefined, keys, files: named, machines };
}

/** @param file undefined for stdout */
async function writeArchive(
  archive: AsyncIterable<Buffer>,
  file: string | undefined,
  { stdout }: CommandContext,
): Promise<void> {
  if (file === undefined) return await writeVerified(archive, promisify<Buffer>(stdout.write.bind(stdout)));
  await replaceFile(file, async (unfinished) => {
    await using handle = await open(unfinished, 'wx', 0o600);
    await writeVerified(archive, async (chunk) => await handle.writeFile(chunk));
    await handle.sync();
  });
}

/**
 * A backup that lacks a key may still be the only one, so it is written too, but never in the place of a good one.
 * @param options.incompleteFile where to write such a backup. Default: beside `file`
 * @throws RefusedError, also after it has written such a backup
 */
export async function takeFullBackup(
  options: BackupTarget & {
    readonly incompleteFile?: string;
    /** Whether the archive gets this machine's volumes, or a repository those of all machines. */
    readonly volumes?: 'archived' | 'uploaded' | undefined;
  },
  context: CommandContext,
): Promise<SnapshotContents> {
  const { controlPlane, file, incompleteFile = `${file}.incomplete` } = options;
  const volumes = options.volumes === 'archived' ? findVolumes(controlPlane) : [];
  return await withTemporaryFile(context, async (snapshot) => {
    await takeSnapshot({ ...options, file: snapshot }, context);
    // After the snapshot, so that the encryption keys include those of all its objects.
    const configuration = await readConfiguration(controlPlane, context);
    const contents = await inspectSnapshot(snapshot, controlPlane, configuration.files);
    const missing = describeMissingKeys(contents);
    const archive = encodeArchive(configuration, snapshot, packVolumes(volumes, { controlPlane, contents }, context));
    // A backup of a Compose cluster never has the files that FLAGS names.
    const isIncomplete = missing !== undefined && configuration.options !== undefined;
    await writeArchive(archive, file && (isIncomplete ? incompleteFile : file), context);
    const uploaded = options.volumes === 'uploaded' ? contents.volumes.filter(isLocalVolume) : [];
    const saved = [
      ...volumes.map(({ name }) => basename(name)),
      ...uploaded.map(({ metadata }) => metadata.name ?? ''),
    ];
    for (const line of describeLackingClaims(contents, saved)) context.remark(line);
    if (missing !== undefined && !isIncomplete)
      context.remark(`warning: ${missing}; keep a copy of the encryption configuration with it`);
    if (!isIncomplete) return contents;
    throw new RefusedError(
      `${missing}${file === undefined ? '' : `, so it was written to ${incompleteFile}`}. ` +
        "Add the key to this machine's encryption configuration, or delete those objects",
    );
  });
}
