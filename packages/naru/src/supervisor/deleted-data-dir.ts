/** Ends a cluster whose data directory was deleted under it. Its processes would hold their ports and addresses forever. */
import { existsSync, statSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { poll } from '@naru/component/poll';
import { descriptorsOf, otherProcesses, readProcessFile, readProcessLink } from '@naru/node/processes';
import { RefusedError } from '../base/errors.ts';
import { killPodProcesses } from '../host/processes/pod-processes.ts';
import { DELETED, findByLogs, killAndWait, resolvedPath, sharesMounts } from '../host/processes/process-table.ts';
import { kindOf, removeUnclaimed } from '../state/data-dir.ts';

const WATCH_MS = 1000;
const POLL_MS = 200;
/** Covers the default grace period of pods, and the cleanup after it. */
const STOP_WAIT_MS = 90_000;

/** Marks a directory that the processes of a deleted cluster have created again. */
const MARKER = 'naru.deleted';

const inodeOf = (path: string): bigint | undefined => statSync(path, { bigint: true, throwIfNoEntry: false })?.ino;

/**
 * At disposal, marks the directory if it is no longer the same. Only the next command removes the files, because the user may be
 * copying another cluster there right now.
 */
export function markIfRecreated(dataDir: string): AsyncDisposable {
  const original = inodeOf(dataDir);
  const mark = async (): Promise<void> => {
    if (kindOf(dataDir) === undefined && inodeOf(dataDir) !== original) await writeFile(join(dataDir, MARKER), '');
  };
  return { [Symbol.asyncDispose]: async () => await mark().catch(() => undefined) };
}

/** Calls `deleted` once, when `file` is missing from the directory, or another directory has taken its place. */
export function onDeletion(dataDir: string, file: string, deleted: () => void): Disposable {
  const original = inodeOf(dataDir);
  const timer = setInterval(() => {
    try {
      if (inodeOf(dataDir) === original && inodeOf(join(dataDir, file)) !== undefined) return;
    } catch {
      // An I/O error is no deletion.
      return;
    }
    clearInterval(timer);
    deleted();
  }, WATCH_MS);
  return timer.unref();
}

function locksDeleted(pid: number, dataDir: string): boolean {
  const target = resolvedPath(dataDir) + DELETED;
  const isLock = (fd: string): boolean =>
    readProcessLink(pid, `fd/${fd}`) === target && readProcessFile(pid, `fdinfo/${fd}`).includes(' FLOCK ');
  return descriptorsOf(pid).some(isLock);
}

/** @returns whether a command still held the lock of the deleted directory */
async function waitForLockHolders(dataDir: string): Promise<boolean> {
  const holders = otherProcesses().filter(({ pid }) => locksDeleted(pid, dataDir));
  const findHolder = (): number | undefined => holders.find(({ pid }) => locksDeleted(pid, dataDir))?.pid;
  const pid = await poll(findHolder, (each) => each === undefined, { timeoutMs: STOP_WAIT_MS, intervalMs: POLL_MS });
  if (pid !== undefined)
    throw new RefusedError(
      `process ${pid} is still stopping the cluster that was deleted from ${dataDir}; retry, or end it with \`kill -9 ${pid}\``,
    );
  return holders.length > 0;
}

/**
 * If a cluster was deleted from this path, waits for its supervisor to stop it, and removes the processes and files that are left.
 * @returns whether anything was running
 * @throws RefusedError if the supervisor does not exit
 */
export async function endDeletedCluster(dataDir: string): Promise<boolean> {
  const marker = join(dataDir, MARKER);
  const wasLocked = kindOf(dataDir) === undefined && (await waitForLockHolders(dataDir));
  const isMarked = existsSync(marker);
  if (isMarked) await rm(marker, { force: true });
  if (kindOf(dataDir) !== undefined) return wasLocked;
  const orphans = findByLogs(dataDir).filter(
    ({ pid }) => sharesMounts(pid) && readProcessLink(pid, 'cwd').endsWith(DELETED),
  );
  await killAndWait(orphans);
  const hadPods = await killPodProcesses(dataDir, 'unrecorded');
  if (isMarked || orphans.length > 0) await removeUnclaimed(dataDir);
  return wasLocked || hadPods || orphans.length > 0;
}
