/** Who owns whom: the graph by which the garbage collector finds what to delete. */
import { apiVersionOf, namespaceOf, type OwnerReference, type Resource, type Stored } from '@naru/api';
import { identityKey, identityOf, refersTo, type Identity } from './identity.ts';

export const ORPHAN_FINALIZER = 'orphan';
export const FOREGROUND_FINALIZER = 'foregroundDeletion';

/** An object, or an owner that is only known from references to it. */
export interface GraphNode extends Identity {
  /** Undefined for a virtual node whose kind is not (yet) known to the server. */
  resource: Resource | undefined;
  /** Of a virtual node: as the first reference to it says. */
  apiVersion: string;
  kind: string;
  namespace: string;
  name: string;
  owners: readonly OwnerReference[];
  readonly dependents: Set<GraphNode>;
  beingDeleted: boolean;
  /** Deleted in the foreground: waits for its dependents. */
  deletingDependents: boolean;
  /** Deleted with its dependents to be left alone. */
  orphaning: boolean;
  /** Never seen itself: it may not exist. */
  virtual: boolean;
}

/** Nodes that a change gives reason to look at. */
export interface GraphChanges {
  /** Perhaps to be deleted, or finished with being deleted. */
  readonly attemptToDelete: readonly GraphNode[];
  readonly attemptToOrphan: readonly GraphNode[];
  /** Objects that name an owner of a namespace which is not theirs. */
  readonly crossNamespaceReferences: readonly CrossNamespaceReference[];
}

interface CrossNamespaceReference {
  readonly dependent: GraphNode;
  readonly reference: OwnerReference;
}

interface ObservedObject {
  readonly resource: Resource;
  readonly metadata: Stored['metadata'];
}

/** Collects what a change gives reason to. */
class Changes implements GraphChanges {
  readonly #delete = new Set<GraphNode>();
  readonly #orphan = new Set<GraphNode>();
  readonly crossNamespaceReferences: CrossNamespaceReference[] = [];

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
 * Objects and owner references as they are seen. Invariant: `a.dependents` has `b` exactly if `b.owners` has the uid of `a`,
 * but for references to a virtual `a` that were found to lead nowhere.
 */
export class ObjectGraph {
  readonly #nodes = new Map<string, GraphNode>();

  get size(): number {
    return this.#nodes.size;
  }

  get(uid: string): GraphNode | undefined {
    return this.#nodes.get(uid);
  }

  nodes(): IterableIterator<GraphNode> {
    return this.#nodes.values();
  }

  /** An object was added or changed. */
  observe({ resource, metadata }: ObservedObject): GraphChanges {
    const changes = new Changes();
    const { uid } = metadata;
    const node = this.#nodes.get(uid) ?? this.#insert(uid);
    const first = node.virtual;
    node.virtual = false;
    node.resource = resource;
    node.apiVersion = apiVersionOf(resource);
    node.kind = resource.kind;
    node.namespace = namespaceOf({ metadata });
    node.name = metadata.name;
    if (first) for (const dependent of node.dependents) checkReferences(dependent, node, changes);
    this.#setOwners(node, metadata.ownerReferences ?? [], changes);
    node.beingDeleted = metadata.deletionTimestamp !== undefined;
    const finalizers = node.beingDeleted ? (metadata.finalizers ?? []) : [];
    const orphaning = finalizers.includes(ORPHAN_FINALIZER);
    if (orphaning && !node.orphaning) changes.orphan(node);
    node.orphaning = orphaning;
    if (finalizers.includes(FOREGROUND_FINALIZER) && !node.deletingDependents) {
      node.deletingDependents = true;
      for (const dependent of node.dependents) changes.delete(dependent);
      changes.delete(node);
    }
    return changes;
  }

  /** An object is gone. */
  remove(uid: string): GraphChanges {
    const changes = new Changes();
    const node = this.#nodes.get(uid);
    if (node !== undefined) this.#remove(node, changes);
    return changes;
  }

  /** The server has no such object: what names it so may go. Others may name the same uid rightly. */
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
    if (owner.deletingDependents) changes.delete(owner);
    else if (owner.virtual && owner.dependents.size === 0) this.#nodes.delete(owner.uid);
  }

  #insert(uid: string): GraphNode {
    const node: GraphNode = {
      uid,
      resource: undefined,
      apiVersion: '',
      kind: '',
      namespace: '',
      name: '',
      owners: [],
      dependents: new Set(),
      beingDeleted: false,
      deletingDependents: false,
      orphaning: false,
      virtual: true,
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
      // Whether an owner that was never seen exists must be asked.
      if (owner.virtual) changes.delete(owner);
      const renamed = old === undefined || !refersTo(old, node.namespace, identityOf(reference, node.namespace));
      if (known !== undefined && renamed) checkReferences(node, owner, changes);
      const unblocked = old?.blockOwnerDeletion === true && reference.blockOwnerDeletion !== true;
      if (unblocked && owner.deletingDependents) changes.delete(owner);
      // New dependents of an owner that is on its way out go with it.
      if (old === undefined && owner.deletingDependents) changes.delete(node);
    }
    for (const { uid } of before.values()) this.#detach(node, uid, changes);
  }
}

/** A reference whose uid is that of an object of another name, kind or namespace may lead nowhere: that is to be asked. */
function checkReferences(dependent: GraphNode, owner: GraphNode, changes: Changes): void {
  const { namespace, owners } = dependent;
  for (const reference of owners) {
    if (reference.uid !== owner.uid) continue;
    const meant = identityOf(reference, namespace);
    // Whether a virtual owner is of the cluster or of a namespace is not known.
    if (owner.virtual ? identityKey(meant) === identityKey(owner) : refersTo(reference, namespace, owner)) continue;
    changes.delete(dependent);
    if (!owner.virtual && owner.namespace !== '' && owner.namespace !== namespace)
      changes.crossNamespaceReferences.push({ dependent, reference });
  }
}

/** Dependents that keep an owner which is deleted in the foreground. */
export function blockingDependents(node: GraphNode): GraphNode[] {
  return [...node.dependents].filter(({ owners }) =>
    owners.some(({ uid, blockOwnerDeletion }) => uid === node.uid && blockOwnerDeletion === true),
  );
}
