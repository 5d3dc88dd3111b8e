/** The arguments of `naru load`: files, stdin, and the names of images in the user's Docker engine. */
import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Readable } from 'node:stream';
import type { CommandContext } from '../../base/terminal.ts';
import { DockerCli } from '../docker-cli.ts';

const IMAGE_NAME = /^[a-z\d][\w.:/@-]*$/u;
const ARCHIVE_NAME = /^[^:]*\.(?:tar|tgz|gz|zst)$/u;

/**
 * Resolves an argument to the path of an archive, or to a stream of one. A file wins over an image of the same name.
 * @throws Error with a message for the user
 */
export async function imageSource(
  word: string,
  context: Pick<CommandContext, 'cwd' | 'env' | 'stdin'>,
): Promise<string | Readable> {
  if (word === '-') return context.stdin();
  const path = resolve(context.cwd, word);
  if (statSync(path, { throwIfNoEntry: false })?.isDirectory() === false) return path;
  if (!IMAGE_NAME.test(word) || ARCHIVE_NAME.test(word)) throw new Error('no such file');
  // Without a tag, `docker save` would write every tag of the repository.
  const name = /[:@][^/:@]*$/u.test(word) ? word : `${word}:latest`;
  const docker = new DockerCli(context.env);
  const image = await docker.inspect('image', name).catch((cause: Error) => {
    throw new Error(`no such file, and Docker's images are not available: ${cause.message}`, { cause });
  });
  if (image === undefined) throw new Error(`no such file, and Docker has no image ${name}; build or pull it first`);
  return docker.stream(['save', name]);
}
