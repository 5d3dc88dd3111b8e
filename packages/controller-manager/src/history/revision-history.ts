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
import { FOREGROUND_FINALIZER } from '../garbage-collector/plan/graph.ts';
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
  /** Whether a revision that no longer matches the selector is released. Otherwise it is ignored, and deleted with its owner. */
  readonly releases: boolean;
  /** Called with the key of each owner affected by an event of a revision. */
  readonly enqueue: (key: string) => void;
}

/** Reads and writes the ControllerRevisions of one kind of owner. */
export class RevisionHistory<O extends Versioned> {
  readonly #client: Client;
  readonly #revisions: Informer<ControllerRevision>;
  readonly #resource: Resource<O>;
  readonly #hashLabel: RevisionOwner['hashLabel'];
  readonly #releases: boolean;

  constructor(context: ControllerContext, { owners, hashLabel, releases, enqueue }: RevisionHistoryOptions<O>) {
    this.#client = context.client;
    this.#revisions = context.informers.informer(controllerRevisions, { indexers: controllerIndex });
    this.#resource = owners.resource;
    this.#hashLabel = hashLabel;
    this.#releases = releases;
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
   * Adopts orphaned revisions, and ensures that the current template has one, unless the garbage collector is deleting or
   * orphaning them.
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
    const candidates = claimCandidates(this.#revisions, object, selector);
    const claimed = await claim({
      client: this.#client,
      owner: object,
      ownerResource: this.#resource,
      resource: controllerRevisions,
      selector,
      candidates: this.#releases ? candidates : candidates.filter(({ metadata }) => selector.matches(metadata.labels)),
      signal,
    });
    const plan = planHistory(owner, claimed);
    const isCollected =
      isBeingDeleted(object) &&
      (object.metadata.finalizers?.includes(FOREGROUND_FINALIZER) === true ||
        candidates.some((each) => controllerOf(each) === undefined));
    if (plan.write === 'none' || isCollected) return plan;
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
      const isOfThisKind =
        present.metadata.labels?.[this.#hashLabel] !== undefined || controllerOf(present)?.kind === this.#resource.kind;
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
