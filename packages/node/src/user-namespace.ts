import { join } from 'node:path';
import { readOrEmpty } from './read-or-empty.ts';

/** Whether this process is outside the initial user namespace, which maps all IDs to themselves. `root` is the root directory. */
export function isInUserNamespace(root = '/'): boolean {
  return !/^(?:0\s+0\s+4294967295)?$/u.test(readOrEmpty(join(root, 'proc/self/uid_map')).trim());
}
