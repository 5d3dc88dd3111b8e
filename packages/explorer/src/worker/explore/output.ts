/** The file that holds a command's output in one run. It exists only once the command has written something. */
import { randomUUID } from 'node:crypto';
import { createReadStream, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

const EXCERPT_LINES = 12;
const LINE_CHARACTERS_MAX = 300;

/** The first line of a crash report of Go, Node, Python, Rust or Java. */
const crashLine = /^(?:panic: |fatal error: |\w*Error\b|Traceback |thread .* panicked|Exception in thread )/u;
/** The letter with a date is the header of klog. */
export const errorLine = /\b(?:error|fatal|panic)\b|^\w*Error\b|^[EF]\d{4} /iu;

export const newOutputFile = (): string => join(tmpdir(), `naru-operator-${randomUUID()}.log`);

export const sizeOf = (file: string | undefined): number =>
  file === undefined ? 0 : (statSync(file, { throwIfNoEntry: false })?.size ?? 0);

/** The lines between two offsets, without the empty ones. */
export async function* linesOf(file: string, start: number, end = sizeOf(file)): AsyncGenerator<string> {
  if (start >= end) return;
  for await (const line of createInterface(createReadStream(file, { start, end: end - 1 })))
    if (line !== '') yield line.slice(0, LINE_CHARACTERS_MAX);
}

/** The lines from the last crash report after an offset, else from the first error after it, else the last ones. */
export async function excerptOf(file: string, offset: number, hasCrashed: boolean): Promise<string> {
  let [crash, error, tail]: [string[] | undefined, string[] | undefined, string[]] = [undefined, undefined, []];
  for await (const line of linesOf(file, offset < sizeOf(file) ? offset : 0)) {
    if (hasCrashed && crashLine.test(line)) crash = [];
    if (!hasCrashed && errorLine.test(line)) error ??= [];
    for (const each of [crash, error]) if (each !== undefined && each.length < EXCERPT_LINES) each.push(line);
    tail = [...tail.slice(1 - EXCERPT_LINES), line];
  }
  return (crash ?? error ?? tail).join('\n');
}
