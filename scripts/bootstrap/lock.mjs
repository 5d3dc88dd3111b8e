// Mutual exclusion between bootstraps. Each creates a file named for its pid, and holds the lock if it then finds no other.
import { readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { say } from './child.mjs';

const RETRY_MS = 200;
/** An older file is stale even if its pid exists, because pids are reused. */
const HOLD_MS_MAX = 3_600_000;

function isRunning(pid) {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return error.code === 'EPERM';
  }
}

/** The lock file of another running bootstrap. Removes stale ones. */
function findOther(dir) {
  for (const name of readdirSync(dir)) {
    const pid = Number(/^\.bootstrap-(\d+)\.lock$/u.exec(name)?.[1] ?? process.pid);
    if (pid === process.pid) continue;
    const file = join(dir, name);
    const stats = statSync(file, { throwIfNoEntry: false });
    if (stats === undefined) continue;
    if (isRunning(pid) && Date.now() - stats.mtimeMs < HOLD_MS_MAX) return file;
    rmSync(file, { force: true });
  }
  return undefined;
}

/** Runs `action` while no other process runs one for `dir`. */
export async function withLock(dir, action) {
  const own = join(dir, `.bootstrap-${process.pid}.lock`);
  const release = () => rmSync(own, { force: true });
  process.once('exit', release);
  for (let attempt = 0; ; attempt++) {
    writeFileSync(own, '');
    const other = findOther(dir);
    if (other === undefined) return await action().finally(release);
    release();
    if (attempt === 1)
      say(`waiting for another command to set up this checkout (if none is running, delete ${other})…`);
    await delay(RETRY_MS * (1 + Math.random()));
  }
}
