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
const errorLine = /\b(?:error|fatal|panic)\b|^\w*Error\b|^[EF]\d{4} /iu;

/** The name of a Deployment may come first. */
export const isErrorLine = (line: string): boolean =>
  errorLine.test(line.replace(/^\[[a-z\d./-]+\] /u, '')) || errorLine.test(line);

/** Makes the repetitions of a message equal, whatever their times and IDs. */
export const withoutNumbers = (text: string): string =>
  text.replaceAll(/\w+/gu, (word) => (/\d/u.test(word) ? '' : word));

export const newOutputFile = (): string => join(tmpdir(), `naru-operator-${randomUUID()}.log`);

export const sizeOf = (file: string | undefined): number =>
  file === undefined ? 0 : (statSync(file, { throwIfNoEntry: false })?.size ?? 0);

/** The lines between two offsets, without the empty ones. */
export async function* linesOf(file: string, start: number, end = sizeOf(file)): AsyncGenerator<string> {
  if (start >= end) return;
  for await (const line of createInterface(createReadStream(file, { start, end: end - 1 })))
    if (line !== '') yield line.slice(0, LINE_CHARACTERS_MAX);
}

interface Excerpt {
  /** The size of the file at the fault. */
  readonly offset: number;
  readonly hasCrashed: boolean;
  /** Selects the lines of one Deployment. */
  readonly prefix: string;
}

/** The last crash report, or else the end of the output, preceded by the first error after the fault. */
export async function excerptOf(file: string, { offset, hasCrashed, prefix }: Excerpt): Promise<string> {
  async function* ownLines(start: number): AsyncGenerator<string> {
    for await (const line of linesOf(file, start)) if (line.startsWith(prefix)) yield line.slice(prefix.length);
  }
  let crash: string[] | undefined;
  let tail: string[] = [];
  for await (const line of ownLines(0)) {
    if (hasCrashed && crashLine.test(line)) crash = [];
    if (crash !== undefined && crash.length < EXCERPT_LINES) crash.push(line);
    tail = [...tail.slice(1 - EXCERPT_LINES), line];
  }
  if (crash !== undefined) return crash.join('\n');
  for await (const line of ownLines(offset))
    if (errorLine.test(line)) return (tail.includes(line) ? tail : [line, '...', ...tail]).join('\n');
  return tail.join('\n');
}
