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

const PAGE_BYTES = 4096;
const FREELIST_PAGE = 2;

/** Maps each bucket name to its entries, which must be in key order. */
export type BoltBuckets = Readonly<Record<string, Iterable<readonly [key: Buffer, value: Buffer]>>>;

interface Child {
  readonly key: Buffer;
  readonly id: number;
}

/**
 * Writes a bbolt file bottom-up; only the first key of each leaf stays in memory. `write` gets whole pages in file order, and the two
 * meta pages last.
 * @returns the size of the file
 */
export function writeBolt(buckets: BoltBuckets, write: (bytes: Buffer, position: number) => void): number {
  let nextId = FREELIST_PAGE;
  const append = (page: Buffer): number => {
    const id = nextId;
    page.writeBigUInt64LE(BigInt(id));
    write(page, id * PAGE_BYTES);
    nextId += page.length / PAGE_BYTES;
    return id;
  };
  append(newPage(pageFlags.freelist, 0, 0));
  const roots = Object.keys(buckets)
    .toSorted()
    .map((name) => {
      const header = Buffer.alloc(BUCKET_HEADER_BYTES);
      header.writeBigUInt64LE(BigInt(writeTree(buckets[name] ?? [], 0, append)));
      return [Buffer.from(name), header] as const;
    });
  const root = writeTree(roots, BUCKET_FLAG, append);
  for (const id of [0, 1]) write(metaPage({ id, root, pages: nextId }), id * PAGE_BYTES);
  return nextId * PAGE_BYTES;
}

/** Writes a B+ tree bottom-up. @returns the ID of its root page */
function writeTree(entries: BoltBuckets[string], flags: number, append: (page: Buffer) => number): number {
  let level: Child[] = [];
  for (const group of fillPages(entries, 1, ([key, value]) => key.length + value.length))
    level.push({ key: group[0]?.[0] ?? Buffer.alloc(0), id: append(leafPage(group, flags)) });
  // bbolt asserts during rebalancing that every branch has at least two children.
  while (level.length > 1)
    level = Array.from(
      fillPages(level, 2, ({ key }) => key.length),
      (group) => ({ key: (group[0] as Child).key, id: append(branchPage(group)) }),
    );
  return (level[0] as Child).id;
}

/**
 * Splits items into page-sized groups of at least `countMin` items, which overflow the page if necessary. A smaller remainder
 * joins the last group. Always yields at least one group, even for no items.
 */
function* fillPages<T>(items: Iterable<T>, countMin: number, bytesOf: (item: T) => number): Generator<T[]> {
  let full: T[] = [];
  let group: T[] = [];
  let bytes = PAGE_HEADER_BYTES;
  for (const item of items) {
    const size = ELEMENT_BYTES + bytesOf(item);
    if (group.length >= countMin && bytes + size > PAGE_BYTES) {
      if (full.length > 0) yield full;
      [full, group, bytes] = [group, [], PAGE_HEADER_BYTES];
    }
    group.push(item);
    bytes += size;
  }
  if (full.length > 0 && group.length >= countMin) yield* [full, group];
  else yield [...full, ...group];
}

function newPage(flags: number, count: number, dataBytes: number): Buffer {
  const pages = Math.ceil((PAGE_HEADER_BYTES + count * ELEMENT_BYTES + dataBytes) / PAGE_BYTES);
  const page = Buffer.alloc(pages * PAGE_BYTES);
  page.writeUInt16LE(flags, 8);
  page.writeUInt16LE(count, 10);
  page.writeUInt32LE(pages - 1, 12);
  return page;
}

function leafPage(entries: readonly (readonly [Buffer, Buffer])[], flags: number): Buffer {
  const dataBytes = entries.reduce((sum, [key, value]) => sum + key.length + value.length, 0);
  const page = newPage(pageFlags.leaf, entries.length, dataBytes);
  let data = PAGE_HEADER_BYTES + entries.length * ELEMENT_BYTES;
  for (const [i, [key, value]] of entries.entries()) {
    const at = PAGE_HEADER_BYTES + i * ELEMENT_BYTES;
    page.writeUInt32LE(flags, at);
    page.writeUInt32LE(data - at, at + 4);
    page.writeUInt32LE(key.length, at + 8);
    page.writeUInt32LE(value.length, at + 12);
    data += key.copy(page, data);
    data += value.copy(page, data);
  }
  return page;
}

function branchPage(children: readonly Child[]): Buffer {
  const dataBytes = children.reduce((sum, { key }) => sum + key.length, 0);
  const page = newPage(pageFlags.branch, children.length, dataBytes);
  let data = PAGE_HEADER_BYTES + children.length * ELEMENT_BYTES;
  for (const [i, { key, id }] of children.entries()) {
    const at = PAGE_HEADER_BYTES + i * ELEMENT_BYTES;
    page.writeUInt32LE(data - at, at);
    page.writeUInt32LE(key.length, at + 4);
    page.writeBigUInt64LE(BigInt(id), at + 8);
    data += key.copy(page, data);
  }
  return page;
}

function metaPage({ id, root, pages }: Readonly<Record<'id' | 'root' | 'pages', number>>): Buffer {
  const page = newPage(pageFlags.meta, 0, 0);
  page.writeBigUInt64LE(BigInt(id));
  page.writeUInt32LE(MAGIC, metaOffsets.magic);
  page.writeUInt32LE(VERSION, metaOffsets.version);
  page.writeUInt32LE(PAGE_BYTES, metaOffsets.pageSize);
  page.writeBigUInt64LE(BigInt(root), metaOffsets.root);
  page.writeBigUInt64LE(BigInt(FREELIST_PAGE), metaOffsets.freelist);
  page.writeBigUInt64LE(BigInt(pages), metaOffsets.pages);
  page.writeBigUInt64LE(BigInt(id), metaOffsets.txid);
  page.writeBigUInt64LE(metaChecksum(page), metaOffsets.checksum);
  return page;
}
