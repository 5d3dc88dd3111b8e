/**
 * Limits the total size of the stored objects, because the caches keep them in memory. The store's own quota
 * refuses every put, which stops leader election and graceful deletion. This one refuses only growth, so a full cluster keeps running.
 */
import { controllerOf, newForbidden, pods, type GroupResource, type UnstructuredObject } from '@naru/api';
import type { ObjectChange, ObjectObserver } from '../cache/object-observer.ts';
import type { WatchCache } from '../cache/watch-cache.ts';
import { WorkloadSizes } from './workload-sizes.ts';

/** The memory that the store, the caches and the garbage collector need to index an object. */
const OBJECT_OVERHEAD_BYTES = 1024;
/** A CRD also has a cache, registries, an informer and OpenAPI paths. */
const DEFINITION_OVERHEAD_BYTES = 64 * 1024;
/** Growth up to this size may use the reserve. It covers a managedFields entry, a condition or a bootstrap token. */
const SMALL_BYTES_MAX = 2048;
/** The size of the reserve, as a share of the quota. */
const RESERVE_SHARE = 0.1;
/** What existing workloads need may exceed the quota by this share. Small writes cannot use all of it. */
const WORKLOAD_RESERVE_SHARE = 0.2;
/** The number of resources that a refusal names. */
const LARGEST_NAMED = 3;

/** The resources of which the control plane creates any number. Of the others, it creates a few for each existing object. */
const unbounded = new Set(['pods', 'replicasets', 'jobs', 'controllerrevisions', 'persistentvolumeclaims', 'events']);
/** The built-in resources of which the controllers cache only metadata, as they do for custom resources. */
const opaque = new Set(['secrets', 'configmaps', 'events']);

/** The resources that anyone's controller must be able to update, to stay leader or to keep a Service working. */
const vital = new Set(['leases', 'endpointslices', 'endpoints']);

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
const createsPod = ({ resource, oldBytes }: QuotaWrite): boolean =>
  resource.resource === 'pods' && resource.schema === undefined && oldBytes === undefined;

/** How much of the quota is in use, and how much of the allowance on disk. */
export type QuotaUsage = Readonly<Record<'memory' | 'disk', { readonly usedBytes: number; readonly bytesMax: number }>>;

interface ObjectQuotaOptions {
  /** Up to this many bytes that the caches keep on disk do not count. */
  readonly diskBytesMax?: number | undefined;
  /** Whether the caches are being listed, so that the pods that appear are not new. */
  readonly isLoading?: () => boolean;
}

export class ObjectQuota implements ObjectObserver {
  readonly resources = [pods];
  readonly #workloads = new WorkloadSizes();
  readonly #hasRoom: () => boolean;
  readonly #bytesMax: number;
  readonly #diskBytesMax: number;
  /** One for each cache, because the versions of a resource share one. */
  #counted: readonly Counted[] = [];
  #inFlightBytes = 0;
  /** Where the reserve begins: at the quota or, in a cluster that was found above it, at the lowest usage seen. */
  #reserveStart = Infinity;
  /** The quota or, in a cluster that was found above it, the usage then. It does not fall while a drain removes pods. */
  #workloadReserveStart: number | undefined;

  constructor(bytesMax: number, { diskBytesMax = 0, isLoading }: ObjectQuotaOptions = {}) {
    this.#diskBytesMax = diskBytesMax;
    this.#bytesMax = bytesMax;
    this.#hasRoom = () => isLoading?.() === true || this.usage().memory.usedBytes <= bytesMax;
  }

  observe({ type, object: { metadata } }: ObjectChange): void {
    if (type === 'DELETED') this.#workloads.delete(metadata);
    else this.#workloads.add(metadata, this.#hasRoom);
  }

  usage(): QuotaUsage {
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
    // A starting server may load custom resources after its first writes.
    this.#reserveStart = Infinity;
    this.#workloadReserveStart = undefined;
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
    const { memory, disk } = this.usage();
    const used = memory.usedBytes + this.#inFlightBytes;
    this.#reserveStart = Math.min(this.#reserveStart, Math.max(used, this.#bytesMax));
    this.#workloadReserveStart ??= this.#reserveStart;
    if (used + cost > this.#bytesMax) {
      if (used + cost > this.#limitOf(write))
        throw newForbidden(resource, metadata.name ?? '', this.#describe(used, disk.usedBytes));
      if (createsPod(write)) this.#workloads.expect(metadata);
    }
    this.#inFlightBytes += cost;
    return cost;
  }

  release(cost: number): void {
    this.#inFlightBytes -= cost;
  }

  /** Called if an admitted write has failed. */
  cancel(write: QuotaWrite): void {
    if (createsPod(write)) this.#workloads.cancel(write.metadata);
  }

  #limitOf(write: QuotaWrite): number {
    const { resource, metadata, user, bytes, oldBytes } = write;
    const isUpdate = oldBytes !== undefined;
    const workloadLimit = (this.#workloadReserveStart ?? 0) + WORKLOAD_RESERVE_SHARE * this.#bytesMax;
    if (isComponent(user) && (isUpdate || !unbounded.has(resource.resource))) return Infinity;
    if (isComponent(user) && this.#keepsWorkloadRunning(write)) return workloadLimit;
    if (bytes - (oldBytes ?? 0) > SMALL_BYTES_MAX) return this.#bytesMax;
    if (metadata.deletionTimestamp !== undefined) return Infinity;
    const isVital = vital.has(resource.resource) && resource.schema === undefined;
    if (isVital && isUpdate) return workloadLimit;
    const mayUseReserve =
      isUpdate || isVital || (metadata.namespace === 'kube-system' && !unbounded.has(resource.resource));
    return mayUseReserve ? this.#reserveStart + RESERVE_SHARE * this.#bytesMax : this.#bytesMax;
  }

  /** Whether a controller needs the new object to replace a pod, or to roll out a new template. */
  #keepsWorkloadRunning({ resource: { resource }, metadata }: QuotaWrite): boolean {
    if (resource === 'pods') return this.#workloads.isReplacement(metadata);
    if (resource === 'persistentvolumeclaims') return controllerOf({ metadata })?.kind === 'Pod';
    return resource === 'replicasets' || resource === 'controllerrevisions';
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
