/** The generic registry implements create, get, update and patch for every kind (k8s.io/apiserver/pkg/registry/generic). */
import {
  apiVersionOf,
  customResourceDefinitions,
  equalJson,
  type FieldError,
  fieldInvalid,
  formatTime,
  generateName,
  ignoreTimestamps,
  isBuiltIn,
  namespaceOf,
  newAlreadyExists,
  newConflict,
  newInvalid,
  newModifiedConflict,
  newNotFound,
  newUnknownError,
  normalizeZeroValues,
  pods,
  type Resource,
  StatusError,
  type Stored,
  type UnstructuredObject,
} from '@naru/api';
import { validateObjectMeta } from '@naru/api/rules';
import { isNode } from '../authorization/node-authorizer.ts';
import type { AdmissionChain } from './admission-chain.ts';
import type { AdmissionAttributes } from './admission.ts';
import type { CachedObject } from '../cache/cached-object.ts';
import type { WatchCache } from '../cache/watch-cache.ts';
import { serverWork } from '../long-work/server-work.ts';
import { objectKey } from '../storage/keys.ts';
import { decodeObject, encodeObject, readObject, responseBytes } from '../storage/object-codec.ts';
import type { ObjectStore, StoredValue, WriteResult } from '../storage/object-store.ts';
import { isTooLarge } from '../storage/storage-errors.ts';
import {
  clearObjectMeta,
  cloneObject,
  dropDuplicateOwners,
  ensureNamespace,
  fillObjectMeta,
  keepObjectMeta,
  validateObjectMetaUpdate,
} from './object-meta.ts';
import { tracksGeneration } from './generations.ts';
import { builtInVersions, type KindVersions } from './kind-versions.ts';
import type { MemoryBudget } from './memory-budget.ts';
import { withoutOldErrors } from './old-errors.ts';
import type { RequestContext } from '../request/request-context.ts';
import { copyFields } from './strategies/copy-fields.ts';
import { keepAllButStatus, resetFieldsOf } from './strategies/reset-fields.ts';
import type { StorageHooks, Transition } from './storage-hooks.ts';
import type { StorageVersion } from './storage-version.ts';
import { toStoredValue } from './stored-formats.ts';
import type { ResourceRegistration, Strategy, StrategyContext } from './strategy.ts';
import { dropUnusedFields } from './strategies/unused-fields.ts';
import { TemplateFields } from './template-fields.ts';
import { trackFields } from './track-fields.ts';

/** Maximum attempts to create an object whose generated name collides with an existing one. */
const GENERATE_NAME_TRIES_MAX = 8;
/** Maximum attempts of an update that conflicts with concurrent writes. Upstream retries until the request times out. */
const UPDATE_TRIES_MAX = 64;

/** An object as it was stored, or would have been in a dry run. */
export interface WrittenObject {
  /** Shares its contents with the watch cache, so it must not be modified. */
  readonly object: UnstructuredObject;
  /** The object's JSON, including its resourceVersion. */
  readonly bytes: Buffer;
}

export interface UpdatedObject extends WrittenObject {
  readonly effect: 'none' | 'updated' | 'removed';
}

/**
 * Computes the new object from the stored one, which it must not mutate. It is called again after a conflict. If the result sets
 * `remove`, the object is deleted. It is then returned with the resourceVersion of the deletion, or with its last stored one if
 * `keepsVersion` is set, as upstream answers an update that removes the last finalizer.
 */
export type UpdateStep = (
  old: Stored<UnstructuredObject>,
  stored: StoredValue,
) => Promise<{
  readonly object: UnstructuredObject;
  readonly transition?: Transition;
  readonly remove?: boolean;
  readonly keepsVersion?: boolean;
}>;

type WriteContext = Pick<RequestContext, 'dryRun' | 'fieldManager' | 'user'>;

interface PendingWrite {
  readonly key: string;
  /** The stored object, if the write deletes it. */
  readonly removed?: UnstructuredObject | undefined;
  /** The size of the stored object, unless the write creates it. */
  readonly oldBytes?: number;
  readonly old?: UnstructuredObject;
  readonly object: UnstructuredObject;
  /** The object in the storage version. */
  readonly toStore: UnstructuredObject;
  readonly transition: Transition | undefined;
}

interface UpdateContext extends RequestContext {
  /**
   * Replaces the admission of the updated object, for a request that admission sees as another kind, such as a Scale. It runs
   * where the validating plugins would. The caller runs the mutating ones.
   */
  readonly ownAdmission?: (object: UnstructuredObject, old: UnstructuredObject) => Promise<void>;
  /** Whether the new object increments the generation even if its spec is equal. */
  readonly changesSpec?: () => boolean;
}

export interface GenericRegistryOptions {
  readonly registration: ResourceRegistration;
  readonly hooks?: StorageHooks | undefined;
  /** Set if objects need conversion between the served version and the storage version. */
  readonly storageVersion?: StorageVersion | undefined;
  /** The versions that managedFields entries can refer to. Defaults to the versions of the built-in kind. */
  readonly versions?: KindVersions | undefined;
  /** Equivalent versions of the resource, which webhooks and policies can match. */
  readonly equivalents?: AdmissionAttributes['equivalents'];
  readonly cache: WatchCache;
  readonly store: ObjectStore;
  readonly admission: AdmissionChain;
  readonly budget?: MemoryBudget | undefined;
  /** Feature gates that are off by default, and were turned on. */
  readonly enabledGates?: readonly string[] | undefined;
  readonly random: () => number;
  readonly uuid: () => string;
  /** For kinds with a TTL: runs a write with the etcd lease to attach to the object. */
  readonly withLease?: ((write: (lease: bigint) => Promise<WriteResult>) => Promise<WriteResult>) | undefined;
}

export class GenericRegistry {
  readonly resource: Resource;
  readonly strategy: Strategy;
  readonly registration: ResourceRegistration;
  readonly cache: WatchCache;
  readonly store: ObjectStore;
  readonly hooks: StorageHooks;
  readonly #options: GenericRegistryOptions;
  readonly versions: KindVersions;
  readonly #hasStatus: boolean;
  readonly #templateFields: TemplateFields | undefined;

  constructor(options: GenericRegistryOptions) {
    this.#options = options;
    this.registration = options.registration;
    this.resource = options.registration.resource;
    this.strategy = options.registration.strategy;
    this.cache = options.cache;
    this.store = options.store;
    this.hooks = options.hooks ?? {};
    this.versions = options.versions ?? builtInVersions(this.resource);
    this.#templateFields = this.resource === pods ? new TemplateFields() : undefined;
    this.#hasStatus = this.resource.subresources.some((each) => each.name === 'status');
  }

  /** Runs a pass over the whole object. For a CRD that is long work, since a schema can take a tenth of a second in each pass. */
  #pass<T>(pass: () => T): T | Promise<T> {
    return this.resource === customResourceDefinitions ? serverWork.call(pass) : pass();
  }

  keyOf(namespace: string, name: string): string {
    return objectKey(this.cache.prefix, namespace, name);
  }

  /**
   * Reads from the watch cache. The caller must first wait for the revision that it needs.
   * @throws StatusError NotFound, CorruptObjectError.
   */
  get(namespace: string, name: string): CachedObject {
    const key = this.keyOf(namespace, name);
    const error = this.cache.readError(key);
    if (error !== undefined) throw error;
    const object = this.cache.get(key);
    if (object === undefined) throw newNotFound(this.resource, name);
    return object;
  }

  /** Stores a new object. Takes ownership of `object` and mutates it. */
  async create(object: UnstructuredObject, context: RequestContext): Promise<WrittenObject> {
    ensureNamespace(object, this.resource, context.namespace);
    clearObjectMeta(object.metadata);
    // Defaults, field ownership and mutations come before the name is generated, so they do not depend on it.
    await this.#pass(() => this.strategy.applyDefaults?.(object));
    const track = async (): Promise<void> => await this.#trackFields(object, undefined, context);
    await (this.#templateFields?.set(object, context, track) ?? track());
    await this.admit(this.attributes('CREATE', '', object, undefined, context));
    const { metadata } = object;
    const generated = (metadata.name ?? '') === '' && (metadata.generateName ?? '') !== '';
    if (!generated) return await this.#createOnce(object, context);
    for (let tries = 1; ; tries++) {
      const candidate = tries === GENERATE_NAME_TRIES_MAX ? object : cloneObject(object);
      candidate.metadata.name = generateName(metadata.generateName ?? '', this.#options.random);
      const written = await this.#createOnce(candidate, context, tries < GENERATE_NAME_TRIES_MAX);
      if (written !== undefined) return written;
    }
  }

  async #createOnce(object: UnstructuredObject, context: RequestContext): Promise<WrittenObject>;
  async #createOnce(
    object: UnstructuredObject,
    context: RequestContext,
    mayRetry: boolean,
  ): Promise<WrittenObject | undefined>;
  async #createOnce(
    object: UnstructuredObject,
    context: RequestContext,
    mayRetry = false,
  ): Promise<WrittenObject | undefined> {
    const { strategy, resource } = this;
    const { resourceVersion = '' } = object.metadata;
    this.#dropUnusedFields({ object }, context);
    dropDuplicateOwners(object.metadata, context);
    fillObjectMeta(object.metadata, { uid: this.#options.uuid(), now: formatTime(context.nowMs) });
    if (tracksGeneration(resource)) object.metadata.generation = 1;
    if (strategy.prepareForCreate !== undefined) strategy.prepareForCreate(object, strategyContext(context));
    else if (this.#hasStatus) delete object['status'];
    this.hooks.prepare?.(object, undefined);
    if (strategy.emptyStatus !== undefined) object['status'] ??= structuredClone(strategy.emptyStatus);
    if (isBuiltIn(resource)) normalizeZeroValues(resource.model, object);
    const errors = await this.#pass(() => strategy.validate?.(object, strategyContext(context)) ?? []);
    this.check(object, [...validateObjectMeta(object.metadata, resource), ...errors]);
    for (const warning of strategy.warnings?.(object) ?? []) context.warn(warning);
    const transition = await this.hooks.beforeCreate?.(object, context);
    await orRollback(transition, async () => {
      await this.validateAdmission(this.attributes('CREATE', '', object, undefined, context));
      // Upstream checks this in the storage layer, which a dry run does not reach.
      if (/^0*[1-9]\d*$/u.test(resourceVersion) && !context.dryRun)
        throw newUnknownError('resourceVersion should not be set on objects to be created');
    });
    delete object.metadata.resourceVersion;
    const name = object.metadata.name ?? '';
    const key = this.keyOf(context.namespace, name);
    const toStore = await this.#toStored(object, transition);
    if (context.dryRun) {
      await transition?.rollback();
      const existing = this.cache.get(key);
      if ((existing ?? this.cache.readError(key)) !== undefined) throw newNameTaken(resource, name, existing?.bytes);
      const dry = await this.#dryWritten(object, encodeObject(toStore), undefined);
      if (resourceVersion === '') return dry;
      // Only a dry run accepts a resourceVersion, and it returns it unchanged.
      dry.object.metadata.resourceVersion = resourceVersion;
      return { ...dry, bytes: Buffer.from(JSON.stringify(dry.object)) };
    }
    const { result, value } = await this.#write({ key, object, toStore, transition }, context, async (bytes) =>
      this.#withLease(async (lease) => await this.store.create(key, bytes, { lease })),
    );
    if (!result.succeeded) {
      if (mayRetry) return undefined;
      throw newNameTaken(resource, name, result.current?.value);
    }
    return await this.#written(object, value, result.revision);
  }

  /**
   * Decodes and defaults a stored object of a built-in kind like a request body. It may have other zero
   * values or fewer defaults, which must not count as a change.
   */
  #normalizeStored(object: UnstructuredObject): void {
    if (!isBuiltIn(this.resource)) return;
    normalizeZeroValues(this.resource.model, object);
    this.strategy.applyDefaults?.(object);
  }

  /** Converts the object to the storage version. Rolls back the hook's transition if the conversion fails. */
  async #toStored(object: UnstructuredObject, transition: Transition | undefined): Promise<UnstructuredObject> {
    const { storageVersion } = this.#options;
    if (storageVersion === undefined) return object;
    return await orRollback(transition, async () => await storageVersion.toStored(object));
  }

  /** Converts a stored object to the version that this registry serves. */
  async #fromStored(object: Stored<UnstructuredObject>): Promise<Stored<UnstructuredObject>> {
    return (await this.#options.storageVersion?.fromStored(object)) ?? object;
  }

  /** Builds the response to a write, which must equal the result of reading the object back. */
  async #written(object: UnstructuredObject, value: Buffer, revision: number): Promise<WrittenObject> {
    if (this.#options.storageVersion === undefined) return written(object, value, revision);
    const stored = await this.#fromStored(decodeObject(value, revision));
    return { object: stored, bytes: Buffer.from(JSON.stringify(stored)) };
  }

  /** Builds the response to a dry run. `revision` is that of the existing object, or undefined for a create. */
  async #dryWritten(object: UnstructuredObject, value: Buffer, revision: number | undefined): Promise<WrittenObject> {
    const { storageVersion } = this.#options;
    if (storageVersion === undefined)
      return { object, bytes: revision === undefined ? value : responseBytes(value, revision) };
    const stored = await this.#fromStored(decodeObject(value, revision ?? 0));
    if (revision === undefined) delete stored.metadata.resourceVersion;
    return { object: stored, bytes: Buffer.from(JSON.stringify(stored)) };
  }

  async #withLease(write: (lease?: bigint) => Promise<WriteResult>): Promise<WriteResult> {
    return await (this.#options.withLease?.(write) ?? write());
  }

  /**
   * Runs the write, then commits or rolls back the hook's transition. If the write throws, its outcome may be unknown; the hook's
   * allocations are then kept. Returns the JSON that was written.
   */
  async #write(
    pending: PendingWrite,
    context: WriteContext,
    write: (bytes: Buffer) => Promise<WriteResult>,
  ): Promise<{ readonly result: WriteResult; readonly value: Buffer }> {
    const { key, object, toStore, transition, removed, oldBytes } = pending;
    const { budget } = this.#options;
    const { ownWrites } = this.cache;
    const value = encodeObject(toStore);
    // The store refuses a name that is taken. Clients rely on that AlreadyExists, as a kubelet does when it restarts.
    const mayGrow = oldBytes === undefined ? this.cache.get(key) === undefined : removed === undefined;
    let cost = 0;
    try {
      if (budget !== undefined && mayGrow)
        cost = budget.admit({
          resource: this.resource,
          subresource: context.fieldManager?.subresource ?? '',
          object: toStore,
          old: pending.old,
          user: context.user.name,
          bytes: value.length,
          oldBytes,
        });
    } catch (error) {
      await transition?.rollback();
      throw error;
    }
    if (removed === undefined) ownWrites.expectPut(key, toStore, value);
    else if (this.#options.storageVersion === undefined) ownWrites.expectDelete(key, removed);
    let result: WriteResult;
    try {
      result = await write(isBuiltIn(this.resource) ? toStoredValue(value) : value);
    } catch (error) {
      ownWrites.cancel(key);
      if (!isTooLarge(error)) throw error;
      // As upstream, an object that is too large loses its managedFields, unless it is applied.
      if (toStore.metadata.managedFields !== undefined && context.fieldManager?.applies !== true) {
        for (const each of [object, toStore]) {
          const { managedFields: _, ...metadata } = each.metadata;
          each.metadata = metadata;
        }
        return await this.#write(pending, context, write);
      }
      await transition?.rollback();
      throw error;
    } finally {
      budget?.release(cost);
    }
    if (!result.succeeded) ownWrites.cancel(key);
    await (result.succeeded ? transition?.commit() : transition?.rollback());
    return { result, value };
  }

  /**
   * Applies `step` to the latest version of an object. The first attempt uses the cached object, which may be stale; retries use
   * the store's. A no-op update writes nothing, and is confirmed against the store before it returns.
   * @param latest the request's own write, which the cache may not have yet
   */
  async guaranteedUpdate(
    namespace: string,
    name: string,
    context: WriteContext,
    step: UpdateStep,
    latest?: WrittenObject,
  ): Promise<UpdatedObject> {
    const key = this.keyOf(namespace, name);
    const cached =
      latest === undefined
        ? this.cache.get(key)
        : { bytes: latest.bytes, revision: Number(latest.object.metadata.resourceVersion) };
    // A dry run reads from the store, because it has no compare-and-swap that would detect a stale cache.
    let isFresh = cached === undefined || context.dryRun;
    let current: StoredValue | undefined =
      cached === undefined || isFresh
        ? await this.store.get(key)
        : { value: cached.bytes, modRevision: cached.revision };
    for (let tries = 0; tries < UPDATE_TRIES_MAX; tries++) {
      if (current === undefined) throw newNotFound(this.resource, name);
      const stored: StoredValue = current;
      const old = await this.#fromStored(readObject(key, stored));
      await this.#pass(() => this.#normalizeStored(old));
      try {
        const done = await this.#tryUpdate(key, old, stored, context, step);
        if ('current' in done) {
          current = done.current;
        } else {
          if (isFresh || done.effect !== 'none') return done;
          current = await this.store.get(key);
          if (current?.modRevision === stored.modRevision) return done;
        }
        isFresh = true;
      } catch (error) {
        if (isFresh) throw error;
        // The error may be due to a stale cache, so check the store before returning it to the client.
        current = await this.store.get(key);
        isFresh = true;
        if (current?.modRevision === stored.modRevision) throw error;
      }
    }
    throw newModifiedConflict(this.resource, name);
  }

  async #tryUpdate(
    key: string,
    old: Stored<UnstructuredObject>,
    stored: StoredValue,
    context: WriteContext,
    step: UpdateStep,
  ): Promise<UpdatedObject | { readonly current: StoredValue | undefined }> {
    const { object, transition, remove = false, keepsVersion = false } = await step(old, stored);
    ignoreTimestamps(object, old);
    // An object that is being removed needs no conversion to the storage version.
    const toStore = remove ? object : await this.#toStored(object, transition);
    // Compare the stored forms, because an unchanged object must be rewritten if it is stored in an outdated version.
    const before = toStore === object ? old : decodeObject(stored.value, stored.modRevision);
    // A built-in kind has one storage version, but its stored form may have other zero values than `old`.
    const isSame = equalJson(before, toStore) || (before !== old && isBuiltIn(this.resource) && equalJson(old, object));
    if (!remove && isSame && !(await this.store.isStale(key))) {
      await transition?.rollback();
      return { object, bytes: responseBytes(encodeObject(object), stored.modRevision), effect: 'none' };
    }
    if (context.dryRun) {
      await transition?.rollback();
      const value = encodeObject(toStore);
      if (remove) return { object, bytes: responseBytes(value, stored.modRevision), effect: 'removed' };
      return { ...(await this.#dryWritten(object, value, stored.modRevision)), effect: 'updated' };
    }
    const pending = {
      key,
      object,
      toStore,
      transition,
      removed: remove ? old : undefined,
      oldBytes: stored.value.length,
      old,
    };
    const { result, value } = await this.#write(pending, context, async (bytes) =>
      remove
        ? this.store.delete(key, stored.modRevision)
        : this.#withLease(async (lease) => await this.store.update(key, stored.modRevision, bytes, { lease })),
    );
    if (!result.succeeded) return { current: result.current };
    if (!remove) return { ...(await this.#written(object, value, result.revision)), effect: 'updated' };
    await this.hooks.afterDelete?.(object);
    return { ...written(object, value, keepsVersion ? stored.modRevision : result.revision), effect: 'removed' };
  }

  /**
   * Implements PUT and PATCH. `make` builds the new object from the stored one, and is called again after a conflict.
   * `subresource` is '' for the main resource, `status`, or one that the strategy defines.
   */
  async update(
    name: string,
    subresource: string,
    make: (old: Stored<UnstructuredObject>) => UnstructuredObject | Promise<UnstructuredObject>,
    context: UpdateContext,
  ): Promise<WrittenObject> {
    return await this.guaranteedUpdate(context.namespace, name, context, async (old) => {
      const object = await make(old);
      const transition = await this.#prepareUpdate(object, old, subresource, context);
      return {
        object,
        remove: shouldDeleteDuringUpdate(object, old),
        keepsVersion: true,
        ...(transition === undefined ? {} : { transition }),
      };
    });
  }

  async #prepareUpdate(
    object: UnstructuredObject,
    old: Stored<UnstructuredObject>,
    subresource: string,
    context: UpdateContext,
  ): Promise<Transition | undefined> {
    const { strategy, resource } = this;
    ensureNamespace(object, resource, context.namespace);
    await this.#pass(() => strategy.applyDefaults?.(object));
    await this.#trackFields(object, old, context);
    // A kubelet retries a conflict, but NodeRestriction would refuse its stale Node for changing the taints.
    if (isNode(context.user)) checkPreconditions(resource, old, undefined, requiredVersionOf(object));
    const attributes = this.attributes('UPDATE', subresource, object, old, context);
    if (context.ownAdmission === undefined) await this.admit(attributes);
    if (strategy.allowUnconditionalUpdate === false && requiredVersionOf(object) === undefined)
      throw newInvalid({ group: resource.group, kind: resource.resource }, old.metadata.name, [
        fieldInvalid('metadata.resourceVersion', 0, 'must be specified for an update'),
      ]);
    checkPreconditions(resource, old, undefined, requiredVersionOf(object));
    object.metadata.resourceVersion = old.metadata.resourceVersion ?? '';
    dropDuplicateOwners(object.metadata, context);
    keepObjectMeta(object.metadata, old.metadata);
    const errors = validateObjectMetaUpdate(object.metadata, old.metadata);
    if (subresource === 'status') {
      this.#dropUnusedFields({ object, old, part: 'status' }, context);
      if (strategy.prepareForStatusUpdate !== undefined)
        strategy.prepareForStatusUpdate(object, old, strategyContext(context));
      else keepAllButStatus(object, old, strategy);
      this.check(object, [
        ...validateObjectMeta(object.metadata, resource, 'path-segment'),
        ...errors,
        ...this.#ratchetErrors(strategy.validateStatusUpdate?.(object, old, strategyContext(context)), () =>
          strategy.validateStatusUpdate?.(old, old),
        ),
      ]);
    } else if (subresource !== '') {
      const own = strategy.subresources?.[subresource];
      if (own === undefined) throw new Error(`${resource.resource} have no strategy for ${subresource}`);
      own.prepareForUpdate(object, old, strategyContext(context));
      this.#dropUnusedFields({ object, old }, context);
      this.#bumpGeneration(object, old, context);
      this.check(object, [...errors, ...own.validateUpdate(object, old)]);
    } else {
      this.#dropUnusedFields({ object, old }, context);
      this.#prepareMainUpdate(object, old, context);
      const ownErrors = await this.#pass(() =>
        this.#ratchetErrors(
          strategy.validateUpdate?.(object, old, strategyContext(context)) ?? strategy.validate?.(object),
          () => strategy.validate?.(old),
        ),
      );
      this.check(object, [...validateObjectMeta(object.metadata, resource, 'path-segment'), ...errors, ...ownErrors]);
    }
    // Skip warnings if the generation is unchanged, so that controllers are not warned about a spec that they did not write.
    const { generation } = object.metadata;
    if (subresource === '' && (generation === undefined || generation !== old.metadata.generation))
      for (const warning of strategy.warnings?.(object, old) ?? []) context.warn(warning);
    if (subresource === 'status') for (const warning of strategy.statusWarnings?.(object) ?? []) context.warn(warning);
    const transition = subresource === '' ? await this.hooks.beforeUpdate?.(object, old, context) : undefined;
    await orRollback(
      transition,
      async () => await (context.ownAdmission?.(object, old) ?? this.validateAdmission(attributes)),
    );
    return transition;
  }

  /** Validation ratcheting: drops errors that the stored object already had. Custom resources ratchet in their own validation. */
  #ratchetErrors(
    errors: readonly FieldError[] = [],
    validateOld: () => readonly FieldError[] | undefined,
  ): readonly FieldError[] {
    return isBuiltIn(this.resource) ? withoutOldErrors(errors, () => validateOld() ?? []) : errors;
  }

  #dropUnusedFields(write: Parameters<typeof dropUnusedFields>[1], context: RequestContext): void {
    for (const each of dropUnusedFields(this.resource.model, write, this.#options.enabledGates)) context.warn(each);
  }

  #prepareMainUpdate(object: UnstructuredObject, old: UnstructuredObject, context: UpdateContext): void {
    const { strategy } = this;
    if (strategy.prepareForUpdate !== undefined) strategy.prepareForUpdate(object, old, strategyContext(context));
    else if (this.#hasStatus) copyFields(object, old, 'status');
    this.hooks.prepare?.(object, old);
    this.#bumpGeneration(object, old, context);
  }

  #bumpGeneration(object: UnstructuredObject, old: UnstructuredObject, context: UpdateContext): void {
    if (!tracksGeneration(this.resource)) return;
    const changed = this.strategy.specChanged?.(object, old) ?? specDiffers(object, old);
    const before = old.metadata.generation ?? 0;
    if (changed || context.changesSpec?.() === true) object.metadata.generation = before + 1;
  }

  async #trackFields(
    object: UnstructuredObject,
    old: UnstructuredObject | undefined,
    context: RequestContext,
  ): Promise<void> {
    const { versions, resource, strategy } = this;
    const resetFields = resetFieldsOf(resource, strategy, context.fieldManager?.subresource ?? '');
    await trackFields(object, { old, versions, resetFields }, context);
  }

  /** @throws StatusError Invalid that lists all `errors`, unless there are none. */
  check(object: UnstructuredObject, errors: readonly FieldError[]): void {
    if (errors.length > 0) throw newInvalid(this.resource, object.metadata.name ?? '', errors);
  }

  attributes(
    operation: AdmissionAttributes['operation'],
    subresource: string,
    object: UnstructuredObject | undefined,
    oldObject: UnstructuredObject | undefined,
    context: RequestContext & { readonly options?: unknown },
  ): AdmissionAttributes {
    const { equivalents } = this.#options;
    return {
      operation,
      resource: this.resource,
      requestResource: equivalents?.resources.find((each) => apiVersionOf(each) === context.fieldManager?.apiVersion),
      equivalents,
      subresource,
      namespace: context.namespace,
      name: (object ?? oldObject)?.metadata.name ?? '',
      user: context.user,
      dryRun: context.dryRun,
      object,
      oldObject,
      ...(context.options === undefined ? {} : { options: context.options }),
      ...(context.annotate === undefined ? {} : { annotate: context.annotate }),
      waits: context.waits,
      warn: (message) => context.warn(message),
    };
  }

  async admit(attributes: AdmissionAttributes): Promise<void> {
    await this.#options.admission.admit(attributes);
  }

  async validateAdmission(attributes: AdmissionAttributes): Promise<void> {
    await this.#options.admission.validate(attributes);
  }
}

/** Runs a step between a hook and the write, and rolls back the hook's transition if it fails. */
async function orRollback<T>(transition: Transition | undefined, step: () => Promise<T>): Promise<T> {
  try {
    return await step();
  } catch (error) {
    await transition?.rollback();
    throw error;
  }
}

/** The AlreadyExists error, which says so if the stored object is terminating. */
function newNameTaken(resource: Resource, name: string, stored: unknown): StatusError {
  const error = newAlreadyExists(resource, name);
  try {
    if (!Buffer.isBuffer(stored) || decodeObject(stored, 0).metadata.deletionTimestamp === undefined) return error;
  } catch {
    // The name of an unreadable object is taken all the same.
    return error;
  }
  return new StatusError({ ...error.status, message: `object is being deleted: ${error.message}` });
}

function written(object: UnstructuredObject, value: Buffer, revision: number): WrittenObject {
  object.metadata.resourceVersion = String(revision);
  return { object, bytes: responseBytes(value, revision) };
}

export function strategyContext(context: RequestContext): StrategyContext {
  return {
    now: formatTime(context.nowMs),
    user: context.user,
    warn: (message) => context.warn(message),
    apiVersion: context.fieldManager?.apiVersion,
  };
}

/**
 * Checks the UID in a request body against the object at that name. A missing object has the UID `''`.
 * @throws StatusError Conflict if they differ.
 */
export function checkUid(registry: GenericRegistry, current: Pick<Stored, 'metadata'>, uid: string | undefined): void {
  if (uid === undefined || uid === '' || uid === current.metadata.uid) return;
  const { name } = current.metadata;
  throw newConflict(
    registry.resource,
    name,
    `StorageError: invalid object, Code: 4, Key: ${registry.keyOf(namespaceOf(current), name)}, ResourceVersion: 0, AdditionalErrorMsg: ${uidMismatch(uid, current.metadata.uid)}`,
  );
}

/** Upstream's message for a failed UID precondition. */
export function uidMismatch(expected: string, actual: string): string {
  return `Precondition failed: UID in precondition: ${expected}, UID in object meta: ${actual}`;
}

/**
 * The resourceVersion that an update requires of the stored object. It is a uint64, and 0 is the same as none.
 * @throws StatusError with code 500, as upstream, if it is not such a number.
 */
export function requiredVersionOf({ metadata: { resourceVersion = '' } }: UnstructuredObject): string | undefined {
  const version = resourceVersion.replace(/^0+/u, '');
  if (version === '') return undefined;
  if (/^\d{1,20}$/u.test(version) && BigInt(version) < 2n ** 64n) return version;
  const problem = /^\d+$/u.test(version) ? 'value out of range' : 'invalid syntax';
  throw newUnknownError(`strconv.ParseUint: parsing ${JSON.stringify(resourceVersion)}: ${problem}`);
}

/** @throws StatusError Conflict if a given UID or resourceVersion does not match the object's. */
export function checkPreconditions(
  resource: Resource,
  object: Stored,
  uid: string | undefined,
  resourceVersion: string | undefined,
): void {
  const { name } = object.metadata;
  if (uid !== undefined && uid !== '' && uid !== object.metadata.uid)
    throw newConflict(resource, name, uidMismatch(uid, object.metadata.uid));
  if (resourceVersion !== undefined && resourceVersion !== '' && resourceVersion !== object.metadata.resourceVersion)
    throw newModifiedConflict(resource, name);
}

/** Whether this update leaves a terminating object with no finalizer and no grace period, so that it must be deleted. */
function shouldDeleteDuringUpdate(object: UnstructuredObject, old: UnstructuredObject): boolean {
  return (
    old.metadata.deletionTimestamp !== undefined &&
    (object.metadata.finalizers ?? []).length === 0 &&
    (old.metadata.deletionGracePeriodSeconds ?? 0) === 0 &&
    // A namespace's `spec.finalizers` must be empty too.
    (object.kind !== 'Namespace' ||
      ((object['spec'] as { finalizers?: string[] } | undefined)?.finalizers ?? []).length === 0)
  );
}

/** Whether anything but metadata and status differs. */
function specDiffers(object: UnstructuredObject, old: UnstructuredObject): boolean {
  const { metadata: _a, status: _b, ...rest } = object;
  const { metadata: _c, status: _d, ...oldRest } = old;
  return !equalJson(rest, oldRest);
}
