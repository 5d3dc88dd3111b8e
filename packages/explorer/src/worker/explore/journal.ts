/** Follows the store during an exploration, and knows the history of each object that differs from the snapshot. */
import type { Stored } from '@naru/api';
import { decodeBody, type EmbeddedSnapshot, type StoreWrite } from '@naru/embedded';
import { suffixOf, type Observed, type State } from './comparison.ts';

const INITIALLY = 'before the scenario';
/** Of an object that changes more often, only the first versions and the latest are kept. */
const VERSIONS_MAX = 50;
const incidentalKeys = /^\/registry\/(?:events|leases)\//u;

/** The stored versions of one UID, oldest first. They are decoded only when they are compared. */
interface Life {
  readonly created: string;
  readonly values: readonly Buffer[];
}

type Contents = Pick<State, 'changed' | 'deleted' | 'shortLived'>;

export class Journal {
  /** When the objects that appear from now on count as created. */
  phase = INITIALLY;
  readonly #initial: ReadonlyMap<string, Life>;
  /** By key; undefined for a deleted object. */
  readonly #changed = new Map<string, Life | undefined>();
  readonly #objects = new WeakMap<Buffer, Stored | undefined>();
  readonly #observed = new WeakMap<Life, Observed | undefined>();
  readonly #endedUids = new Set<string>();
  #deleted: Stored[] = [];
  #shortLived = new Set<Stored>();
  #state: Contents | undefined;

  constructor({ entries }: EmbeddedSnapshot) {
    this.#initial = new Map(entries.map(({ key, value }) => [key, { created: INITIALLY, values: [value] }]));
  }

  /** The same value until the next write. */
  get state(): Contents {
    return (this.#state ??= {
      changed: new Map(Array.from(this.#changed, ([key, life]) => [key, this.#observe(life)])),
      deleted: [...this.#deleted],
      shortLived: new Set(this.#shortLived),
    });
  }

  /** An object of the snapshot. */
  initial(key: string): Observed | undefined {
    return this.#observe(this.#initial.get(key));
  }

  /** The random parts of the snapshot's names and UIDs. They are the same in all runs, but not in another cluster. */
  get randomWords(): readonly string[] {
    const objects = this.#decode([...this.#initial.values()].flatMap(({ values }) => values));
    return objects.flatMap(({ metadata }) => [metadata.uid, suffixOf(metadata) ?? []].flat());
  }

  /** Forgets the history. Call it when the snapshot has been restored. */
  reset(): void {
    for (const [key, life] of this.#changed) {
      const [value, before] = [life?.values.at(-1), this.#initial.get(key)?.values[0]];
      if (value === undefined ? before === undefined : before?.equals(value) === true) this.#changed.delete(key);
      else if (value !== undefined) this.#changed.set(key, { created: INITIALLY, values: [value] });
    }
    this.#endedUids.clear();
    this.#deleted = [];
    this.#shortLived = new Set();
    this.#state = undefined;
  }

  record({ key, value }: StoreWrite): void {
    if (incidentalKeys.test(key)) return;
    const life = this.#changed.has(key) ? this.#changed.get(key) : this.#initial.get(key);
    this.#state = undefined;
    if (value !== undefined) {
      const { created = this.phase, values = [] } = life ?? {};
      this.#changed.set(key, { created, values: [...values.slice(0, VERSIONS_MAX), value] });
      return;
    }
    this.#changed.set(key, undefined);
    const object = this.#observe(life)?.object;
    if (object === undefined) return;
    this.#endedUids.add(object.metadata.uid);
    if (this.#followsOwner(object)) return;
    this.#deleted.push(object);
    if (life?.created === this.phase) this.#shortLived.add(object);
  }

  /** Whether an object is deleted because an owner is, or an owner's owner. @param seen ends a cycle of owners */
  #followsOwner({ metadata: { ownerReferences = [] } }: Stored, seen = new Set<string>()): boolean {
    return ownerReferences.some(({ name, uid }) => {
      if (this.#endedUids.has(uid)) return true;
      if (seen.has(uid)) return false;
      const owner = this.#changed
        .entries()
        .map(([key, life]) => (key.endsWith(`/${name}`) ? this.#observe(life)?.object : undefined))
        .find((each) => each?.metadata.uid === uid);
      return (
        owner !== undefined &&
        (owner.metadata.deletionTimestamp !== undefined || this.#followsOwner(owner, seen.add(uid)))
      );
    });
  }

  #observe(life: Life | undefined): Observed | undefined {
    if (life === undefined) return undefined;
    if (!this.#observed.has(life)) {
      const [object] = this.#decode(life.values.slice(-1));
      const versions = (): readonly Stored[] => this.#decode(life.values);
      this.#observed.set(life, object && { object, created: life.created, versions });
    }
    return this.#observed.get(life);
  }

  #decode(values: readonly Buffer[]): readonly Stored[] {
    return values.flatMap((value) => {
      if (!this.#objects.has(value)) this.#objects.set(value, decodeBody(value) as Stored | undefined);
      const object = this.#objects.get(value);
      // The allocators' records are not objects.
      return object?.metadata?.uid === undefined ? [] : object;
    });
  }
}
