import { createReadStream } from 'node:fs';
import { pipeline } from 'node:stream/promises';
import type { Extract } from 'tar-stream';

/** tar-stream's streams work with Node's, but have types of their own. */
export const asNodeStream = (stream: unknown): NodeJS.WritableStream => stream as NodeJS.WritableStream;

/** The entries of a tar file. The caller must read or resume each one. Any failure ends the iteration with an error. */
export async function tarEntries(file: string): Promise<Extract> {
  // Loaded lazily, because most commands do not need it.
  const archive = (await import('tar-stream')).extract();
  void pipeline(createReadStream(file, { highWaterMark: 1 << 20 }), asNodeStream(archive)).catch(() => undefined);
  return archive;
}
