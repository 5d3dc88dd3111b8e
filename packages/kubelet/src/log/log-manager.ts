import {
  createReadStream,
  createWriteStream,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { concurrencyLimit, type Clock, type Logger } from '@naru/component';
import type { RuntimeService } from '../runtime-service.ts';

export interface LogRotationPolicy {
  /** The size at which a log is rotated. */
  readonly maxBytes: number;
  /** Files kept per container, including the current one. */
  readonly maxFiles: number;
  /** How many logs are rotated at once. */
  readonly maxWorkers: number;
  readonly intervalMs: number;
}

/** Upstream's defaults. */
export const defaultLogRotation: LogRotationPolicy = {
  maxBytes: 10 << 20,
  maxFiles: 5,
  maxWorkers: 1,
  intervalMs: 10_000,
};

/**
 * How far a log may exceed `maxBytes` between two checks, if the runtime can limit it. The names of rotated files allow one rotation
 * per second, so this also bounds a container's rate.
 */
const OVERSHOOT_FACTOR = 4;
/** Keeps a tiny `maxBytes` from stalling containers. */
const LIMIT_BYTES_MIN = 1 << 20;

interface LogManagerOptions extends Partial<LogRotationPolicy> {
  readonly runtime: RuntimeService;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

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

/** Replaces a rotated file with FILE.gz. */
async function compress(path: string, signal: AbortSignal): Promise<void> {
  const { createGzip } = process.getBuiltinModule('node:zlib');
  const temporary = `${path}.tmp`;
  try {
    const { mode } = lstatSync(path);
    await pipeline(createReadStream(path), createGzip(), createWriteStream(temporary, { mode }), { signal });
    renameSync(temporary, `${path}.gz`);
    rmSync(path, { force: true });
  } finally {
    rmSync(temporary, { force: true });
  }
}

/**
 * Rotates container logs: renames an oversized log, has the runtime reopen it, deletes the oldest rotated files, and compresses all
 * but the newest, which a log collector may still be reading. A deleted log is reopened too.
 */
export class LogManager {
  readonly #options: LogManagerOptions & LogRotationPolicy;
  /** The ids of the containers whose logs are being rotated. */
  readonly #rotating = new Set<string>();

  constructor(options: LogManagerOptions) {
    this.#options = { ...defaultLogRotation, ...options };
  }

  start(): void {
    const { runtime, clock, logger, signal, intervalMs, maxBytes } = this.#options;
    const bytesMax = Math.max(OVERSHOOT_FACTOR * maxBytes, LIMIT_BYTES_MIN);
    runtime.limitLogs?.({ bytesMax, onFull: (id, path) => void this.#rotate(id, path) });
    const tick = (): void => {
      if (signal.aborted) return;
      this.rotateAll()
        .catch((error: unknown) => logger.warn({ err: error }, 'failed to rotate container logs'))
        .finally(() => clock.after(intervalMs, tick));
    };
    clock.after(intervalMs, tick);
  }

  /** A failure is logged, and does not affect the other containers' logs. */
  async rotateAll(): Promise<void> {
    const { runtime, maxWorkers } = this.#options;
    const limit = concurrencyLimit(maxWorkers);
    const running = (await runtime.listContainers()).filter(
      ({ state, logPath }) => state === 'CONTAINER_RUNNING' && logPath !== '',
    );
    await Promise.all(running.map(async ({ id, logPath }) => await limit(async () => await this.#rotate(id, logPath))));
  }

  async #rotate(id: string, path: string): Promise<void> {
    if (this.#rotating.has(id)) return;
    this.#rotating.add(id);
    try {
      await this.#rotateIfLarge(id, path);
    } catch (error) {
      this.#options.logger.warn({ err: error, path }, 'failed to rotate container log');
    } finally {
      this.#rotating.delete(id);
    }
  }

  async #rotateIfLarge(id: string, path: string): Promise<void> {
    const { runtime, clock, maxBytes } = this.#options;
    const stats = lstatSync(path, { throwIfNoEntry: false });
    // Someone deleted the log, or the kubelet was killed between the rename and the reopen.
    if (stats === undefined) {
      mkdirSync(dirname(path), { recursive: true });
      return await runtime.reopenContainerLog(id);
    }
    // cri-dockerd cannot reopen logs. It links to Docker's own file, which Docker rotates.
    if (!stats.isFile() || stats.size < maxBytes) return;
    const now = new Date(clock.now()).toISOString();
    const renamed = `${path}.${now.replaceAll(/[-:]|\..*/gu, '').replace('T', '-')}`;
    if (existsSync(renamed)) return;
    renameSync(path, renamed);
    try {
      await runtime.reopenContainerLog(id);
    } catch (error) {
      // Unless only the response was lost, the runtime is still writing to the old file.
      if (!existsSync(path)) renameSync(renamed, path);
      throw error;
    }
    await this.#archive(path, renamed);
  }

  /** Deletes before it compresses, so that it also frees a full disk. */
  async #archive(path: string, newest: string): Promise<void> {
    const { maxFiles, signal } = this.#options;
    const older = rotatedLogs(path)
      .map((name) => join(dirname(path), name))
      .filter((each) => each !== newest);
    // An interrupted compression leaves its temporary file, or its source.
    const complete = older.filter((each) => !each.endsWith('.tmp') && !older.includes(`${each}.gz`));
    const kept = complete.slice(Math.max(0, complete.length - (maxFiles - 2)));
    for (const each of older) if (!kept.includes(each)) rmSync(each, { force: true });
    for (const each of kept) if (!each.endsWith('.gz')) await compress(each, signal);
  }
}
