/**
 * Limits the total size of the stored objects, because the caches keep them in memory. The store's own quota
 * refuses every put, which stops leader election and graceful deletion. This one refuses only growth, so a full cluster keeps running.
 */
import { newForbidden, type GroupResource, type UnstructuredObject } from '@naru/api';
import type { WatchCache } from '../cache/watch-cache.ts';

/** The memory that the store, the caches and the garbage collector need to index an object. */
const OBJECT_OVERHEAD_BYTES = 1024;
/** A CRD also has a cache, registries, an informer and OpenAPI paths. */
const DEFINITION_OVERHEAD_BYTES = 64 * 1024;
/** Growth up to this size may use the reserve. It covers a managedFields entry, a condition or a bootstrap token. */
const SMALL_BYTES_MAX = 2048;
/** The size of the reserve, as a share of the quota. */
const RESERVE_SHARE = 0.1;
/** The number of resources that a refusal names. */
const LARGEST_NAMED = 3;

/** The resources of which the control plane creates any number. Of the others, it creates a few for each existing object. */
const unbounded = new Set(['pods', 'replicasets', 'jobs', 'controllerrevisions', 'persistentvolumeclaims', 'events']);
/** The built-in resources of which the controllers cache only metadata, as they do for custom resources. */
const opaque = new Set(['secrets', 'configmaps', 'events']);

interface Counted {
  readonly resource: GroupResource & { readonly schema?: unknown };
  readonly cache: Pick<WatchCache, 'size' | 'sizeBytes' | 'diskBytes'>;
}

export interface QuotaWrite {
  readonly resource: Counted['resource'];
  readonly metadata: UnstructuredObject['metadata'];
  readonly user: string;
  readonly bytes: number;
  /** The size of the version that the write replaces; undefined for a create. */
  readonly oldBytes: number | undefined;
}

/** The quota usage of `count` objects with `bytes` of JSON. Parsed objects take several times their size. */
function costOf({ resource, schema }: Counted['resource'], count: number, bytes: number): number {
  if (schema !== undefined || opaque.has(resource)) return count * OBJECT_OVERHEAD_BYTES + bytes;
  if (resource === 'customresourcedefinitions') return count * DEFINITION_OVERHEAD_BYTES + 4 * bytes;
  return count * OBJECT_OVERHEAD_BYTES + 3 * bytes;
}

const usageOf = ({ resource, cache }: Counted): number => costOf(resource, cache.size, cache.sizeBytes);
const mib = (bytes: number): string => `${(bytes / 2 ** 20).toFixed(1)} MiB`;
const isComponent = (user: string): boolean => /^system:(?!serviceaccount:|anonymous$)/u.test(user);

export class ObjectQuota {
  readonly #bytesMax: number;
  readonly #diskBytesMax: number;
  /** One for each cache, because the versions of a resource share one. */
  #counted: readonly Counted[] = [];
  #inFlightBytes = 0;
  /** Where the reserve begins: at the quota or, in a cluster that was found above it, at the lowest usage seen. */
  #reserveStart = Infinity;

  /** Up to `diskBytesMax` that the caches keep on disk do not count. */
  constructor(bytesMax: number, { diskBytesMax = 0 }: { readonly diskBytesMax?: number | undefined } = {}) {
    this.#diskBytesMax = diskBytesMax;
    this.#bytesMax = bytesMax;
  }

  /** Sets the resources whose objects count. */
  count(resources: Iterable<Counted>): void {
    this.#counted = [...new Map(Array.from(resources, (each) => [each.cache, each])).values()];
    // A starting server may load custom resources after its first writes.
    this.#reserveStart = Infinity;
  }

  /**
   * Admits a write, which counts until its cost is passed to `release`.
   * @returns the cost
   * @throws StatusError Forbidden
   */
  admit(write: QuotaWrite): number {
    const { resource, metadata, bytes, oldBytes } = write;
    const cost = costOf(resource, oldBytes === undefined ? 1 : 0, bytes - (oldBytes ?? 0));
    if (cost <= 0) return 0;
    let used = this.#inFlightBytes;
    let diskBytes = 0;
    for (const each of this.#counted) {
      used += usageOf(each);
      diskBytes += each.cache.diskBytes;
    }
    const exempt = Math.min(diskBytes, this.#diskBytesMax);
    used -= exempt;
    this.#reserveStart = Math.min(this.#reserveStart, Math.max(used, this.#bytesMax));
    if (used + cost > this.#bytesMax && used + cost > this.#limitOf(write))
      throw newForbidden(resource, metadata.name ?? '', this.#describe(used, exempt));
    this.#inFlightBytes += cost;
    return cost;
  }

  release(cost: number): void {
    this.#inFlightBytes -= cost;
  }

  #limitOf({ resource, metadata, user, bytes, oldBytes }: QuotaWrite): number {
    const isUpdate = oldBytes !== undefined;
    if (isComponent(user) && (isUpdate || !unbounded.has(resource.resource))) return Infinity;
    if (bytes - (oldBytes ?? 0) > SMALL_BYTES_MAX) return this.#bytesMax;
    if (metadata.deletionTimestamp !== undefined) return Infinity;
    const mayUseReserve = isUpdate || (metadata.namespace === 'kube-system' && !unbounded.has(resource.resource));
    return mayUseReserve ? this.#reserveStart + RESERVE_SHARE * this.#bytesMax : this.#bytesMax;
  }

  #describe(used: number, exempt: number): string {
    const largest = this.#counted
      .toSorted((a, b) => usageOf(b) - usageOf(a))
      .slice(0, LARGEST_NAMED)
      .map((each) => `${each.resource.resource} ${mib(usageOf(each))}`);
    const onDisk = exempt === 0 ? '' : `, and ${mib(exempt)} on disk`;
    return `the cluster is full: its objects use ${mib(used)} of the ${mib(this.#bytesMax)} that fit in its memory${onDisk} (${largest.join(', ')}). Delete objects, add memory, or raise the API server's --object-quota-bytes`;
  }
}
