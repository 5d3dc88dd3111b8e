import type { RangeReader } from '../../storage/range-scan.ts';

/** The store operations that allocators need, implemented by `ObjectStore`. Each existing key is one allocation. */
export interface AllocationStore extends RangeReader {
  get(key: string): Promise<{ readonly value: Buffer; readonly modRevision: number } | undefined>;
  /** Atomically creates the key if it does not exist. */
  create(key: string, value: Buffer): Promise<{ readonly succeeded: boolean }>;
  /** Deletes the key if it still has that modRevision. */
  delete(key: string, modRevision: number): Promise<{ readonly succeeded: boolean }>;
}
