import { firstIndex } from '@naru/component/order';
import type { FileReader } from '../disk/disk.ts';
import { BLOCK_HEADER_BYTES } from './snapshot-file.ts';

/** Gives random access to the state machine's stream in a snapshot file, where the headers of the blocks interrupt it. */
export class BlockIndex {
  /** The stream position at which each block ends. */
  readonly #ends: number[] = [];
  readonly #headerBytes: number;

  /** `headerBytes` is the file offset of the stream's first block. */
  constructor(headerBytes: number) {
    this.#headerBytes = headerBytes;
  }

  get streamBytes(): number {
    return this.#ends.at(-1) ?? 0;
  }

  add(blockBytes: number): void {
    this.#ends.push(this.streamBytes + blockBytes);
  }

  readonly read = (file: FileReader, target: Buffer, position: number): number => {
    let count = 0;
    for (let block = this.#blockAt(position), at = position; at < position + target.length; block++) {
      const end = this.#ends[block];
      if (end === undefined) break;
      const part = target.subarray(at - position, end - position);
      count += file.read(part, this.#headerBytes + (block + 1) * BLOCK_HEADER_BYTES + at);
      at = end;
    }
    return count;
  };

  #blockAt(position: number): number {
    return firstIndex(0, this.#ends.length, (i) => (this.#ends[i] ?? 0) > position);
  }
}
