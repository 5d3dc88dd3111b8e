/** The image commands of local and Compose clusters. */
import { fullImageName } from '@naru/api';
import { messageOf } from '@naru/component';
import { RefusedError } from '../../base/errors.ts';
import { formatTable, type CommandContext } from '../../base/terminal.ts';
import { shortDigest } from '../../host/containerd/image-references.ts';
import type { ImageStore } from '../../host/images/image-store.ts';
import type { Backend } from '../backend.ts';
import { loadImages } from './load-images.ts';

/** The images of the nodes that answer, and a message for each of the others. */
async function gather(stores: readonly ImageStore[]) {
  const failures: string[] = [];
  const lists = await Promise.all(
    stores.map(async (store) => {
      const own = await store
        .list()
        .catch((error: unknown) => void failures.push(`${store.node}: ${messageOf(error)}`));
      return own?.map((image) => ({ ...image, store })) ?? [];
    }),
  );
  return { images: lists.flat(), failures };
}

async function listImages(stores: readonly ImageStore[], { print, remark }: CommandContext): Promise<number> {
  const { images, failures } = await gather(stores);
  const sorted = images.toSorted((a, b) => a.name.localeCompare(b.name));
  const groups = Map.groupBy(sorted, (each) =>
    [each.name, shortDigest(each.digest), each.size, each.source].join('\t'),
  );
  const rows = Array.from(groups, ([cells, all]) => [...cells.split('\t'), all.map(({ store }) => store.node).join()]);
  for (const line of formatTable([['IMAGE', 'DIGEST', 'SIZE', 'SOURCE', 'NODES'], ...rows])) print(line);
  for (const failure of failures) remark(`naru: ${failure}`);
  return failures.length === 0 ? 0 : 1;
}

async function removeImages(
  words: readonly string[],
  stores: readonly ImageStore[],
  { print }: CommandContext,
): Promise<void> {
  const refusal = (reason: string): RefusedError => new RefusedError(`no image was removed: ${reason}`);
  const { images, failures } = await gather(stores);
  if (failures[0] !== undefined) throw refusal(failures[0]);
  const chosen = words.flatMap((word) => {
    const found = images.filter(({ name }) => name === word || name === fullImageName(word));
    if (found.length === 0) throw refusal(`no node has ${JSON.stringify(word)}; \`naru image list\` shows the names`);
    if (found.some(({ source }) => source === 'built-in')) throw refusal(`${word} is built in`);
    return found;
  });
  for (const { name, store } of new Set(chosen)) {
    await store.remove(name).catch((cause: unknown) => {
      throw new RefusedError(`failed to remove ${name} from ${store.node}: ${messageOf(cause)}`, { cause });
    });
    print(`${store.node}: removed ${name}`);
  }
}

export function imageMethods(
  stores: () => Promise<readonly ImageStore[]>,
  context: CommandContext,
): Pick<Backend, 'load' | 'listImages' | 'removeImages'> {
  return {
    load: async (words) => await loadImages(words, await stores(), context),
    listImages: async () => await listImages(await stores(), context),
    removeImages: async (words) => await removeImages(words, await stores(), context),
  };
}
