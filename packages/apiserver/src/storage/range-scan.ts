/**
 * Reads a key range in pages that are bounded in bytes. etcd limits a range by keys only, so the number of keys starts small and
 * follows the size of the values seen. A page that turns out too large is aborted and requested again with fewer keys.
 */
import { isEtcdError } from '@naru/etcd';
import { isResponseTooLarge } from '@naru/etcd-client';
import type { CorruptObjectError } from './corrupt-object.ts';
import { prefixEnd } from './keys.ts';

/** Keys of the first page: at etcd's default limit of 1.5 MiB per value, 32 MiB of JSON. */
export const PAGE_KEYS_FIRST = 16;
/** Maximum keys per page. It bounds the response when large values follow small ones. */
export const PAGE_KEYS_MAX = 256;
/** Target total size of a page's values. */
const PAGE_BYTES = 4 * 1024 * 1024;
/** kv-raft ends a page at this size. While it is encoded, sent and decoded, a page takes about ten times as much memory. */
const LIMIT_BYTES = 1024 * 1024;
/** A larger response is aborted, unless it is for a single key. */
const RESPONSE_BYTES_MAX = 48 * 1024 * 1024;

export interface RangeItem {
  readonly key: string;
  /** Decrypted and transcoded to JSON, or why that failed. */
  readonly value: Buffer | CorruptObjectError;
  readonly modRevision: number;
}

export interface RangePage {
  readonly items: readonly RangeItem[];
  readonly more: boolean;
  /** Number of keys in the range, counted from the start of this page. */
  readonly count: number;
  /** The store's revision when it answered. */
  readonly revision: number;
  /** Size of the values as they are stored. */
  readonly bytes: number;
}

export interface RangeOptions {
  readonly limit: number;
  readonly limitBytes?: number;
  /** The revision to read at; 0 means the latest. */
  readonly revision: number;
  readonly responseBytesMax?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface RangeReader {
  range(start: string, end: string, options: RangeOptions): Promise<RangePage>;
}

interface ScanOptions {
  /** The first key to read. Default: the prefix itself. */
  readonly start?: string | undefined;
  /** The revision to read at, or `latest` for each page's own. Default: the store's revision at the first page. */
  readonly revision?: number | 'latest' | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** The keys below a prefix in order. @throws EtcdError, such as `compacted`. */
export function scanRange(
  store: RangeReader,
  prefix: string,
  options: ScanOptions = {},
): AsyncGenerator<RangePage, void, undefined> {
  return scanPrefixes(store, [prefix], options);
}

/**
 * Like `scanRange` for several prefixes, which must be sorted and disjoint. Prefixes with few keys share a page, so a page may
 * also hold keys that lie between them. The rest of such a gap is skipped.
 */
export async function* scanPrefixes(
  store: RangeReader,
  prefixes: readonly string[],
  options: ScanOptions = {},
): AsyncGenerator<RangePage, void, undefined> {
  const [firstPrefix] = prefixes;
  if (firstPrefix === undefined) return;
  const lastEnd = prefixEnd(prefixes.at(-1) ?? firstPrefix);
  let { start = firstPrefix, revision = 0 } = options;
  let end = lastEnd;
  let limit = PAGE_KEYS_FIRST;
  for (;;) {
    let page: RangePage;
    try {
      const responseBytesMax = limit === 1 ? undefined : RESPONSE_BYTES_MAX;
      page = await store.range(start, end, {
        limit,
        limitBytes: LIMIT_BYTES,
        revision: revision === 'latest' ? 0 : revision,
        responseBytesMax,
        signal: options.signal,
      });
    } catch (error) {
      // etcd may need longer than the request timeout to assemble a huge page.
      const mayBeTooSlow = limit > PAGE_KEYS_FIRST && isEtcdError(error, 'unavailable');
      if (limit === 1 || !(mayBeTooSlow || isResponseTooLarge(error))) throw error;
      limit = limit > PAGE_KEYS_FIRST ? PAGE_KEYS_FIRST : 1;
      continue;
    }
    if (revision === 0) ({ revision } = page);
    yield page;
    const last = page.items.at(-1);
    const next = page.more && last !== undefined ? `${last.key}\0` : end;
    const prefix = prefixes.find((each) => prefixEnd(each) > next);
    if (prefix === undefined) return;
    start = prefix > next ? prefix : next;
    // The store counts the whole range for each page, so a prefix that fills pages is read on its own.
    end = page.items[0]?.key.startsWith(prefix) === true ? prefixEnd(prefix) : lastEnd;
    const fitting = Math.floor((PAGE_BYTES * page.items.length) / Math.max(1, page.bytes));
    limit = Math.max(1, Math.min(fitting, limit * 2, PAGE_KEYS_MAX));
  }
}
