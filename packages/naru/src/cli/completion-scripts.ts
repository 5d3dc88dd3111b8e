/** Completion scripts for each shell. They hold the whole command table, so only the names of processes need a call of naru. */
import { shellWord, type FlagDefinition, type FlagTable } from '@naru/component';
import type { Command } from './command.ts';

interface CompletedFlag {
  readonly name: string;
  readonly summary: string;
  readonly takesValue: boolean;
  /** Empty if the value is free. */
  readonly choices: readonly string[];
  /** Whether several choices can be joined with commas. */
  readonly isList: boolean;
  readonly mayBeFile: boolean;
}

interface CompletedCommand {
  readonly name: string;
  readonly summary: string;
  readonly flags: readonly CompletedFlag[];
  /** The fixed words that the first argument can be. */
  readonly actions: readonly string[];
  readonly takesFiles: boolean;
  readonly takesNames: boolean;
}

const helpFlag: FlagTable = { help: { type: 'boolean', description: 'Show the help.' } };

function choicesOf(definition: FlagDefinition): readonly string[] | undefined {
  if (definition.type === 'list') return definition.suggestions;
  return definition.type === 'string' ? definition.values : [];
}

function describe([name, { summary, usage, flags, names }]: readonly [string, Command]): CompletedCommand {
  // In a usage line, fixed words are in lower case, and placeholders in upper case.
  const words =
    usage
      .replace('[flags]', '')
      .match(/[-\w]+/gu)
      ?.slice(2) ?? [];
  return {
    name,
    summary,
    actions: words.filter((each) => /^[a-z]/u.test(each)),
    takesFiles: words.some((each) => ['FILE', 'TESTS'].includes(each)),
    takesNames: names !== undefined,
    flags: Object.entries({ ...flags, ...helpFlag }).map(([flag, definition]) => ({
      name: flag,
      summary: (definition.description.split(/\.(?:\s|$)/u)[0] ?? '').replaceAll(/\s+/gu, ' '),
      takesValue: definition.type !== 'boolean',
      choices: choicesOf(definition) ?? [],
      isList: definition.type === 'list' && definition.suggestions !== undefined,
      mayBeFile: choicesOf(definition) === undefined,
    })),
  };
}

const fishQuote = (text: string): string => `'${text.replaceAll(/['\\]/gu, String.raw`\$&`)}'`;

/** Needs neither the bash-completion package nor more than macOS's bash 3.2. Without a match, bash completes file names. */
function bash(commands: readonly CompletedCommand[]): string {
  const values = commands.flatMap(({ name, flags }) =>
    flags
      .filter((flag) => flag.takesValue)
      .map(
        (flag) =>
          `    ${name},--${flag.name},*) words=${shellWord(flag.choices.join(' '))}${flag.isList ? ` head=\${2%"\${2##*,}"}` : ''} ;;`,
      ),
  );
  const names = `words=$(naru completion bash -- "\${COMP_WORDS[@]:1:COMP_CWORD-1}" 2>/dev/null)`;
  const words = commands.flatMap(({ name, flags, actions, takesNames }) => {
    const steps = [
      ...(actions.length === 0 ? [] : [`actions=${shellWord(actions.join(' '))}`]),
      ...(takesNames ? [names] : []),
    ];
    return [
      `    ${name},*,-*) words=${shellWord(flags.map((flag) => `--${flag.name}`).join(' '))} ;;`,
      ...(steps.length === 0 ? [] : [`    ${name},*) ${steps.join(' ')} ;;`]),
    ];
  });
  return `_naru() {
  local current=\${COMP_WORDS[COMP_CWORD]} previous=\${COMP_WORDS[COMP_CWORD-1]} command= words= actions= head= word
  # bash 4 and later split --flag=value into three words.
  if [[ $current == --*=* ]]; then previous=\${current%%=*}
  elif [[ $previous == = ]]; then previous=\${COMP_WORDS[COMP_CWORD-2]}; fi
  ((COMP_CWORD == 1)) || command=\${COMP_WORDS[1]}
  case $command,$previous,$2 in
    ,*,-*) words='--help --version' ;;
    ,*) words=${shellWord(commands.map(({ name }) => name).join(' '))} ;;
${[...values, ...words].join('\n')}
  esac
  for word in "\${COMP_WORDS[@]:0:COMP_CWORD}"; do
    [[ $word != -- ]] || return 0
    [[ " $actions " != *" $word "* ]] || actions=
  done
  COMPREPLY=($(compgen -P "$head" -W "$words $actions" -- "\${2#"$head"}"))
}
complete -o default -F _naru naru`;
}

function zshFlag({ name, summary, takesValue, choices, isList, mayBeFile }: CompletedFlag): string {
  const description = `[${summary.replaceAll(/[[\]:\\]/gu, String.raw`\$&`)}]`;
  if (!takesValue) return `--${name}${description}`;
  if (isList) return `*--${name}=${description}:${name}:_sequence compadd - ${choices.join(' ')}`;
  return `*--${name}=${description}:${name}:${choices.length > 0 ? `(${choices.join(' ')})` : mayBeFile ? '_files' : ' '}`;
}

/** Works both when it is sourced, and as the file `_naru` in `$fpath`. */
function zsh(commands: readonly CompletedCommand[]): string {
  const cases = commands.map(({ name, flags, actions, takesFiles, takesNames }) => {
    const specs = [
      ...flags.map((flag) => zshFlag(flag)),
      ...(actions.length === 0 ? [] : [`1:action:(${actions.join(' ')})`]),
      `*:argument:${takesFiles ? '_files' : takesNames ? '_naru_names' : '()'}`,
    ];
    return `    ${name}) ${['_arguments -S', ...specs.map(shellWord)].join(' \\\n      ')} ;;`;
  });
  return `#compdef naru
_naru_names() {
  compadd -- $(naru completion zsh -- "\${(@)words[1,CURRENT-1]}" 2>/dev/null)
}
_naru() {
  if ((CURRENT == 2)); then
    local -a names=(
${commands.map(({ name, summary }) => `      ${shellWord(`${name}:${summary}`)}`).join('\n')}
    )
    [[ $PREFIX != -* ]] || names=(--help --version)
    _describe command names
    return
  fi
  shift words
  ((CURRENT--))
  case $words[1] in
${cases.join('\n')}
  esac
}
if [[ $funcstack[1] == _naru ]]; then _naru; else compdef _naru naru; fi`;
}

function fish(commands: readonly CompletedCommand[]): string {
  const rules = commands.flatMap(({ name, summary, flags, actions, takesFiles, takesNames }) => {
    const [within, list] = [`__naru_command ${name}`, actions.join(' ')];
    return [
      `-n __fish_use_subcommand -a ${name} -d ${fishQuote(summary)}`,
      ...(list === '' ? [] : [`-n '${within}; and not __fish_seen_subcommand_from ${list}' -a '${list}'`]),
      ...(takesFiles ? [`-n '${within}' -F`] : []),
      ...(takesNames ? [`-n '${within}' -a '(naru completion fish -- (commandline -opc)[2..-1] 2>/dev/null)'`] : []),
      ...flags.map((flag) => {
        const choices = flag.choices.join(' ');
        const value = flag.mayBeFile
          ? ' -r -F'
          : ` -x -a ${fishQuote(flag.isList ? `(__naru_list ${choices})` : choices)}`;
        return `-n '${within}' -l ${flag.name}${flag.takesValue ? value : ''} -d ${fishQuote(flag.summary)}`;
      }),
    ];
  });
  return `function __naru_command
    set -l words (commandline -opc)
    test "$words[2]" = $argv[1]
end
function __naru_list
    set -l head (commandline -ct | string replace -r -- '^--[^=]*=' '' | string match -r '.*,')
    string join \\n -- "$head"$argv
end
${['-e', '-f', '-n __fish_use_subcommand -l help -l version', ...rules].map((each) => `complete -c naru ${each}`).join('\n')}`;
}

const generators = new Map(Object.entries({ bash, zsh, fish }));
export const shells = [...generators.keys()];

/** The script for `shell`, or undefined if that is not one of `shells`. */
export function completionScript(shell: string, commands: ReadonlyMap<string, Command>): string | undefined {
  return generators.get(shell)?.(Array.from(commands, describe));
}
