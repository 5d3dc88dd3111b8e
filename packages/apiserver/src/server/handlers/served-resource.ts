import type { Resource } from '@naru/api';
import type { GenericRegistry } from '../../registry/generic-registry.ts';
import type { ObjectScale } from './scale.ts';
import type { CachedObject } from '../../cache/cached-object.ts';
import type { ObjectConverter } from '../negotiation/object-converter.ts';
import type { ReadView, VersionView } from '../negotiation/version-view.ts';
import type { VirtualResource, VirtualSubresource } from '../../registry/virtual-resource.ts';

/** A resource as the server serves it: stored by a registry, or computed. */
export interface ServedResource {
  readonly resource: Resource;
  /** The registry of the storage version; undefined for virtual resources. */
  readonly registry: GenericRegistry | undefined;
  /** Converts to and from the storage version. Set if that is not the served version. */
  readonly view: VersionView | undefined;
  /**
   * Converts on read when the registry has this version but stored objects may not. At most one of this and `converter` is set.
   */
  readonly readView?: ReadView | undefined;
  readonly converter?: ObjectConverter | undefined;
  readonly virtual: VirtualResource | undefined;
  readonly virtualSubresources: ReadonlyMap<string, VirtualSubresource>;
  /** Fields of stored objects that field selectors may name. */
  readonly selectable: ReadonlySet<string>;
  readonly triggerFields: readonly string[];
  /** The scale subresource of a custom resource. Default: `spec.replicas`. */
  readonly scale?: ObjectScale | undefined;
  /** The deprecation warning that every request for the resource gets. */
  readonly deprecation?: string | undefined;
}

/** All served resources by group, version and plural name. */
export class ServedResources {
  readonly #byPath = new Map<string, ServedResource>();
  readonly #onChange = new Set<() => void>();

  add(served: ServedResource): void {
    this.#byPath.set(keyOf(served), served);
  }

  /** Atomically replaces the resources in `before` with those in `now`. */
  replace(before: readonly ServedResource[], now: readonly ServedResource[]): void {
    for (const served of before) this.#byPath.delete(keyOf(served));
    for (const served of now) this.add(served);
    for (const changed of this.#onChange) changed();
  }

  /** Calls back after each `replace`. */
  onChange(changed: () => void): void {
    this.#onChange.add(changed);
  }

  get(group: string, version: string, resource: string): ServedResource | undefined {
    return this.#byPath.get(`${group}/${version}/${resource}`);
  }

  all(): IterableIterator<ServedResource> {
    return this.#byPath.values();
  }
}

function keyOf({ resource: { group, version, resource } }: ServedResource): string {
  return `${group}/${version}/${resource}`;
}

/** A served resource that is backed by a registry. */
export interface StoredResource extends ServedResource {
  readonly registry: GenericRegistry;
}

/**
 * Gets an object from the cache, converted by `converter`. The caller must first wait for the cache, and must apply any
 * `readView`.
 * @throws StatusError NotFound.
 */
export async function readObject(
  { registry, converter }: StoredResource,
  namespace: string,
  name: string,
): Promise<CachedObject> {
  const object = registry.get(namespace, name);
  return (await converter?.object(object)) ?? object;
}
