import {
  controllerOf,
  isInvalid,
  isNotFound,
  labelTerms,
  namespaceOf,
  newControllerRef,
  type KubeObject,
  type Resource,
  type Selector,
  type Stored,
} from '@naru/api';
import { ignoreErrors, type Client, type Informer, type Lister } from '@naru/client';
import { selectedBy } from '../label-lookup.ts';
import { planClaims } from './plan.ts';

const CONTROLLER = 'controller';
const ORPHANS = 'orphans';

/** Indexes objects by their controller's UID, and orphans by their labels. */
export const controllerIndex = {
  [CONTROLLER]: (object: KubeObject): readonly string[] => {
    const controller = controllerOf(object);
    return controller === undefined ? [] : [controller.uid];
  },
  [ORPHANS]: (object: KubeObject): readonly string[] =>
    controllerOf(object) === undefined ? labelTerms(namespaceOf(object), object.metadata.labels) : [],
};

/** The objects that `owner` controls. The informer must have the `controllerIndex`. */
export function controlledBy<T extends KubeObject>(lister: Lister<T>, owner: Stored): readonly Stored<T>[] {
  return lister.byIndex(CONTROLLER, owner.metadata.uid);
}

/** Resolves the object's controller reference among `owners`. Returns undefined unless the kind and UID match. */
export function cachedControllerOf<O extends KubeObject>(
  object: KubeObject,
  owners: Informer<O>,
): Stored<O> | undefined {
  const reference = controllerOf(object);
  if (reference?.kind !== owners.resource.kind) return undefined;
  const owner = owners.get(namespaceOf(object), reference.name);
  return owner?.metadata.uid === reference.uid ? owner : undefined;
}

/** The objects that `owner` controls, plus the orphans that its selector matches. */
export function claimCandidates<T extends KubeObject>(
  lister: Lister<T>,
  owner: Stored,
  selector: Selector,
): readonly Stored<T>[] {
  return [...controlledBy(lister, owner), ...selectedBy(lister, namespaceOf(owner), selector, ORPHANS)];
}

interface ClaimOptions<O extends KubeObject, T extends KubeObject> {
  readonly client: Client;
  readonly owner: Stored<O>;
  readonly ownerResource: Resource<O>;
  readonly resource: Resource<T>;
  readonly selector: Selector;
  /** A condition besides the selector. */
  readonly isMember?: (object: Stored<T>) => boolean;
  readonly candidates: readonly Stored<T>[];
  readonly signal: AbortSignal;
  /** Finalizers to add on adoption and remove on release. */
  readonly finalizers?: readonly string[];
}

/**
 * Adopts matching orphans and releases owned objects that do not match the selector. Resolves with the objects then owned.
 * @throws Error if a live read before adopting shows that the owner is being deleted or has been replaced.
 */
export async function claim<O extends KubeObject, T extends KubeObject>(
  options: ClaimOptions<O, T>,
): Promise<Stored<T>[]> {
  const { client, owner, ownerResource, resource, selector, candidates, signal, finalizers = [] } = options;
  const plan = planClaims(owner, selector, candidates, options.isMember);
  const claimed = [...plan.owned];
  if (plan.adopt.length > 0) {
    const { name, namespace, uid } = owner.metadata;
    const live = await client.get(ownerResource, name, { namespace, signal });
    if (live.metadata.uid !== uid) throw new Error(`original ${ownerResource.kind} ${name} is gone`);
    if (live.metadata.deletionTimestamp !== undefined)
      throw new Error(`${ownerResource.kind} ${name} is being deleted`);
  }
  const ownerReferences = [newControllerRef(owner, ownerResource)];
  await Promise.all([
    ...plan.adopt.map(async (object) => {
      const added = finalizers.length === 0 ? {} : { finalizers };
      const patch = { metadata: { uid: object.metadata.uid, ownerReferences, ...added } };
      const adopted = await patchUnlessGone(object, patch);
      if (adopted !== undefined) claimed.push(adopted);
    }),
    ...plan.release.map(async (object) => {
      const references = [{ $patch: 'delete', uid: owner.metadata.uid }];
      const removed = finalizers.length === 0 ? {} : { '$deleteFromPrimitiveList/finalizers': finalizers };
      const patch = { metadata: { uid: object.metadata.uid, ownerReferences: references, ...removed } };
      await patchUnlessGone(object, patch);
    }),
  ]);
  return claimed;

  async function patchUnlessGone(object: Stored<T>, patch: unknown): Promise<Stored<T> | undefined> {
    const { name, namespace } = object.metadata;
    const request = client.patch(resource, name, 'strategic', patch, { namespace, signal });
    // Invalid means that the object was replaced (its UID differs) or lacks the owner reference.
    return await ignoreErrors(request, isNotFound, isInvalid);
  }
}
