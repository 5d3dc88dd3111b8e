import { CorruptObjectError } from '../../storage/corrupt-object.ts';
import { scanRange, type RangeItem } from '../../storage/range-scan.ts';
import type { AllocationStore } from './allocation-store.ts';

export interface NumberRange {
  readonly first: number;
  readonly size: number;
}

/** Describes ranges of numbers that have at most one owner each. Every allocated number is one key in the store. */
interface NumberAllocatorOptions {
  readonly store: AllocationStore;
  /** The current ranges. Numbers are allocated from the first range that is not full. */
  ranges(): readonly NumberRange[];
  /** Part of a range that is used up before any other number is allocated. */
  readonly preferred?: NumberRange | undefined;
  readonly prefix: string;
  /** The store key of a number, without `prefix`. */
  keyOf(number: number): string;
  /** The value stored for an allocation. `ownerOf` decodes the owner from it. */
  encode(number: number, owner: Owner): Buffer;
  ownerOf(value: Buffer): Owner | undefined;
  readonly random: () => number;
}

/** The Service that owns an allocation. */
export interface Owner {
  readonly namespace: string;
  readonly name: string;
}

interface Allocation {
  readonly key: string;
  readonly number: string;
  readonly modRevision: number;
  readonly owner: Owner | undefined;
}

/** Random candidates to try before listing all allocations to find a free number. */
const RANDOM_TRIES_MAX = 16;
const RESERVED_MIN = 16;
const RESERVED_MAX = 256;
const RESERVED_STEP = 16;

/** Size of the static band at the start of a range. Dynamic allocation uses it only when the rest of the range is full. */
function reservedOf({ size }: NumberRange): number {
  if (size < RESERVED_MIN) return 0;
  return Math.min(Math.max(RESERVED_MIN, Math.floor(size / RESERVED_STEP)), RESERVED_MAX);
}

function* reservedLast(range: NumberRange): Generator<number> {
  const reserved = reservedOf(range);
  for (let i = 0; i < range.size; i++) yield range.first + ((reserved + i) % range.size);
}

/** Allocates with create-if-absent transactions, so that API servers need no other coordination. */
export class NumberAllocator {
  readonly #options: NumberAllocatorOptions;

  constructor(options: NumberAllocatorOptions) {
    this.#options = options;
  }

  contains(number: number): boolean {
    return this.#options.ranges().some(({ first, size }) => number >= first && number < first + size);
  }

  /** Allocates a specific number, which must be in range. Returns false if it is already allocated. */
  async allocate(number: number, owner: Owner, { dryRun }: { readonly dryRun: boolean }): Promise<boolean> {
    const key = this.#key(number);
    const { store } = this.#options;
    if (dryRun) return (await store.get(key)) === undefined;
    return (await store.create(key, this.#options.encode(number, owner))).succeeded;
  }

  /** Allocates any free number that is not in `except`. Returns undefined if there is none. */
  async allocateNext(
    owner: Owner,
    options: { readonly dryRun: boolean; readonly except?: ReadonlySet<number> },
  ): Promise<number | undefined> {
    const { dryRun, except = new Set<number>() } = options;
    const preferred = await this.#allocatePreferred(owner, { dryRun, except });
    if (preferred !== undefined) return preferred;
    for (const range of this.#options.ranges()) {
      const number = await this.#allocateIn(range, owner, { dryRun, except });
      if (number !== undefined) return number;
    }
    return undefined;
  }

  /** Allocates from the top of the preferred range, so that low numbers stay free longest for static allocation. */
  async #allocatePreferred(
    owner: Owner,
    options: { readonly dryRun: boolean; readonly except: ReadonlySet<number> },
  ): Promise<number | undefined> {
    const { preferred } = this.#options;
    if (preferred === undefined) return undefined;
    const descending = Array.from({ length: preferred.size }, (_, i) => preferred.first + preferred.size - 1 - i);
    return await this.#allocateFirstFree(descending, owner, options);
  }

  async #allocateIn(
    range: NumberRange,
    owner: Owner,
    options: { readonly dryRun: boolean; readonly except: ReadonlySet<number> },
  ): Promise<number | undefined> {
    const { first, size } = range;
    const reserved = reservedOf(range);
    for (let i = 0; i < RANDOM_TRIES_MAX; i++) {
      const number = first + reserved + Math.floor(this.#options.random() * (size - reserved));
      if (!options.except.has(number) && (await this.allocate(number, owner, options))) return number;
    }
    return await this.#allocateFirstFree(reservedLast(range), owner, options);
  }

  async #allocateFirstFree(
    candidates: Iterable<number>,
    owner: Owner,
    options: { readonly dryRun: boolean; readonly except: ReadonlySet<number> },
  ): Promise<number | undefined> {
    const taken = new Set((await this.list()).map(({ key }) => key));
    for (const number of candidates) {
      if (options.except.has(number) || taken.has(this.#key(number))) continue;
      if (await this.allocate(number, owner, options)) return number;
    }
    return undefined;
  }

  /** Releases a number if `owner` owns it. */
  async release(number: number, owner: Owner): Promise<void> {
    const { store } = this.#options;
    const stored = await store.get(this.#key(number));
    if (stored === undefined) return;
    const holder = this.#ownerOf(stored.value);
    if (holder?.namespace !== owner.namespace || holder.name !== owner.name) return;
    await store.delete(this.#key(number), stored.modRevision);
  }

  async list(): Promise<readonly Allocation[]> {
    const { store, prefix } = this.#options;
    const allocations: Allocation[] = [];
    for await (const { items } of scanRange(store, prefix))
      for (const { key, value, modRevision } of items)
        allocations.push({ key, number: key.slice(prefix.length), modRevision, owner: this.#ownerOf(value) });
    return allocations;
  }

  /** An unreadable allocation has no known owner, so it stays taken. */
  #ownerOf(value: RangeItem['value']): Owner | undefined {
    if (value instanceof CorruptObjectError) return undefined;
    try {
      return this.#options.ownerOf(value) ?? undefined;
    } catch {
      return undefined;
    }
  }

  #key(number: number): string {
    return this.#options.prefix + this.#options.keyOf(number);
  }
}
