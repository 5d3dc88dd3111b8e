import { existsSync, lstatSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { Clock, Logger } from '@naru/component';
import type { RuntimeService } from '../runtime-service.ts';

interface LogManagerOptions {
  readonly runtime: RuntimeService;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  /** The size at which a log is rotated (upstream's containerLogMaxSize); default 10 MiB. */
  readonly maxBytes?: number;
  /** Files kept per container, including the current one (upstream's containerLogMaxFiles); default 5. */
  readonly maxFiles?: number;
}

/** Upstream's containerLogMonitorInterval. */
const PERIOD_MS = 10_000;
const MAX_BYTES = 10 * 1024 * 1024;
const MAX_FILES = 5;

/** The names of a log's rotated files, oldest first. They are in the same directory and have a timestamp suffix. */
function rotatedLogs(path: string): string[] {
  if (!existsSync(dirname(path))) return [];
  return readdirSync(dirname(path))
    .filter((name) => name.startsWith(`${basename(path)}.`))
    .sort();
}

/** Deletes a container's log and its rotated files. */
export function removeLogs(path: string): void {
  if (path === '') return;
  for (const name of [basename(path), ...rotatedLogs(path)]) rmSync(join(dirname(path), name), { force: true });
}

/** Rotates container logs: renames an oversized log, has the runtime reopen it, and deletes the oldest rotated files. A deleted log is reopened too. */
export class LogManager {
  readonly #options: LogManagerOptions;

  constructor(options: LogManagerOptions) {
    this.#options = options;
  }

  start(): void {
    const { clock, logger, signal } = this.#options;
    const tick = (): void => {
      if (signal.aborted) return;
      this.rotateAll()
        .catch((error: unknown) => logger.warn({ err: error }, 'failed to rotate container logs'))
        .finally(() => clock.after(PERIOD_MS, tick));
    };
    clock.after(PERIOD_MS, tick);
  }

  /** A failure is logged, and does not affect the other containers' logs. */
  async rotateAll(): Promise<void> {
    const { runtime, logger } = this.#options;
    for (const { id, state, logPath } of await runtime.listContainers()) {
      if (state !== 'CONTAINER_RUNNING' || logPath === '') continue;
      await this.#rotateIfLarge(id, logPath).catch((error: unknown) =>
        logger.warn({ err: error, path: logPath }, 'failed to rotate container log'),
      );
    }
  }

  async #rotateIfLarge(id: string, path: string): Promise<void> {
    const { runtime, clock, maxBytes = MAX_BYTES } = this.#options;
    const stats = lstatSync(path, { throwIfNoEntry: false });
    // Someone deleted the log, or the kubelet was killed between the rename and the reopen.
    if (stats === undefined) {
      mkdirSync(dirname(path), { recursive: true });
      return await runtime.reopenContainerLog(id);
    }
    // cri-dockerd cannot reopen logs. It links to Docker's own file, which Docker rotates.
    if (!stats.isFile() || stats.size <= maxBytes) return;
    const now = new Date(clock.now()).toISOString();
    const renamed = `${path}.${now.replaceAll(/[-:]|\..*/gu, '').replace('T', '-')}`;
    renameSync(path, renamed);
    try {
      await runtime.reopenContainerLog(id);
    } catch (error) {
      // Unless only the response was lost, the runtime is still writing to the old file.
      if (!existsSync(path)) renameSync(renamed, path);
      throw error;
    }
    const rotated = rotatedLogs(path);
    const tooMany = rotated.length + 1 - (this.#options.maxFiles ?? MAX_FILES);
    for (const name of rotated.slice(0, Math.max(0, tooMany))) rmSync(join(dirname(path), name), { force: true });
  }
}
