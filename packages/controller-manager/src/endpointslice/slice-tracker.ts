import { serviceKeyOf, wellKnownLabels, type EndpointSlice, type Stored } from '@naru/api';
import type { Informer } from '@naru/client';

export function isManagedBy({ metadata: { labels } }: EndpointSlice, controller: string): boolean {
  return (
    labels?.[wellKnownLabels.endpointSliceManagedBy] === controller && labels[wellKnownLabels.serviceName] !== undefined
  );
}

/**
 * Tracks the latest slice writes of each Service to detect a stale informer cache. Acting on a stale cache would create a second
 * slice for the same endpoints.
 */
export class SliceTracker {
  readonly #cache: Informer<EndpointSlice>;
  readonly #lastWritten = new Map<string, Stored<EndpointSlice>>();
  readonly #deleted = new Map<string, Set<string>>();

  /** Calls `enqueue` with the Service of each changed slice that has, or had, the label of the controller `managedBy`. */
  constructor(cache: Informer<EndpointSlice>, managedBy: string, enqueue: (service: string) => void) {
    this.#cache = cache;
    const changed = (...versions: readonly Stored<EndpointSlice>[]): void => {
      for (const slice of versions) if (isManagedBy(slice, managedBy)) enqueue(serviceKeyOf(slice));
    };
    const listed = (): void => {
      for (const service of this.#lastWritten.keys()) enqueue(service);
    };
    cache.addHandlers({ added: changed, updated: changed, deleted: changed, listed });
  }

  written(service: string, slice: Stored<EndpointSlice>): void {
    // An update that changes nothing returns an old resourceVersion, which must not hide an earlier write.
    if (!this.#cache.hasObserved(slice)) this.#lastWritten.set(service, slice);
  }

  deleted(service: string, uid: string): void {
    this.#deleted.set(service, (this.#deleted.get(service) ?? new Set()).add(uid));
  }

  /** Whether the cached slices do not yet reflect a tracked write or deletion. Once they do, the Service is forgotten. */
  isStale(service: string, slices: readonly Stored<EndpointSlice>[]): boolean {
    const written = this.#lastWritten.get(service);
    if (written !== undefined && !this.#cache.hasObserved(written)) return true;
    if (slices.some(({ metadata }) => this.#deleted.get(service)?.has(metadata.uid) === true)) return true;
    this.forget(service);
    return false;
  }

  forget(service: string): void {
    this.#lastWritten.delete(service);
    this.#deleted.delete(service);
  }
}
