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
  writeSync,
  writevSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { encodeLogEntries, type LogStream } from '../../log/cri-log.ts';

/** The byte limit per call, so that a container with endless output cannot block the event loop. */
const PUMP_BYTES_MAX = 256 * 1024;
const READ_BYTES = 64 * 1024;
/** The progress record has a fixed size, so that a single write replaces it and a kill cannot tear it. */
const RECORD_BYTES = 128;

interface Position {
  segment: number;
  offset: number;
}

interface LogPumpOptions {
  /** The container's state directory, where the shim writes `stdout.N` and `stderr.N`. */
  readonly dir: string;
  readonly logPath: string;
}

/**
 * Moves a container's output from the shim's segment files to its CRI log. Entries get the segment's mtime as their timestamp,
 * which is accurate to within one call of `pump`, even for output written while the kubelet was down.
 *
 * Invariant: each entry is logged exactly once, whenever the kubelet is killed. The progress record stores the log's length; on
 * recovery the log is truncated to it, and the rest is moved again.
 */
export class LogPump {
  readonly #dir: string;
  readonly #logPath: string;
  readonly #positions: Record<LogStream, Position> = {
    stdout: { segment: 0, offset: 0 },
    stderr: { segment: 0, offset: 0 },
  };
  #recordFd: number | undefined;
  #logFd: number | undefined;
  #logBytes = 0;
  #lastTimeMs = 0;

  constructor(options: LogPumpOptions) {
    this.#dir = options.dir;
    this.#logPath = options.logPath;
  }

  /**
   * Moves the available output. Returns `more` if it hit the byte limit, `idle` if it has caught up, and `ended` at end of
   * output.
   */
  pump(): 'more' | 'idle' | 'ended' {
    this.#open();
    // Checked before reading, so that output written just before the exit is not missed.
    const drained = existsSync(join(this.#dir, 'drained'));
    const state = { bytes: 0 };
    const entries: Buffer[] = [];
    const finished: string[] = [];
    const out = this.#pumpStream('stdout', { drained, state, entries, finished });
    const err = this.#pumpStream('stderr', { drained, state, entries, finished });
    if (state.bytes > 0 || finished.length > 0) {
      this.#append(entries);
      this.#writeRecord();
      for (const path of finished) rmSync(path, { force: true });
    }
    if (out === 'more' || err === 'more') return 'more';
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

  #pumpStream(
    stream: LogStream,
    call: { drained: boolean; state: { bytes: number }; entries: Buffer[]; finished: string[] },
  ): 'more' | 'idle' {
    const position = this.#positions[stream];
    for (;;) {
      if (call.state.bytes >= PUMP_BYTES_MAX) return 'more';
      const path = join(this.#dir, `${stream}.${position.segment}`);
      const continued = isFilled(join(this.#dir, `${stream}.${position.segment + 1}`));
      const chunk = readChunk(path, position.offset);
      if (chunk === undefined) return 'idle';
      const atEnd = chunk.bytes.length < READ_BYTES;
      this.#lastTimeMs = Math.max(this.#lastTimeMs, chunk.timeMs);
      const ending = !atEnd ? 'open' : continued ? 'continued' : call.drained ? 'closed' : 'open';
      const { entries, used } = encodeLogEntries(chunk.bytes, { timeMs: this.#lastTimeMs, stream, ending });
      for (const entry of entries) call.entries.push(entry);
      position.offset += used;
      call.state.bytes += used;
      if (!atEnd) continue;
      if (!continued) return 'idle';
      call.finished.push(path);
      position.segment++;
      position.offset = 0;
    }
  }

  #append(entries: readonly Buffer[]): void {
    if (entries.length === 0) return;
    const fd = this.#logFd;
    if (fd === undefined) throw new Error('log pump: not open');
    // writev takes at most IOV_MAX (1024) buffers. After a short write, the rest is written from one concatenated buffer.
    for (let i = 0; i < entries.length; i += 1024) {
      const vector = entries.slice(i, i + 1024);
      const length = vector.reduce((sum, each) => sum + each.length, 0);
      let written = writevSync(fd, vector);
      if (written < length) {
        const rest = Buffer.concat(vector);
        while (written < length) written += writeSync(fd, rest, written);
      }
      this.#logBytes += length;
    }
  }

  #open(): void {
    if (this.#recordFd !== undefined) return;
    const path = join(this.#dir, 'progress');
    const text = existsSync(path) ? readFileSync(path, 'latin1') : '';
    let recorded = 0;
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
      for (const stream of ['stdout', 'stderr'] as const)
        this.#positions[stream].segment = firstSegment(this.#dir, stream);
      if (this.#positions.stdout.segment + this.#positions.stderr.segment > 0) recorded = Infinity;
    }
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

  #writeRecord(): void {
    if (this.#recordFd === undefined) return;
    const { stdout, stderr } = this.#positions;
    const numbers = [stdout.segment, stdout.offset, stderr.segment, stderr.offset, this.#logBytes];
    const text = `${numbers.join(' ')} ${Math.floor(this.#lastTimeMs)}`;
    writeSync(this.#recordFd, `${text.padEnd(RECORD_BYTES - 1)}\n`, 0);
  }
}

function firstSegment(dir: string, stream: LogStream): number {
  // Safe regex: the stream is stdout or stderr.
  const numbers = readdirSync(dir).flatMap((name) => new RegExp(`^${stream}\\.(\\d+)$`, 'u').exec(name)?.[1] ?? []);
  return numbers.length === 0 ? 0 : Math.min(...numbers.map(Number));
}

/** Whether a segment has data. The shim creates the next segment in advance, so an empty one does not count. */
function isFilled(path: string): boolean {
  return (statSync(path, { throwIfNoEntry: false })?.size ?? 0) > 0;
}

function readChunk(path: string, offset: number): { readonly bytes: Buffer; readonly timeMs: number } | undefined {
  let fd: number;
  try {
    fd = openSync(path, 'r');
  } catch {
    // The shim has not created this segment yet.
    return undefined;
  }
  try {
    const buffer = Buffer.allocUnsafe(READ_BYTES);
    const length = readSync(fd, buffer, 0, READ_BYTES, offset);
    return { bytes: buffer.subarray(0, length), timeMs: fstatSync(fd).mtimeMs };
  } finally {
    closeSync(fd);
  }
}
