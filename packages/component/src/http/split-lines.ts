const NEWLINE = 0x0a;

interface SplitOptions {
  /** Called with false when a chunk arrives, and with true before the wait for the next one. */
  readonly onReading?: (reading: boolean) => void;
  /** Builds the error for a line that is too long. */
  readonly tooLong?: () => Error;
}

/**
 * Splits a byte stream into lines without their newlines. Empty lines and a truncated final line are dropped. A long line is
 * concatenated only once, however many chunks it spans.
 * @throws Error when a line is longer than `lineBytesMax`.
 */
export async function* splitLines(
  chunks: AsyncIterable<Buffer>,
  lineBytesMax: number,
  { onReading, tooLong }: SplitOptions = {},
): AsyncGenerator<string> {
  let parts: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of chunks) {
    onReading?.(false);
    let start = 0;
    for (let end = chunk.indexOf(NEWLINE); end !== -1; end = chunk.indexOf(NEWLINE, start)) {
      const last = chunk.subarray(start, end);
      const line = parts.length === 0 ? last : Buffer.concat([...parts, last]);
      parts = [];
      bytes = 0;
      start = end + 1;
      if (line.length > 0) yield line.toString('utf8');
    }
    if (start < chunk.length) parts.push(chunk.subarray(start));
    bytes += chunk.length - start;
    if (bytes > lineBytesMax) throw tooLong?.() ?? new Error(`a line is longer than ${lineBytesMax} bytes`);
    onReading?.(true);
  }
}
