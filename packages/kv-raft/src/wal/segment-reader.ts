import type { Disk } from '../disk/disk.ts';
import { visitRecords } from './record.ts';

const READ_BYTES = 1 << 20;

export type Visitor = (record: { readonly sequence: number; readonly payload: Buffer }, offset: number) => void;

/** Reads segments through one buffer. A new one for each read would trigger full garbage collections. */
export class SegmentReader {
  readonly #disk: Disk;
  #buffer = Buffer.alloc(0);

  constructor(disk: Disk) {
    this.#disk = disk;
  }

  /**
   * Visits the records up to the first that is torn or corrupt. A payload is valid only during its call.
   * @returns the end offset of the last intact record, and the segment's size
   */
  async visit(path: string, visitor: Visitor): Promise<{ readonly end: number; readonly size: number }> {
    const file = await this.#disk.open(path);
    try {
      const size = await file.size();
      for (let start = 0, wanted = Math.min(size, READ_BYTES); ;) {
        if (this.#buffer.length < wanted) this.#buffer = Buffer.allocUnsafeSlow(wanted);
        const bytes = this.#buffer.subarray(0, await file.read(this.#buffer, start));
        const base = start;
        const at = visitRecords(bytes, 0, (record, offset) => visitor(record, base + offset));
        if (start + this.#buffer.length >= size) return { end: start + at, size };
        if (at === 0) wanted = Math.min(size, 2 * this.#buffer.length);
        start += at;
      }
    } finally {
      await file.close();
    }
  }
}
