/** Writes audit events, one per line, to a rotated file or to stdout. */
import { createWriteStream, type WriteStream } from 'node:fs';
import { appendFile, mkdir, readdir, rename, stat, unlink } from 'node:fs/promises';
import { basename, dirname, extname, join } from 'node:path';
import type { Clock, Logger } from '@naru/component';

export interface AuditLogOptions {
  /** Path of the log file; `-` means stdout. */
  readonly path: string;
  /** Days to keep rotated files; 0 means no limit. */
  readonly maxAgeDays: number;
  /** Number of rotated files to keep; 0 keeps all. */
  readonly maxBackups: number;
  /** File size in megabytes that triggers rotation; 0 means 100. */
  readonly maxSizeMegabytes: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

const DAY_MS = 86_400_000;
const MEGABYTE = 1024 * 1024;
const DEFAULT_MEGABYTES = 100;
/** Size limit of the write buffer. Further events are dropped, and their count is logged. */
const PENDING_BYTES_MAX = 64 * MEGABYTE;

/** Creates the log file and its directory if they are missing. @throws Error if the file cannot be written */
export async function ensureLogFile(path: string): Promise<void> {
  if (path === '-') return;
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  await appendFile(path, '', { mode: 0o600 });
}

export class AuditLog implements AsyncDisposable {
  readonly #options: AuditLogOptions;
  readonly #maxBytes: number;
  #stream: WriteStream | undefined;
  #size = 0;
  #pending: string[] = [];
  #pendingBytes = 0;
  #dropped = 0;
  #writing: Promise<void> | undefined;

  constructor(options: AuditLogOptions) {
    this.#options = options;
    this.#maxBytes = (options.maxSizeMegabytes || DEFAULT_MEGABYTES) * MEGABYTE;
    if (options.path === '-') process.stdout.on('error', this.#onStdoutError);
  }

  /** Without a listener, a failed write, as on a full disk, would end the process. */
  readonly #onStdoutError = (error: Error): void =>
    this.#options.logger.error({ err: error }, 'failed to write audit events');

  write(event: object): void {
    const line = `${JSON.stringify(event)}\n`;
    if (this.#options.path === '-') {
      process.stdout.write(line);
      return;
    }
    if (this.#pendingBytes > PENDING_BYTES_MAX) {
      this.#dropped++;
      return;
    }
    this.#pending.push(line);
    this.#pendingBytes += line.length;
    this.#writing ??= this.#work().finally(() => (this.#writing = undefined));
  }

  async #work(): Promise<void> {
    const { logger } = this.#options;
    while (this.#pending.length > 0) {
      const lines = this.#pending;
      this.#pending = [];
      this.#pendingBytes = 0;
      try {
        for (const line of lines) await this.#append(line);
      } catch (error) {
        logger.error({ err: error, events: lines.length }, 'failed to write audit events');
        this.#stream = undefined;
      }
      if (this.#dropped > 0) logger.error({ events: this.#dropped }, 'dropped audit events because the buffer is full');
      this.#dropped = 0;
    }
  }

  async #append(line: string): Promise<void> {
    const { path } = this.#options;
    if (this.#stream === undefined) {
      await ensureLogFile(path);
      this.#size = (await stat(path)).size;
      this.#open(path);
    }
    const bytes = Buffer.byteLength(line);
    if (this.#size > 0 && this.#size + bytes > this.#maxBytes) await this.#rotate();
    this.#size += bytes;
    await new Promise<void>((resolve, reject) => {
      this.#stream?.write(line, (error) => (error ? reject(error) : resolve()));
    });
  }

  #open(path: string): void {
    this.#stream = createWriteStream(path, { flags: 'a', mode: 0o600 });
    // Errors are reported through the write callback.
    this.#stream.on('error', () => undefined);
  }

  /** Renames `audit.log` to `audit-2026-01-02T03-04-05.678.log`, as upstream, and opens a new file. */
  async #rotate(): Promise<void> {
    const { path, clock } = this.#options;
    await this.#close();
    const time = new Date(clock.now()).toISOString().replaceAll(':', '-').replace('Z', '');
    await rename(path, join(dirname(path), `${this.#stem()}-${time}${extname(path)}`));
    this.#open(path);
    this.#size = 0;
    await this.#removeOld();
  }

  #stem(): string {
    return basename(this.#options.path, extname(this.#options.path));
  }

  /** The rotation time in the name of a backup; NaN for any other file. */
  #timeOf(name: string): number {
    const [prefix, suffix] = [`${this.#stem()}-`, extname(this.#options.path)];
    if (!name.startsWith(prefix) || !name.endsWith(suffix)) return Number.NaN;
    const stamp = name.slice(prefix.length, name.length - suffix.length);
    const [, date, time] = /^(\d{4}-\d\d-\d\d)T(\d\d-\d\d-\d\d\.\d{3})$/u.exec(stamp) ?? [];
    return time === undefined ? Number.NaN : Date.parse(`${date}T${time.replaceAll('-', ':')}Z`);
  }

  async #removeOld(): Promise<void> {
    const { path, clock, maxAgeDays, maxBackups } = this.#options;
    const backups = (await readdir(dirname(path)))
      .map((name) => ({ name, timeMs: this.#timeOf(name) }))
      .filter(({ timeMs }) => Number.isFinite(timeMs))
      .toSorted((a, b) => b.timeMs - a.timeMs);
    const oldest = clock.now() - maxAgeDays * DAY_MS;
    for (const [i, { name, timeMs }] of backups.entries()) {
      const isTooMany = maxBackups > 0 && i >= maxBackups;
      const isTooOld = maxAgeDays > 0 && timeMs < oldest;
      if (isTooMany || isTooOld) await unlink(join(dirname(path), name));
    }
  }

  async #close(): Promise<void> {
    const stream = this.#stream;
    this.#stream = undefined;
    if (stream !== undefined) await new Promise<void>((resolve) => stream.end(() => resolve()));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#writing;
    await this.#close();
    if (this.#options.path === '-') process.stdout.off('error', this.#onStdoutError);
  }
}
