import { closeSync, constants, existsSync, openSync, readdirSync, readFileSync, readSync, statSync } from 'node:fs';
import { Socket } from 'node:net';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import type { LogStream } from '../../log/cri-log.ts';

const READ_BYTES = 64 * 1024;
/** The shim's holder of the input pipe (`shim.sh`). */
const holderCommand = ['sleep', '2147483647', ''].join('\0');

export interface AttachmentOptions {
  /** The container's folder. */
  readonly dir: string;
  /** The first one who leaves ends the input. */
  readonly stdinOnce: boolean;
  /** Resolves at the next change of the folder, or soon. */
  readonly changed: () => Promise<void>;
  readonly isRunning: () => boolean;
}

/** The container's input; undefined: it has none, or does not read it any more. */
export function openInput({ dir, stdinOnce }: AttachmentOptions): Writable | undefined {
  let fd: number;
  try {
    // Fails where nobody reads, rather than waiting for that.
    fd = openSync(join(dir, 'stdin.pipe'), constants.O_WRONLY | constants.O_NONBLOCK);
  } catch {
    return undefined;
  }
  const input = new Socket({ fd, readable: false, writable: true });
  // The program may end before it has read all.
  input.on('error', () => input.destroy());
  if (stdinOnce) input.once('close', () => endInput(dir));
  input.once('finish', () => input.destroy());
  return input;
}

/** Lets go of the pipe, so that the program reads its end. */
export function endInput(dir: string): void {
  try {
    const pid = Number(readFileSync(join(dir, 'holder'), 'latin1'));
    if (readFileSync(`/proc/${pid}/cmdline`, 'latin1') === holderCommand) process.kill(pid, 'SIGKILL');
  } catch {
    // It has gone with the container.
  }
}

/** What a container writes from now on, as it writes it: prompts have no line ends. */
export async function* readOutput(
  stream: LogStream,
  signal: AbortSignal,
  { dir, changed, isRunning }: AttachmentOptions,
): AsyncGenerator<Buffer> {
  let segment = segments(dir, stream).at(-1) ?? 0;
  const pathOf = (n: number): string => join(dir, `${stream}.${n}`);
  let fd = openSegment(pathOf(segment));
  let offset = fd === undefined ? 0 : (statSync(pathOf(segment), { throwIfNoEntry: false })?.size ?? 0);
  try {
    while (!signal.aborted) {
      // Asked before reading: what is read after the end was seen is all there is.
      const isOver = existsSync(join(dir, 'drained')) || !isRunning();
      fd ??= openSegment(pathOf(segment));
      const buffer = Buffer.allocUnsafe(READ_BYTES);
      const length = fd === undefined ? 0 : readSync(fd, buffer, 0, READ_BYTES, offset);
      if (length > 0) {
        offset += length;
        yield buffer.subarray(0, length);
        continue;
      }
      // Whoever reads more slowly than the log is moved misses what is gone by then.
      const next = segments(dir, stream).find((each) => each > segment);
      if (next !== undefined) {
        if (fd !== undefined) closeSync(fd);
        fd = undefined;
        segment = next;
        offset = 0;
        continue;
      }
      if (isOver) return;
      await changed();
    }
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}

function openSegment(path: string): number | undefined {
  try {
    return openSync(path, 'r');
  } catch {
    return undefined;
  }
}

/** The numbers of the files in which the shim keeps output, in order; those with something in them, and the first. */
function segments(dir: string, stream: LogStream): number[] {
  const numbers = readdirSync(dir).flatMap((name) => {
    const match = /^(stdout|stderr)\.(\d+)$/u.exec(name);
    if (match?.[1] !== stream) return [];
    const size = statSync(join(dir, name), { throwIfNoEntry: false })?.size ?? 0;
    return size > 0 ? [Number(match[2])] : [];
  });
  return numbers.sort((a, b) => a - b);
}
