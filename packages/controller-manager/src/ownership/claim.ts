import {
  controllerOf,
  isInvalid,
  isNotFound,
  namespaceOf,
  newControllerRef,
  type KubeObject,
  type Resource,
  type Selector,
  type Stored,
} from '@naru/api';
import type { Client, Lister } from '@naru/client';
import { planClaims } from './plan.ts';

const CONTROLLER = 'controller';

function orphansOf(namespace: string): string {
  return `orphans of ${namespace}`;
}

/** The index by which owners find what they control: the controller's uid, or one value per namespace for orphans. */
export const controllerIndex = {
  [CONTROLLER]: (object: KubeObject): readonly string[] => [
    controllerOf(object)?.uid ?? orphansOf(namespaceOf(object)),
  ],
};

/** What `owner` controls. The informer must have the `controllerIndex`. */
export function controlledBy<T extends KubeObject>(lister: Lister<T>, owner: Stored): readonly Stored<T>[] {
  return lister.byIndex(CONTROLLER, owner.metadata.uid);
}

/** What `owner` controls or could adopt: the candidates of `claim`. */
export function claimCandidates<T extends KubeObject>(lister: Lister<T>, owner: Stored): readonly Stored<T>[] {
  return [...controlledBy(lister, owner), ...lister.byIndex(CONTROLLER, orphansOf(namespaceOf(owner)))];
}

interface ClaimOptions<O extends KubeObject, T extends KubeObject> {
  readonly client: Client;
  readonly owner: Stored<O>;
  readonly ownerResource: Resource<O>;
  readonly resource: Resource<T>;
  readonly selector: Selector;
  readonly candidates: readonly Stored<T>[];
  readonly signal: AbortSignal;
  /** Set on what is adopted, and taken from what is let go. */
  readonly finalizers?: readonly string[];
}

/**
 * Adopts the orphans that the owner selects, releases what it no longer selects, and resolves with what it then has.
 * @throws Error when the owner, read from the server, is being deleted or another one of that name: it must not adopt.
 */
export async function claim<O extends KubeObject, T extends KubeObject>(
  options: ClaimOptions<O, T>,
): Promise<Stored<T>[]> {
  const { client, owner, ownerResource, resource, selector, candidates, signal, finalizers = [] } = options;
  const plan = planClaims(owner, selector, candidates);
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
      const adopted = await patchUnlessGone(options, object, patch);
      if (adopted !== undefined) claimed.push(adopted);
    }),
    ...plan.release.map(async (object) => {
      const references = [{ $patch: 'delete', uid: owner.metadata.uid }];
      const removed = finalizers.length === 0 ? {} : { '$deleteFromPrimitiveList/finalizers': finalizers };
      const patch = { metadata: { uid: object.metadata.uid, ownerReferences: references, ...removed } };
      await patchUnlessGone(options, object, patch);
    }),
  ]);
  return claimed;

  async function patchUnlessGone(
    { client }: ClaimOptions<O, T>,
    object: Stored<T>,
    patch: unknown,
  ): Promise<Stored<T> | undefined> {
    const { name, namespace } = object.metadata;
    try {
      return await client.patch(resource, name, 'strategic', patch, { namespace, signal });
    } catch (error) {
      // Invalid: another object has its name by now (the uid differs), or it has no such reference.
      if (isNotFound(error) || isInvalid(error)) return undefined;
      throw error;
    }
  }
}
