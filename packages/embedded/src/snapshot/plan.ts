/** Decides which writes take the store from its current contents to those of a snapshot, and in which order. */

export interface Entry {
  readonly key: string;
  readonly value: Buffer;
  readonly createRevision: number;
  /** The TTL of the key's lease. Only Events have one. */
  readonly ttlSeconds?: number | undefined;
}

/** Writes that may be concurrent. A step must be complete, and visible to watchers, before the next one begins. */
export interface Step {
  readonly type: 'delete' | 'put';
  readonly entries: readonly Entry[];
}

export const KEY_PREFIX = '/registry/';
export const NODE_PREFIX = `${KEY_PREFIX}minions/`;
export const NODE_LEASE_PREFIX = `${KEY_PREFIX}leases/kube-node-lease/`;

/** Whether a key holds cluster state, as opposed to the API server's own bookkeeping. */
export function isClusterState(key: string): boolean {
  return !key.startsWith(`${KEY_PREFIX}.`) && !key.startsWith(`${KEY_PREFIX}masterleases/`);
}

/** An object can exist only while those of the earlier layers that it belongs to do. */
const layers = ['namespaces and CRDs', 'contents'] as const;

function layerOf({ key }: Entry): (typeof layers)[number] {
  const prefixes = ['namespaces/', 'apiextensions.k8s.io/customresourcedefinitions/'];
  return prefixes.some((each) => key.startsWith(KEY_PREFIX + each)) ? 'namespaces and CRDs' : 'contents';
}

/**
 * Deletes come first, contents before their namespace or CRD, and puts follow in the opposite order. An object with another UID is
 * deleted and put, because a watcher does not expect a UID to change. A node's Lease keeps its latest heartbeat.
 * @param uidOf the UID of a stored object; undefined for a value without one, such as a node port allocation
 */
export function planRestore(
  current: readonly Entry[],
  wanted: readonly Entry[],
  uidOf: (value: Buffer) => string | undefined,
): readonly Step[] {
  const deletes = new Map(current.map((entry) => [entry.key, entry]));
  const puts: Entry[] = [];
  for (const entry of wanted) {
    const existing = deletes.get(entry.key);
    const isEqual = existing?.value.equals(entry.value) === true;
    const isSameObject = isEqual || (existing !== undefined && uidOf(existing.value) === uidOf(entry.value));
    if (isSameObject) deletes.delete(entry.key);
    if (!isEqual && !(isSameObject && entry.key.startsWith(NODE_LEASE_PREFIX))) puts.push(entry);
  }
  const stepsOf = (type: Step['type'], entries: readonly Entry[]): Step[] => {
    const oldestFirst = entries.toSorted((a, b) => a.createRevision - b.createRevision);
    return layers.map((layer) => ({ type, entries: oldestFirst.filter((entry) => layerOf(entry) === layer) }));
  };
  const steps = [...stepsOf('delete', [...deletes.values()]).toReversed(), ...stepsOf('put', puts)];
  return steps.filter(({ entries }) => entries.length > 0);
}
