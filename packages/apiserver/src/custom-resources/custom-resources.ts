/**
 * Serves the resources that CustomResourceDefinitions (CRDs) define. Every API server reconciles the CRDs in its watch cache: it
 * accepts names, serves established CRDs, and deletes the objects of terminating ones. Reconciliation is level-based and
 * idempotent, so any number of servers can run it concurrently.
 */
import {
  builtInResources,
  customResourceDefinitions,
  equalJson,
  formatTime,
  ignoreNotFound,
  isConditionTrue,
  isNotFound,
  newForbidden,
  setCondition,
  type Resource,
  type CustomResourceDefinition,
  type Stored,
  type UnstructuredObject,
} from '@naru/api';
import { backoffMs, startTimeout, type Clock, type Logger } from '@naru/component';
import type { EquivalentResources } from '../registry/admission.ts';
import { loopbackContext } from '../request/request-context.ts';
import type { WebhookClient } from '../webhook/webhook-client.ts';
import { WatchCache } from '../cache/watch-cache.ts';
import { serverWork } from '../long-work/server-work.ts';
import { deleteObject } from '../registry/deletion.ts';
import type { GenericRegistry } from '../registry/generic-registry.ts';
import type { ObjectChange } from '../cache/object-observer.ts';
import type { StorageHooks } from '../registry/storage-hooks.ts';
import { cleanupFinalizer } from '../registry/strategies/apiextensions/custom-resource-definition.ts';
import {
  definitionStatus,
  deletionCompleted,
  nonStructuralCondition,
} from '../registry/strategies/apiextensions/definition-status.ts';
import type { ResourceStack } from '../registry/resource-stack.ts';
import type { ServedResource, ServedResources } from '../server/handlers/served-resource.ts';
import { resourcePrefix } from '../storage/keys.ts';
import { conversionWebhook } from './conversion-webhook.ts';
import { allSelectableFields, customVersionsOf, resourceOf, type CustomVersion } from './custom-version.ts';
import { VersionConversion } from './version-conversion.ts';

/** Maximum time that a request for an unknown resource waits for pending CRDs to be reconciled. */
const SETTLE_MS = 3000;
const RETRY = { baseMs: 100, maxMs: 5000 } as const;

interface CustomResourcesOptions {
  readonly stack: ResourceStack;
  readonly resources: ServedResources;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly etcdPrefix: string;
  /** Calls conversion webhooks. */
  readonly webhooks: WebhookClient;
}

interface ServedVersionOptions {
  readonly equivalents: EquivalentResources | undefined;
  readonly conversion: VersionConversion;
}

interface ServedDefinition {
  readonly cache: WatchCache;
  readonly versions: readonly ServedResource[];
  /** Registry of the storage version, which need not be served. */
  readonly storage: GenericRegistry;
  /** The CRD fields that the served resources were built from, used to detect changes. */
  readonly source: unknown;
}

export class CustomResources {
  readonly #options: CustomResourcesOptions;
  readonly #dirty = new Set<string>();
  /** Keyed by CRD name. */
  readonly #served = new Map<string, ServedDefinition>();
  /** Running deletions of a CRD's objects, keyed by CRD UID. */
  readonly #finalizing = new Map<string, Promise<void>>();
  /** By CRD name: the last check of its schemas, which is slow, and which a change of the status cannot affect. */
  readonly #checked = new Map<
    string,
    { readonly key: string; readonly result: ReturnType<typeof nonStructuralCondition> }
  >();
  #wake = Promise.withResolvers<void>();
  /** Resolved while no CRD is waiting to be reconciled. */
  #settled = Promise.withResolvers<void>();
  #isSettled = true;

  constructor(options: CustomResourcesOptions) {
    this.#options = options;
  }

  observe({ object }: Pick<ObjectChange, 'object'>): void {
    this.#markDirty(object.metadata.name);
  }

  #markDirty(name: string): void {
    if (this.#isSettled) this.#settled = Promise.withResolvers<void>();
    this.#isSettled = false;
    this.#dirty.add(name);
    this.#wake.resolve();
  }

  /** Resolves when all observed CRD changes have been reconciled, or after `SETTLE_MS`. */
  async settled(): Promise<void> {
    if (this.#isSettled) return;
    const late = Promise.withResolvers<void>();
    const cancel = startTimeout(SETTLE_MS, () => late.resolve(), this.#options.clock);
    await Promise.race([this.#settled.promise, late.promise]).finally(cancel);
  }

  /** Called for a request to an unknown resource. If its CRD was created before the request, waits for it to be reconciled. */
  async untilServed(group: string, resource: string): Promise<void> {
    // A CRD's group must contain a dot.
    if (!group.includes('.')) return;
    const { stack } = this.#options;
    await stack.feed.waitFor(await stack.store.currentRevision());
    if (this.#definition(`${resource}.${group}`) !== undefined) await this.settled();
  }

  /** Reconciles changed CRDs until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    signal.addEventListener('abort', () => this.#wake.resolve(), { once: true });
    for (let failures = 0; !signal.aborted;) {
      await this.#wake.promise;
      this.#wake = Promise.withResolvers<void>();
      if (signal.aborted) break;
      for (const name of this.#dirty) {
        try {
          // Accepting names requires comparing them with all other CRDs, so the cache must be synced.
          await this.#options.stack.feed.untilSynced(signal);
          // Cleared before reconciling, so that a concurrent change marks the CRD dirty again.
          this.#dirty.delete(name);
          await this.#reconcile(name, signal);
          failures = 0;
        } catch (error) {
          if (signal.aborted) break;
          this.#dirty.add(name);
          this.#options.logger.warn({ err: error, name }, 'failed to reconcile a CustomResourceDefinition');
          const { clock } = this.#options;
          await clock.sleep(backoffMs(failures++, RETRY), { signal }).catch(() => undefined);
        }
      }
      this.#isSettled = this.#dirty.size === 0;
      if (this.#isSettled) this.#settled.resolve();
      else this.#wake.resolve();
    }
    await Promise.all(this.#finalizing.values());
  }

  #definition(name: string): Stored<CustomResourceDefinition> | undefined {
    return this.#options.stack.caches.get(customResourceDefinitions, '', name);
  }

  async #reconcile(name: string, signal: AbortSignal): Promise<void> {
    const definition = this.#definition(name);
    if (definition === undefined) {
      this.#checked.delete(name);
      this.#unserve(name);
      // The deleted CRD's names may resolve naming conflicts of other CRDs in its group.
      const group = name.slice(name.indexOf('.') + 1);
      for (const other of this.#options.stack.caches.list(customResourceDefinitions))
        if (other.spec.group === group && !isConditionTrue(other.status?.conditions, 'NamesAccepted'))
          this.#markDirty(other.metadata.name);
      return;
    }
    // A status update triggers another reconcile through the watch cache.
    if (await this.#updateStatus(definition)) return;
    if (isConditionTrue(definition.status?.conditions, 'Established')) await this.#serve(name, definition, signal);
    if (definition.metadata.deletionTimestamp !== undefined) this.#finalize(definition, signal);
  }

  /** Updates the CRD's status if it is out of date, and waits for the cache to catch up. Returns whether it was out of date. */
  async #updateStatus(definition: Stored<CustomResourceDefinition>): Promise<boolean> {
    const { stack, clock } = this.#options;
    const statusOf = (each: CustomResourceDefinition): CustomResourceDefinition['status'] =>
      definitionStatus(
        each,
        stack.caches.list(customResourceDefinitions),
        builtInResources,
        formatTime(clock.now()),
        this.#checkSchemas,
      );
    const registry = this.#definitionRegistry();
    if (equalJson(await serverWork.call(() => statusOf(definition)), definition.status)) return false;
    try {
      const make = (old: UnstructuredObject): UnstructuredObject => ({
        ...old,
        metadata: { ...old.metadata },
        status: statusOf(old as unknown as CustomResourceDefinition),
      });
      const context = loopbackContext('', clock.now(), 'status');
      const { object } = await registry.update(definition.metadata.name, 'status', make, context);
      await stack.feed.waitFor(Number(object.metadata.resourceVersion));
    } catch (error) {
      if (!isNotFound(error)) throw error;
      await stack.feed.waitFor(await stack.store.currentRevision());
    }
    return true;
  }

  readonly #checkSchemas: typeof nonStructuralCondition = (definition) => {
    const { name = '', uid, generation } = definition.metadata;
    const key = `${uid} ${generation}`;
    const known = this.#checked.get(name);
    const result = known?.key === key ? known.result : nonStructuralCondition(definition);
    this.#checked.set(name, { key, result });
    return result;
  };

  #definitionRegistry(): GenericRegistry {
    const registry = this.#options.stack.registryOf(customResourceDefinitions);
    if (registry === undefined) throw new Error('customresourcedefinitions are not served');
    return registry;
  }

  async #serve(name: string, definition: Stored<CustomResourceDefinition>, signal: AbortSignal): Promise<void> {
    const { stack, resources, etcdPrefix, webhooks: client } = this.#options;
    const { spec, status, metadata } = definition;
    const source = [spec, status?.acceptedNames, metadata.uid];
    const before = this.#served.get(name);
    if (before !== undefined && equalJson(before.source, source)) return;
    const convert = conversionWebhook(definition, { client, store: stack.caches });
    const conversion = new VersionConversion({ definition, convert });
    const versions = await serverWork.call(() => customVersionsOf(definition, conversion));
    const equivalents = conversion.equivalents(spec.versions.map((each) => resourceOf(definition, each)));
    const stored = versions.find((each) => each.storage);
    if (stored === undefined) return this.#unserve(name);
    const cache = newCache(resourcePrefix(stored.resource, etcdPrefix), definition, conversion);
    // Open watches on the previous cache are closed when the new cache replaces it.
    await stack.feed.fill(cache, signal);
    const served = versions
      .filter((each) => each.served)
      .map((each) => this.#servedVersion(each, cache, { equivalents, conversion }));
    const { storageVersion } = stored;
    const storage = stack.newRegistry(stored.registration, cache, {
      storageVersion,
      equivalents,
      versions: conversion,
    });
    stack.replaceCustom(registriesOf(before), registriesOf({ versions: served }));
    resources.replace(before?.versions ?? [], served);
    this.#served.set(name, { cache, versions: served, storage, source });
    this.#options.logger.info({ name, versions: served.map(({ resource }) => resource.version) }, 'serving');
  }

  /** Rejects creation, by any verb, while the resource's CRD is terminating. */
  #hooksOf(resource: Resource): StorageHooks {
    return {
      beforeCreate: async ({ metadata: { name = '' } }) => {
        if (this.#definition(`${resource.resource}.${resource.group}`)?.metadata.deletionTimestamp !== undefined)
          throw newForbidden(resource, name, 'create not allowed while custom resource definition is terminating');
        return undefined;
      },
    };
  }

  #servedVersion(
    version: CustomVersion,
    cache: WatchCache,
    { equivalents, conversion }: ServedVersionOptions,
  ): ServedResource {
    const { resource, registration, storageVersion, readView, converter, scale, selectable, deprecation } = version;
    return {
      resource,
      registry: this.#options.stack.newRegistry(registration, cache, {
        hooks: this.#hooksOf(resource),
        storageVersion,
        equivalents,
        versions: conversion,
      }),
      view: undefined,
      readView,
      converter,
      virtual: undefined,
      virtualSubresources: new Map(),
      selectable,
      triggerFields: [],
      scale,
      deprecation,
    };
  }

  #unserve(name: string): void {
    const served = this.#served.get(name);
    if (served === undefined) return;
    const { stack, resources, logger } = this.#options;
    this.#served.delete(name);
    resources.replace(served.versions, []);
    stack.replaceCustom(registriesOf(served), []);
    stack.feed.remove(served.cache);
    logger.info({ name }, 'no longer serving');
  }

  /** Deletes the CRD's objects in the background, because that can take long, and then removes the cleanup finalizer. */
  #finalize(definition: Stored<CustomResourceDefinition>, signal: AbortSignal): void {
    const { name, uid, finalizers = [] } = definition.metadata;
    if (!finalizers.includes(cleanupFinalizer) || this.#finalizing.has(uid)) return;
    const done = this.#deleteObjects(name, uid, signal).finally(() => this.#finalizing.delete(uid));
    this.#finalizing.set(uid, done);
  }

  async #deleteObjects(name: string, uid: string, signal: AbortSignal): Promise<void> {
    const { stack, clock, logger } = this.#options;
    for (let failures = 0; !signal.aborted; failures++) {
      try {
        if (await stack.writes.reconcile(async () => await this.#finalizeOnce(name, uid))) return;
      } catch (error) {
        if (signal.aborted) return;
        logger.warn(
          { err: error, name },
          'failed to delete the custom resources of a terminating CustomResourceDefinition',
        );
      }
      await clock.sleep(backoffMs(failures, RETRY), { signal }).catch(() => undefined);
      await stack.feed.waitFor(0).catch(() => undefined);
    }
  }

  /** Returns true if nothing is left to do. */
  async #finalizeOnce(name: string, uid: string): Promise<boolean> {
    const metadata = this.#definition(name)?.metadata;
    // A restore can undo the deletion.
    if (metadata?.uid !== uid || metadata.deletionTimestamp === undefined) return true;
    if (!(await this.#deleteOnce(name))) return false;
    await this.#removeFinalizer(name, uid);
    return true;
  }

  /** Makes one deletion pass over the CRD's objects. Returns true if none remain. */
  async #deleteOnce(name: string): Promise<boolean> {
    const { stack, clock } = this.#options;
    const registry = this.#served.get(name)?.storage;
    // A definition that was never served has no objects.
    if (registry === undefined) return true;
    await stack.feed.waitFor(await stack.store.currentRevision());
    for (const { namespace, name: object } of registry.cache.page({ namespace: '', limit: 0 }).objects) {
      await deleteObject(registry, object, {}, loopbackContext(namespace, clock.now())).catch(ignoreNotFound);
    }
    await stack.feed.waitFor(await stack.store.currentRevision());
    return registry.cache.size === 0;
  }

  async #removeFinalizer(name: string, uid: string): Promise<void> {
    const nowMs = this.#options.clock.now();
    const make = (old: UnstructuredObject): UnstructuredObject => {
      const finalizers = (old.metadata.finalizers ?? []).filter((each) => each !== cleanupFinalizer);
      const { finalizers: _finalizers, ...metadata } = old.metadata;
      if (old.metadata.uid !== uid) return old;
      const { status } = old as unknown as CustomResourceDefinition;
      const conditions = setCondition(status?.conditions, deletionCompleted, formatTime(nowMs));
      return {
        ...old,
        metadata: finalizers.length === 0 ? metadata : { ...metadata, finalizers },
        status: { ...status, conditions },
      };
    };
    await this.#definitionRegistry()
      .update(name, 'status', make, loopbackContext('', nowMs, 'status'))
      .catch(ignoreNotFound);
  }
}

function newCache(prefix: string, definition: CustomResourceDefinition, conversion: VersionConversion): WatchCache {
  return new WatchCache({ prefix, selectableFields: allSelectableFields(definition, conversion), mayConvert: true });
}

function registriesOf(served: Pick<ServedDefinition, 'versions'> | undefined): GenericRegistry[] {
  return (served?.versions ?? []).map(({ registry }) => registry).filter((registry) => registry !== undefined);
}
