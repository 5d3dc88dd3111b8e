import assert from 'node:assert/strict';
import fs from 'node:fs';
import { promisify } from 'node:util';
import { crc32 } from 'node:zlib';
import type { Logger } from '@naru/component';
import { writeWhole } from './node-disk.ts';

/** The unit in which the file is written and its space is reused. */
const PAGE_BYTES = 256 << 10;
const CHECKSUM_BYTES = 4;
/** Buffers of written pages that are kept for the next pages, so that they do not pile up until a garbage collection. */
const SPARE_BUFFERS_MAX = 8;

interface Page {
  /** The page's bytes while it is in memory, or its file offset once it is written. */
  place: Buffer | number;
  /** The number of unreleased bytes, including the page's unfilled space. */
  liveBytes: number;
}

function tryUnlink(path: string): void {
  try {
    fs.unlinkSync(path);
  } catch {
    // The file is absent, or the disk has a fault that the next write reports.
  }
}

/**
 * Append-only storage in a file that is never synced, and never read by a later process. Appends never block or
 * fail, because a page stays in memory until it is written. Reads are synchronous, like reads from etcd's memory-mapped file.
 *
 *     item = crc32:u32le bytes          positions count all items ever appended; an item may span pages
 */
export class ScratchFile implements Disposable {
  readonly #path: string;
  readonly #logger: Logger;
  readonly #isUnlinked: boolean;
  readonly #pages = new Map<number, Page>();
  /** Full pages that are still in memory, oldest first. */
  readonly #unwritten = new Set<Page>();
  readonly #freeOffsets: number[] = [];
  readonly #spareBuffers: Buffer[] = [];
  readonly #checksum = Buffer.alloc(CHECKSUM_BYTES);
  /** Reusable read buffer. A snapshot reads every item, and malloc would retain the memory of one buffer per item. */
  #read = Buffer.alloc(0);
  #end = 0;
  #fileBytes = 0;
  #fd: number | undefined;
  #writing: Promise<void> = Promise.resolve();
  #isWriteQueued = false;
  #isFailing = false;

  /**
   * Unlinks any earlier file at `path`, which stays usable if it is open. The new one is created when the first page fills.
   *
   * With `isUnlinked`, the file disappears however the process exits. Members must not use that: Linux may free a killed
   * process's unlinked files before it closes the sockets, which delays the failover.
   */
  constructor(path: string, logger: Logger, { isUnlinked = false } = {}) {
    this.#path = path;
    this.#logger = logger;
    this.#isUnlinked = isUnlinked;
    tryUnlink(path);
  }

  /** The size of the file, which is the high-water mark of its contents. */
  get fileBytes(): number {
    return this.#fileBytes;
  }

  /** Resolves when the writes of all full pages have succeeded or failed. */
  async idle(): Promise<void> {
    await this.#writing;
  }

  append(bytes: Buffer): number {
    const position = this.#end;
    this.#checksum.writeUInt32LE(crc32(bytes));
    this.#add(this.#checksum);
    this.#add(bytes);
    return position;
  }

  /** Reads an item. The result is valid until the next read. @throws Error on a short read or a checksum mismatch */
  read(position: number, length: number): Buffer {
    const size = CHECKSUM_BYTES + length;
    if (this.#read.length < size) this.#read = Buffer.allocUnsafeSlow(size);
    const item = this.#read.subarray(0, size);
    let filled = 0;
    this.#visit(position, item.length, ({ place }, start, count) => {
      filled +=
        typeof place === 'number'
          ? fs.readSync(this.#open(), item, filled, count, place + start)
          : place.copy(item, filled, start, start + count);
    });
    const bytes = item.subarray(CHECKSUM_BYTES);
    if (filled !== item.length || crc32(bytes) !== item.readUInt32LE())
      throw new Error(`${this.#path} is damaged: check the disk, and restart the member`);
    return bytes;
  }

  release(position: number, length: number): void {
    this.#visit(position, CHECKSUM_BYTES + length, (page, _start, count, number) => {
      page.liveBytes -= count;
      if (page.liveBytes > 0) return;
      this.#pages.delete(number);
      this.#unwritten.delete(page);
      if (typeof page.place === 'number') this.#freeOffsets.push(page.place);
    });
  }

  /** Whether most of each page that the item lies in has been released. */
  isFragment(position: number, length: number): boolean {
    let mostBytes = 0;
    this.#visit(position, CHECKSUM_BYTES + length, ({ liveBytes }) => (mostBytes = Math.max(mostBytes, liveBytes)));
    return mostBytes < PAGE_BYTES / 3;
  }

  [Symbol.dispose](): void {
    this.#pages.clear();
    this.#unwritten.clear();
    const fd = this.#fd;
    this.#fd = undefined;
    if (fd === undefined) return;
    // If the file is already unlinked, a later one may have its path.
    if (fs.fstatSync(fd).nlink > 0) tryUnlink(this.#path);
    // Close only after pending writes, which could otherwise hit another file that reuses the descriptor.
    this.#writing = this.#writing.then(async () => await promisify(fs.close)(fd)).catch(() => {});
  }

  #add(bytes: Buffer): void {
    for (let number = Math.ceil(this.#end / PAGE_BYTES); number * PAGE_BYTES < this.#end + bytes.length; number++)
      this.#pages.set(number, {
        place: this.#spareBuffers.pop() ?? Buffer.allocUnsafeSlow(PAGE_BYTES),
        liveBytes: PAGE_BYTES,
      });
    let copied = 0;
    this.#visit(this.#end, bytes.length, (page, start, count) => {
      copied += bytes.copy(page.place as Buffer, start, copied, copied + count);
      if (start + count < PAGE_BYTES) return;
      this.#unwritten.add(page);
      if (!this.#isWriteQueued) this.#writing = this.#writing.then(async () => await this.#writeAll());
      this.#isWriteQueued = true;
    });
    this.#end += bytes.length;
  }

  /** Calls `visit` for each page that overlaps the byte range, with the overlapping part. */
  #visit(
    position: number,
    length: number,
    visit: (page: Page, start: number, count: number, number: number) => void,
  ): void {
    for (let at = position, end = position + length; at < end;) {
      const number = Math.floor(at / PAGE_BYTES);
      const page = this.#pages.get(number);
      assert(page !== undefined, 'released bytes must not be accessed');
      const start = at % PAGE_BYTES;
      const count = Math.min(PAGE_BYTES - start, end - at);
      visit(page, start, count, number);
      at += count;
    }
  }

  /**
   * Writes all full pages at once; one per turn of the event loop would fall behind a busy member. After a failure, only one page is
   * retried when the next one fills, and the others follow if that succeeds.
   */
  async #writeAll(): Promise<void> {
    this.#isWriteQueued = false;
    try {
      const [first] = this.#unwritten;
      if (this.#isFailing && first !== undefined) await this.#write(first);
      const writes = Array.from(this.#unwritten, async (page) => await this.#write(page));
      for (const result of await Promise.allSettled(writes)) if (result.status === 'rejected') throw result.reason;
      this.#isFailing = false;
    } catch (error) {
      if (!this.#isFailing)
        this.#logger.warn(
          { err: error, path: this.#path },
          'failed to write scratch file, keeping its contents in memory',
        );
      this.#isFailing = true;
    }
  }

  async #write(page: Page): Promise<void> {
    const fd = this.#open();
    const offset = this.#freeOffsets.pop() ?? this.#fileBytes;
    this.#fileBytes = Math.max(this.#fileBytes, offset + PAGE_BYTES);
    const buffer = page.place as Buffer;
    try {
      await writeWhole(fd, buffer, offset);
      // The page may have been released during the write.
      if (this.#unwritten.delete(page)) page.place = offset;
      if (this.#spareBuffers.length < SPARE_BUFFERS_MAX) this.#spareBuffers.push(buffer);
    } finally {
      if (page.place !== offset) this.#freeOffsets.push(offset);
    }
  }

  #open(): number {
    if (this.#fd === undefined) {
      tryUnlink(this.#path);
      this.#fd = fs.openSync(this.#path, 'wx+', 0o600);
      if (this.#isUnlinked) fs.unlinkSync(this.#path);
    }
    return this.#fd;
  }
}
