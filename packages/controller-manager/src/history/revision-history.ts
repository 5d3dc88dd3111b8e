import {
  controllerOf,
  controllerRevisions,
  isAlreadyExists,
  isBeingDeleted,
  keyOf,
  labelSelectorFrom,
  namespaceOf,
  type ControllerRevision,
  type KubeObject,
  type LabelSelector,
  type Named,
  type PodTemplateSpec,
  type Resource,
  type Stored,
} from '@naru/api';
import { unlessGone, type Client, type Informer } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { claim, claimCandidates, controllerIndex } from '../ownership/claim.ts';
import { holdsTemplate, planHistory, type HistoryPlan, type RevisionOwner } from './plan.ts';

/** A workload with a revision history: a DaemonSet or StatefulSet. */
interface Versioned extends KubeObject {
  readonly spec?: {
    readonly selector?: LabelSelector;
    readonly template?: PodTemplateSpec;
  };
  readonly status?: { readonly collisionCount?: number };
}

interface RevisionHistoryOptions<O extends Versioned> {
  readonly owners: Informer<O>;
  readonly hashLabel: RevisionOwner['hashLabel'];
  /** Called with the key of each owner affected by an event of a revision. */
  readonly enqueue: (key: string) => void;
}

/** Reads and writes the ControllerRevisions of one kind of owner. */
export class RevisionHistory<O extends Versioned> {
  readonly #client: Client;
  readonly #revisions: Informer<ControllerRevision>;
  readonly #resource: Resource<O>;
  readonly #hashLabel: RevisionOwner['hashLabel'];

  constructor(context: ControllerContext, { owners, hashLabel, enqueue }: RevisionHistoryOptions<O>) {
    this.#client = context.client;
    this.#revisions = context.informers.informer(controllerRevisions, { indexers: controllerIndex });
    this.#resource = owners.resource;
    this.#hashLabel = hashLabel;
    const changed = (revision: Stored<ControllerRevision>): void => {
      const reference = controllerOf(revision);
      const namespace = namespaceOf(revision);
      // The UID is not compared: a successor of the same name may be using this revision.
      if (reference?.kind === owners.resource.kind) enqueue(`${namespace}/${reference.name}`);
      if (reference !== undefined) return;
      for (const owner of owners.list(namespace))
        if (labelSelectorFrom(owner.spec?.selector).matches(revision.metadata.labels)) enqueue(keyOf(owner));
    };
    this.#revisions.addHandlers({ added: changed, updated: changed, deleted: changed });
  }

  /**
   * Adopts orphaned revisions, and ensures that the current template has one, unless the owner is being deleted.
   * @throws Error on a hash collision, after incrementing the owner's collisionCount so that the retry uses another name.
   */
  async sync(object: Stored<O>, signal: AbortSignal): Promise<HistoryPlan> {
    const owner: RevisionOwner = {
      object,
      resource: this.#resource,
      template: object.spec?.template ?? {},
      collisionCount: object.status?.collisionCount,
      hashLabel: this.#hashLabel,
    };
    const selector = labelSelectorFrom(object.spec?.selector);
    const claimed = await claim({
      client: this.#client,
      owner: object,
      ownerResource: this.#resource,
      resource: controllerRevisions,
      selector,
      candidates: claimCandidates(this.#revisions, object, selector),
      signal,
    });
    const plan = planHistory(owner, claimed);
    if (plan.write === 'none' || isBeingDeleted(object)) return plan;
    const { name, namespace } = plan.update.metadata;
    if (plan.write === 'update') {
      const update = await this.#client.update(controllerRevisions, plan.update, { namespace, signal });
      return { ...plan, update };
    }
    try {
      const update = await this.#client.create(controllerRevisions, plan.update, { signal });
      return { ...plan, update };
    } catch (error) {
      if (!isAlreadyExists(error)) throw error;
      const present = await this.#client.get(controllerRevisions, name, { namespace, signal });
      // It may still belong to a predecessor. Another name would restart the pods that this owner adopts.
      const isOfThisKind = present.metadata.labels?.[this.#hashLabel] !== undefined;
      if (isOfThisKind && holdsTemplate(present, owner.template)) return { ...plan, update: present };
      const status = { ...object.status, collisionCount: (object.status?.collisionCount ?? 0) + 1 };
      const options = { namespace, subresource: 'status', signal };
      await unlessGone(this.#client.update(this.#resource, { ...object, status }, options));
      throw new Error(`hash collision: controllerrevision ${name} has a different template or owner`, { cause: error });
    }
  }

  async delete(revisions: readonly Named<ControllerRevision>[], signal: AbortSignal): Promise<void> {
    for (const { metadata } of revisions) {
      const { name, namespace } = metadata;
      await unlessGone(this.#client.delete(controllerRevisions, name, { namespace, signal }));
    }
  }
}
