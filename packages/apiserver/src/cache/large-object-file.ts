import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import fs from 'node:fs';
import { join } from 'node:path';
import type { Logger } from '@naru/component';
import { fileSystemSize } from '@naru/node';
import { metadataOf } from '../storage/object-codec.ts';
import type { CachedObject } from './cached-object.ts';

/** The unit in which the file's space is reused. A smaller object stays in memory. */
const BLOCK_BYTES = 16 * 1024;
/** An object with more metadata stays in memory and within the memory budget, because controllers list all metadata at once. */
const METADATA_SHARE_MAX = 1 / 16;
/** The file does not grow into the last of the disk, which the store's log may need. */
const FREE_BYTES_MIN = 16 << 20;
const CIPHER = 'aes-256-gcm';

interface LargeObjectFileOptions {
  readonly dir: string;
  readonly logger: Logger;
  /** Called before a failed read throws. The objects must then be loaded from the store again. */
  readonly onDamage: () => void;
}

interface Location {
  /** The file offset of each block. */
  readonly offsets: readonly number[];
  readonly size: number;
  readonly iv: Buffer;
  readonly tag: Buffer;
}

/**
 * Keeps the bytes of large cached objects in an unlinked file, which the kernel caches as far as there is memory. The key is never
 * stored, so the file does not weaken encryption at rest. I/O is synchronous, like access to a memory-mapped file.
 */
export class LargeObjectFile implements Disposable {
  readonly #options: LargeObjectFileOptions;
  readonly #key = randomBytes(32);
  /** Reused for the ciphertext of each read. */
  #readBuffer = Buffer.alloc(0);
  readonly #freeOffsets: number[] = [];
  /** Events, snapshots and lists in progress may still read a replaced object, so garbage collection frees its blocks. */
  readonly #finalizer = new FinalizationRegistry<readonly number[]>((offsets) => this.#free(offsets));
  #blockCount = 0;
  #fd: number | undefined;
  #isFailing = false;

  constructor(options: LargeObjectFileOptions) {
    this.#options = options;
  }

  /** Returns an equal object whose bytes are on disk, or the same object if it does not qualify or cannot be written. */
  keep(object: CachedObject): CachedObject {
    if (object.size < BLOCK_BYTES || metadataOf(object.bytes).length > object.size * METADATA_SHARE_MAX) return object;
    const { bytes, ...attributes } = object;
    const location = this.#write(bytes);
    if (location === undefined) return object;
    const read = (): Buffer => this.#read(location);
    return {
      ...attributes,
      isOnDisk: true,
      get bytes() {
        return read();
      },
    };
  }

  #write(bytes: Buffer): Location | undefined {
    const iv = randomBytes(12);
    const cipher = createCipheriv(CIPHER, this.#key, iv);
    const encrypted = cipher.update(bytes);
    cipher.final();
    const offsets: number[] = [];
    try {
      this.#checkSpace(bytes.length - this.#freeOffsets.length * BLOCK_BYTES);
      for (let at = 0; at < bytes.length; at += BLOCK_BYTES) {
        const offset = this.#freeOffsets.pop() ?? BLOCK_BYTES * this.#blockCount++;
        offsets.push(offset);
        const block = encrypted.subarray(at, at + BLOCK_BYTES);
        if (fs.writeSync(this.#open(), block, 0, block.length, offset) < block.length) throw new Error('short write');
      }
    } catch (error) {
      this.#free(offsets);
      const { dir, logger } = this.#options;
      if (!this.#isFailing) logger.warn({ err: error, dir }, 'failed to write a large object, keeping it in memory');
      this.#isFailing = true;
      return undefined;
    }
    this.#isFailing = false;
    const location = { offsets, size: bytes.length, iv, tag: cipher.getAuthTag() };
    this.#finalizer.register(location, offsets);
    return location;
  }

  #checkSpace(growthBytes: number): void {
    if (growthBytes <= 0) return;
    const { capacityBytes, availableBytes } = fileSystemSize(fs.statfsSync(this.#options.dir));
    // Some file systems report no sizes.
    if (capacityBytes > 0 && availableBytes - growthBytes < FREE_BYTES_MIN) throw new Error('the disk is nearly full');
  }

  #read({ offsets, size, iv, tag }: Location): Buffer {
    const fd = this.#fd;
    if (fd === undefined) throw new Error('the file of large objects is closed');
    const decipher = createDecipheriv(CIPHER, this.#key, iv).setAuthTag(tag);
    if (this.#readBuffer.length < size) this.#readBuffer = Buffer.allocUnsafeSlow(size);
    try {
      let at = 0;
      for (const offset of offsets)
        at += fs.readSync(fd, this.#readBuffer, at, Math.min(BLOCK_BYTES, size - at), offset);
      const bytes = decipher.update(this.#readBuffer.subarray(0, at));
      decipher.final();
      return bytes;
    } catch (error) {
      this.#options.onDamage();
      throw new Error(`failed to read a large object: check the disk of ${this.#options.dir}`, { cause: error });
    }
  }

  #free(offsets: readonly number[]): void {
    for (const offset of offsets.toReversed()) this.#freeOffsets.push(offset);
  }

  #open(): number {
    if (this.#fd === undefined) {
      const path = join(this.#options.dir, `large-objects-${randomBytes(8).toString('hex')}`);
      this.#fd = fs.openSync(path, 'wx+', 0o600);
      fs.unlinkSync(path);
    }
    return this.#fd;
  }

  [Symbol.dispose](): void {
    if (this.#fd !== undefined) fs.closeSync(this.#fd);
    this.#fd = undefined;
  }
}
