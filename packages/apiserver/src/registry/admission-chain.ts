import { getOrInsert, type Resource } from '@naru/api';
import type { StoredObjects } from '../cache/stored-objects.ts';
import type { AdmissionAttributes, AdmissionPlugin } from './admission.ts';

/** Runs the enabled admission plugins in order. Both phases reject with the first plugin's StatusError. */
export class AdmissionChain {
  readonly #plugins: readonly AdmissionPlugin[];
  readonly #store: StoredObjects;
  /** The plugins that handle a request, by resource and then by operation and subresource. */
  readonly #handling = new WeakMap<Resource, Map<string, readonly AdmissionPlugin[]>>();

  constructor(plugins: readonly AdmissionPlugin[], store: StoredObjects) {
    this.#plugins = plugins;
    this.#store = store;
  }

  #pluginsFor({ operation, resource, subresource }: AdmissionAttributes): readonly AdmissionPlugin[] {
    const byRequest = getOrInsert(this.#handling, resource, () => new Map());
    const key = operation + subresource;
    return getOrInsert(byRequest, key, () =>
      this.#plugins.filter((plugin) => plugin.handles(operation, resource, subresource)),
    );
  }

  async admit(attributes: AdmissionAttributes): Promise<void> {
    for (const plugin of this.#pluginsFor(attributes))
      if (plugin.admit !== undefined) await plugin.admit(attributes, this.#store);
  }

  async validate(attributes: AdmissionAttributes): Promise<void> {
    for (const plugin of this.#pluginsFor(attributes))
      if (plugin.validate !== undefined) await plugin.validate(attributes, this.#store);
  }
}
