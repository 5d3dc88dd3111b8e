import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { rm, statfs, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { fileSystemSize } from './file-system-size.ts';

const RESERVE_BYTES = 4 * 1024 * 1024;

/** A file that sets space aside for a full disk: a runtime cannot stop a container without recording that. Never rejects. */
export class DiskReserve {
  readonly #file: string;

  constructor(file: string) {
    this.#file = file;
  }

  /** Does nothing if the file exists, or the disk is nearly full. */
  async create(): Promise<void> {
    if (existsSync(this.#file)) return;
    const found = await statfs(dirname(this.#file)).catch(() => undefined);
    if (found === undefined || fileSystemSize(found).availableBytes < 4 * RESERVE_BYTES) return;
    // Random, so that a file system cannot compress it.
    await writeFile(this.#file, randomBytes(RESERVE_BYTES), { flag: 'wx' }).catch(() => undefined);
  }

  async release(): Promise<void> {
    await rm(this.#file, { force: true }).catch(() => undefined);
  }
}
