/** The package as `npm pack` builds it. */
import { delimiter, dirname, join } from 'node:path';
import { runProgram } from '@naru/testkit';

const PACK_TIMEOUT_MS = 600_000;

/** Without the variables that npm sets for this checkout's scripts. */
export const env: NodeJS.ProcessEnv = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^npm_/iu.test(name))),
  PATH: [dirname(process.execPath), process.env['PATH']].join(delimiter),
};

/** @returns the path of the tarball, in `directory` */
export async function pack(directory: string): Promise<string> {
  const options = { cwd: join(import.meta.dirname, '..', '..'), env, timeoutMs: PACK_TIMEOUT_MS };
  const { stdout } = await runProgram('npm', ['pack', `--pack-destination=${directory}`], options);
  return join(directory, stdout.trim().split('\n').at(-1) ?? '');
}
