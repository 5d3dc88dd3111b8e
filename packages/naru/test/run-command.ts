import { Readable } from 'node:stream';
import type { CommandContext } from '../src/base/terminal.ts';
import type { Command } from '../src/commands/command.ts';

/** Runs a command in this process, by default with an empty environment. @returns its stdout and stderr */
export async function runCommand(
  command: Command,
  argv: readonly string[],
  { cwd, env = {} }: Pick<CommandContext, 'cwd'> & Partial<Pick<CommandContext, 'env'>>,
): Promise<string> {
  const lines: string[] = [];
  const print = (line: string): void => void lines.push(line);
  const { signal } = new AbortController();
  await command.run({ argv, signal, env, cwd, stdin: Readable.from([]), stdout: process.stdout, print, remark: print });
  return lines.join('\n');
}
