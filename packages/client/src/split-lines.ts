const NEWLINE = 0x0a;

/**
 * Splits a byte stream into lines without their newlines. Empty lines and a truncated final line are dropped. A long line is
 * concatenated only once, however many chunks it spans.
 * @throws Error when a line is longer than `lineBytesMax`.
 */
export async function* splitLines(chunks: AsyncIterable<Buffer>, lineBytesMax: number): AsyncGenerator<string> {
  let parts: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of chunks) {
    let start = 0;
    for (let end = chunk.indexOf(NEWLINE); end !== -1; end = chunk.indexOf(NEWLINE, start)) {
      const last = chunk.subarray(start, end);
      const line = parts.length === 0 ? last : Buffer.concat([...parts, last]);
      parts = [];
      bytes = 0;
      start = end + 1;
      if (line.length > 0) yield line.toString('utf8');
    }
    if (start === chunk.length) continue;
    parts.push(chunk.subarray(start));
    bytes += chunk.length - start;
    if (bytes > lineBytesMax) throw new Error(`a line is longer than ${lineBytesMax} bytes`);
  }
}
