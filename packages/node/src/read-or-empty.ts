import { readFileSync } from 'node:fs';

/** The text of a file; empty if it is missing or unreadable, as files in /proc and /sys are on some hosts. */
export function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
