/** Reads the operations `command` and `script`. */
import { arrayOf, boolean, record } from '@naru/testing-core/calls';
import { shell, titleOf } from '../steps/commands.ts';
import type { Command, Variables } from '../steps/model.ts';
import { simulatedInCommand } from '../steps/simulated-results.ts';
import { records, string } from '../test-files/fields.ts';
import { pathFrom } from '../test-files/paths.ts';
import { expandVariables } from '../test-files/variables.ts';
import { readBindings } from './bindings.ts';
import { duration, msOf, type Reader } from './reader.ts';
import { readOutputs, type ReadOperation, type Scope } from './scope.ts';

interface CommonFields {
  readonly check: object;
  readonly env: readonly object[];
  readonly outputs: readonly object[];
  readonly skipCommandOutput: boolean;
  readonly skipLogOutput: boolean;
  readonly timeout: string;
  readonly workDir: string;
}

type CommandFields = CommonFields & { readonly entrypoint: string; readonly args: readonly string[] };
type ScriptFields = CommonFields & Record<'content' | 'shell', string> & { readonly shellArgs: readonly string[] };

interface Program {
  readonly noun: 'command' | 'script';
  readonly text: string;
  readonly words: (env: Variables) => readonly string[];
}

const strings = arrayOf(string, 'strings');
const commonRules = {
  check: record,
  env: records,
  outputs: records,
  skipCommandOutput: boolean,
  skipLogOutput: boolean,
  timeout: duration,
  workDir: string,
};
const commandRules = { ...commonRules, entrypoint: string, args: strings };
const scriptRules = { ...commonRules, content: string, shell: string, shellArgs: strings };

/** A variable that is not set stays as it is. */
export const expandArguments = (args: readonly string[], env: Variables): string[] =>
  args.map((each) => expandVariables(each, env, (name) => `$${name}`));

function commandOf(
  { noun, text, words }: Program,
  fields: Partial<CommonFields>,
  reader: Reader,
  scope: Scope,
): Command {
  const variables = readBindings('env', fields.env, reader);
  const secretTitle = fields.skipCommandOutput === true ? `a ${noun}` : undefined;
  scope.warnings.push(...simulatedInCommand(`step ${scope.stepName}`, text, secretTitle));
  return {
    type: 'command',
    title: secretTitle ?? titleOf(noun, text),
    dir: pathFrom(scope.dir, fields.workDir ?? '.'),
    invocation(bindings, inherited) {
      const own = variables.map((each): [string, string] => {
        const [name, value] = [each.name(bindings), each.value(null, bindings)];
        if (typeof value === 'string') return [name, value];
        throw new Error(`the environment variable ${name} must be a string, but is ${JSON.stringify(value)}`);
      });
      const env = { ...inherited, ...Object.fromEntries(own), KUBECONFIG: inherited['KUBECONFIG'] };
      return { words: words(env), env };
    },
    hasOwnKubeconfig: true,
    capturesOutput: fields.check !== undefined || fields.outputs !== undefined,
    hidesOutput: fields.skipLogOutput,
    expect: fields.check && reader.tree(fields.check),
    outputs: readOutputs(fields.outputs, reader, scope),
    timeoutMs: msOf(fields.timeout) ?? scope.settings.timeoutsMs.exec,
  };
}

export const readCommand: ReadOperation = (value, reader, scope) => {
  const fields = reader.fields<CommandFields>('command', value, commandRules);
  reader.require('command', fields, ['entrypoint']);
  const { entrypoint = '', args = [] } = fields;
  const words = (env: Variables): string[] => [entrypoint, ...expandArguments(args, env)];
  return [commandOf({ noun: 'command', text: [entrypoint, ...args].join(' '), words }, fields, reader, scope)];
};

export const readScript: ReadOperation = (value, reader, scope) => {
  const fields = reader.fields<ScriptFields>('script', value, scriptRules);
  const { content = '', shellArgs = [] } = fields;
  const words = (): string[] => [fields.shell ?? shell(), ...(shellArgs.length > 0 ? shellArgs : ['-c']), content];
  return [commandOf({ noun: 'script', text: content, words }, fields, reader, scope)];
};
