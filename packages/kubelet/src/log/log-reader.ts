import { open, stat, type FileHandle } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { normalizeTimestamp, parseLogEntry, type LogEntry, type LogStream } from './cri-log.ts';
import { FOLLOW_POLL_MS, LogChanges } from './log-changes.ts';

/** Parameters of GET /containerLogs, which correspond to the flags of `kubectl logs`. */
export interface LogOptions {
  readonly follow: boolean;
  readonly timestamps: boolean;
  /** The number of lines to read from the end; undefined for all. */
  readonly tailLines?: number | undefined;
  readonly sinceMs?: number | undefined;
  readonly limitBytes?: number | undefined;
  /** Restricts the output to stdout or stderr. */
  readonly stream?: LogStream | undefined;
  /** Whether the container is running. Following stops once it has exited and the whole log is read. */
  readonly isRunning: () => Promise<boolean>;
  /** Called once the start offset is fixed, so that later output cannot be missed. */
  readonly onOpen?: () => void;
  readonly signal: AbortSignal;
}

const READ_BYTES = 64 * 1024;
const LF = 0x0a;
const lineFeed = Buffer.of(LF);

/** Reads a CRI log, and yields the container's output filtered and formatted as `options` specify. */
export async function* readLog(path: string, options: LogOptions): AsyncGenerator<Buffer> {
  if (path === '') {
    await followEmptyLog(options);
    return;
  }
  let left = options.limitBytes ?? Infinity;
  // The container may write more lines between finding the tail and reading it.
  let entriesLeft = options.follow ? Infinity : (options.tailLines ?? Infinity);
  let file = await open(path, 'r');
  let next: FileHandle | undefined;
  let changes = options.follow ? new LogChanges(path) : undefined;
  const format = entryFormatter(options);
  const buffer = Buffer.allocUnsafe(READ_BYTES);
  try {
    let offset = options.tailLines === undefined ? 0 : await tailOffset(file, options.tailLines);
    options.onOpen?.();
    // Checked before reading, so that output written just before the exit is not missed.
    let mayGrow = options.follow && (await options.isRunning());
    for (;;) {
      for await (const { entries, end } of readEntries(file, offset, buffer)) {
        offset = end;
        const text = format(entries.slice(0, entriesLeft));
        entriesLeft -= entries.length;
        if (text.length > 0) yield text.length > left ? text.subarray(0, left) : text;
        left -= text.length;
        if (left <= 0 || entriesLeft <= 0 || options.signal.aborted) return;
      }
      if (next !== undefined) {
        await file.close();
        file = next;
        next = undefined;
        offset = 0;
        changes?.[Symbol.dispose]();
        changes = new LogChanges(path);
        continue;
      }
      if (!mayGrow || options.signal.aborted) return;
      if ((await changes?.written(options.signal)) === true) continue;
      mayGrow = await options.isRunning();
      // After a rotation, the next iteration finishes the old file before switching to the new one.
      next = await rotated(path, file);
    }
  } finally {
    changes?.[Symbol.dispose]();
    await file.close();
    await next?.close();
  }
}

/** Returns a function that formats consecutive batches of entries. A line that spans several entries gets one timestamp. */
function entryFormatter(options: LogOptions): (entries: readonly LogEntry[]) => Buffer {
  let startsLine = true;
  return (entries) => {
    const parts: Buffer[] = [];
    for (const { timestamp, timeMs, content, partial, stream } of entries) {
      if (options.stream !== undefined && options.stream !== stream) continue;
      if (options.sinceMs !== undefined && timeMs < options.sinceMs) continue;
      if (options.timestamps && startsLine) parts.push(Buffer.from(`${normalizeTimestamp(timestamp)} `));
      parts.push(content);
      if (!partial) parts.push(lineFeed);
      startsLine = !partial;
    }
    return Buffer.concat(parts);
  };
}

async function* readEntries(
  file: FileHandle,
  from: number,
  buffer: Buffer,
): AsyncGenerator<{ readonly entries: readonly LogEntry[]; readonly end: number }> {
  let rest = Buffer.alloc(0);
  let position = from;
  let end = from;
  for (;;) {
    const { bytesRead } = await file.read(buffer, 0, buffer.length, position);
    position += bytesRead;
    const data = Buffer.concat([rest, buffer.subarray(0, bytesRead)]);
    const entries: LogEntry[] = [];
    let start = 0;
    for (let at = data.indexOf(LF, start); at !== -1; at = data.indexOf(LF, start)) {
      const entry = parseLogEntry(data.subarray(start, at));
      if (entry !== undefined) entries.push(entry);
      start = at + 1;
    }
    rest = data.subarray(start);
    end += start;
    yield { entries, end };
    if (bytesRead < buffer.length) return;
  }
}

/** The offset of the last `lines` complete lines. Each entry of a split line counts as a line, as upstream. */
async function tailOffset(file: FileHandle, lines: number): Promise<number> {
  const { size } = await file.stat();
  let found = 0;
  let position = size;
  while (position > 0) {
    const length = Math.min(READ_BYTES, position);
    position -= length;
    const buffer = Buffer.allocUnsafe(length);
    await file.read(buffer, 0, length, position);
    for (let i = length - 1; i >= 0; i--) if (buffer[i] === LF && ++found > lines) return position + i + 1;
  }
  return 0;
}

/** Opens the new log file if the one being read has been rotated; otherwise undefined. */
async function rotated(path: string, file: FileHandle): Promise<FileHandle | undefined> {
  const now = await stat(path).catch(() => undefined);
  if (now === undefined || now.ino === (await file.stat()).ino) return undefined;
  return await open(path, 'r');
}

/** A hollow container has no log file. Following its log lasts as long as it runs, as with any silent container. */
async function followEmptyLog({ follow, isRunning, onOpen, signal }: LogOptions): Promise<void> {
  onOpen?.();
  if (follow) while (await isRunning()) await delay(FOLLOW_POLL_MS, undefined, { signal });
}
