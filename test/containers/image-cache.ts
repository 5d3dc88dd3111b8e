/** Archives that take long to build, kept in `.cache/images` for other test files and later runs. */
import { existsSync } from 'node:fs';
import { mkdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';

const cache = join(import.meta.dirname, '..', '..', '.cache', 'images');

/** The path of an archive, which `write` creates unless it exists. The name must change with the content. */
export async function cachedArchive(name: string, write: (file: string) => Promise<unknown>): Promise<string> {
  const file = join(cache, `${name}.tar`);
  if (existsSync(file)) return file;
  await mkdir(cache, { recursive: true });
  const unfinished = join(cache, `${name}.${process.pid}.tar`);
  try {
    await write(unfinished);
    await rename(unfinished, file);
  } finally {
    await rm(unfinished, { force: true });
  }
  return file;
}
