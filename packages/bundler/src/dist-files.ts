/** Writes into `dist`, which other processes and other users also use. */
import { globSync, statSync } from 'node:fs';
import { lchown, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

/** Replaces a file atomically by renaming, so that other processes never read a partial file. */
export async function replaceFile(file: string, contents: string): Promise<void> {
  const temporary = `${file}.${process.pid}`;
  await writeFile(temporary, contents);
  await rename(temporary, file);
}

/** After `sudo naru`, the checkout's owner must still be able to replace the files in dist/. */
export async function restoreOwner(root: string): Promise<void> {
  const { uid, gid } = statSync(root);
  if (process.getuid?.() !== 0 || uid === 0) return;
  // A concurrent build may rename its temporary files.
  for (const name of globSync(['dist', 'dist/**'], { cwd: root }))
    await lchown(join(root, name), uid, gid).catch(() => undefined);
}
