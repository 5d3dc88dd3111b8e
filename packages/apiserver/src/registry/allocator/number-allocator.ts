import { attempt } from '@naru/api/attempt';
import { CorruptObjectError } from '../../storage/corrupt-object.ts';
import { scanRange, type RangeItem } from '../../storage/range-scan.ts';
import type { AllocationStore } from './allocation-store.ts';

/** Consecutive ports or addresses. It takes no memory, however large it is. */
export interface NumberRange {
  readonly size: bigint;
  /** The canonical text of the number at an offset. */
  at(offset: bigint): string;
}

/** Describes numbers that have at most one owner each. Every allocated number is one key in the store. */
interface NumberAllocatorOptions {
  readonly store: AllocationStore;
  /** The store key of a number is this prefix and its text. */
  readonly prefix: string;
  /** The value stored for an allocation. `ownerOf` decodes the owner from it. */
  encode(number: string, owner: Owner): Buffer;
  ownerOf(value: Buffer): Owner | undefined;
  readonly random: () => number;
}

interface Choice {
  /** Numbers are allocated from the first range that is not full. */
  readonly ranges: readonly NumberRange[];
  /** Part of a range that is used up before any other number is allocated. */
  readonly preferred?: NumberRange | undefined;
  readonly except?: Pick<ReadonlySet<string>, 'has'>;
  readonly dryRun: boolean;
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
function reservedOf({ size }: NumberRange): bigint {
  if (size < RESERVED_MIN) return 0n;
  return BigInt(Math.min(Math.max(RESERVED_MIN, Math.floor(Number(size) / RESERVED_STEP)), RESERVED_MAX));
}

function* reservedLast(range: NumberRange): Generator<string> {
  const reserved = reservedOf(range);
  for (let i = 0n; i < range.size; i++) yield range.at((reserved + i) % range.size);
}

/** From the top, so that low numbers stay free longest for static allocation. */
function* descending(range: NumberRange): Generator<string> {
  for (let i = range.size - 1n; i >= 0n; i--) yield range.at(i);
}

/** Allocates with create-if-absent transactions, so that API servers need no other coordination. */
export class NumberAllocator {
  readonly #options: NumberAllocatorOptions;

  constructor(options: NumberAllocatorOptions) {
    this.#options = options;
  }

  /** Allocates a specific number. Returns false if it is already allocated. */
  async allocate(number: string, owner: Owner, { dryRun }: { readonly dryRun: boolean }): Promise<boolean> {
    const key = this.#key(number);
    const { store } = this.#options;
    if (dryRun) return (await store.get(key)) === undefined;
    return (await store.create(key, this.#options.encode(number, owner))).succeeded;
  }

  /** Allocates any free number. Returns undefined if there is none. */
  async allocateNext(owner: Owner, choice: Choice): Promise<string | undefined> {
    const preferred = choice.preferred && (await this.#allocateFirstFree(descending(choice.preferred), owner, choice));
    if (preferred !== undefined) return preferred;
    for (const range of choice.ranges) {
      const number = range.size > 0n ? await this.#allocateIn(range, owner, choice) : undefined;
      if (number !== undefined) return number;
    }
    return undefined;
  }

  async #allocateIn(range: NumberRange, owner: Owner, choice: Choice): Promise<string | undefined> {
    const reserved = reservedOf(range);
    const dynamic = range.size - reserved;
    const tries = dynamic > 0n ? RANDOM_TRIES_MAX : 0;
    for (let i = 0; i < tries; i++) {
      const number = range.at(reserved + (BigInt(Math.floor(this.#options.random() * Number(dynamic))) % dynamic));
      if (choice.except?.has(number) !== true && (await this.allocate(number, owner, choice))) return number;
    }
    return await this.#allocateFirstFree(reservedLast(range), owner, choice);
  }

  async #allocateFirstFree(candidates: Iterable<string>, owner: Owner, choice: Choice): Promise<string | undefined> {
    const taken = new Set((await this.list()).map(({ number }) => number));
    for (const number of candidates) {
      if (choice.except?.has(number) === true || taken.has(number)) continue;
      if (await this.allocate(number, owner, choice)) return number;
    }
    return undefined;
  }

  /** Releases a number if `owner` owns it. */
  async release(number: string, owner: Owner): Promise<void> {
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
    return attempt(() => this.#options.ownerOf(value)) ?? undefined;
  }

  #key(number: string): string {
    return this.#options.prefix + number;
  }
}
