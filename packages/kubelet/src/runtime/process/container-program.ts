/** Finds and launches the programs of containers. A program or a working directory may be in a volume. */
import { isAbsolute, join, resolve } from 'node:path';
import { RuntimeError } from '../../errors.ts';
import type { VolumeAccess } from '../../volume/access/volume-access.ts';

const DIRECTORIES_PER_CALL = 64;

export interface Invocation {
  readonly file: string;
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  readonly cwd: string;
}

/**
 * Resolves a program to its executable. An absolute path is looked up in the container's mounts and then on the host, a relative
 * path in the working directory, and a bare name in PATH.
 * @throws RuntimeError `start-failed`, with the message that container runtimes use; VolumeStuckError
 */
export async function resolveProgram(
  access: VolumeAccess,
  program: string,
  { root, cwd, path }: { readonly root: string; readonly cwd: string; readonly path: string },
): Promise<string> {
  const fail = (why: string): RuntimeError =>
    new RuntimeError('start-failed', `exec: ${JSON.stringify(program)}: ${why}`);
  if (program.includes('/')) {
    for (const file of isAbsolute(program) ? [join(root, program), program] : [resolve(cwd, program)]) {
      const found = await access.call({ volume: root, paths: [file] }, 'checkExecutable', file);
      if (found === 'executable') return file;
      if (found === 'denied') throw fail('permission denied');
    }
    throw fail(`stat ${program}: no such file or directory`);
  }
  const files = path.split(':').flatMap((dir) => (isAbsolute(dir) ? [join(dir, program)] : []));
  // One call is cheaper, but a dead directory late in PATH must not hide the earlier ones.
  const isOwn = files.length <= DIRECTORIES_PER_CALL && !files.some((file) => access.locator.locate(file).isExternal);
  for (const paths of isOwn ? [files] : files.map((file) => [file])) {
    const found = await access.call({ volume: root, paths }, 'findExecutable', paths);
    if (found !== undefined) return found;
  }
  throw fail('executable file not found in $PATH');
}

/**
 * `spawn` blocks until the child has changed its directory and loaded its program. If that could hang, a shell does both. It gets
 * the environment under numbered names, since it would change some variables and drop others.
 */
export function withoutBlocking({ locator }: VolumeAccess, invocation: Invocation): Invocation {
  const { file, args, env, cwd } = invocation;
  if (!locator.locate(cwd).isExternal && !locator.locate(file).isExternal) return invocation;
  const entries = Object.entries(env).map(([key, value], i) => [`E${i}`, `${key}=${value}`] as const);
  const script = `cd "$0" && exec /usr/bin/env -i -- ${entries.map(([name]) => `"$${name}"`).join(' ')} "$@"`;
  return { file: '/bin/sh', args: ['-c', script, cwd, file, ...args], env: Object.fromEntries(entries), cwd: '/' };
}
