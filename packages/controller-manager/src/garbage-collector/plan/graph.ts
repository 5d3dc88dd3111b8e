/** The garbage collector's graph of owners and dependents. */
import { apiVersionOf, namespaceOf, type OwnerReference, type Resource, type Stored } from '@naru/api';
import { identityKey, identityOf, refersTo, type Identity } from './identity.ts';

export const ORPHAN_FINALIZER = 'orphan';
export const FOREGROUND_FINALIZER = 'foregroundDeletion';

/** An observed object, or a virtual node: an owner known only from references to it. */
export interface GraphNode extends Identity {
  /** Undefined while the node is virtual. */
  resource: Resource | undefined;
  /** As last observed; undefined while the node is virtual. */
  metadata: Stored['metadata'] | undefined;
  /** A virtual node takes its apiVersion, kind, namespace and name from the first reference to it. */
  apiVersion: string;
  kind: string;
  namespace: string;
  name: string;
  owners: readonly OwnerReference[];
  readonly dependents: Set<GraphNode>;
  /** The object has only been referenced, never observed, and may not exist. */
  virtual: boolean;
}

const unobserved = {
  resource: undefined,
  metadata: undefined,
  virtual: true,
} as const satisfies Partial<GraphNode>;

type Observed = Pick<GraphNode, 'metadata'>;

export const isTerminating = ({ metadata }: Observed): boolean => metadata?.deletionTimestamp !== undefined;

const awaits = (object: Observed, finalizer: string): boolean =>
  isTerminating(object) && object.metadata?.finalizers?.includes(finalizer) === true;

/** Whether the object is in foreground deletion and waits for its dependents. */
export const isDeletingDependents = (object: Observed): boolean => awaits(object, FOREGROUND_FINALIZER);

/** Whether the object is being deleted with the Orphan propagation policy. */
export const isOrphaning = (object: Observed): boolean => awaits(object, ORPHAN_FINALIZER);

/** The nodes to enqueue after a graph update. */
export interface GraphChanges {
  /** Nodes that may need to be deleted, or whose foreground deletion may be complete. */
  readonly attemptToDelete: readonly GraphNode[];
  readonly attemptToOrphan: readonly GraphNode[];
  /** Invalid references to an owner in another namespace. */
  readonly crossNamespaceReferences: readonly DependentReference[];
}

interface DependentReference {
  readonly dependent: GraphNode;
  readonly reference: OwnerReference;
}

interface ObservedObject {
  readonly resource: Resource;
  readonly metadata: Stored['metadata'];
}

/** Accumulates the nodes to enqueue during one graph update. */
class Changes implements GraphChanges {
  readonly #delete = new Set<GraphNode>();
  readonly #orphan = new Set<GraphNode>();
  readonly crossNamespaceReferences: DependentReference[] = [];

  get attemptToDelete(): readonly GraphNode[] {
    return [...this.#delete];
  }

  get attemptToOrphan(): readonly GraphNode[] {
    return [...this.#orphan];
  }

  delete(node: GraphNode): void {
    this.#delete.add(node);
  }

  orphan(node: GraphNode): void {
    this.#orphan.add(node);
  }
}

/**
 * The observed objects and their owner references. Invariant: `a.dependents` contains `b` if and only if `b.owners` contains the
 * UID of `a`, except for references to a virtual `a` that were confirmed dangling.
 */
export class ObjectGraph {
  readonly #nodes = new Map<string, GraphNode>();

  get size(): number {
    return this.#nodes.size;
  }

  get(uid: string): GraphNode | undefined {
    return this.#nodes.get(uid);
  }

  /** Records an added or updated object. */
  observe({ resource, metadata }: ObservedObject): GraphChanges {
    const changes = new Changes();
    const { uid } = metadata;
    const node = this.#nodes.get(uid) ?? this.#insert(uid);
    const first = node.virtual;
    const wasDeletingDependents = isDeletingDependents(node);
    node.virtual = false;
    node.resource = resource;
    node.metadata = metadata;
    node.apiVersion = apiVersionOf(resource);
    node.kind = resource.kind;
    node.namespace = namespaceOf({ metadata });
    node.name = metadata.name;
    if (first)
      for (const dependent of node.dependents)
        for (const reference of dependent.owners)
          if (reference.uid === uid) checkReference({ dependent, reference }, node, changes);
    this.#setOwners(node, metadata.ownerReferences ?? [], changes);
    // Every update enqueues the node, because a finalizer may have been removed and added again between two lists.
    if (isOrphaning(node)) changes.orphan(node);
    if (isDeletingDependents(node)) {
      if (!wasDeletingDependents) for (const dependent of node.dependents) changes.delete(dependent);
      changes.delete(node);
    }
    return changes;
  }

  /** Records a deleted object. */
  remove(uid: string): GraphChanges {
    const changes = new Changes();
    const node = this.#nodes.get(uid);
    if (node !== undefined) this.#remove(node, changes);
    return changes;
  }

  /**
   * Forgets the objects that were last observed through a resource that is no longer watched. They may still exist, so those with
   * dependents become virtual nodes, whose existence is checked.
   */
  forget(resource: Resource): GraphChanges {
    const changes = new Changes();
    for (const node of this.#nodes.values()) {
      if (node.resource !== resource) continue;
      this.#setOwners(node, [], changes);
      Object.assign(node, unobserved);
      if (node.dependents.size === 0) this.#nodes.delete(node.uid);
      else changes.delete(node);
    }
    return changes;
  }

  /**
   * Records that no object has this identity, and enqueues the dependents that refer to it. Other references to the same UID may
   * still be valid.
   */
  absent(identity: Identity): GraphChanges {
    const changes = new Changes();
    const node = this.#nodes.get(identity.uid);
    if (node === undefined) return changes;
    const misled = [...node.dependents].filter(({ owners, namespace }) =>
      owners.some((reference) => refersTo(reference, namespace, identity)),
    );
    if (!node.virtual) {
      if (identityKey(node) === identityKey(identity)) this.#remove(node, changes);
      else for (const dependent of misled) changes.delete(dependent);
      return changes;
    }
    for (const dependent of misled) {
      node.dependents.delete(dependent);
      changes.delete(dependent);
    }
    const [other] = node.dependents;
    const reference = other?.owners.find(({ uid }) => uid === node.uid);
    if (other === undefined || reference === undefined) this.#nodes.delete(node.uid);
    else {
      Object.assign(node, identityOf(reference, other.namespace));
      changes.delete(node);
    }
    return changes;
  }

  #remove(node: GraphNode, changes: Changes): void {
    for (const dependent of node.dependents) changes.delete(dependent);
    this.#nodes.delete(node.uid);
    for (const { uid } of node.owners) this.#detach(node, uid, changes);
  }

  #detach(node: GraphNode, ownerUid: string, changes: Changes): void {
    const owner = this.#nodes.get(ownerUid);
    if (owner === undefined) return;
    owner.dependents.delete(node);
    if (isDeletingDependents(owner)) changes.delete(owner);
    else if (owner.virtual && owner.dependents.size === 0) this.#nodes.delete(owner.uid);
  }

  #insert(uid: string): GraphNode {
    const node: GraphNode = {
      uid,
      apiVersion: '',
      kind: '',
      namespace: '',
      name: '',
      owners: [],
      dependents: new Set(),
      ...unobserved,
    };
    this.#nodes.set(uid, node);
    return node;
  }

  #setOwners(node: GraphNode, owners: readonly OwnerReference[], changes: Changes): void {
    const before = new Map(node.owners.map((each) => [each.uid, each]));
    node.owners = owners;
    for (const reference of owners) {
      const old = before.get(reference.uid);
      before.delete(reference.uid);
      const known = this.#nodes.get(reference.uid);
      const owner = known ?? Object.assign(this.#insert(reference.uid), identityOf(reference, node.namespace));
      owner.dependents.add(node);
      // The existence of an unobserved owner must be checked with the API server.
      if (owner.virtual) changes.delete(owner);
      const renamed = old === undefined || !refersTo(old, node.namespace, identityOf(reference, node.namespace));
      if (known !== undefined && renamed) checkReference({ dependent: node, reference }, owner, changes);
      const unblocked = old?.blockOwnerDeletion === true && reference.blockOwnerDeletion !== true;
      if (unblocked && isDeletingDependents(owner)) changes.delete(owner);
      // A new dependent of an owner in foreground deletion must be deleted too.
      if (old === undefined && isDeletingDependents(owner)) changes.delete(node);
    }
    for (const { uid } of before.values()) this.#detach(node, uid, changes);
  }
}

/** Enqueues the dependent if its reference has the owner's UID but another name, kind or namespace, and so may be dangling. */
function checkReference({ dependent, reference }: DependentReference, owner: GraphNode, changes: Changes): void {
  const { namespace } = dependent;
  const meant = identityOf(reference, namespace);
  // A virtual owner's scope is unknown, so compare its identity exactly.
  if (owner.virtual ? identityKey(meant) === identityKey(owner) : refersTo(reference, namespace, owner)) return;
  changes.delete(dependent);
  if (!owner.virtual && owner.namespace !== '' && owner.namespace !== namespace)
    changes.crossNamespaceReferences.push({ dependent, reference });
}

/** The dependents whose `blockOwnerDeletion` blocks the node's foreground deletion. */
export function blockingDependents(node: GraphNode): GraphNode[] {
  return [...node.dependents].filter(({ owners }) =>
    owners.some(({ uid, blockOwnerDeletion }) => uid === node.uid && blockOwnerDeletion === true),
  );
}
