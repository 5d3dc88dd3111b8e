import { messageOf } from '@naru/component';
import { RefusedError } from '../../base/errors.ts';
import type { CommandContext } from '../../base/terminal.ts';
import { imageArchitecture, nativePlatform } from '../../host/images/built-in-images.ts';
import { ImageArchive, type ArchivedImage } from '../../host/images/image-archive.ts';
import { imageSource } from '../../host/images/image-source.ts';
import type { ImageStore } from '../../host/images/image-store.ts';

const UNNAMED =
  'an image has no name, so no pod can refer to it; run `docker tag ID NAME:TAG`, then `docker save NAME:TAG`';
/** containerd also runs the 32-bit variant of an architecture. */
const narrowArchitectures: Readonly<Record<string, string>> = { amd64: '386', arm64: 'arm' };

/** @throws Error if an image is not built for the nodes' platform, or if no image has a name */
function checkImages(images: readonly ArchivedImage[]): void {
  const architecture = imageArchitecture();
  const runnable = [architecture, narrowArchitectures[architecture]].map((each) => `linux/${each}`);
  const names = new Set(images.flatMap((image) => image.names));
  if (names.size === 0) throw new Error(UNNAMED);
  for (const name of names) {
    const platforms = images.filter((image) => image.names.includes(name)).flatMap((image) => image.platforms);
    if (platforms.length > 0 && !platforms.some((each) => runnable.includes(each)))
      throw new Error(
        `${name} is built for ${platforms.join(', ')}, but the nodes are ${runnable[0]}; ` +
          `build or pull it with --platform=${runnable[0]}`,
      );
  }
}

/** @returns whether the import succeeded on every node */
async function loadArchive(
  archive: ImageArchive,
  stores: readonly ImageStore[],
  context: CommandContext,
): Promise<boolean> {
  const images = await archive.images();
  checkImages(images);
  if (images.some(({ names }) => names.length === 0)) context.remark(`naru: skipped: ${UNNAMED}`);
  const isNative = images.every(({ names, platforms }) => names.length === 0 || platforms.includes(nativePlatform()));
  const platform = isNative ? nativePlatform() : undefined;
  const results = await Promise.allSettled(stores.map(async (store) => await store.load(archive.read(), platform)));
  for (const [i, result] of results.entries())
    if (result.status === 'rejected') context.remark(`naru: ${stores[i]?.node}: ${messageOf(result.reason)}`);
    else for (const image of result.value) context.print(`${stores[i]?.node}: ${image}`);
  for (const name of images.flatMap(({ names }) => names).filter((each) => each.endsWith(':latest')))
    context.remark(
      `${name}: with the tag "latest" or no tag, imagePullPolicy defaults to Always, and pods ignore the loaded image. ` +
        'Set imagePullPolicy: IfNotPresent, or use another tag.',
    );
  return results.every(({ status }) => status === 'fulfilled');
}

/** @returns the exit status */
export async function loadImages(
  words: readonly string[],
  stores: readonly ImageStore[],
  context: CommandContext,
): Promise<number> {
  const { dataDir } = context;
  for (const word of words)
    try {
      await using archive = await ImageArchive.open(await imageSource(word, context), dataDir);
      if (!(await loadArchive(archive, stores, context))) return 1;
    } catch (error) {
      throw new RefusedError(`failed to load ${word === '-' ? 'stdin' : word}: ${messageOf(error)}`, {
        cause: error,
      });
    }
  return 0;
}
