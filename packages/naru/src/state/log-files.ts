/** The logs in a data directory: their bound, and the last error in one. */
import { createReadStream, createWriteStream, statSync } from 'node:fs';
import { chmod, mkdir, rm, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { attempt } from '@naru/api/attempt';
import { files } from '../spec/data-dir-layout.ts';

/** The name of a detached supervisor's own log. */
export const SUPERVISOR_LOG = 'supervisor';
export const LOG_BYTES_MAX = 16 * 1024 * 1024;
const TAIL_BYTES = 64 * 1024;
const ERROR_LENGTH_MAX = 400;
/** pino's levels. */
const [WARN, ERROR] = [40, 50];

export const logFileOf = (dataDir: string, name: string): string => join(dataDir, files.logs, `${name}.log`);

/** 0 if the log cannot be read. */
export function logSize(path: string): number {
  return attempt(() => statSync(path).size) ?? 0;
}

/** Creates the log directory. An existing one may be readable by other users, although the logs have the dashboard's token. */
export async function prepareLogs(dataDir: string, names: readonly string[]): Promise<void> {
  await mkdir(join(dataDir, files.logs), { recursive: true, mode: 0o700 });
  const paths = names.map((name) => logFileOf(dataDir, name)).flatMap((path) => [path, `${path}.1`]);
  await Promise.all(paths.map(async (path) => await chmod(path, 0o600).catch(() => undefined)));
}

/**
 * Empties an oversized log, and keeps its end in `PATH.1` if there is space for that. The writers append, so truncation is safe.
 * Never rejects.
 */
export async function boundLog(path: string): Promise<void> {
  const size = logSize(path);
  if (size <= LOG_BYTES_MAX) return;
  await pipeline(
    createReadStream(path, { start: size - LOG_BYTES_MAX, end: size - 1 }),
    createWriteStream(`${path}.1`, { mode: 0o600 }),
  ).catch(async () => await rm(`${path}.1`, { force: true }).catch(() => undefined));
  await truncate(path).catch(() => undefined);
}

interface Entry {
  readonly level: number;
  readonly message: string;
}

/** Reads a line of pino, of containerd, or of plain text, such as a usage error or the report of a crash. */
function entryOf(line: string): Entry | undefined {
  if (line.startsWith('{"'))
    try {
      const { level, msg, err, error, reason, problem } = JSON.parse(line) as Record<string, unknown>;
      const detail = (err as Partial<Error> | undefined)?.message ?? err ?? error ?? reason ?? problem;
      const parts = [msg, detail].filter((each) => typeof each === 'string');
      return typeof level === 'number' ? { level, message: parts.join(': ') } : undefined;
    } catch {
      return undefined;
    }
  const [, level, rest = ''] = /^time="[^"]*" level=(\w+) (.*)/u.exec(line) ?? [];
  if (level !== undefined) return /error|fatal/u.test(level) ? { level: ERROR, message: rest } : undefined;
  return /^[\w -]*(?: \[\w+\])?: \S/u.test(line) && !line.startsWith(' ') ? { level: ERROR, message: line } : undefined;
}

/** The last error in a program's output, or else its last warning. Pure. */
export function lastErrorIn(output: string): string | undefined {
  const entries = output.split('\n').flatMap((line) => entryOf(line) ?? []);
  const found = entries.findLast(({ level }) => level >= ERROR) ?? entries.findLast(({ level }) => level >= WARN);
  return found?.message.replaceAll(/(?<!\s)[^\S\n]*\n\s*/gu, ' ').slice(0, ERROR_LENGTH_MAX);
}

/** The last error in a log after the byte `offset`. */
export async function readLastError(path: string, offset: number): Promise<string | undefined> {
  const size = logSize(path);
  const start = Math.max(offset > size ? 0 : offset, size - TAIL_BYTES);
  return lastErrorIn(await text(createReadStream(path, { start })).catch(() => ''));
}
