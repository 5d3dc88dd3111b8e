import { closeSync, constants, openSync, readFileSync, readSync } from 'node:fs';
import { Socket } from 'node:net';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import { attempt } from '@naru/api/attempt';
import type { LogStream } from '../../log/cri-log.ts';
import { filledSegments, segmentPath, sizeOf, type SegmentReader } from './log-pump.ts';

const READ_BYTES = 64 * 1024;
/** The /proc cmdline of the process that keeps the stdin pipe open (see `shim.sh`). */
const holderCommand = ['sleep', '2147483647', ''].join('\0');

export interface AttachmentOptions {
  /** The container's state directory. */
  readonly dir: string;
  /** Whether stdin is closed when the first attached client disconnects. */
  readonly stdinOnce: boolean;
  /** See `LogPump.readers`. */
  readonly readers: Set<SegmentReader>;
  /** Called when a reader no longer needs a segment. */
  readonly advanced: () => void;
  /** Resolves when the directory changes, or after a short timeout. */
  readonly changed: () => Promise<void>;
  readonly isRunning: () => boolean;
}

/** Opens the container's stdin; undefined if it has none or has closed it. */
export function openInput({ dir, stdinOnce }: AttachmentOptions): Writable | undefined {
  // With O_NONBLOCK, opening a FIFO that has no reader fails instead of blocking.
  const fd = attempt(() => openSync(join(dir, 'stdin.pipe'), constants.O_WRONLY | constants.O_NONBLOCK));
  if (fd === undefined) return undefined;
  const input = new Socket({ fd, readable: false, writable: true });
  // The process may exit before it has read all input.
  input.on('error', () => input.destroy());
  if (stdinOnce) input.once('close', () => endInput(dir));
  input.once('finish', () => input.destroy());
  return input;
}

/** Kills the process that keeps the stdin pipe open, so that the container reads EOF. */
export function endInput(dir: string): void {
  try {
    const pid = Number(readFileSync(join(dir, 'holder'), 'latin1'));
    if (readFileSync(`/proc/${pid}/cmdline`, 'latin1') === holderCommand) process.kill(pid, 'SIGKILL');
  } catch {
    // The holder has already exited with the container.
  }
}

/** Yields a container's output from now on. It is not line-buffered, since prompts do not end in a newline. */
export async function* readOutput(
  stream: LogStream,
  signal: AbortSignal,
  { dir, readers, advanced, changed, isRunning }: AttachmentOptions,
): AsyncGenerator<Buffer> {
  const reader = { stream, segment: filledSegments(dir, stream).at(-1) ?? 0 };
  let offset = sizeOf(segmentPath(dir, stream, reader.segment));
  let fd: number | undefined;
  readers.add(reader);
  try {
    while (!signal.aborted) {
      // Both are checked before reading, so that the last output of the container or the segment is not missed. The output ends
      // only once the status shows the exit, which a client reads next.
      const hasExited = !isRunning();
      const next = filledSegments(dir, stream).find((each) => each > reader.segment);
      fd ??= attempt(() => openSync(segmentPath(dir, stream, reader.segment), 'r'));
      const buffer = Buffer.allocUnsafe(READ_BYTES);
      const length = fd === undefined ? 0 : readSync(fd, buffer, 0, READ_BYTES, offset);
      if (length > 0) {
        offset += length;
        yield buffer.subarray(0, length);
      } else if (next !== undefined) {
        if (fd !== undefined) closeSync(fd);
        fd = undefined;
        reader.segment = next;
        offset = 0;
        advanced();
      } else if (hasExited) return;
      else await changed();
    }
  } finally {
    if (fd !== undefined) closeSync(fd);
    readers.delete(reader);
    advanced();
  }
}
