/** Describes a process with ps(1), on a system without /proc. */
import { runProgram, tryProgramSync } from '@naru/node';

interface PsEntry {
  readonly isPaused: boolean;
  readonly residentKiB: number;
  readonly startTime: string;
}

const PS = '/bin/ps';
/** Start times are compared as text, so they must not depend on the terminal's locale and time zone. */
const options = { env: { LC_ALL: 'C', TZ: 'UTC' } };
const argsFor = (pid: number): string[] => ['-o', 'stat=', '-o', 'rss=', '-o', 'lstart=', '-p', String(pid)];

function parse(output: string): PsEntry | undefined {
  const [state = '', rss, ...start] = output.trim().split(/\s+/u);
  if (state === '' || state.startsWith('Z')) return undefined;
  return { isPaused: state.startsWith('T'), residentKiB: Number(rss), startTime: start.join(' ') };
}

/** Undefined if there is no such process, or only a zombie. */
export async function ps(pid: number): Promise<PsEntry | undefined> {
  return parse((await runProgram(PS, argsFor(pid), options).catch(() => ({ stdout: '' }))).stdout);
}

export const psSync = (pid: number): PsEntry | undefined => parse(tryProgramSync(PS, argsFor(pid), options));
