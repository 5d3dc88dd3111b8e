/** The part of a scheduled backup that concerns the repository. */
import { messageOf } from '@naru/component';
import { isLocked } from '@naru/node/backups';
import { RefusedError } from '../../base/errors.ts';
import type { CommandContext } from '../../base/terminal.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { backupSettings, type RepositoryOptions } from '../../spec/options.ts';
import { changeBackupRecord, type BackupRecord } from '../backup-record.ts';
import { toolsOf } from '../local-tools.ts';
import { checkRepositories, forgetOldBackups, pruneRepositories } from './maintain.ts';
import { openRepositories, withKeyHint } from './repositories.ts';
import { uploadBackup, type Upload } from './upload.ts';

/** Less than a day, so that a daily backup does not miss every other check. */
const CHECK_INTERVAL_MS = 23 * 3_600_000;
/** For how long other users of the repository may keep it from being checked. */
const LOCKED_MS_MAX = 7 * 24 * 3_600_000;

/** A repository that fails its check keeps all its backups. */
async function maintain(upload: Upload, record: BackupRecord, needsSpace: boolean, context: CommandContext) {
  const { controlPlane, repositories, timeMs } = upload;
  const { location } = repositories.cluster;
  const checkedMs = record.lastCheck?.repository === location ? record.lastCheck.timeMs : undefined;
  const isDue = needsSpace || Math.abs(timeMs - (checkedMs ?? 0)) > CHECK_INTERVAL_MS;
  try {
    if (isDue) await checkRepositories(upload);
    await forgetOldBackups(upload, backupSettings(controlPlane.options).retention);
    if (!isDue) return;
    await pruneRepositories(upload);
    await changeBackupRecord(controlPlane.options.dataDir, { lastCheck: { repository: location, timeMs } });
    context.print('checked and pruned the repository');
  } catch (error) {
    if (!isLocked(error) || timeMs - (checkedMs ?? timeMs) > LOCKED_MS_MAX) throw error;
    context.remark(`warning: old backups are kept until the next one: ${messageOf(error)}`);
  }
}

/** @throws RefusedError unless the backup is complete and the repository is sound */
export async function uploadAndMaintain(
  archive: Parameters<typeof uploadBackup>[0],
  {
    controlPlane,
    target,
    record,
    timeMs,
  }: { controlPlane: ControlPlane; target: RepositoryOptions; record: BackupRecord; timeMs: number },
  context: CommandContext,
): Promise<void> {
  const repositories = await withKeyHint(await openRepositories(target, toolsOf(controlPlane, context)));
  const upload = { controlPlane, repositories, schedule: record.id, timeMs };
  const { id, failures } = await uploadBackup(archive, upload, context).catch((error: unknown) => {
    context.signal.throwIfAborted();
    return { id: undefined, failures: [messageOf(error)] };
  });
  if (id !== undefined && failures.length === 0) {
    const lastUpload = { repository: target.repository, timeMs, id };
    await changeBackupRecord(controlPlane.options.dataDir, { lastUpload });
  }
  const needsSpace = id === undefined || failures.some((each) => /no space left|quota/iu.test(each));
  const problems = await maintain(upload, record, needsSpace, context).then(
    () => failures,
    (error: unknown) => [...failures, messageOf(error)],
  );
  const heading = id !== undefined && failures.length > 0 ? [`backup ${id} lacks some volumes:`] : [];
  if (problems.length > 0) throw new RefusedError([...heading, ...problems].join('\n  '));
}
