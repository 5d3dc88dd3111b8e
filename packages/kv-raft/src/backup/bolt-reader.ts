import {
  BUCKET_FLAG,
  BUCKET_HEADER_BYTES,
  ELEMENT_BYTES,
  MAGIC,
  metaChecksum,
  metaOffsets,
  PAGE_HEADER_BYTES,
  pageFlags,
  VERSION,
} from './bolt-format.ts';

/** Maximum B+ tree depth. With at least two children per branch, no valid file exceeds it. */
export const TREE_DEPTH_MAX = 64;
const PAGE_BYTES_MIN = 512;

export interface BoltSource {
  readonly size: number;
  /** Reads exactly `length` bytes at `position` into a new buffer. */
  readAt(position: number, length: number): Buffer;
}

export interface BoltEntry {
  readonly key: Buffer;
  readonly value: Buffer;
  /** The value's file offset, so that it can be reread later. */
  readonly position: number;
}

interface Page {
  readonly bytes: Buffer;
  readonly position: number;
}

const damaged = (reason: string): Error => new Error(`the etcd snapshot is damaged: ${reason}`);

export function isBolt(source: BoltSource): boolean {
  return source.size >= metaOffsets.end && source.readAt(metaOffsets.magic, 4).readUInt32LE() === MAGIC;
}

/**
 * Reads the top-level buckets of a bbolt file, holding one page per tree level in memory. A traversal never reads more pages than
 * the file has, so cycles cannot hang it. Every method throws Error if the file is corrupt.
 */
export class BoltReader {
  readonly #source: BoltSource;
  readonly #pageBytes: number;
  readonly #pageCount: number;
  readonly #buckets = new Map<string, BoltEntry>();

  constructor(source: BoltSource) {
    this.#source = source;
    this.#pageBytes = this.#read(0, metaOffsets.end).readUInt32LE(metaOffsets.pageSize);
    if (this.#pageBytes < PAGE_BYTES_MIN) throw damaged(`invalid page size ${this.#pageBytes}`);
    const txid = (page: Buffer): bigint => page.readBigUInt64LE(metaOffsets.txid);
    const [meta] = [0, this.#pageBytes]
      .map((position) => this.#read(position, metaOffsets.end))
      .filter((page) => page.readBigUInt64LE(metaOffsets.checksum) === metaChecksum(page))
      .toSorted((a, b) => Number(txid(b) - txid(a)));
    if (meta === undefined) throw damaged('no meta page is valid');
    const version = meta.readUInt32LE(metaOffsets.version);
    if (version !== VERSION)
      throw new Error(`the etcd snapshot has bbolt format ${version}; only ${VERSION} is supported`);
    this.#pageCount = Number(meta.readBigUInt64LE(metaOffsets.pages));
    if (this.#pageCount * this.#pageBytes > source.size) throw damaged('it is truncated');
    for (const entry of this.#tree(this.#page(meta.readBigUInt64LE(metaOffsets.root))))
      if (entry.isBucket) this.#buckets.set(entry.key.toString('latin1'), entry);
  }

  has(bucket: string): boolean {
    return this.#buckets.has(bucket);
  }

  /** Yields a bucket's entries in key order; nothing if the bucket does not exist. */
  *entries(bucket: string): Generator<BoltEntry, void, undefined> {
    const found = this.#buckets.get(bucket);
    if (found === undefined) return;
    if (found.value.length < BUCKET_HEADER_BYTES) throw damaged(`bucket ${bucket} has no header`);
    const root = found.value.readBigUInt64LE();
    const inline = { bytes: found.value.subarray(BUCKET_HEADER_BYTES), position: found.position + BUCKET_HEADER_BYTES };
    yield* this.#tree(root === 0n ? inline : this.#page(root));
  }

  *#tree(root: Page): Generator<BoltEntry & { readonly isBucket: boolean }, void, undefined> {
    let previous: Buffer | undefined;
    for (const leaf of this.#leaves(root, 1, { bytes: this.#source.size }))
      for (const at of elementOffsets(leaf)) {
        const keyStart = at + leaf.bytes.readUInt32LE(at + 4);
        const valueStart = keyStart + leaf.bytes.readUInt32LE(at + 8);
        const end = valueStart + leaf.bytes.readUInt32LE(at + 12);
        if (end > leaf.bytes.length) throw damaged(`an entry extends beyond the page at offset ${leaf.position}`);
        const key = leaf.bytes.subarray(keyStart, valueStart);
        if (previous !== undefined && previous.compare(key) >= 0)
          throw damaged(`keys are out of order in the page at offset ${leaf.position}`);
        previous = key;
        const isBucket = (leaf.bytes.readUInt32LE(at) & BUCKET_FLAG) !== 0;
        yield { key, value: leaf.bytes.subarray(valueStart, end), position: leaf.position + valueStart, isBucket };
      }
  }

  *#leaves(page: Page, depth: number, budget: { bytes: number }): Generator<Page, void, undefined> {
    budget.bytes -= page.bytes.length;
    if (depth > TREE_DEPTH_MAX || budget.bytes < 0) throw damaged('its pages do not form a tree');
    const flags = page.bytes.length < PAGE_HEADER_BYTES ? 0 : page.bytes.readUInt16LE(8);
    if (flags === pageFlags.leaf) yield page;
    else if (flags === pageFlags.branch)
      for (const at of elementOffsets(page))
        yield* this.#leaves(this.#page(page.bytes.readBigUInt64LE(at + 8)), depth + 1, budget);
    else throw damaged(`the page at offset ${page.position} is neither a branch nor a leaf`);
  }

  #page(id: bigint): Page {
    if (id >= this.#pageCount) throw damaged(`page ${id} does not exist`);
    const position = Number(id) * this.#pageBytes;
    const first = this.#read(position, this.#pageBytes);
    if (first.readBigUInt64LE() !== id) throw damaged(`page ${id} has a mismatched ID`);
    const overflow = first.readUInt32LE(12);
    return { bytes: overflow === 0 ? first : this.#read(position, (overflow + 1) * this.#pageBytes), position };
  }

  #read(position: number, length: number): Buffer {
    if (position + length > this.#source.size) throw damaged('it is truncated');
    return this.#source.readAt(position, length);
  }
}

function elementOffsets({ bytes, position }: Page): number[] {
  const count = bytes.readUInt16LE(10);
  if (PAGE_HEADER_BYTES + count * ELEMENT_BYTES > bytes.length)
    throw damaged(`the page at offset ${position} has too many entries`);
  return Array.from({ length: count }, (_, i) => PAGE_HEADER_BYTES + i * ELEMENT_BYTES);
}
