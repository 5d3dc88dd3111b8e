/** Manages a containerd's images with `ctr`, because CRI can neither import an image nor remove only one of its names. */
import { statSync } from 'node:fs';
import type { Readable } from 'node:stream';
import { locateImage, repositoryOf } from '@naru/api';
import { BULK_TIMEOUT_MS, importMarkerOf, runProgram, streamProgram, type ProgramError } from '@naru/node';
import { containerdSocket } from '../../spec/host-runtime.ts';
import { nativePlatform } from '../images/built-in-images.ts';
import type { ImageStore } from '../images/image-store.ts';
import { imagesOf, parseReferences, referencesToRemove } from './image-references.ts';

/** The start of an image command in the namespace that CRI uses. @throws Error if there is no socket, for which ctr would wait */
function imagesCommand(socket: string): readonly string[] {
  if (statSync(socket, { throwIfNoEntry: false }) === undefined)
    throw new Error('containerd is not running; see `naru status`');
  return ['--address', socket, '--namespace', 'k8s.io', 'images'];
}

/** Runs `ctr images ARGS…`, and rejects with its error message. */
async function ctr(socket: string, args: readonly string[], input?: Readable): Promise<string> {
  const options = { input, timeoutMs: BULK_TIMEOUT_MS };
  const { stdout } = await runProgram('ctr', [...imagesCommand(socket), ...args], options).catch(
    (cause: ProgramError) => {
      throw new Error(cause.reason, { cause });
    },
  );
  return stdout;
}

/** Without --local, containerd 2 uses its transfer service, which truncates the image names in its output. */
const localFlag = async (command: string): Promise<readonly string[]> =>
  (await runProgram('ctr', ['images', command, '--help'])).stdout.includes('--local') ? ['--local'] : [];

/**
 * Imports a `docker save` or OCI layout archive, from a file or a stream, into a node. Rejects with ctr's error message.
 * @returns the fully qualified image names that CRI uses; an OCI layout may contain short names such as `busybox:1`
 */
export async function importImages(runDir: string, archive: string | Readable): Promise<readonly string[]> {
  return await importImagesAt(containerdSocket(runDir), archive);
}

/** Like `importImages`, for the containerd that listens on `socket`. */
export async function importImagesAt(
  socket: string,
  archive: string | Readable,
  platform?: string,
): Promise<readonly string[]> {
  const [file, input] = typeof archive === 'string' ? [archive] : ['-', archive];
  const flags = [...(await localFlag('import')), ...(platform === undefined ? [] : [`--platform=${platform}`])];
  const output = await ctr(socket, ['import', ...flags, file], input);
  const references = (await ctr(socket, ['list', '--quiet'])).split('\n');
  const withDigests = new Set(references.filter((each) => each.includes('@')).map(repositoryOf));
  const names: string[] = [];
  for (const [, name = ''] of output.matchAll(/^unpacking (\S+)/gmu)) {
    const { host, path } = locateImage(name);
    const full = `${host}/${path}`;
    names.push(full);
    if (withDigests.has(repositoryOf(name))) await ctr(socket, ['tag', '--force', name, importMarkerOf(name)]);
    if (full === name) continue;
    await ctr(socket, ['tag', '--force', name, full]);
    await ctr(socket, ['remove', name]);
  }
  return names;
}

export function containerdImages(node: string, socket: string): ImageStore {
  const references = async () => parseReferences(await ctr(socket, ['list']));
  return {
    node,
    list: async () => imagesOf(await references()),
    load: async (archive, platform) => await importImagesAt(socket, archive, platform),
    async *save(name) {
      const flags = [...(await localFlag('export')), `--platform=${nativePlatform()}`];
      const args = [...imagesCommand(socket), 'export', ...flags, '-', name];
      try {
        yield* streamProgram('ctr', args);
      } catch (cause) {
        throw new Error((cause as ProgramError).reason, { cause });
      }
    },
    async remove(name) {
      const unneeded = referencesToRemove(await references(), name);
      if (unneeded.length > 0) await ctr(socket, ['remove', '--sync', ...unneeded]);
    },
  };
}
