import { accessSync, constants, existsSync, statSync } from 'node:fs';
import { isAbsolute, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { HELLO_IMAGE, parseImage } from '@naru/node';
import { RuntimeError, StartError } from '../../errors.ts';
import type { Image, ImageService } from '../../runtime-service.ts';

/** The file that the hello image runs. */
const helloMain = fileURLToPath(import.meta.resolve('#kubelet/src/hello/main.ts'));

/** The process runtime's image service. The built-in hello image is always present, and no other image can be pulled. */
export class ProcessImages implements ImageService {
  async imageStatus(image: string): Promise<Image | undefined> {
    return parseImage(image).name === HELLO_IMAGE ? { id: image } : undefined;
  }

  async pullImage(image: string): Promise<void> {
    throw new StartError(
      'ErrImageNeverPull',
      `Container image ${JSON.stringify(image)} cannot be pulled: the process runtime does not run images other than ${HELLO_IMAGE}. ` +
        `Use container nodes (--runtime containerd, or docker compose), or set the container's command to a program on the host`,
    );
  }
}

/** An image's default entrypoint and environment. Only the built-in hello image has any. */
export function imageDefaults(image: string): {
  readonly entrypoint: readonly string[];
  readonly env: Readonly<Record<string, string>>;
} {
  const { name, tag } = parseImage(image);
  return name === HELLO_IMAGE
    ? { entrypoint: [process.execPath, helloMain], env: { VERSION: tag } }
    : { entrypoint: [], env: {} };
}

function isExecutableFile(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

/**
 * Resolves a program to its executable. An absolute path is looked up in the container's mounts and then on the host, a relative
 * path in the working directory, and a bare name in PATH.
 * @throws RuntimeError `start-failed`, with the message that container runtimes use
 */
export function resolveProgram(
  program: string,
  container: { readonly root: string; readonly cwd: string; readonly path: string },
): string {
  const fail = (why: string): RuntimeError =>
    new RuntimeError('start-failed', `exec: ${JSON.stringify(program)}: ${why}`);
  if (program.includes('/')) {
    const inRoot = join(container.root, program);
    const file = isAbsolute(program) ? (existsSync(inRoot) ? inRoot : program) : resolve(container.cwd, program);
    if (!existsSync(file)) throw fail(`stat ${program}: no such file or directory`);
    if (!isExecutableFile(file)) throw fail('permission denied');
    return file;
  }
  for (const dir of container.path.split(':')) {
    const file = join(dir === '' ? '.' : dir, program);
    if (isAbsolute(file) && isExecutableFile(file)) return file;
  }
  throw fail('executable file not found in $PATH');
}
