import { command, type Command } from './command.ts';
import { completionScript, shells } from './completion-scripts.ts';

/** `commands` is a function, because the table contains this command too. */
export const completionCommand = (commands: () => ReadonlyMap<string, Command>): Command =>
  command({
    summary: 'Print a shell completion script',
    details: `To complete commands, flags and their values, add a line to your shell's startup file:

  eval "$(naru completion bash)"    # ~/.bashrc
  source <(naru completion zsh)     # ~/.zshrc, after compinit
  naru completion fish | source     # ~/.config/fish/config.fish`,
    usage: `naru completion (${shells.join(' | ')})`,
    flags: {},
    words: [1, 1],
    async run({ words: [shell = ''], context, usageError }) {
      const script = completionScript(shell, commands());
      if (script === undefined) throw usageError();
      context.print(script);
    },
  });
