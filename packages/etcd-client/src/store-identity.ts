/** Decides which store a client belongs to, by the cluster IDs that its endpoints report. Pure. */

/** The cluster ID that each endpoint reports; undefined for one that does not respond. */
type Survey = ReadonlyMap<string, bigint | undefined>;

/**
 * A restore creates a store with a new cluster ID. If members of the old store survive it, a client's endpoints lead to two stores,
 * and a failover between them would lose acknowledged writes. The client therefore keeps to one ID, until that store is replaced.
 */
export class StoreIdentity {
  readonly #isFixed: boolean;
  #id: bigint | undefined;
  /** The endpoints that have reported `#id`, and have not been seen to serve another store beside it. */
  #members = new Set<string>();

  /** @param fixedId the only store to use. Default: the first one that responds, and then its replacements */
  constructor(fixedId?: bigint) {
    this.#isFixed = fixedId !== undefined;
    this.#id = fixedId;
  }

  get id(): bigint | undefined {
    return this.#id;
  }

  /** Whether `reconsider` can change the ID. */
  get mayChange(): boolean {
    return !this.#isFixed;
  }

  /** Whether a response with this ID comes from the client's store. An etcd proxy may omit the ID, which then decodes as 0. */
  accepts(url: string, id: bigint): boolean {
    if (id === 0n) return true;
    this.#id ??= id;
    if (id === this.#id) this.#members.add(url);
    return id === this.#id;
  }

  /**
   * Moves to a store that has replaced the client's. That is so if all endpoints report it, or if the old store no longer responds
   * and one of its members now reports the new one.
   * @param preferred if set, no other member counts: its machine decides where the client belongs
   */
  reconsider(survey: Survey, preferred?: string): void {
    if (this.#isFixed) return;
    const ids = new Set(survey.values());
    const changed = [...survey].filter(([url, id]) => this.#members.has(url) && id !== undefined && id !== this.#id);
    for (const [url] of changed) this.#members.delete(url);
    if (ids.has(this.#id ?? 0n)) return;
    const [only] = ids.size === 1 ? ids : [];
    const successor = only ?? changed.find(([url]) => url === (preferred ?? url))?.[1];
    if (successor === undefined) return;
    this.#id = successor;
    this.#members = new Set([...survey.keys()].filter((url) => survey.get(url) === successor));
  }
}
