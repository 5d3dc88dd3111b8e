import {
  equalJson,
  isConflict,
  isNotFound,
  namespaceOf,
  type OwnerReference,
  type Resource,
  type Stored,
} from '@naru/api';
import { Controller, isUnserved, type EventRecorder, type ReconcileResult } from '@naru/client';
import { realTime, waitAtMost } from '@naru/component';
import type { ControllerContext, ControlLoop } from '../controller-context.ts';
import { AbsentOwners } from './absent-owners.ts';
import { DependencyWatcher, hasBuiltInName, SYNC_TIMEOUT_MS } from './dependency-watcher.ts';
import { formatIdentity, identityOf, type Identity } from './plan/identity.ts';
import {
  blockingDependents,
  FOREGROUND_FINALIZER,
  isDeletingDependents,
  isOrphaning,
  isTerminating,
  ObjectGraph,
  ORPHAN_FINALIZER,
  type GraphChanges,
  type GraphNode,
} from './plan/graph.ts';
import { planDependent, type OwnerState } from './plan.ts';

/** Delay between start attempts while discovery fails. */
const START_RETRY_MS = 2000;
/** Delay between attempts to orphan while the graph is incomplete. */
const ORPHAN_RETRY_MS = 500;
/** Interval between checks of an owner that exists, but that no watch has reported. */
const UNOBSERVED_CHECK_MS = 30_000;

interface Dependent {
  readonly identity: Identity;
  readonly object: Stored;
  readonly states: ReadonlyMap<OwnerReference, OwnerState>;
}

/**
 * Deletes objects whose owners are gone, and implements foreground and orphan deletion. The caches only trigger checks: an
 * owner's absence is always confirmed with the API server, by UID.
 */
export class GarbageCollector implements ControlLoop {
  readonly #context: ControllerContext;
  readonly #graph = new ObjectGraph();
  readonly #absent = new AbsentOwners();
  readonly #watcher: DependencyWatcher;
  readonly #recorder: EventRecorder;
  readonly #attemptToDelete: Controller;
  readonly #attemptToOrphan: Controller;
  readonly #stop = new AbortController();
  #starting: Promise<void> | undefined;

  constructor(context: ControllerContext) {
    this.#context = context;
    const { clock, logger, registry, options } = context;
    this.#recorder = context.recorder('garbage-collector-controller');
    this.#watcher = new DependencyWatcher(context, {
      observed: (resource, { metadata }) => this.#enqueue(this.#graph.observe({ resource, metadata })),
      removed: (_resource, { metadata }) => this.#removed(metadata.uid),
      unwatched: (resource) => this.#enqueue(this.#graph.forget(resource)),
    });
    const shared = { workers: options.concurrentSyncs.garbageCollector, clock, logger, registry };
    this.#attemptToDelete = new Controller({
      ...shared,
      name: 'garbage_collector_attempt_to_delete',
      reconcile: async (uid, { signal }) => await this.#deleteItem(uid, signal),
    });
    this.#attemptToOrphan = new Controller({
      ...shared,
      name: 'garbage_collector_attempt_to_orphan',
      reconcile: async (uid, { signal }) => await this.#orphanItem(uid, signal),
    });
  }

  start(signal: AbortSignal): void {
    const stop = AbortSignal.any([signal, this.#stop.signal]);
    this.#starting = this.#start(stop);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('the garbage collector is disposed'));
    await this.#starting;
    await this.#attemptToDelete[Symbol.asyncDispose]();
    await this.#attemptToOrphan[Symbol.asyncDispose]();
    await this.#watcher[Symbol.asyncDispose]();
  }

  /**
   * Starts the workers. The graph may lack dependents until all informers have synced. Deletion starts after a timeout anyway,
   * since it confirms each owner's absence.
   */
  async #start(signal: AbortSignal): Promise<void> {
    const { clock, logger } = this.#context;
    while (!signal.aborted) {
      try {
        await this.#watcher.start(signal);
        await waitAtMost(realTime(clock), SYNC_TIMEOUT_MS, this.#watcher.synced(signal));
        this.#attemptToDelete.start(signal);
        this.#attemptToOrphan.start(signal);
        return;
      } catch (error) {
        if (signal.aborted) return;
        logger.warn({ err: error }, 'failed to start the garbage collector, retrying');
        await clock.sleep(START_RETRY_MS, { signal, kind: 'retry' }).catch(() => {});
      }
    }
  }

  #enqueue({ attemptToDelete, attemptToOrphan, crossNamespaceReferences }: GraphChanges): void {
    for (const { uid } of attemptToDelete) this.#attemptToDelete.queue.add(uid);
    for (const { uid } of attemptToOrphan) this.#attemptToOrphan.queue.add(uid);
    for (const { dependent, reference } of crossNamespaceReferences) {
      const { apiVersion, kind, namespace, name, uid } = dependent;
      const owner = formatIdentity(identityOf(reference, namespace));
      this.#recorder.event(
        { apiVersion, kind, metadata: { name, uid, ...(namespace === '' ? {} : { namespace }) } },
        {
          type: 'Warning',
          reason: 'OwnerRefInvalidNamespace',
          message: `ownerRef ${owner} does not exist in namespace ${JSON.stringify(namespace)}`,
        },
      );
    }
  }

  #removed(uid: string): void {
    const node = this.#graph.get(uid);
    if (node === undefined) return;
    if (node.dependents.size > 0) this.#absent.add(node);
    this.#enqueue(this.#graph.remove(uid));
  }

  /** Records that the API server confirmed the object's absence. */
  #notFound(identity: Identity): void {
    this.#absent.add(identity);
    this.#enqueue(this.#graph.absent(identity));
  }

  async #deleteItem(uid: string, signal: AbortSignal): Promise<ReconcileResult | void> {
    const node = this.#graph.get(uid);
    if (node === undefined) return;
    // Already being deleted, and not waiting for dependents.
    if (isTerminating(node) && !isDeletingDependents(node)) return;
    // Copy the identity before the request, because a watch event may change the node meanwhile.
    const identity = this.#identityOf(node);
    if (identity === undefined) return;
    if (await this.#deleteAsObserved(node, identity, signal)) return;
    const live = await this.#getNode(node, signal);
    if (live === undefined) {
      this.#notFound(identity);
      return;
    }
    if (node.virtual) return { requeueAfterMs: UNOBSERVED_CHECK_MS, requeueKind: 'periodic' };
    if (isTerminating(live)) {
      // Until the graph shows the deletion, it may also lack dependents. The pending event requeues the node.
      if (isDeletingDependents(node)) await this.#finishForeground(node, live, signal);
      return;
    }
    const states = await this.#ownerStates(live, signal);
    if (states !== undefined) await this.#collect(node, { identity, object: live, states }, signal);
  }

  /**
   * Deletes a dependent without reading it first, if all its owners are known to be absent. The delete's preconditions confirm the
   * observed state. Resolves with false if the dependent must be read.
   */
  async #deleteAsObserved(node: GraphNode, identity: Identity, signal: AbortSignal): Promise<boolean> {
    const { resource, metadata, owners, namespace, apiVersion, kind } = node;
    // An aggregated API server may ignore preconditions, and would delete a dependent that has just been orphaned.
    if (resource === undefined || !hasBuiltInName(resource)) return false;
    if (metadata?.resourceVersion === undefined || isTerminating(node) || owners.length === 0) return false;
    if (!owners.every((reference) => this.#isKnownAbsent(reference, namespace))) return false;
    const states = new Map(owners.map((reference) => [reference, 'dangling'] as const));
    try {
      await this.#collect(node, { identity, object: { apiVersion, kind, metadata }, states }, signal);
      return true;
    } catch (error) {
      if (isConflict(error)) return false;
      throw error;
    }
  }

  #isKnownAbsent(reference: OwnerReference, namespace: string): boolean {
    return this.#absent.has(identityOf(reference, namespace)) || this.#absent.has(identityOf(reference, ''));
  }

  /** Keeps, updates or deletes a dependent according to the states of its owners. */
  async #collect(node: GraphNode, { identity, object, states }: Dependent, signal: AbortSignal): Promise<void> {
    const { client } = this.#context;
    const { resource, uid } = node;
    if (resource === undefined) return;
    const plan = planDependent(node, object.metadata, states);
    const { name, namespace, resourceVersion, ownerReferences } = object.metadata;
    switch (plan.type) {
      case 'keep':
        return;
      case 'dropOwners':
        await this.#patchMetadata(resource, object, { ownerReferences: plan.ownerReferences }, signal);
        return;
      case 'delete': {
        if (plan.unblock !== undefined)
          await this.#patchMetadata(resource, object, { ownerReferences: plan.unblock }, signal);
        const remove = async (preconditions: { readonly uid: string }): Promise<unknown> => {
          const body = { preconditions, propagationPolicy: plan.propagationPolicy };
          return await client.delete(resource, name, { namespace, signal, body });
        };
        // The resourceVersion precondition guards against a concurrent adoption.
        const preconditions =
          plan.unblock === undefined && resourceVersion !== undefined ? { uid, resourceVersion } : { uid };
        try {
          await remove(preconditions).catch(async (error: unknown) => {
            // Other changes must not keep an object that is updated all the time from being deleted.
            const live = isConflict(error) ? await this.#getNode(node, signal) : undefined;
            if (live === undefined || !equalJson(live.metadata.ownerReferences, ownerReferences)) throw error;
            await remove({ uid });
          });
        } catch (error) {
          if (await this.#isAbsent(error, resource, signal)) this.#notFound(identity);
          else throw error;
        }
        return;
      }
      default:
        plan satisfies never;
    }
  }

  /** Enqueues the dependents that block a foreground deletion, or removes the finalizer if there are none. */
  async #finishForeground(node: GraphNode, live: Stored, signal: AbortSignal): Promise<void> {
    const blocking = blockingDependents(node);
    if (blocking.length > 0) {
      for (const each of blocking) if (!isTerminating(each)) this.#attemptToDelete.queue.add(each.uid);
      return;
    }
    await this.#removeFinalizer(node, live, FOREGROUND_FINALIZER, signal);
  }

  async #orphanItem(uid: string, signal: AbortSignal): Promise<ReconcileResult> {
    const node = this.#graph.get(uid);
    if (node === undefined || !isOrphaning(node)) return {};
    // A dependent that the graph lacks would keep its owner reference, and be deleted later.
    if (this.#watcher.isSyncing) return { requeueAfterMs: ORPHAN_RETRY_MS, requeueKind: 'retry' };
    const results = await Promise.allSettled(
      [...node.dependents].map(async (dependent) => await this.#release(dependent, uid, signal)),
    );
    const failure = results.find((result) => result.status === 'rejected');
    if (failure !== undefined) throw failure.reason;
    const live = await this.#getNode(node, signal);
    if (live !== undefined) await this.#removeFinalizer(node, live, ORPHAN_FINALIZER, signal);
    return {};
  }

  async #release(dependent: GraphNode, owner: string, signal: AbortSignal): Promise<void> {
    const live = await this.#getNode(dependent, signal);
    const references = live?.metadata.ownerReferences;
    if (live === undefined || dependent.resource === undefined || references === undefined) return;
    const ownerReferences = references.filter((each) => each.uid !== owner);
    if (ownerReferences.length === references.length) return;
    await this.#patchMetadata(dependent.resource, live, { ownerReferences }, signal);
  }

  async #removeFinalizer(node: GraphNode, live: Stored, finalizer: string, signal: AbortSignal): Promise<void> {
    const present = live.metadata.finalizers ?? [];
    if (node.resource === undefined || !present.includes(finalizer)) return;
    const finalizers = present.filter((each) => each !== finalizer);
    await this.#patchMetadata(node.resource, live, { finalizers }, signal);
  }

  /** Replaces ownerReferences or finalizers, on condition that the object has not changed since it was read. */
  async #patchMetadata(
    resource: Resource,
    live: Stored,
    change: { readonly ownerReferences?: readonly OwnerReference[]; readonly finalizers?: readonly string[] },
    signal: AbortSignal,
  ): Promise<void> {
    const { name, namespace, uid, resourceVersion } = live.metadata;
    const patch = { metadata: { uid, resourceVersion, ...change } };
    try {
      await this.#context.client.patch(resource, name, 'merge', patch, { namespace, signal });
    } catch (error) {
      if (!(await this.#isAbsent(error, resource, signal))) throw error;
    }
  }

  /** Fetches the node's object from the API server. Returns undefined if it is gone or has a different UID. */
  async #getNode(node: GraphNode, signal: AbortSignal): Promise<Stored | undefined> {
    const resource = node.resource ?? this.#watcher.resourceOf(node.apiVersion, node.kind);
    if (resource === undefined) return this.#unknownKind(node.apiVersion, node.kind);
    return await this.#getByUid(resource, node.namespace, node.name, node.uid, signal);
  }

  async #getByUid(
    resource: Resource,
    namespace: string,
    name: string,
    uid: string,
    signal: AbortSignal,
  ): Promise<Stored | undefined> {
    try {
      const options = resource.namespaced ? { namespace, signal } : { signal };
      const live = await this.#context.client.get(resource, name, options);
      return live.metadata.uid === uid ? live : undefined;
    } catch (error) {
      if (await this.#isAbsent(error, resource, signal)) return undefined;
      throw error;
    }
  }

  /**
   * Classifies each of the object's owner references. Returns undefined if a cluster-scoped object names a namespaced owner: such
   * a reference cannot be resolved, so the object is left alone.
   */
  async #ownerStates(
    { metadata }: Stored,
    signal: AbortSignal,
  ): Promise<ReadonlyMap<OwnerReference, OwnerState> | undefined> {
    const states = new Map<OwnerReference, OwnerState>();
    const namespace = namespaceOf({ metadata });
    for (const reference of metadata.ownerReferences ?? []) {
      // Check the cache first, so that an owner counts as absent even after its kind has stopped being served.
      if (this.#isKnownAbsent(reference, namespace)) {
        states.set(reference, 'dangling');
        continue;
      }
      const { apiVersion, kind, name, uid } = reference;
      const resource = this.#watcher.resourceOf(apiVersion, kind);
      if (resource === undefined) return this.#unknownKind(apiVersion, kind);
      if (resource.namespaced && namespace === '') return undefined;
      const owner = await this.#getByUid(resource, namespace, name, uid, signal);
      if (owner === undefined) {
        this.#absent.add(identityOf(reference, resource.namespaced ? namespace : ''));
        states.set(reference, 'dangling');
        continue;
      }
      states.set(reference, isDeletingDependents(owner) ? 'waiting' : 'solid');
    }
    return states;
  }

  /** The identity to look up. Undefined for a virtual node that has a namespaced kind but no namespace, and so cannot exist. */
  #identityOf(node: GraphNode): Identity | undefined {
    const { uid, apiVersion, kind, name } = node;
    const resource = node.resource ?? this.#watcher.resourceOf(apiVersion, kind);
    if (resource === undefined) return this.#unknownKind(apiVersion, kind);
    if (resource.namespaced && node.namespace === '') return undefined;
    return { uid, apiVersion, kind, name, namespace: resource.namespaced ? node.namespace : '' };
  }

  /** Whether the error says that an object does not exist. A 404 for a version that is no longer served does not. */
  async #isAbsent(error: unknown, resource: Resource, signal: AbortSignal): Promise<boolean> {
    if (!isUnserved(error)) return isNotFound(error);
    if (await this.#watcher.isDeleted(resource, signal)) return true;
    this.#watcher.refresh();
    return false;
  }

  /** Schedules rediscovery and fails the sync. Dependents of an owner of unknown kind are never deleted. */
  #unknownKind(apiVersion: string, kind: string): never {
    this.#watcher.refresh();
    throw new Error(`no matches for kind ${JSON.stringify(kind)} in version ${JSON.stringify(apiVersion)}`);
  }
}
