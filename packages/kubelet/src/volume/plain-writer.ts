import { existsSync, mkdirSync, readdirSync, readFileSync, unlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { cleanPath, type Payload } from './atomic-writer.ts';

/**
 * Replaces the files in a directory with `payload`, in place and without modes. It is for Windows, where a symbolic link needs a
 * privilege, and a rename cannot replace a file that is open.
 */
export function writePlainly(directory: string, payload: Payload): void {
  const files = new Map(
    [...payload].map(([path, { data }]) => [join(directory, cleanPath(path.replaceAll('\\', '/'))), data]),
  );
  mkdirSync(directory, { recursive: true });
  for (const entry of readdirSync(directory, { recursive: true, withFileTypes: true })) {
    const file = join(entry.parentPath, entry.name);
    if (entry.isFile() && !files.has(file)) unlinkSync(file);
  }
  for (const [file, data] of files) {
    if (existsSync(file) && readFileSync(file).equals(data)) continue;
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, data);
  }
}
