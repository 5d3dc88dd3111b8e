import { execFileSync } from 'node:child_process';
import { dirname } from 'node:path';
import { mountsBelow } from '@naru/component';

/** A folder in memory, which counts as its pod's. Returns whether it was none before. */
export function mountMemory(folder: string, sizeBytes: number | undefined): boolean {
  if (mountsBelow(dirname(folder)).includes(folder)) return false;
  const size = sizeBytes === undefined ? [] : [`size=${sizeBytes}`];
  execFileSync('mount', ['-t', 'tmpfs', '-o', ['mode=0777', ...size].join(','), 'tmpfs', folder]);
  return true;
}
