import {
  closeSync,
  existsSync,
  fstatSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { attempt } from '@naru/api/attempt';
import type { Logger } from '@naru/component';
import { encodeLogEntries, type LogStream } from '../../log/cri-log.ts';

/** The byte limit per call, so that a container with endless output cannot block the event loop. */
const PUMP_BYTES_MAX = 128 * 1024;
const READ_BYTES = 64 * 1024;
/**
 * Beyond this backlog, a stream's oldest segments are dropped, as rotation would drop their entries. A shim with backpressure stays
 * far below it, but an adopted container's shim may have none.
 */
const BACKLOG_BYTES_MAX = 32 * 1024 * 1024;
/** The progress record has a fixed size, so that a single write replaces it and a kill cannot tear it. */
const RECORD_BYTES = 128;
const LF = 0x0a;

const streams = ['stdout', 'stderr'] as const;

/** The place of an attached client in a stream. */
export interface SegmentReader {
  readonly stream: LogStream;
  segment: number;
}

interface Position {
  segment: number;
  offset: number;
}

interface LogPumpOptions {
  /** The container's state directory, where the shim writes `stdout.N` and `stderr.N`. */
  readonly dir: string;
  readonly logPath: string;
  readonly logger: Logger;
}

/**
 * Moves a container's output from the shim's segment files to its CRI log. Entries get the segment's mtime as their timestamp,
 * which is accurate to within one call of `pump`, even for output written while the kubelet was down. The shim waits for
 * the segments to be deleted, so a container cannot write faster than its log and its attached clients take the output.
 *
 * Invariant: each entry is logged exactly once, whenever the kubelet is killed. The progress record stores the log's length; on
 * recovery the log is truncated to it, and the rest is moved again.
 */
export class LogPump {
  /** A segment is kept until these have read it too. */
  readonly readers = new Set<SegmentReader>();
  readonly #dir: string;
  readonly #logPath: string;
  readonly #logger: Logger;
  /** The oldest segment on disk. */
  readonly #oldest: Record<LogStream, number> = { stdout: 0, stderr: 0 };
  readonly #positions: Record<LogStream, Position> = {
    stdout: { segment: 0, offset: 0 },
    stderr: { segment: 0, offset: 0 },
  };
  #recordFd: number | undefined;
  #logFd: number | undefined;
  #logBytes = 0;
  #lastTimeMs = 0;
  #hasDropped = false;

  constructor(options: LogPumpOptions) {
    this.#dir = options.dir;
    this.#logPath = options.logPath;
    this.#logger = options.logger;
  }

  /**
   * Moves the available output. Returns `more` if it hit the byte limit, `full` if the log has `logBytesMax`, `idle` if it has
   * caught up, and `ended` at end of output.
   */
  pump(logBytesMax = Infinity): 'more' | 'full' | 'idle' | 'ended' {
    this.#open();
    // Checked before reading, so that output written just before the exit is not missed.
    const drained = existsSync(join(this.#dir, 'drained'));
    // The output of an exited container is bounded, and its log is no longer rotated.
    const isFull = this.#logBytes >= logBytesMax && !existsSync(join(this.#dir, 'exit'));
    let hasMore = false;
    const before = this.#progress();
    try {
      for (const stream of streams) {
        this.#limitBacklog(stream);
        if (!isFull && this.#pumpStream(stream, drained) === 'more') hasMore = true;
      }
    } finally {
      // Output that the log cannot take, as on a full disk, is dropped, so that the container continues.
      if (this.#progress() !== before) this.#writeRecord();
      for (const stream of streams) {
        const readers = [...this.readers].filter((each) => each.stream === stream);
        this.#deleteBefore(stream, Math.min(...[this.#positions[stream], ...readers].map(({ segment }) => segment)));
      }
    }
    if (isFull) return 'full';
    if (hasMore) return 'more';
    return drained ? 'ended' : 'idle';
  }

  /** Opens a new log file after rotation. */
  reopen(): void {
    if (this.#logFd !== undefined) closeSync(this.#logFd);
    this.#logFd = undefined;
    this.#openLog();
    this.#writeRecord();
  }

  close(): void {
    if (this.#logFd !== undefined) closeSync(this.#logFd);
    if (this.#recordFd !== undefined) closeSync(this.#recordFd);
    this.#logFd = undefined;
    this.#recordFd = undefined;
  }

  #pumpStream(stream: LogStream, drained: boolean): 'more' | 'idle' {
    const position = this.#positions[stream];
    for (let bytes = 0; bytes < PUMP_BYTES_MAX;) {
      const next = segmentPath(this.#dir, stream, position.segment + 1);
      const continued = sizeOf(next) > 0;
      const chunk = readChunk(segmentPath(this.#dir, stream, position.segment), position.offset);
      if (chunk === undefined) return 'idle';
      const atEnd = chunk.bytes.length < READ_BYTES;
      this.#lastTimeMs = Math.max(this.#lastTimeMs, chunk.timeMs);
      const ending = !atEnd ? 'open' : continued ? 'continued' : drained ? 'closed' : 'open';
      // A line that spans two segments stays one entry. Its end is not awaited, because the shim may wait for this segment's deletion.
      const rest = ending === 'continued' && (chunk.bytes.at(-1) ?? LF) !== LF ? firstLineOf(next) : Buffer.alloc(0);
      const output = Buffer.concat([chunk.bytes, rest]);
      const { entries, used } = encodeLogEntries(output, { timeMs: this.#lastTimeMs, stream, ending });
      position.offset += used;
      bytes += used;
      if (atEnd && continued) Object.assign(position, { segment: position.segment + 1, offset: rest.length });
      this.#append(entries);
      if (atEnd && !continued) return 'idle';
    }
    return 'more';
  }

  #limitBacklog(stream: LogStream): void {
    if (!existsSync(segmentPath(this.#dir, stream, this.#oldest[stream] + 2))) return;
    let bytes = 0;
    const excess = filledSegments(this.#dir, stream).findLast(
      (each) => (bytes += sizeOf(segmentPath(this.#dir, stream, each))) > BACKLOG_BYTES_MAX,
    );
    if (excess === undefined) return;
    if (this.#positions[stream].segment <= excess) {
      this.#positions[stream] = { segment: excess + 1, offset: 0 };
      this.#writeRecord();
      if (!this.#hasDropped)
        this.#logger.warn({ path: this.#logPath }, 'dropping container output that is written faster than its log');
      this.#hasDropped = true;
    }
    this.#deleteBefore(stream, excess + 1);
  }

  #deleteBefore(stream: LogStream, segment: number): void {
    for (; this.#oldest[stream] < segment; this.#oldest[stream]++)
      rmSync(segmentPath(this.#dir, stream, this.#oldest[stream]), { force: true });
  }

  #append(entries: Buffer): void {
    if (this.#logFd === undefined) throw new Error('log pump: not open');
    try {
      writeFileSync(this.#logFd, entries);
      this.#logBytes += entries.length;
    } catch (error) {
      // A partly written entry would corrupt the next one.
      ftruncateSync(this.#logFd, Math.min(this.#logBytes, fstatSync(this.#logFd).size));
      throw error;
    }
  }

  #open(): void {
    if (this.#recordFd !== undefined) return;
    const path = join(this.#dir, 'progress');
    const text = existsSync(path) ? readFileSync(path, 'latin1') : '';
    let recorded = 0;
    // The previous kubelet may have been killed before it deleted the segments that it had moved.
    for (const stream of streams) this.#oldest[stream] = filledSegments(this.#dir, stream)[0] ?? 0;
    const match = /^(\d+) (\d+) (\d+) (\d+) (\d+) (\d+) *\n$/u.exec(text);
    if (match !== null) {
      const [outSegment = 0, outOffset = 0, errSegment = 0, errOffset = 0, logBytes = 0, timeMs = 0] = match
        .slice(1)
        .map(Number);
      this.#positions.stdout = { segment: outSegment, offset: outOffset };
      this.#positions.stderr = { segment: errSegment, offset: errOffset };
      recorded = logBytes;
      this.#lastTimeMs = timeMs;
    } else {
      // Without a progress record, the log is rebuilt from the segments. If some segments are already deleted, the log is kept
      // instead, and entries may repeat.
      for (const stream of streams) this.#positions[stream].segment = this.#oldest[stream];
      if (this.#positions.stdout.segment + this.#positions.stderr.segment > 0) recorded = Infinity;
    }
    // A position in a deleted segment, from a record that could not be updated, would block the container forever.
    for (const stream of streams)
      if (this.#positions[stream].segment < this.#oldest[stream])
        this.#positions[stream] = { segment: this.#oldest[stream], offset: 0 };
    this.#recordFd = openSync(path, existsSync(path) ? 'r+' : 'w+', 0o600);
    this.#openLog();
    // A longer log means that the kubelet was killed before updating the record. A shorter log was rotated.
    if (this.#logBytes > recorded && this.#logFd !== undefined) {
      ftruncateSync(this.#logFd, recorded);
      this.#logBytes = recorded;
    }
  }

  #openLog(): void {
    mkdirSync(dirname(this.#logPath), { recursive: true });
    this.#logFd = openSync(this.#logPath, 'a', 0o640);
    this.#logBytes = fstatSync(this.#logFd).size;
  }

  #progress(): string {
    const { stdout, stderr } = this.#positions;
    return [stdout.segment, stdout.offset, stderr.segment, stderr.offset, this.#logBytes].join(' ');
  }

  #writeRecord(): void {
    if (this.#recordFd === undefined) return;
    const text = `${this.#progress()} ${Math.floor(this.#lastTimeMs)}`;
    writeSync(this.#recordFd, `${text.padEnd(RECORD_BYTES - 1)}\n`, 0);
  }
}

export const segmentPath = (dir: string, stream: LogStream, segment: number): string =>
  join(dir, `${stream}.${segment}`);

/** The numbers of a stream's segments, in ascending order. The shim creates the next one in advance, so an empty one does not count. */
export function filledSegments(dir: string, stream: LogStream): number[] {
  const numbers = readdirSync(dir).flatMap((name) => {
    const match = /^(stdout|stderr)\.(\d+)$/u.exec(name);
    return match?.[1] === stream && sizeOf(join(dir, name)) > 0 ? [Number(match[2])] : [];
  });
  return numbers.sort((a, b) => a - b);
}

export const sizeOf = (path: string): number => statSync(path, { throwIfNoEntry: false })?.size ?? 0;

/** With its line feed; empty if the segment's first chunk has none. */
function firstLineOf(path: string): Buffer {
  const bytes = readChunk(path, 0)?.bytes ?? Buffer.alloc(0);
  return bytes.subarray(0, bytes.indexOf(LF) + 1);
}

function readChunk(path: string, offset: number): { readonly bytes: Buffer; readonly timeMs: number } | undefined {
  const fd = attempt(() => openSync(path, 'r'));
  // The shim has not created this segment yet.
  if (fd === undefined) return undefined;
  try {
    const buffer = Buffer.allocUnsafe(READ_BYTES);
    const length = readSync(fd, buffer, 0, READ_BYTES, offset);
    return { bytes: buffer.subarray(0, length), timeMs: fstatSync(fd).mtimeMs };
  } finally {
    closeSync(fd);
  }
}
