import { openSync, type OpenMode } from 'node:fs';

/** The file's descriptor; undefined if it cannot be opened. */
export function tryOpen(path: string, flags: OpenMode = 'r'): number | undefined {
  try {
    return openSync(path, flags);
  } catch {
    return undefined;
  }
}
