import { messageOf } from '@naru/component';
import { checksumOf, type ByteSource, type Extent } from '../codec/extent.ts';
import type { Disk, FileReader } from './disk.ts';

/** A file no longer holds what was written to it. */
export class DamagedFileError extends Error {
  override readonly name = 'DamagedFileError';

  constructor(path: string, cause: unknown) {
    super(`${path} is damaged (${messageOf(cause)}): check the disk`, { cause });
  }
}

interface SourceOptions {
  /** The name under which to open a file that has not been renamed yet. */
  readonly temporaryPath?: string;
  /** Reads a source whose positions are not file offsets. */
  readonly read?: (file: FileReader, target: Buffer, position: number) => number;
}

/** Reads values and log entries back from the files that make them durable. Reads are synchronous, like those of etcd's mapped file. */
export class FileSources {
  /** Called before a read throws. */
  onDamage: (error: DamagedFileError) => void = () => {};
  readonly #disk: Disk;
  /** Shared by all reads. A snapshot reads every value, and malloc would retain the memory of one buffer for each. */
  #buffer = Buffer.alloc(0);

  constructor(disk: Disk) {
    this.#disk = disk;
  }

  /** The file is open while the source is retained, so it can be deleted before its last reader is done. */
  of(path: string, { temporaryPath = path, read = readAtOffset }: SourceOptions = {}): ByteSource {
    let file: FileReader | undefined;
    let holders = 0;
    let isClosed = false;
    const damaged = (cause: unknown): never => {
      const error = new DamagedFileError(path, cause);
      this.onDamage(error);
      throw error;
    };
    const fill = (target: Buffer, position: number): Buffer => {
      if (file === undefined) throw new Error('released bytes must not be accessed');
      try {
        if (read(file, target, position) < target.length) throw new Error('it is truncated');
        return target;
      } catch (cause) {
        return damaged(cause);
      }
    };
    const verified = (bytes: Buffer, { checksum }: Extent): Buffer =>
      checksumOf(bytes) !== checksum ? damaged(new Error('checksum mismatch')) : bytes;
    return {
      retain: () => {
        // Once the file is closed, its name may belong to another.
        if (!isClosed) file ??= this.#disk.openReader?.(temporaryPath);
        holders++;
      },
      release: () => {
        if (--holders > 0) return;
        file?.close();
        file = undefined;
        isClosed = true;
      },
      read: (extent) => {
        if (this.#buffer.length < extent.length) this.#buffer = Buffer.allocUnsafeSlow(extent.length);
        return verified(fill(this.#buffer.subarray(0, extent.length), extent.position), extent);
      },
      readAll: (extents) => {
        const [first, last] = [extents[0], extents.at(-1)];
        if (first === undefined || last === undefined) return [];
        const all = fill(Buffer.allocUnsafe(last.position + last.length - first.position), first.position);
        return extents.map((extent) => {
          const start = extent.position - first.position;
          return verified(all.subarray(start, start + extent.length), extent);
        });
      },
    };
  }
}

function readAtOffset(file: FileReader, target: Buffer, position: number): number {
  return file.read(target, position);
}
