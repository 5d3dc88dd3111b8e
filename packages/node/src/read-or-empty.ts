import { readFileSync } from 'node:fs';
import { attempt } from '@naru/api/attempt';

/** The text of a file; empty if it is missing or unreadable, as files in /proc and /sys are on some hosts. */
export function readOrEmpty(path: string): string {
  return attempt(() => readFileSync(path, 'utf8')) ?? '';
}
