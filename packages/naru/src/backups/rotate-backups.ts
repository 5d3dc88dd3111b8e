/** One round of the backup schedule: take a full backup, which verifies it, and only then prune older ones. With a repository, it is also uploaded. */
import { existsSync } from 'node:fs';
import { copyFile, mkdir, readdir, rename, rm, stat, statfs, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { invalidArgument, messageOf, syncDirectory } from '@naru/component';
import { fileSystemSize, removeTree } from '@naru/node';
import { RefusedError } from '../base/errors.ts';
import type { CommandContext } from '../base/terminal.ts';
import { processStartTime } from '../host/processes/process-table.ts';
import type { ControlPlane } from '../machine/machine.ts';
import { backupSettings, type BackupSettings } from '../spec/options.ts';
import { printSize } from '../store/take-backup.ts';
import { backupIdOf, backupName, expiredBackups } from './backup-plan.ts';
import { changeBackupRecord, openBackupRecord, recordFailure, type BackupRecord } from './backup-record.ts';
import { takeFullBackup } from './full-backup.ts';
import { toolsOf } from './local-tools.ts';
import { ARCHIVE_NAME } from './repository/catalog.ts';
import { lockRepositories } from './repository/repositories.ts';
import { uploadAndMaintain } from './repository/scheduled-upload.ts';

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
  { incompleteFile, workDir }: Readonly<Record<'incompleteFile' | 'workDir', string>>,
  outer: CommandContext,
): ReturnType<typeof takeFullBackup> {
  // The default temporary directory is often in memory, and `requireSpace` has not checked it.
  const context = { ...outer, env: { ...outer.env, TMPDIR: workDir } };
  const { dir, target } = backupSettings(controlPlane.options);
  return await takeFullBackup(
    {
      controlPlane,
      file: join(workDir, ARCHIVE_NAME),
      incompleteFile,
      volumes: target && 'uploaded',
      stopped: { advice: 'a scheduled backup needs a running store' },
      forEtcd: undefined,
      // Stale or corrupt backups would replace the good ones, one by one.
      requiresHealthyStore: true,
      checkSize: async (bytes) => await requireSpace(dir, bytes),
    },
    context,
  );
}

/** The retries of an upload must not displace the older backups in the directory. */
function isRetry(
  { lastSuccess, lastUpload }: BackupRecord,
  { intervalMs, target }: BackupSettings,
  timeMs: number,
): boolean {
  const keptMs = lastSuccess?.timeMs ?? 0;
  const isUploaded = lastUpload !== undefined && lastUpload.timeMs >= keptMs;
  return target !== undefined && !isUploaded && timeMs >= keptMs && timeMs < keptMs + intervalMs;
}

async function rotate(controlPlane: ControlPlane, context: CommandContext): Promise<void> {
  const { dataDir, backups } = controlPlane.options;
  const settings = backupSettings(controlPlane.options);
  const { dir, retention, target } = settings;
  const timeMs = Date.now();
  const record = await openBackupRecord(dataDir, timeMs);
  const incompleteFile = join(dir, `naru-${record.id}.tar.incomplete`);
  await (backups?.dir === undefined ? mkdir(dir, { recursive: true, mode: 0o700 }) : requireMarked(dir));
  const workDir = await createWorkDir(dir, record.id);
  try {
    const { volumes } = await writeBackup(controlPlane, { incompleteFile, workDir }, context);
    if (!isRetry(record, settings, timeMs)) {
      const name = backupName({ timeMs, host: hostname(), id: record.id });
      const [archive, file] = [join(workDir, ARCHIVE_NAME), join(dir, name)];
      await rename(archive, file);
      await syncDirectory(dir);
      await changeBackupRecord(dataDir, { lastSuccess: { timeMs, file, bytes: (await stat(file)).size } });
      for (const each of expiredBackups(await readdir(dir), name, retention))
        await rm(join(dir, each), { force: true });
      await rm(incompleteFile, { force: true });
      await printSize(file, context);
      if (target !== undefined) await copyFile(file, archive);
    }
    if (target !== undefined)
      await uploadAndMaintain({ dir: workDir, volumes }, { controlPlane, target, record, timeMs }, context).catch(
        async (error: unknown) => {
          // `naru status` then shows it, also if the user has started this backup.
          if (!context.signal.aborted) await recordFailure(dataDir, messageOf(error), Date.now());
          throw error;
        },
      );
    await changeBackupRecord(dataDir, { lastFailure: undefined });
  } finally {
    await removeTree(workDir);
  }
}

/** @throws RefusedError */
export async function rotateBackups(controlPlane: ControlPlane, context: CommandContext): Promise<void> {
  const { dir, target } = backupSettings(controlPlane.options);
  try {
    await using _lock = target && (await lockRepositories(toolsOf(controlPlane, context), context));
    await rotate(controlPlane, context);
  } catch (cause) {
    if (context.signal.aborted) throw new RefusedError('the backup was canceled', { cause });
    if ((cause as NodeJS.ErrnoException).syscall === undefined) throw cause;
    throw new RefusedError(`failed to keep a backup in ${dir}: ${(cause as Error).message}`, { cause });
  }
}

/** The scheduled backups in a directory, of any cluster, oldest first. */
export async function listBackups(dir: string): Promise<readonly string[]> {
  return (await readdir(dir).catch(() => [])).filter((name) => backupIdOf(name) !== undefined).toSorted();
}
