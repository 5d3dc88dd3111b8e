/** How Windows finds and starts a program. Node itself finds only .exe and .com files, and refuses batch files such as npm's shims. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';

export type Environment = Readonly<Record<string, string | undefined>>;

const EXTENSIONS = ['.com', '.exe', '.bat', '.cmd'];

/** Windows ignores the case of a variable's name, but a copy of `process.env` does not. The last spelling wins. */
export const windowsVariable = (env: Environment, name: string): string | undefined =>
  Object.entries(env).findLast(([key]) => key.toUpperCase() === name.toUpperCase())?.[1];

/** The file of a program, which may be a path, and may lack its extension. */
export function findWindowsProgram(program: string, cwd: string, env: Environment): string | undefined {
  const path = (windowsVariable(env, 'PATH') ?? '').replaceAll('"', '').split(';').filter(Boolean);
  const isPath = /[\\/]/u.test(program);
  const hasExtension = EXTENSIONS.some((each) => program.toLowerCase().endsWith(each));
  const names = hasExtension ? [program] : EXTENSIONS.map((each) => program + each);
  return (isPath ? [cwd] : path)
    .flatMap((dir) => names.map((name) => resolve(cwd, dir, name)))
    .find((file) => existsSync(file));
}

/** Quotes for cmd.exe, and for the program to which a batch file passes the word. A doubled quote keeps both inside the quotation. */
function batchWord(word: string): string {
  if (/^[\w./:\\@+-]+$/u.test(word)) return word;
  const parts = word.split('"').map((part) => part.replace(/(?<!\\)\\+$/u, '$&$&'));
  return `"${parts.join('""')}"`;
}

/** The arguments of `spawn`, or the reason why there are none. */
export type WindowsCommand =
  | { readonly error: string }
  | {
      readonly file: string;
      readonly args: readonly string[];
      readonly env: Environment;
      readonly windowsVerbatimArguments?: true;
    };

export function windowsCommand(
  [program = '', ...args]: readonly string[],
  cwd: string,
  given: Environment,
): WindowsCommand {
  const env = Object.fromEntries(new Map(Object.entries(given).map((each) => [each[0].toUpperCase(), each])).values());
  const file = findWindowsProgram(program, cwd, env);
  if (file === undefined) return { error: `${program}: not found with any of the extensions ${EXTENSIONS.join(', ')}` };
  if (!/\.(?:bat|cmd)$/iu.test(file)) return { file, args, env };
  if (args.some((each) => /[\r\n]/u.test(each)))
    return { error: `${program}: a batch file cannot take an argument with a line break` };
  return {
    file: windowsVariable(env, 'ComSpec') ?? 'cmd.exe',
    // A percent sign cannot be escaped in quotes, but cmd.exe does not expand a variable's value again.
    args: ['/d', '/v:off', '/s', '/c', '"%NARU_COMMAND_LINE%"'],
    env: { ...env, NARU_COMMAND_LINE: [file, ...args].map(batchWord).join(' ') },
    windowsVerbatimArguments: true,
  };
}
