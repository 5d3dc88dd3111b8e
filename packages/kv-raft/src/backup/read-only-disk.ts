import { open } from 'node:fs/promises';
import type { Disk } from '../disk/disk.ts';
import { nodeDisk } from '../disk/node-disk.ts';

const discard = (): Promise<void> => Promise.resolve();
const refuse = (): Promise<never> => Promise.reject(new Error('the data directory is opened read-only'));

/** A read-only view of the real file system. It silently discards the writes with which WAL replay repairs the log's tail. */
export const readOnlyDisk: Disk = {
  ...nodeDisk,
  async open(path) {
    const file = await open(path, 'r');
    return {
      size: async () => (await file.stat()).size,
      async read(target, position) {
        let total = 0;
        while (total < target.length) {
          const { bytesRead } = await file.read(target, total, target.length - total, position + total);
          if (bytesRead === 0) break;
          total += bytesRead;
        }
        return total;
      },
      write: discard,
      truncate: discard,
      datasync: discard,
      close: () => file.close(),
    };
  },
  syncDirectory: discard,
  makeDirectory: refuse,
  create: refuse,
  rename: refuse,
  remove: refuse,
};
