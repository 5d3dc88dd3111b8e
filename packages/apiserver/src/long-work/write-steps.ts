import type { BodyWriter } from '@naru/component/http2';
import { drained, type Steps } from '@naru/component';

/** Bytes gathered into one write. TLS encrypts all of a write at once. */
export const WRITE_BYTES = 128 * 1024;

/**
 * Writes chunks with backpressure. Each step takes one chunk or, if they `areCheap`, makes one write.
 * @returns the rest, which is too small for a write of its own
 */
export function* writeSteps(
  output: BodyWriter,
  chunks: Iterable<Buffer>,
  { first, areCheap = false }: { readonly first?: Buffer; readonly areCheap?: boolean } = {},
): Steps<Buffer> {
  let gathered = first === undefined ? [] : [first];
  let size = first?.length ?? 0;
  for (const chunk of chunks) {
    gathered.push(chunk);
    size += chunk.length;
    if (size >= WRITE_BYTES) {
      const isReady = output.write(gathered.length === 1 ? chunk : Buffer.concat(gathered, size));
      gathered = [];
      size = 0;
      yield isReady ? undefined : drained(output);
    } else if (!areCheap) yield;
  }
  return Buffer.concat(gathered, size);
}
