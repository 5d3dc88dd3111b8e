/** Listing, creating and removing the directories that volumes are mounted on. */
import { existsSync, lstatSync, mkdirSync, readdirSync, rmdirSync, unlinkSync } from 'node:fs';
import { join } from 'node:path';
import { isMountPoint } from '@naru/node';

/** The paths of the directories in `parent`, which need not exist. */
export function directoriesIn(parent: string): readonly string[] {
  if (!existsSync(parent)) return [];
  return readdirSync(parent, { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map(({ name }) => join(parent, name));
}

/** Creates a directory to mount on, or in. An existing mount is not accessed, since it may be dead. */
export function createMountPoint(path: string): void {
  if (!isMountPoint(path)) mkdirSync(path, { recursive: true, mode: 0o750 });
}

/**
 * Removes the empty directory, file or link that a volume was mounted on. It never recurses: anything inside is a user's data.
 * @throws Error if the volume is still mounted, or files are left there
 */
export function removeMountPoint(path: string): void {
  if (isMountPoint(path)) throw new Error(`${path} is still mounted`);
  const stat = lstatSync(path, { throwIfNoEntry: false });
  if (stat === undefined) return;
  if (!stat.isDirectory()) unlinkSync(path);
  else if (readdirSync(path).length === 0) rmdirSync(path);
  else throw new Error(`${path} is not mounted but contains files; move or delete them`);
}
