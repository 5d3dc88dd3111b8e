import { Buffer } from 'node:buffer';

/** Large enough to make allocations rare, and small enough that little is wasted when a few live bytes pin a slab. */
const SLAB_BYTES = 256 << 10;
/** Larger values keep their own buffer. */
const COPIED_BYTES_MAX = SLAB_BYTES / 8;

/**
 * Copies small values, such as slices of network buffers, into slabs, so that values with similar lifetimes are contiguous.
 * Retaining them individually among short-lived buffers would fragment the native heap to several times their size.
 */
export class SlabAllocator {
  #slab = Buffer.alloc(0);
  #used = 0;

  /** Returns a copy of `bytes` in the current slab. Empty and large values are returned unchanged. */
  copy(bytes: Uint8Array): Uint8Array {
    const { length } = bytes;
    if (length === 0 || length > COPIED_BYTES_MAX) return bytes;
    if (this.#used + length > this.#slab.length) {
      // Not a resizable buffer, although V8 would unmap that: each Buffer view of one gets a hidden class of its own.
      this.#slab = Buffer.allocUnsafeSlow(SLAB_BYTES);
      this.#used = 0;
    }
    const copy = this.#slab.subarray(this.#used, this.#used + length);
    copy.set(bytes);
    this.#used += length;
    return copy;
  }
}
