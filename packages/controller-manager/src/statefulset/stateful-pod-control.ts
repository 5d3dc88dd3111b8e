import {
  isAlreadyExists,
  isBeingDeleted,
  isConflict,
  keyOf,
  namespaceOf,
  persistentVolumeClaims,
  pods,
  type Named,
  type PersistentVolumeClaim,
  type Pod,
  type StatefulSet,
  type Stored,
} from '@naru/api';
import { unlessGone, type Client, type EventRecorder, type Lister } from '@naru/client';
import { messageOf } from '@naru/component';
import { isNamespaceTerminating } from '../namespace/terminating.ts';
import { deleteByUid } from '../writes.ts';
import {
  claimNames,
  claimsFor,
  hasUnexpectedController,
  planClaimOwners,
  storageMatches,
  volumesFor,
} from './plan/claims.ts';
import { identityLabels, identityMatches, ordinalOf } from './plan/identity.ts';
import type { StatefulSetAction } from './plan.ts';

type Verb = 'Create' | 'Update' | 'Delete';

/** Writes the pods and PVCs of StatefulSets, and records the events. */
export class StatefulPodControl {
  readonly #client: Client;
  readonly #recorder: EventRecorder;
  readonly #claims: Lister<PersistentVolumeClaim>;
  /** The cached PVCs that a write has replaced, by key of their StatefulSet. */
  readonly #replacedClaims = new Map<string, Stored<PersistentVolumeClaim>[]>();

  constructor(client: Client, recorder: EventRecorder, claims: Lister<PersistentVolumeClaim>) {
    this.#client = client;
    this.#recorder = recorder;
    this.#claims = claims;
  }

  /** Whether the cache has the PVC owners that were written. Without them, a new pod could get a PVC that is about to be deleted. */
  areClaimsCached(set: Stored<StatefulSet>): boolean {
    const isStale = this.#replacedClaims
      .get(keyOf(set))
      ?.some(
        ({ metadata: { name, resourceVersion } }) =>
          this.#claims.get(namespaceOf(set), name)?.metadata.resourceVersion === resourceVersion,
      );
    if (isStale !== true) this.forget(set);
    return isStale !== true;
  }

  forget(set: Stored<StatefulSet>): void {
    this.#replacedClaims.delete(keyOf(set));
  }

  async apply(set: Stored<StatefulSet>, action: StatefulSetAction, signal: AbortSignal): Promise<void> {
    switch (action.type) {
      case 'create':
        return await this.#create(set, action.pod, signal);
      case 'update':
        return await this.#recordPodEvent('Update', set, action.pod, this.#update(set, action.pod, signal));
      case 'delete':
        return await this.#recordPodEvent(
          'Delete',
          set,
          action.pod,
          deleteByUid(this.#client, pods, action.pod, signal),
        );
      case 'createClaims':
        await this.#createClaims(set, action.pod, signal);
        return await this.#recordFailure('Update', set, action.pod, this.#ownClaims(set, action.pod, signal));
      case 'ownClaims':
        return await this.#ownClaims(set, action.pod, signal);
      default:
        action satisfies never;
    }
  }

  async #create(set: Stored<StatefulSet>, pod: Named<Pod>, signal: AbortSignal): Promise<void> {
    await this.#recordFailure('Create', set, pod, this.#createClaims(set, pod, signal));
    const [result] = await Promise.allSettled([
      this.#recordPodEvent('Create', set, pod, this.#client.create(pods, pod, { signal })),
    ]);
    // If the name is taken, the PVCs are in use by a pod of another owner.
    if (result.status === 'fulfilled' || !isAlreadyExists(result.reason))
      await this.#recordFailure('Update', set, pod, this.#ownClaims(set, pod, signal));
    if (result.status === 'rejected') throw result.reason;
  }

  async #update(set: Stored<StatefulSet>, pod: Stored<Pod>, signal: AbortSignal): Promise<void> {
    const { name, namespace, uid } = pod.metadata;
    const hasStorage = storageMatches(set, pod);
    if (!hasStorage) await this.#createClaims(set, pod, signal);
    await this.#ownClaims(set, pod, signal);
    if (hasStorage && identityMatches(pod)) return;
    const patch = {
      metadata: { uid, labels: identityLabels(name, ordinalOf(set, pod) ?? 0) },
      // The API server refuses a change of volumes. The event then tells the user to delete the pod.
      ...(hasStorage ? {} : { spec: { volumes: volumesFor(set, name, pod.spec?.volumes) } }),
    };
    await unlessGone(this.#client.patch(pods, name, 'merge', patch, { namespace, signal }));
  }

  /** Creates the pod's missing PVCs. @throws Error after trying all, if one was refused or is being deleted. */
  async #createClaims(set: Stored<StatefulSet>, pod: Named<Pod>, signal: AbortSignal): Promise<void> {
    const failures: string[] = [];
    for (const claim of claimsFor(set, pod)) {
      const { name } = claim.metadata;
      const present = this.#claims.get(namespaceOf(set), name);
      if (present !== undefined) {
        if (isBeingDeleted(present)) failures.push(`pvc ${name} is being deleted`);
        continue;
      }
      const subject = `Pod ${pod.metadata.name} in StatefulSet ${set.metadata.name}`;
      try {
        await this.#client.create(persistentVolumeClaims, claim, { signal });
        const message = `Create Claim ${name} ${subject} success`;
        this.#recorder.event(set, { type: 'Normal', reason: 'SuccessfulCreate', message });
      } catch (error) {
        if (isAlreadyExists(error)) continue;
        if (isNamespaceTerminating(error)) throw error;
        const message = `Create Claim ${name} for ${subject} failed error: ${messageOf(error)}`;
        this.#recorder.event(set, { type: 'Warning', reason: 'FailedCreate', message });
        failures.push(`failed to create PVC ${name}: ${messageOf(error)}`);
      }
    }
    if (failures.length > 0) throw new Error(failures.length === 1 ? failures[0] : `[${failures.join(', ')}]`);
  }

  /** Sets the owner references of the pod's PVCs according to the retention policy. */
  async #ownClaims(set: Stored<StatefulSet>, pod: Named<Pod>, signal: AbortSignal): Promise<void> {
    const namespace = namespaceOf(set);
    for (const name of claimNames(set, pod.metadata.name).values()) {
      const claim = this.#claims.get(namespace, name);
      if (claim === undefined) continue;
      if (hasUnexpectedController(set, pod, claim)) {
        // The spelling is upstream's.
        const message = `PersistentVolumeClaim ${name} has a conflicting OwnerReference that acts as a manging controller, the retention policy is ignored for this claim`;
        this.#recorder.event(set, { type: 'Warning', reason: 'ConflictingController', message });
      }
      const ownerReferences = planClaimOwners(set, pod, claim);
      if (ownerReferences === undefined) continue;
      const { uid, resourceVersion } = claim.metadata;
      const patch = { metadata: { uid, resourceVersion, ownerReferences } };
      const patched = await unlessGone(
        this.#client.patch(persistentVolumeClaims, name, 'merge', patch, { namespace, signal }),
      );
      if (patched?.metadata.resourceVersion !== resourceVersion)
        this.#replacedClaims.set(keyOf(set), [...(this.#replacedClaims.get(keyOf(set)) ?? []), claim]);
    }
  }

  /** Awaits a write, and records its outcome. */
  async #recordPodEvent(verb: Verb, set: Stored<StatefulSet>, pod: Named<Pod>, write: Promise<unknown>): Promise<void> {
    await this.#recordFailure(verb, set, pod, write);
    const message = `${verb} Pod ${pod.metadata.name} in StatefulSet ${set.metadata.name} successful`;
    this.#recorder.event(set, { type: 'Normal', reason: `Successful${verb}`, message });
  }

  async #recordFailure(verb: Verb, set: Stored<StatefulSet>, pod: Named<Pod>, write: Promise<unknown>): Promise<void> {
    try {
      await write;
    } catch (error) {
      const message = `${verb} Pod ${pod.metadata.name} in StatefulSet ${set.metadata.name} failed error: ${messageOf(error)}`;
      if (!isAlreadyExists(error) && !isConflict(error) && !isNamespaceTerminating(error))
        this.#recorder.event(set, { type: 'Warning', reason: `Failed${verb}`, message });
      throw error;
    }
  }
}
