import { Readable, Writable } from 'node:stream';
import { dispatch, type Terminal } from '../src/cli/dispatch.ts';

type Given = Pick<Terminal, 'cwd'> & Partial<Terminal>;

/** Runs `naru ARGV…` in this process, by default with an empty environment. `output` is its stdout and stderr. */
export async function runNaru(argv: readonly string[], given: Given): Promise<{ status: number; output: string }> {
  let output = '';
  const print = (line: string): void => void (output += `${line}\n`);
  const stdout = new Writable({ write: (chunk: Buffer, _, done) => done(void (output += chunk.toString())) });
  const { signal } = new AbortController();
  const terminal = { signal, env: {}, stdin: () => Readable.from([]), stdout, print, remark: print };
  const status = await dispatch(argv, { ...terminal, ...given });
  return { status, output };
}

/** @returns the output without its last line break @throws unless the exit status is 0 */
export async function runCommand(argv: readonly string[], given: Given): Promise<string> {
  const { status, output } = await runNaru(argv, given);
  if (status !== 0) throw new Error(`exit status ${status}: ${output}`);
  return output.replace(/\n$/u, '');
}
