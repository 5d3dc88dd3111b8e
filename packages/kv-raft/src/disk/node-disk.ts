import fs from 'node:fs';
import { mkdir, readdir, rename, rm } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { promisify } from 'node:util';
import { lockDirectory, syncDirectory } from '@naru/component';
import { fileSystemSize } from '@naru/node';
import type { Disk, DiskFile, DiskSpace, FileReader, OpenOptions } from './disk.ts';

const { O_CREAT, O_DSYNC, O_NOATIME, O_RDONLY, O_RDWR, O_TRUNC, O_WRONLY } = fs.constants;
const close = promisify(fs.close);
const fdatasync = promisify(fs.fdatasync);
const fstat = promisify(fs.fstat);
const ftruncate = promisify(fs.ftruncate);
const open = promisify(fs.open);

/** Resolves with the number of bytes. The result of `promisify` would change its shape if a preloaded module wraps `fs`. */
function transfer(
  call: 'read' | 'write',
  fd: number,
  bytes: Uint8Array,
  offset: number,
  position: number,
): Promise<number> {
  return new Promise((done, fail) => {
    (fs[call] as typeof fs.read)(fd, bytes, offset, bytes.length - offset, position + offset, (error, count) =>
      error === null ? done(count) : fail(error),
    );
  });
}

/** The Disk implementation backed by the real file system. */
export const nodeDisk: Disk = {
  async makeDirectory(path) {
    const first = await mkdir(path, { recursive: true, mode: 0o700 });
    if (first === undefined) return;
    // Sync the parent of each new directory, so that its entry survives a crash.
    for (let at = resolve(path); at.length >= resolve(first).length; at = dirname(at)) await syncDirectory(dirname(at));
  },
  list: (path) => readdir(path),
  create: (path, options) => openFile(path, O_WRONLY | O_CREAT | O_TRUNC, options),
  open: (path, options) => openFile(path, O_RDWR, options),
  rename: (from, to) => rename(from, to),
  remove: (path) => rm(path, { force: true }),
  syncDirectory,
  lock: (path) => lockDirectory(path),
  openReader,
  space,
};

function space(path: string): DiskSpace | undefined {
  try {
    const { capacityBytes, availableBytes } = fileSystemSize(fs.statfsSync(path));
    // ramfs and some FUSE file systems report no size.
    return capacityBytes === 0 ? undefined : { totalBytes: capacityBytes, freeBytes: availableBytes };
  } catch {
    // If the disk is broken, the next write reports it.
    return undefined;
  }
}

function openReader(path: string): FileReader {
  let fd: number;
  try {
    // An update of the access time can wait for the file system's journal, and these reads block the event loop.
    fd = fs.openSync(path, O_RDONLY | O_NOATIME);
  } catch {
    // Only the file's owner may use that flag.
    fd = fs.openSync(path, O_RDONLY);
  }
  return {
    read(target, position) {
      let total = 0;
      for (let count = -1; total < target.length && count !== 0; total += count)
        count = fs.readSync(fd, target, total, target.length - total, position + total);
      return total;
    },
    close: () => fs.closeSync(fd),
  };
}

/**
 * With O_DSYNC, a write and its sync take one trip to the thread pool, so a busy event loop cannot delay the sync. It is used
 * only on Linux, where it gives the same guarantee as fdatasync.
 */
async function openFile(path: string, flags: number, { syncsEachWrite = false }: OpenOptions = {}): Promise<DiskFile> {
  const writesThrough = syncsEachWrite && process.platform === 'linux';
  return new NodeFile(await open(path, writesThrough ? flags | O_DSYNC : flags, 0o600), { writesThrough });
}

/** Uses the callback API instead of FileHandle, because write and sync are on the critical path of every proposal. */
class NodeFile implements DiskFile {
  readonly #fd: number;
  /** True while every change so far was durable on return (O_DSYNC), so that `datasync` can be skipped. */
  #writesThrough: boolean;

  constructor(fd: number, { writesThrough }: { readonly writesThrough: boolean }) {
    this.#writesThrough = writesThrough;
    this.#fd = fd;
  }

  async size(): Promise<number> {
    return (await fstat(this.#fd)).size;
  }

  async read(target: Uint8Array, position: number): Promise<number> {
    let total = 0;
    while (total < target.length) {
      const bytesRead = await transfer('read', this.#fd, target, total, position);
      if (bytesRead === 0) break;
      total += bytesRead;
    }
    return total;
  }

  async write(bytes: Uint8Array, position: number): Promise<void> {
    for (let total = 0; total < bytes.length;) total += await transfer('write', this.#fd, bytes, total, position);
  }

  truncate(size: number): Promise<void> {
    this.#writesThrough = false;
    return ftruncate(this.#fd, size);
  }

  datasync(): Promise<void> {
    if (this.#writesThrough) return Promise.resolve();
    return fdatasync(this.#fd);
  }

  close(): Promise<void> {
    return close(this.#fd);
  }
}
