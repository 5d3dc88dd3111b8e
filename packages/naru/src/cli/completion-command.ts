import { splitCommandLine } from '@naru/component';
import type { CommandContext } from '../base/terminal.ts';
import { lastGoodMachine } from '../machine/saved-machine.ts';
import { command, dataDirOf, type Command } from './command.ts';
import { completionScript, shells } from './completion-scripts.ts';

/** Shells pass words as they were typed. This handles quotes, backslashes, variables and `~`, and runs nothing. */
const expand = (word: string, env: NodeJS.ProcessEnv): string =>
  word
    .replace(/^~(?=\/|$)/u, '$$HOME')
    .replaceAll(/\\(.)|\$\{?(\w+)\}?|['"]/gu, (_, escaped?: string, name?: string) => escaped ?? env[name ?? ''] ?? '');

/** The names that can follow the arguments of a command. They come from the saved options, so a stuck cluster cannot block the shell. */
async function namesAfter(
  { flags, names, words: [, max] = [0, 0] }: Command,
  typed: readonly string[],
  { cwd, env }: CommandContext,
): Promise<ReadonlySet<string>> {
  // bash splits --flag=value into three words.
  const line = splitCommandLine(
    flags,
    typed.filter((each) => each !== '=').map((each) => expand(each, env)),
  );
  const machine = await lastGoodMachine(dataDirOf({ line: { ...line, name: '' }, cwd, env }));
  return new Set(machine === undefined || line.words.length >= max ? [] : names?.(machine.processes, line.words));
}

/** `commands` is a function, because the table contains this command too. */
export const completionCommand = (commands: () => ReadonlyMap<string, Command>): Command =>
  command({
    summary: 'Print a shell completion script',
    details: `To complete commands, flags, their values and process names, add a line to your shell's startup file:

  eval "$(naru completion bash)"    # ~/.bashrc
  source <(naru completion zsh)     # ~/.zshrc, after compinit
  naru completion fish | source     # ~/.config/fish/config.fish

The scripts get the process names by adding -- and the words before the cursor.`,
    usage: `naru completion (${shells.join(' | ')})`,
    flags: {},
    words: [1, Infinity],
    async run({ words: [shell = '', name, ...typed], argv, context, usageError }) {
      const script = completionScript(shell, commands());
      if (script === undefined) throw usageError();
      if (name === undefined) return context.print(script);
      const completed = commands().get(name);
      if (completed === undefined || !argv.includes('--')) throw usageError();
      // bash expands the names, and the directory may be someone else's.
      for (const each of await namesAfter(completed, typed, context)) if (/^[\w.-]+$/u.test(each)) context.print(each);
    },
  });
