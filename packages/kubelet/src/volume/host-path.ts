import { mkdirSync, statSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Volume } from '@naru/api';

/** Checks, or makes, what a hostPath volume names, as its type says. */
export function setUpHostPath({ path, type = '' }: NonNullable<Volume['hostPath']>): string {
  const stat = statSync(path, { throwIfNoEntry: false });
  const fail = (what: string): Error => new Error(`hostPath type check failed: ${path} is not a ${what}`);
  switch (type) {
    case 'DirectoryOrCreate':
      mkdirSync(path, { recursive: true, mode: 0o755 });
      break;
    case 'FileOrCreate':
      if (stat === undefined) {
        mkdirSync(dirname(path), { recursive: true });
        writeFileSync(path, '', { mode: 0o644 });
      } else if (!stat.isFile()) throw fail('file');
      break;
    case 'Directory':
      if (stat?.isDirectory() !== true) throw fail('directory');
      break;
    case 'File':
      if (stat?.isFile() !== true) throw fail('file');
      break;
    case 'Socket':
      if (stat?.isSocket() !== true) throw fail('socket file');
      break;
    case 'CharDevice':
      if (stat?.isCharacterDevice() !== true) throw fail('character device');
      break;
    case 'BlockDevice':
      if (stat?.isBlockDevice() !== true) throw fail('block device');
      break;
    default:
      break;
  }
  return path;
}
