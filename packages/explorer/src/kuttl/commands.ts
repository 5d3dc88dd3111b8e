/** Reads kuttl's commands. */
import { delimiter, resolve } from 'node:path';
import { messageOf } from '@naru/component/message-of';
import { boolean, integer } from '@naru/testing-core/calls';
import { shell, titleOf } from '../steps/commands.ts';
import type { Command } from '../steps/model.ts';
import { readFields, string, TIMEOUT_SECONDS_MAX, type Place } from '../test-files/fields.ts';
import { expandVariables } from '../test-files/variables.ts';
import { windowsVariable } from '../windows-command.ts';
import { splitWords, withNamespace } from './command-words.ts';

export interface KuttlCommand {
  readonly command?: string;
  readonly script?: string;
  readonly namespaced?: boolean;
  readonly skipLogOutput?: boolean;
  readonly ignoreFailure?: boolean;
  readonly background?: boolean;
  /** Seconds. 0 means the suite's timeout, and a negative number means none. */
  readonly timeout?: number;
}

export interface CommandDefaults {
  readonly dir: string;
  /** Its `bin` comes first in the PATH. */
  readonly suiteDir: string;
  /** The suite's timeout. */
  readonly timeoutMs: number;
}

export const assertCommandRules = { command: string, script: string, namespaced: boolean, skipLogOutput: boolean };
const commandRules = {
  ...assertCommandRules,
  ignoreFailure: boolean,
  background: boolean,
  timeout: integer(-TIMEOUT_SECONDS_MAX, TIMEOUT_SECONDS_MAX),
};

export function readCommands(
  values: readonly object[],
  place: Place,
  supported: typeof assertCommandRules = commandRules,
): KuttlCommand[] {
  return values.map((value, i) => {
    const path = `${place.path}.commands[${i}]`;
    const fields: KuttlCommand = readFields<Pick<KuttlCommand, keyof typeof supported>>(
      value,
      { supported },
      { ...place, path },
    );
    const refuse = (message: string): void => place.problems.error(place.file, `${path} ${message}`);
    if ((fields.command === undefined) === (fields.script === undefined)) refuse('needs either command or script');
    else if (fields.script !== undefined && fields.namespaced === true)
      refuse('cannot have both script and namespaced; use $NAMESPACE');
    try {
      splitWords(fields.command ?? '');
    } catch (error) {
      refuse(`is invalid: ${messageOf(error)}`);
    }
    return fields;
  });
}

export function commandOf(fields: KuttlCommand, { dir, suiteDir, timeoutMs }: CommandDefaults): Command {
  const { command = '', script, timeout = 0 } = fields;
  return {
    type: 'command',
    title: script === undefined ? titleOf('command', command) : titleOf('script', script),
    dir,
    invocation(_, given) {
      const path = process.platform === 'win32' ? windowsVariable(given, 'PATH') : given['PATH'];
      const env = { ...given, PATH: [resolve(suiteDir, 'bin'), path ?? ''].join(delimiter) };
      const words = script === undefined ? splitWords(expandVariables(command, env)) : [shell(), '-c', script];
      return { words: fields.namespaced === true ? withNamespace(words, given['NAMESPACE'] ?? '') : words, env };
    },
    expect: fields.ignoreFailure === true ? () => [] : undefined,
    isBackground: fields.background,
    hidesOutput: fields.skipLogOutput,
    timeoutMs: timeout < 0 ? Infinity : timeout * 1000 || timeoutMs,
  };
}
