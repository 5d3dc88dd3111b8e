/** Takes a running cluster's backups when they are due. */
import { writeFile } from 'node:fs/promises';
import { setPriority } from 'node:os';
import { systemClock, type Clock } from '@naru/component';
import { runProgram, type ProgramError } from '@naru/node';
import { commandFile } from '../base/installation.ts';
import type { CommandContext } from '../base/terminal.ts';
import { backupSettings, type ClusterOptions } from '../spec/options.ts';
import { dueAtMs, FIRST_BACKUP_MS } from './backup-plan.ts';
import { openBackupRecord, recordFailure } from './backup-record.ts';

/** The minimum time between the cluster's start, or one attempt, and the next attempt. */
const PAUSE_MS = 60_000;
const BACKUP_TIMEOUT_MS = 3_600_000;
/** Each run of restic has a shorter deadline. */
const UPLOAD_TIMEOUT_MS = 7 * 24 * 3_600_000;
const NICENESS = 10;

interface SchedulePorts {
  readonly clock: Clock;
  /** Takes a backup and records its success. */
  readonly backUp: (signal: AbortSignal) => Promise<void>;
  readonly print: (line: string) => void;
}

/** Runs until the signal aborts. Failures are printed and recorded, never thrown. */
export async function followSchedule(
  options: Pick<ClusterOptions, 'dataDir' | 'backups'>,
  { clock, backUp, print }: SchedulePorts,
  signal: AbortSignal,
): Promise<void> {
  const { dataDir } = options;
  const settings = backupSettings(options);
  if (settings.intervalMs === 0) return;
  const pauseMs = Math.min(PAUSE_MS, settings.intervalMs);
  const waitMs = async (): Promise<number> =>
    dueAtMs(await openBackupRecord(dataDir, clock.now()), settings, clock.now()) - clock.now();
  while (!signal.aborted)
    try {
      // Timers stand still while the host is suspended, so a long wait is split.
      const sleepMs = Math.min(FIRST_BACKUP_MS, Math.max(pauseMs, await waitMs().catch(() => FIRST_BACKUP_MS)));
      await clock.sleep(sleepMs, { signal });
      if ((await waitMs()) <= 0) await backUp(signal);
    } catch (error) {
      if (signal.aborted) return;
      const { message } = error as Error;
      print(`the scheduled backup failed: ${message}`);
      await recordFailure(dataDir, message, clock.now()).catch((cause: Error) =>
        print(`failed to record that: ${cause.message}`),
      );
    }
}

/**
 * Runs `naru backup --rotate`. A process of its own keeps the snapshot out of the supervisor's memory. It yields the CPU to the
 * cluster, and the kernel kills it first when memory runs out.
 */
async function backUpInChild(
  { dataDir, backups }: ClusterOptions,
  { env, print }: Pick<CommandContext, 'env' | 'print'>,
  stop: AbortSignal,
): Promise<void> {
  const nodeFlags = ['--disable-warning=ExperimentalWarning', '--optimize-for-size'];
  const args = [...nodeFlags, commandFile, 'backup', '--rotate', `--data-dir=${dataDir}`];
  const lowerPriority = async (pid: number): Promise<void> => {
    if (process.platform === 'linux') await writeFile(`/proc/${pid}/oom_score_adj`, '1000');
    setPriority(pid, NICENESS);
  };
  const { stderr } = await runProgram(process.execPath, args, {
    env,
    cwd: dataDir,
    signal: stop,
    timeoutMs: backups?.repository === undefined ? BACKUP_TIMEOUT_MS : UPLOAD_TIMEOUT_MS,
    // The log then has each volume's pause.
    onLine: (line) => backups?.repository !== undefined && print(`scheduled backup: ${line}`),
    onSpawn: (pid) => void lowerPriority(pid).catch(() => undefined),
  }).catch((cause: ProgramError) => {
    throw new Error(cause.reason.replace(/^naru: /mu, ''), { cause });
  });
  if (stderr !== '') print(`scheduled backup: ${stderr.trim()}`);
}

/** Starts the schedule of a cluster that is ready. Disposing it cancels a backup in progress. */
export function scheduleBackups(options: ClusterOptions, context: CommandContext): AsyncDisposable {
  const stop = new AbortController();
  const backUp = async (signal: AbortSignal): Promise<void> => await backUpInChild(options, context, signal);
  const ports = { clock: systemClock, backUp, print: context.print };
  const running = followSchedule(options, ports, AbortSignal.any([stop.signal, context.signal]));
  return {
    async [Symbol.asyncDispose]() {
      stop.abort();
      await running;
    },
  };
}
