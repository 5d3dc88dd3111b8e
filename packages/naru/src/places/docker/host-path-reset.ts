/** The part of `naru reset` in the container that covers the Docker volume outside the data directory, where the hostPaths are. */
import { lstat, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { removeTree } from '@naru/node';
import { commandLine, type CommandContext } from '../../base/terminal.ts';
import type { ResetRequest } from '../backend.ts';
import { CACHE_DIR, HOST_ROOT, INNER_DATA_DIR, VOLUME_DIR } from './container-spec.ts';

/** These hold the image's directories too, so their entries are listed instead. */
const parents = [HOST_ROOT, `${HOST_ROOT}/var`, `${HOST_ROOT}/var/lib`];

const entriesOf = async (dir: string): Promise<readonly string[]> =>
  (await readdir(dir)).toSorted().map((name) => join(dir, name));

/** The path or, for one of the `parents`, its entries, as far as they hold a regular file. Directories and links come from the image. */
async function pathsWithFiles(path: string): Promise<readonly string[]> {
  // This fails for a name that is not UTF-8.
  const stats = await lstat(path).catch(() => undefined);
  if (stats === undefined) return [path];
  if (!stats.isDirectory()) return stats.isFile() ? [path] : [];
  const found: string[] = [];
  for (const entry of await entriesOf(path)) {
    found.push(...(await pathsWithFiles(entry)));
    if (found.length > 0 && !parents.includes(path)) return [path];
  }
  return found;
}

export async function resetHostPaths({ deletesVolumes }: ResetRequest, context: CommandContext): Promise<void> {
  const kept: string[] = [];
  for (const path of await entriesOf(VOLUME_DIR)) {
    if (path === INNER_DATA_DIR) continue;
    const used = deletesVolumes || path === CACHE_DIR ? [] : await pathsWithFiles(path);
    if (used.length === 0) await removeTree(path);
    kept.push(...used);
  }
  if (kept.length === 0) return;
  context.print('kept the files of hostPath volumes, which the next cluster sees again:');
  for (const path of kept) context.print(`  ${path}`);
  context.print(`To delete them: ${commandLine('reset --volumes', context)}`);
}
