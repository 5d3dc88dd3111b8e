/*
 * The file format of bbolt, etcd's database: a B+ tree of buckets, each a B+ tree of keys. All integers are little-endian.
 *
 *   file    := page*                                             pages 0 and 1 are meta pages; the valid one with the higher txid wins
 *   page    := id:u64 flags:u16 count:u16 overflow:u32 body      it extends over `overflow` further pages
 *   meta    := magic:u32 version:u32 page-size:u32 flags:u32 bucket freelist:u64 pages:u64 txid:u64 checksum:u64
 *   branch  := (pos:u32 key-size:u32 child:u64)*count key*       pos: from the element to its key
 *   leaf    := (flags:u32 pos:u32 key-size:u32 value-size:u32)*count (key value)*
 *   bucket  := root:u64 sequence:u64 [page]                      the value of a bucket's key; with root 0 its leaf page follows inline
 */
export const MAGIC = 0xed_0c_da_ed;
export const VERSION = 2;
export const PAGE_HEADER_BYTES = 16;
export const ELEMENT_BYTES = 16;
export const BUCKET_HEADER_BYTES = 16;
export const pageFlags = { branch: 0x01, leaf: 0x02, meta: 0x04, freelist: 0x10 } as const;
/** Marks a leaf element whose value is a bucket. */
export const BUCKET_FLAG = 0x01;

/** Offsets within a meta page. */
export const metaOffsets = {
  magic: 16,
  version: 20,
  pageSize: 24,
  root: 32,
  freelist: 48,
  pages: 56,
  txid: 64,
  checksum: 72,
  end: 80,
} as const;

/** 64-bit FNV-1a of a meta page's fields before the checksum. */
export function metaChecksum(page: Buffer): bigint {
  let hash = 0xcb_f2_9c_e4_84_22_23_25n;
  for (const byte of page.subarray(metaOffsets.magic, metaOffsets.checksum))
    hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x1_00_00_00_01_b3n);
  return hash;
}
