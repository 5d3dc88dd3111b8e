import { createReadStream } from 'node:fs';
import { pipeline } from 'node:stream/promises';
import type { Extract } from 'tar-stream';

/** tar-stream's streams work with Node's, but have types of their own. */
export const asNodeStream = (stream: unknown): NodeJS.WritableStream => stream as NodeJS.WritableStream;

/** The entries of a tar file or stream. The caller must read or resume each one. Any failure ends the iteration with an error. */
export async function tarEntries(source: string | AsyncIterable<Buffer>): Promise<Extract> {
  // Loaded lazily, because most commands do not need it.
  const archive = (await import('tar-stream')).extract();
  const input = typeof source === 'string' ? createReadStream(source, { highWaterMark: 1 << 20 }) : source;
  void pipeline(input, asNodeStream(archive)).catch(() => undefined);
  return archive;
}
