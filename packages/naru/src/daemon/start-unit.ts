import { writeFile } from 'node:fs/promises';
import { RefusedError } from '../base/errors.ts';
import type { InstalledUnit } from '../host/systemd/installed-unit.ts';
import { logFileOf, prepareLogs, SUPERVISOR_LOG } from '../state/log-files.ts';
import { ControlClient } from '../supervisor/control-client.ts';
import type { ClusterStatus } from '../supervisor/supervisor.ts';

interface Progress {
  /** Polls the status until it is ready. @returns false on timeout or interruption */
  readonly follow: (status: () => Promise<ClusterStatus>) => Promise<boolean>;
  readonly print: (line: string) => void;
}

/**
 * Starts a supervisor in the background through its unit, with this installation of naru.
 * @returns its status, or undefined if it is not ready in time; it then keeps running
 * @throws RefusedError if it exits first
 */
export async function startUnit(unit: InstalledUnit, { follow, print }: Progress): Promise<ClusterStatus | undefined> {
  const { dataDir } = unit.settings;
  if (await unit.refresh()) print(`updated ${unit.file}`);
  print(`starting ${unit.name}`);
  await prepareLogs(dataDir, [SUPERVISOR_LOG]);
  const pointer = `systemd runs the supervisor: ${unit.journalCommand}\n`;
  await writeFile(logFileOf(dataDir, SUPERVISOR_LOG), pointer, { mode: 0o600 });
  const advice = `systemd keeps trying until \`naru down\`; see \`${unit.journalCommand}\``;
  const waiting = new AbortController();
  let failure: Error | undefined;
  const started = unit.start(waiting.signal).catch((error: Error) => void (failure = error));
  const client = new ControlClient(dataDir);
  const starting: ClusterStatus = { supervisorPid: 0, ready: false, readyNodes: 0, processes: [] };
  try {
    const isReady = await follow(async () => {
      if (failure === undefined) return await client.status().catch(() => starting);
      const willRetry = await unit.isActive().catch(() => false);
      throw new RefusedError(willRetry ? `${unit.name} failed to start; ${advice}` : failure.message);
    });
    if (isReady) return await client.status();
    print(advice);
    return undefined;
  } finally {
    waiting.abort();
    await started;
  }
}
