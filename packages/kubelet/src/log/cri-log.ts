/**
 * The CRI log format (kubernetes/design-proposals, kubelet-cri-logging):
 *
 *   entry     = timestamp SP stream SP tags SP content LF
 *   timestamp = RFC 3339 with nanoseconds
 *   stream    = "stdout" | "stderr"
 *   tags      = tag *( ":" tag )      the first one is "F" (full line) or "P" (partial: continued in the stream's next entry)
 *
 * Docker's json-file driver writes one JSON object per line instead. An entry is partial unless `log` ends with a line feed:
 *
 *   {"log":"text\n","stream":"stdout","time":"2026-01-01T00:00:00.5Z"}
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

const SPACE = 0x20;
const OPENING_BRACE = 0x7b;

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
): { readonly entries: Buffer; readonly used: number } {
  const head = `${formatLogTime(options.timeMs)} ${options.stream} `;
  const [full, partial] = [`${head}F `, `${head}P `];
  // latin1 keeps every byte, and for short lines strings are much faster than Buffers.
  const text = chunk.toString('latin1');
  let entries = '';
  let used = 0;
  while (used < text.length) {
    const end = text.indexOf('\n', used);
    const lineEnd = end === -1 ? text.length : end;
    if (lineEnd - used > LOG_LINE_BYTES_MAX) {
      entries += `${partial}${text.slice(used, used + LOG_LINE_BYTES_MAX)}\n`;
      used += LOG_LINE_BYTES_MAX;
    } else if (end !== -1) {
      entries += full + text.slice(used, end + 1);
      used = end + 1;
    } else {
      if (options.ending === 'open') break;
      entries += `${options.ending === 'closed' ? full : partial}${text.slice(used)}\n`;
      used = text.length;
    }
  }
  return { entries: Buffer.from(entries, 'latin1'), used };
}

/** Formats an entry's timestamp as upstream prints it: with nine fractional digits, and `Z` for UTC. Runtimes differ in both. */
export function normalizeTimestamp(timestamp: string): string {
  const [, seconds, fraction = '', zone = ''] = /^(.{19})(?:\.(\d+))?(Z|[+-]\d\d:\d\d)$/u.exec(timestamp) ?? [];
  if (seconds === undefined) return timestamp;
  return `${seconds}.${fraction.padEnd(9, '0').slice(0, 9)}${zone.endsWith('00:00') ? 'Z' : zone}`;
}

function parseDockerEntry(line: Buffer): LogEntry | undefined {
  let fields: Readonly<Record<string, unknown>>;
  try {
    fields = JSON.parse(line.toString()) as typeof fields;
  } catch {
    return undefined;
  }
  const { log = '', stream, time } = fields;
  if (typeof log !== 'string' || typeof time !== 'string') return undefined;
  const timeMs = Date.parse(time);
  if ((stream !== 'stdout' && stream !== 'stderr') || Number.isNaN(timeMs)) return undefined;
  const partial = !log.endsWith('\n');
  return { timestamp: time, timeMs, stream, partial, content: Buffer.from(partial ? log : log.slice(0, -1)) };
}

/** Parses one line in either format, without its line feed; undefined if it is not an entry. */
export function parseLogEntry(line: Buffer): LogEntry | undefined {
  if (line[0] === OPENING_BRACE) return parseDockerEntry(line);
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
