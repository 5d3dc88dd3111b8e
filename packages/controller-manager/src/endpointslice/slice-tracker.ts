import type { EndpointSlice, Stored } from '@naru/api';

/**
 * Tracks the latest slice writes of each Service to detect a stale informer cache. Acting on a stale cache would create a second
 * slice for the same endpoints.
 */
export class SliceTracker {
  /** The last written generation, by Service key and slice UID. */
  readonly #written = new Map<string, Map<string, number>>();
  readonly #deleting = new Map<string, Set<string>>();

  written(service: string, { metadata }: Stored<EndpointSlice>): void {
    const generations = this.#written.get(service) ?? new Map<string, number>();
    this.#written.set(service, generations.set(metadata.uid, metadata.generation ?? 0));
  }

  deleting(service: string, uid: string): void {
    this.#deleting.set(service, (this.#deleting.get(service) ?? new Set()).add(uid));
  }

  deletionFailed(service: string, uid: string): void {
    this.#deleting.get(service)?.delete(uid);
  }

  /**
   * Records a slice seen by the informer. Returns whether to sync its Service: false only if the slice predates the last write.
   */
  observed(service: string, { metadata }: Stored<EndpointSlice>): boolean {
    const generations = this.#written.get(service);
    const written = generations?.get(metadata.uid);
    if (written === undefined) return true;
    const generation = metadata.generation ?? 0;
    if (generation < written) return false;
    generations?.delete(metadata.uid);
    return true;
  }

  deletionObserved(service: string, { metadata }: Stored<EndpointSlice>): void {
    this.#written.get(service)?.delete(metadata.uid);
    this.#deleting.get(service)?.delete(metadata.uid);
  }

  /** Whether the cached slices do not yet reflect a tracked write or deletion. */
  isStale(service: string, slices: readonly Stored<EndpointSlice>[]): boolean {
    const present = new Map(slices.map(({ metadata }) => [metadata.uid, metadata.generation ?? 0]));
    for (const [uid, generation] of this.#written.get(service) ?? [])
      if ((present.get(uid) ?? -1) < generation) return true;
    for (const uid of this.#deleting.get(service) ?? []) if (present.has(uid)) return true;
    return false;
  }

  forget(service: string): void {
    this.#written.delete(service);
    this.#deleting.delete(service);
  }
}
