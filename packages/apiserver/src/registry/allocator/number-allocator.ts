import { CorruptObjectError } from '../../storage/corrupt-object.ts';
import { scanRange, type RangeItem } from '../../storage/range-scan.ts';
import type { AllocationStore } from './allocation-store.ts';

export interface NumberRange {
  readonly first: number;
  readonly size: number;
}

/** Ranges of numbers, each of which at most one owner has: a key in the store per number, created if absent. */
interface NumberAllocatorOptions {
  readonly store: AllocationStore;
  /** As they are now; numbers are taken from the first that has any left. */
  ranges(): readonly NumberRange[];
  /** Part of a range that is used up before any other number is allocated. */
  readonly preferred?: NumberRange | undefined;
  readonly prefix: string;
  /** The last part of a number's key. */
  keyOf(number: number): string;
  /** What the key holds; `ownerOf` reads the owner back. */
  encode(number: number, owner: Owner): Buffer;
  ownerOf(value: Buffer): Owner | undefined;
  readonly random: () => number;
}

/** The Service that has an allocation. */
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

/** Random numbers to try before the store is asked for all that are taken. */
const RANDOM_TRIES_MAX = 16;
const RESERVED_MIN = 16;
const RESERVED_MAX = 256;
const RESERVED_STEP = 16;

/** How many numbers at the start are for those who choose one; others get them only when the rest is taken. */
function reservedOf({ size }: NumberRange): number {
  if (size < RESERVED_MIN) return 0;
  return Math.min(Math.max(RESERVED_MIN, Math.floor(size / RESERVED_STEP)), RESERVED_MAX);
}

function* reservedLast(range: NumberRange): Generator<number> {
  const reserved = reservedOf(range);
  for (let i = 0; i < range.size; i++) yield range.first + ((reserved + i) % range.size);
}

/** Allocates by create-if-absent, so that API servers need not know of each other. */
export class NumberAllocator {
  readonly #options: NumberAllocatorOptions;

  constructor(options: NumberAllocatorOptions) {
    this.#options = options;
  }

  contains(number: number): boolean {
    return this.#options.ranges().some(({ first, size }) => number >= first && number < first + size);
  }

  /** Takes a number that must be in a range; false when somebody has it. */
  async allocate(number: number, owner: Owner, { dryRun }: { readonly dryRun: boolean }): Promise<boolean> {
    const key = this.#key(number);
    const { store } = this.#options;
    if (dryRun) return (await store.get(key)) === undefined;
    return (await store.create(key, this.#options.encode(number, owner))).succeeded;
  }

  /** Takes any free number; undefined when there is none. `except` are not to be used. */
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

  /** Highest first: as in the whole range, the low numbers stay free longest for owners that request a specific one. */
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

  /** Gives a number back, if the owner has it. */
  async release(number: number, owner: Owner): Promise<void> {
    const { store } = this.#options;
    const stored = await store.get(this.#key(number));
    if (stored === undefined) return;
    const holder = this.#ownerOf(stored.value);
    if (holder?.namespace !== owner.namespace || holder.name !== owner.name) return;
    await store.delete(this.#key(number), stored.modRevision);
  }

  /** All allocations. */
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
