/**
 * Deletion: grace periods, finalizers and propagation policies (k8s.io/apiserver/pkg/registry/rest/delete.go,
 * generic/registry/store.go).
 */
import {
  cloneJson,
  fieldInvalid,
  fieldNotSupported,
  formatTime,
  isNotFound,
  newConflict,
  newInvalid,
  newNotFound,
  pushAll,
  type DeleteOptions,
  type FieldError,
  type ObjectMeta,
  type Resource,
  type Stored,
  type UnstructuredObject,
} from '@naru/api';
import {
  strategyContext,
  uidMismatch,
  type GenericRegistry,
  type UpdatedObject,
  type UpdateStep,
} from './generic-registry.ts';
import { isNode } from '../authorization/node-authorizer.ts';
import type { RequestContext } from '../request/request-context.ts';
import { isStoreFull } from '../storage/storage-errors.ts';
import { isNamespace } from './admission.ts';
import type { Strategy } from './strategy.ts';

const orphanFinalizer = 'orphan';
const foregroundFinalizer = 'foregroundDeletion';

const propagationPolicies = ['Foreground', 'Background', 'Orphan'];

/** @throws StatusError Invalid. */
export function validateDeleteOptions({ orphanDependents, propagationPolicy, dryRun = [] }: DeleteOptions): void {
  const errors: FieldError[] = [];
  if (orphanDependents !== undefined && propagationPolicy !== undefined)
    errors.push(
      fieldInvalid(
        'propagationPolicy',
        propagationPolicy,
        'orphanDependents and deletionPropagation cannot be both set',
      ),
    );
  if (propagationPolicy !== undefined && !propagationPolicies.includes(propagationPolicy))
    errors.push(fieldNotSupported('propagationPolicy', propagationPolicy, [...propagationPolicies, 'nil']));
  pushAll(errors, dryRunErrors(dryRun));
  if (errors.length > 0) throw newInvalid({ group: 'meta.k8s.io', kind: 'DeleteOptions' }, '', errors);
}

/** Checks the `dryRun` option of any write. An empty value is an error too. */
export function dryRunErrors(values: readonly string[]): FieldError[] {
  return values.every((each) => each === 'All') ? [] : [fieldNotSupported('dryRun', values, ['All'])];
}

interface DeleteContext extends RequestContext {
  /** Set if admission has seen the request as another operation, such as an eviction. */
  readonly isAdmitted?: boolean;
}

/** Deletes an object, or sets its deletionTimestamp if finalizers or a grace period delay the removal. */
export async function deleteObject(
  registry: GenericRegistry,
  name: string,
  options: DeleteOptions,
  context: DeleteContext,
): Promise<UpdatedObject> {
  const { namespace } = context;
  /** The object's UID, if the request ends its grace period. It is then removed by a second write. */
  let expired: string | undefined;
  const step: UpdateStep = async (old) => {
    expired = undefined;
    // Only a strategy modifies anything below the top level and the metadata.
    const object =
      registry.strategy.prepareForDelete === undefined ? { ...old, metadata: { ...old.metadata } } : cloneJson(old);
    checkDeletion(registry.resource, object, options);
    const isRepeated = isPending(registry.resource, old, options);
    // The response holds the object, and only admission keeps a node from deleting other nodes' pods.
    if (context.isAdmitted !== true && (!isRepeated || isNode(context.user))) {
      const attributes = registry.attributes('DELETE', '', undefined, old, { ...context, options });
      await registry.admit(attributes);
      await registry.validateAdmission(attributes);
    }
    if (isRepeated) return { object };
    if (old.metadata.deletionTimestamp === undefined) {
      registry.strategy.prepareForDelete?.(object, strategyContext(context));
      // A strategy that sets the timestamp itself has marked the object completely.
      if (object.metadata.deletionTimestamp !== undefined) return { object };
    }
    const remove = isNamespace(registry.resource)
      ? markNamespace(object, options, registry, context)
      : markObject(object, options, registry, context);
    const isGraceful = registry.strategy.gracePeriodSeconds !== undefined;
    if (remove && isGraceful && old.metadata.deletionGracePeriodSeconds !== 0 && !context.dryRun) {
      // Watchers get a removed object as it was stored, and the kubelet must learn that the pod has no grace period left.
      expired = old.metadata.uid;
      return { object };
    }
    // A removed object is returned unchanged, unless it was terminating or has a grace period that this request updates.
    const isMarked = old.metadata.deletionTimestamp !== undefined || isGraceful;
    return { object: remove && !isMarked ? old : object, remove };
  };
  const remove: UpdateStep = (object) => {
    if (object.metadata.uid !== expired) throw newNotFound(registry.resource, name);
    return Promise.resolve({ object, remove: true });
  };
  let marked: UpdatedObject;
  try {
    marked = await registry.guaranteedUpdate(namespace, name, context, step);
  } catch (error) {
    // A full store refuses updates, and needs deletions to recover.
    if (expired === undefined || !isStoreFull(error)) throw error;
    return await registry.guaranteedUpdate(namespace, name, context, remove);
  }
  if (expired === undefined) return marked;
  try {
    return await registry.guaranteedUpdate(namespace, name, context, remove, marked);
  } catch (error) {
    // Any write to the marked pod removes it too.
    if (isNotFound(error)) return { ...marked, effect: 'removed' };
    throw error;
  }
}

/** Whether a deletion is under way that this request cannot speed up. The request then changes nothing, and skips admission. */
function isPending(resource: Resource, object: UnstructuredObject, options: DeleteOptions): boolean {
  const { deletionTimestamp, deletionGracePeriodSeconds: pending = 0 } = object.metadata;
  if (deletionTimestamp === undefined) return false;
  if (isNamespace(resource)) return hasSpecFinalizers(object);
  return pending > 0 && (requestedGracePeriod(options) ?? pending) >= pending;
}

/** As upstream, a negative grace period is treated as one second. */
function requestedGracePeriod({ gracePeriodSeconds: seconds }: DeleteOptions): number | undefined {
  return seconds !== undefined && seconds < 0 ? 1 : seconds;
}

function hasSpecFinalizers({ spec }: UnstructuredObject): boolean {
  return ((spec as { finalizers?: string[] } | undefined)?.finalizers ?? []).length > 0;
}

/** @throws StatusError Conflict if the UID or resourceVersion precondition does not match. */
export function checkDeletion(resource: Resource, { metadata }: Stored, { preconditions = {} }: DeleteOptions): void {
  const { name, uid, resourceVersion = '' } = metadata;
  const { uid: ofUid = uid, resourceVersion: ofVersion = resourceVersion } = preconditions;
  const isOther = ofUid !== uid;
  if (!isOther && ofVersion === resourceVersion) return;
  // Upstream checks a namespace's preconditions separately, with different messages.
  if (isNamespace(resource))
    throw newConflict(
      resource,
      name,
      isOther
        ? uidMismatch(ofUid, uid)
        : `Precondition failed: ResourceVersion in precondition: ${ofVersion}, ResourceVersion in object meta: ${resourceVersion}`,
    );
  throw newConflict(
    { group: resource.group, resource: resource.kind },
    name,
    isOther
      ? `the UID in the precondition (${ofUid}) does not match the UID in record (${uid}). The object might have been deleted and then recreated`
      : `the ResourceVersion in the precondition (${ofVersion}) does not match the ResourceVersion in record (${resourceVersion}). The object might have been modified`,
  );
}

/** Sets the object's deletion metadata and finalizers. Returns true if the object can be removed immediately. */
function markObject(
  object: UnstructuredObject,
  options: DeleteOptions,
  registry: GenericRegistry,
  context: RequestContext,
): boolean {
  const { metadata } = object;
  const grace = gracePeriodOf(object, options, registry);
  setFinalizers(metadata, finalizersFor(metadata, options, registry.strategy.defaultPropagation));
  const pendingFinalizers = (metadata.finalizers ?? []).length > 0;
  if (grace === undefined || grace === 0) {
    if (pendingFinalizers || grace === 0) mark(metadata, 0, context.nowMs);
    return !pendingFinalizers;
  }
  mark(metadata, grace, context.nowMs);
  return false;
}

/** The grace period in seconds; undefined for kinds without one. */
function gracePeriodOf(
  object: UnstructuredObject,
  options: DeleteOptions,
  registry: GenericRegistry,
): number | undefined {
  const requested = requestedGracePeriod(options);
  const grace = registry.strategy.gracePeriodSeconds?.(object, requested);
  const { deletionTimestamp, deletionGracePeriodSeconds: pending = 0 } = object.metadata;
  if (grace === undefined || deletionTimestamp === undefined) return grace;
  // The grace period of a pending deletion can only be shortened, and only by the request.
  return requested === undefined || pending < requested ? pending : requested;
}

/** Sets deletionTimestamp, or moves it earlier if the grace period is shortened, but not into the past. */
function mark(metadata: ObjectMeta, graceSeconds: number, nowMs: number): void {
  const { deletionTimestamp, deletionGracePeriodSeconds: before } = metadata;
  if (deletionTimestamp === undefined) {
    metadata.deletionTimestamp = formatTime(nowMs + durationMs(graceSeconds));
    if (metadata.generation !== undefined && metadata.generation > 0) metadata.generation++;
  } else if (before !== undefined && before > graceSeconds) {
    const requestedAt = Date.parse(deletionTimestamp) - durationMs(before);
    const deadlineMs = requestedAt + durationMs(graceSeconds);
    metadata.deletionTimestamp = formatTime(Math.max(deadlineMs, nowMs));
    if (deadlineMs < nowMs) {
      // The new period is already over. One second keeps the deletion graceful, so that the kubelet still completes it.
      metadata.deletionGracePeriodSeconds = Math.min(graceSeconds, 1);
      return;
    }
  }
  metadata.deletionGracePeriodSeconds = before !== undefined && before < graceSeconds ? before : graceSeconds;
}

/** Wraps around beyond 292 years, as Go's time.Duration does, so every int64 gives a valid timestamp. */
function durationMs(seconds: number): number {
  return Number(BigInt.asIntN(64, BigInt(String(seconds)) * 1_000_000_000n) / 1_000_000n);
}

/**
 * The object's finalizers, with `orphan` or `foregroundDeletion` set according to the propagation policy. The options take
 * precedence over existing finalizers, and those over the kind's default.
 */
function finalizersFor(
  metadata: ObjectMeta,
  options: DeleteOptions,
  defaultPropagation: Strategy['defaultPropagation'],
): string[] {
  const present = metadata.finalizers ?? [];
  const others = present.filter((each) => each !== orphanFinalizer && each !== foregroundFinalizer);
  if (defaultPropagation === 'Unsupported') return others;
  const { orphanDependents, propagationPolicy } = options;
  const hasExplicitPolicy = orphanDependents !== undefined || propagationPolicy !== undefined;
  const orphan = hasExplicitPolicy
    ? orphanDependents === true || propagationPolicy === 'Orphan'
    : present.includes(orphanFinalizer) || (defaultPropagation === 'Orphan' && !present.includes(foregroundFinalizer));
  const foreground = hasExplicitPolicy
    ? propagationPolicy === 'Foreground'
    : !orphan && present.includes(foregroundFinalizer);
  const wanted = [...others];
  if (orphan) wanted.push(orphanFinalizer);
  if (foreground) wanted.push(foregroundFinalizer);
  const isSame = wanted.length === present.length && new Set(wanted).isSubsetOf(new Set(present));
  return isSame ? present : wanted;
}

function setFinalizers(metadata: ObjectMeta, finalizers: string[]): void {
  if (finalizers.length === 0) delete metadata.finalizers;
  else metadata.finalizers = finalizers;
}

/** Marks a namespace as Terminating. Returns true if it has no finalizers; otherwise the namespace controller finalizes it. */
function markNamespace(
  object: UnstructuredObject,
  options: DeleteOptions,
  registry: GenericRegistry,
  context: RequestContext,
): boolean {
  const { metadata } = object;
  setFinalizers(metadata, finalizersFor(metadata, options, registry.strategy.defaultPropagation));
  metadata.deletionTimestamp ??= formatTime(context.nowMs);
  object['status'] = { ...(object['status'] as object | undefined), phase: 'Terminating' };
  return !hasSpecFinalizers(object) && (metadata.finalizers ?? []).length === 0;
}

/** Resources whose DELETE response is the deleted object. The others respond with a Status. */
const returnsDeletedObject: ReadonlySet<string> = new Set([
  'csidrivers.storage.k8s.io',
  'csinodes.storage.k8s.io',
  'deviceclasses.resource.k8s.io',
  'devicetaintrules.resource.k8s.io',
  'persistentvolumeclaims.',
  'persistentvolumes.',
  'pods.',
  'podtemplates.',
  'resourceclaims.resource.k8s.io',
  'resourceclaimtemplates.resource.k8s.io',
  'resourcequotas.',
  'resourceslices.resource.k8s.io',
  'serviceaccounts.',
  'services.',
  'storageclasses.storage.k8s.io',
  'volumeattachments.storage.k8s.io',
  'volumeattributesclasses.storage.k8s.io',
]);

/** Whether the DELETE response is the object rather than a Status. */
export function respondsWithObject({ group, resource }: Resource, result: UpdatedObject): boolean {
  return result.effect !== 'removed' || returnsDeletedObject.has(`${resource}.${group}`);
}
