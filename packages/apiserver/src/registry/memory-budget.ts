/**
 * Limits the total size of the stored objects, because the caches keep them in memory. The store's quota refuses every put, which
 * stops leader election and graceful deletion. The budget refuses only growth, so a full cluster keeps running.
 */
import { type GroupResource, isBuiltIn, newForbidden } from '@naru/api';
import type { BudgetUsage } from '@naru/component';
import type { WatchCache } from '../cache/watch-cache.ts';
import { classOf, isLease, limitsOf, type BudgetWrite } from './write-class.ts';

/** The memory that the store, the caches and the garbage collector need to index an object. */
const OBJECT_OVERHEAD_BYTES = 1024;
/** A CRD also has a cache, registries, an informer and OpenAPI paths. */
const DEFINITION_OVERHEAD_BYTES = 64 * 1024;
/** The number of resources that a refusal names. */
const LARGEST_NAMED = 3;

/** The built-in resources of which the controllers cache only metadata, as they do for custom resources. */
const opaque = new Set(['secrets', 'configmaps', 'events']);

interface Counted {
  readonly resource: GroupResource & { readonly schema?: unknown };
  readonly cache: Pick<WatchCache, 'size' | 'sizeBytes' | 'diskBytes'>;
}

/** The part of the budget that `count` objects with `bytes` of JSON use. Parsed objects take several times their size. */
function costOf(kind: Counted['resource'], count: number, bytes: number): number {
  if (!isBuiltIn(kind) || opaque.has(kind.resource)) return count * OBJECT_OVERHEAD_BYTES + bytes;
  if (kind.resource === 'customresourcedefinitions') return count * DEFINITION_OVERHEAD_BYTES + 4 * bytes;
  return count * OBJECT_OVERHEAD_BYTES + 3 * bytes;
}

const usageOf = ({ resource, cache }: Counted): number => costOf(resource, cache.size, cache.sizeBytes);
const mib = (bytes: number): string => `${(bytes / 2 ** 20).toFixed(1)} MiB`;

export class MemoryBudget {
  readonly #bytesMax: number;
  readonly #diskBytesMax: number;
  /** One for each cache, because the versions of a resource share one. */
  #counted: readonly Counted[] = [];
  #inFlightBytes = 0;

  /** Up to `diskBytesMax` bytes that the caches keep on disk do not count. */
  constructor(bytesMax: number, { diskBytesMax = 0 }: { readonly diskBytesMax?: number | undefined } = {}) {
    this.#bytesMax = bytesMax;
    this.#diskBytesMax = diskBytesMax;
  }

  usage(): BudgetUsage {
    let bytes = 0;
    let diskBytes = 0;
    for (const each of this.#counted) {
      bytes += usageOf(each);
      diskBytes += each.cache.diskBytes;
    }
    const exempt = Math.min(diskBytes, this.#diskBytesMax);
    return {
      memory: { usedBytes: bytes - exempt, bytesMax: this.#bytesMax },
      disk: { usedBytes: exempt, bytesMax: this.#diskBytesMax },
    };
  }

  /** Sets the resources whose objects count. */
  count(resources: Iterable<Counted>): void {
    this.#counted = [...new Map(Array.from(resources, (each) => [each.cache, each])).values()];
  }

  /**
   * Admits a write, which counts until its cost is passed to `release`.
   * @returns the cost
   * @throws StatusError Forbidden
   */
  admit(write: BudgetWrite): number {
    const { resource, object, bytes, oldBytes } = write;
    const cost = costOf(resource, oldBytes === undefined ? 1 : 0, bytes - (oldBytes ?? 0));
    if (cost <= 0) return 0;
    const { memory, disk } = this.usage();
    const used = memory.usedBytes + this.#inFlightBytes;
    if (used + cost > this.#bytesMax && used + cost > this.#limitOf(write))
      throw newForbidden(resource, object.metadata.name ?? '', this.#describe(used, disk.usedBytes));
    this.#inFlightBytes += cost;
    return cost;
  }

  release(cost: number): void {
    this.#inFlightBytes -= cost;
  }

  #limitOf(write: BudgetWrite): number {
    const leases = this.#counted.find(({ resource }) => isLease(resource));
    return limitsOf(this.#bytesMax, leases === undefined ? 0 : usageOf(leases))[classOf(write)];
  }

  #describe(used: number, exempt: number): string {
    const largest = this.#counted
      .toSorted((a, b) => usageOf(b) - usageOf(a))
      .slice(0, LARGEST_NAMED)
      .map((each) => `${each.resource.resource} ${mib(usageOf(each))}`);
    const onDisk = exempt === 0 ? '' : `, and ${mib(exempt)} on disk`;
    return `the cluster is full: its objects use ${mib(used)} of the ${mib(this.#bytesMax)} memory budget${onDisk} (${largest.join(', ')}). Delete objects, add memory, or raise the API server's --object-quota-bytes`;
  }
}
