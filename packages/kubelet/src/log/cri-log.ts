/**
 * The CRI log format (kubernetes/design-proposals, kubelet-cri-logging):
 *
 *   entry     = timestamp SP stream SP tags SP content LF
 *   timestamp = RFC 3339 with nanoseconds
 *   stream    = "stdout" | "stderr"
 *   tags      = tag *( ":" tag )      the first one is "F" (full line) or "P" (partial: continued in the stream's next entry)
 */

export type LogStream = 'stdout' | 'stderr';

export interface LogEntry {
  /** The timestamp as written in the log: RFC 3339 with nanoseconds. */
  readonly timestamp: string;
  readonly timeMs: number;
  readonly stream: LogStream;
  readonly partial: boolean;
  /** The logged bytes, without the line feed. */
  readonly content: Buffer;
}

/** Longer lines are split into several entries, as containerd does by default. */
export const LOG_LINE_BYTES_MAX = 16 * 1024;

const LF = 0x0a;
const SPACE = 0x20;

/** RFC 3339 with nanoseconds, always nine digits, so that entries sort as text. */
function formatLogTime(timeMs: number): string {
  return new Date(timeMs).toISOString().replace('Z', '000000Z');
}

/**
 * Encodes container output as CRI log entries. `used` is the number of bytes consumed from `chunk`. `ending` decides how an
 * unterminated last line is treated: `open` leaves it unconsumed, except for full-size partial entries; `continued` writes it as
 * a partial entry, because the rest is in another chunk; `closed` writes it as a full line, because the stream has ended.
 */
export function encodeLogEntries(
  chunk: Buffer,
  options: { readonly timeMs: number; readonly stream: LogStream; readonly ending: 'open' | 'continued' | 'closed' },
): { readonly entries: readonly Buffer[]; readonly used: number } {
  const head = `${formatLogTime(options.timeMs)} ${options.stream} `;
  const full = Buffer.from(`${head}F `);
  const partial = Buffer.from(`${head}P `);
  const lineFeed = Buffer.of(LF);
  const entries: Buffer[] = [];
  let used = 0;
  while (used < chunk.length) {
    const end = chunk.indexOf(LF, used);
    const lineEnd = end === -1 ? chunk.length : end;
    if (lineEnd - used > LOG_LINE_BYTES_MAX) {
      entries.push(partial, chunk.subarray(used, used + LOG_LINE_BYTES_MAX), lineFeed);
      used += LOG_LINE_BYTES_MAX;
    } else if (end !== -1) {
      entries.push(full, chunk.subarray(used, end + 1));
      used = end + 1;
    } else {
      if (options.ending === 'open') break;
      entries.push(options.ending === 'closed' ? full : partial, chunk.subarray(used), lineFeed);
      used = chunk.length;
    }
  }
  return { entries, used };
}

/** Parses one line, without its line feed; undefined if it is not an entry. */
export function parseLogEntry(line: Buffer): LogEntry | undefined {
  const afterTime = line.indexOf(SPACE);
  const afterStream = line.indexOf(SPACE, afterTime + 1);
  if (afterTime === -1 || afterStream === -1) return undefined;
  const afterTags = line.indexOf(SPACE, afterStream + 1);
  const tagsEnd = afterTags === -1 ? line.length : afterTags;
  const timestamp = line.toString('latin1', 0, afterTime);
  const stream = line.toString('latin1', afterTime + 1, afterStream);
  const tag = line.toString('latin1', afterStream + 1, tagsEnd).split(':')[0];
  const timeMs = Date.parse(timestamp);
  if ((stream !== 'stdout' && stream !== 'stderr') || (tag !== 'F' && tag !== 'P') || Number.isNaN(timeMs))
    return undefined;
  return { timestamp, timeMs, stream, partial: tag === 'P', content: line.subarray(tagsEnd + 1) };
}
