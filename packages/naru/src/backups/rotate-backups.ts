/** One round of the backup schedule: take a full backup, which verifies it, and only then prune older ones. */
import { existsSync } from 'node:fs';
import { mkdir, readdir, rename, rm, stat, statfs, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { invalidArgument, messageOf, syncDirectory } from '@naru/component';
import { fileSystemSize, removeTree } from '@naru/node';
import { RefusedError } from '../base/errors.ts';
import type { CommandContext } from '../base/terminal.ts';
import { processStartTime } from '../host/processes/process-table.ts';
import type { ControlPlane } from '../machine/machine.ts';
import { backupSettings } from '../spec/options.ts';
import { backupIdOf, backupName, expiredBackups } from './backup-plan.ts';
import { openBackupRecord, saveBackupRecord } from './backup-record.ts';
import { takeFullBackup } from './full-backup.ts';

/** While the archive is written, its snapshot exists too. The store needs room for one more. */
const COPIES = 3;
/** Left free for the store's log, which usually shares the disk. */
const RESERVE_BYTES = 256 << 20;

const mib = (bytes: number): string => `${Math.ceil(bytes / 2 ** 20)} MiB`;

async function requireSpace(dir: string, snapshotBytes: number): Promise<void> {
  const { availableBytes } = fileSystemSize(await statfs(dir));
  const needed = COPIES * snapshotBytes + RESERVE_BYTES;
  if (availableBytes < needed)
    throw new RefusedError(
      `not enough disk space in ${dir}: ${mib(needed)} needed, ${mib(availableBytes)} free; free some, or change --backup-dir`,
    );
}

/** Tells a --backup-dir from the empty directory that its path leads to while its disk is not mounted. */
const MARKER = '.naru-backups';

/** Call it when --backup-dir is set or changed. @throws UsageError unless the directory exists and is writable */
export async function markBackupDir(dir: string): Promise<void> {
  await writeFile(join(dir, MARKER), '', { flag: 'a' }).catch((error: NodeJS.ErrnoException) => {
    const problem =
      error.code === 'ENOENT' ? 'does not exist; mount its disk, or create the directory' : messageOf(error);
    throw invalidArgument('backup-dir', dir, problem);
  });
}

/** Backups identify the directory as well as its marker does. @throws RefusedError */
async function requireMarked(dir: string): Promise<void> {
  if (!existsSync(join(dir, MARKER)) && (await listBackups(dir)).length === 0)
    throw new RefusedError(
      `the disk of --backup-dir ${dir} seems not to be mounted. Mount it, or if this is the right place, create the file ${join(dir, MARKER)}`,
    );
}

/** Creates this process's work directory, and removes those of killed processes. */
async function createWorkDir(dir: string, id: string): Promise<string> {
  const prefix = `.unfinished-${id}-`;
  for (const name of (await readdir(dir)).filter((each) => each.startsWith(prefix))) {
    const pid = Number(name.slice(prefix.length));
    if (pid === process.pid || (await processStartTime(pid)) === undefined) await removeTree(join(dir, name));
  }
  const workDir = join(dir, `${prefix}${process.pid}`);
  await mkdir(workDir, { mode: 0o700 });
  return workDir;
}

async function writeBackup(
  controlPlane: ControlPlane,
  { file, incompleteFile, workDir }: Readonly<Record<'file' | 'incompleteFile' | 'workDir', string>>,
  outer: CommandContext,
): Promise<void> {
  // The default temporary directory is often in memory, and `requireSpace` has not checked it.
  const context = { ...outer, env: { ...outer.env, TMPDIR: workDir } };
  const archive = join(workDir, 'backup.tar');
  const { dir } = backupSettings(controlPlane.options);
  await takeFullBackup(
    {
      controlPlane,
      file: archive,
      incompleteFile,
      stopped: { advice: 'a scheduled backup needs a running store' },
      forEtcd: undefined,
      // Stale or corrupt backups would replace the good ones, one by one.
      requiresHealthyStore: true,
      checkSize: async (bytes) => await requireSpace(dir, bytes),
    },
    context,
  );
  await rename(archive, file);
  await syncDirectory(dir);
}

/** @returns the new backup's path. @throws RefusedError */
export async function rotateBackups(controlPlane: ControlPlane, context: CommandContext): Promise<string> {
  const { dataDir } = controlPlane.options;
  const { dir, retention } = backupSettings(controlPlane.options);
  const timeMs = Date.now();
  try {
    const { id, sinceMs } = await openBackupRecord(dataDir, timeMs);
    const name = backupName({ timeMs, host: hostname(), id });
    const file = join(dir, name);
    const incompleteFile = join(dir, `naru-${id}.tar.incomplete`);
    await (controlPlane.options.backups?.dir === undefined
      ? mkdir(dir, { recursive: true, mode: 0o700 })
      : requireMarked(dir));
    const workDir = await createWorkDir(dir, id);
    try {
      await writeBackup(controlPlane, { file, incompleteFile, workDir }, context);
    } finally {
      await removeTree(workDir);
    }
    await saveBackupRecord(dataDir, { id, sinceMs, lastSuccess: { timeMs, file, bytes: (await stat(file)).size } });
    for (const each of expiredBackups(await readdir(dir), name, retention)) await rm(join(dir, each), { force: true });
    await rm(incompleteFile, { force: true });
    return file;
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).syscall === undefined) throw cause;
    throw new RefusedError(`failed to keep a backup in ${dir}: ${(cause as Error).message}`, { cause });
  }
}

/** The scheduled backups in a directory, of any cluster, oldest first. */
export async function listBackups(dir: string): Promise<readonly string[]> {
  return (await readdir(dir).catch(() => [])).filter((name) => backupIdOf(name) !== undefined).toSorted();
}
