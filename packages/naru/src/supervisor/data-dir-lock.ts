/** The lock that a supervisor, or a command that changes a stopped cluster, holds on the data directory. */
import { mkdir, rmdir, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { DirectoryInUseError, lockDirectory } from '@naru/component';
import { descriptorsOf, otherProcesses, readProcessFile } from '@naru/node/processes';
import { RefusedError } from '../base/errors.ts';
import { ControlClient } from './control/control-client.ts';
import { endDeletedCluster, markIfRecreated } from './deleted-data-dir.ts';

/** How long another command may hold the lock without answering, as a supervisor does while it sets up the host. */
const WAIT_MS = 30_000;
const POLL_MS = 100;

/** The process that has locked the directory, if this user can see it. /proc/locks would name the flock program, which has exited. */
export async function findLockHolder(dataDir: string): Promise<number | undefined> {
  const directory = await stat(dataDir).catch(() => undefined);
  if (directory === undefined) return undefined;
  for (const { pid } of otherProcesses()) {
    for (const fd of descriptorsOf(pid)) {
      const file = /^lock:.* FLOCK /mu.test(readProcessFile(pid, `fdinfo/${fd}`))
        ? await stat(`/proc/${pid}/fd/${fd}`).catch(() => undefined)
        : undefined;
      if (file?.ino === directory.ino && file.dev === directory.dev) return pid;
    }
  }
  return undefined;
}

export function describeLockHolder(dataDir: string, pid: number | undefined): string {
  const remedy = pid === undefined ? '' : `; if it hangs, end it with \`kill -9 ${pid}\`, and run \`naru down\``;
  return `${dataDir} is locked by ${pid === undefined ? 'another process' : `process ${pid}`}, which does not answer as a supervisor${remedy}`;
}

/** Removes the directories from `dataDir` up to `first`, as far as they are empty. */
async function removeCreated(dataDir: string, first: string): Promise<void> {
  for (let dir = dataDir; dir.length >= first.length; dir = dirname(dir)) await rmdir(dir).catch(() => undefined);
}

/**
 * Locks the data directory, unless its supervisor runs. A missing directory is created, and removed again if it stays empty. The lock
 * may be disposed more than once.
 * @returns undefined if a supervisor answers
 * @throws RefusedError if another process keeps the lock
 */
export async function lockDataDir(dataDir: string, waitMs = WAIT_MS): Promise<AsyncDisposable | undefined> {
  await endDeletedCluster(dataDir);
  const client = new ControlClient(dataDir);
  for (const deadline = performance.now() + waitMs; !(await client.isRunning(waitMs)); await delay(POLL_MS)) {
    const created = await mkdir(dataDir, { recursive: true, mode: 0o700 });
    try {
      const held = new AsyncDisposableStack();
      held.use(await lockDirectory(dataDir));
      held.use(markIfRecreated(dataDir));
      if (created !== undefined) held.defer(async () => await removeCreated(dataDir, created));
      return held;
    } catch (error) {
      if (!(error instanceof DirectoryInUseError)) throw error;
    }
    if (performance.now() > deadline)
      throw new RefusedError(describeLockHolder(dataDir, await findLockHolder(dataDir)));
  }
  return undefined;
}

/** Like `lockDataDir`. @throws RefusedError if the cluster runs */
export async function lockStopped(dataDir: string): Promise<AsyncDisposable> {
  const lock = await lockDataDir(dataDir);
  if (lock === undefined) throw new RefusedError('the cluster is running; stop it with `naru down` first');
  return lock;
}
