/** Compares the objects of two runs, except for the fields that may differ without a fault. */
import { getOrInsert, isJsonObject, wellKnownLabels, type Stored } from '@naru/api';
import { isIncidental, TOUCH_LABEL } from '../faults/fault.ts';

export interface Observed {
  readonly object: Stored;
  /** When its UID appeared. It tells an object that was deleted and created again from the original. */
  readonly created: string;
  /** The versions that it has had in this run, oldest first. */
  readonly versions: () => readonly Stored[];
}

export interface State {
  /** By store key, the objects that differ from the snapshot; undefined for a deleted one. */
  readonly changed: ReadonlyMap<string, Observed | undefined>;
  /** The last version of each object that has been deleted in this run, except together with its owner. */
  readonly deleted: readonly Stored[];
  /** Those of `deleted` that were created in the same step. */
  readonly shortLived: ReadonlySet<Stored>;
  /** What the operator has asked to delete, as `KIND/NAME`, or `KIND/` for a collection. */
  readonly deletionRequests: ReadonlySet<string>;
  /** The kinds that the operator has written. */
  readonly written: ReadonlySet<string>;
}

export interface Difference {
  /** The objects, as `KIND/NAME` with `*` for a name that varies. */
  readonly label: string;
  /** Undefined if the number of objects differs. */
  readonly path: string | undefined;
  /** The number of objects above the expected one, if they differ. */
  readonly surplus?: number;
  /** A Deployment has had fewer rollouts, since a fault has let the operator skip an intermediate template. That is no damage. */
  readonly isSkippedRollout?: true;
  readonly text: string;
}

/** Objects that only their varying names tell apart. */
interface Group {
  readonly label: string;
  readonly namespace: string;
  readonly names: string[];
  /** By path, the JSON value of each object that has the field. */
  readonly fields: Map<string, string[]>;
}

/** The path under which `Observed.created` is compared. */
export const CREATED = 'created';
const VALUE_CHARACTERS_MAX = 200;
/** Upstream's name generator keeps this much of the prefix, and appends five characters. */
const GENERATED_PREFIX_MAX = 58;
/** Like all objects that a controller owns, these follow from others, and count only if the operator writes their kind. */
const derivedKinds: ReadonlySet<string> = new Set(['APIService', 'Endpoints', 'IPAddress', 'Node']);
/** The endpoints of a Service with a selector follow from its pods, in the order of their IP addresses. */
const isClusterEndpoints = ({ labels = {} }: Stored['metadata']): boolean =>
  labels['endpoints.kubernetes.io/managed-by'] === 'endpoint-controller' ||
  labels[wellKnownLabels.endpointSliceManagedBy] === 'endpointslice-controller.k8s.io';
/** Counters, and values that the cluster allocates. Two fault-free runs can agree on them by chance. */
const arbitraryPaths: readonly RegExp[] = [
  /^metadata\.(?:managedFields|generation|name)$|\.resourceVersion$/u,
  /^spec\.(?:ports\[\d+\]\.nodePort|healthCheckNodePort)$|^status\..*Statuses\[[^[]*\.containerID$/u,
  /^endpoints\[\d+\]\.zone$|^metadata\.labels\.topology\.kubernetes\.io\/zone$/u,
];
export const uuids = /[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}/gu;
const arbitraryText: readonly (readonly [RegExp, string])[] = [
  [/\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)/gu, '<time>'],
  [uuids, '<uid>'],
  [/\b127(?:\.\d+){3}\b/gu, '<ip>'],
  [/\bnode-\d+\b/gu, '<node>'],
  [/\bkube-api-access-[a-z\d]{5}\b/gu, '<token volume>'],
];

/** A path, and then each of its parents. */
const ancestorsOf = (path: string): readonly string[] =>
  Array.from(path.matchAll(/[.[]|$/gu), ({ index }) => path.slice(0, index)).toReversed();

/** The random part of a name that the API server has generated. */
export function suffixOf({ name, generateName = '' }: Stored['metadata']): string | undefined {
  const prefix = generateName.slice(0, GENERATED_PREFIX_MAX);
  return prefix !== '' && name.startsWith(prefix) && name.length === prefix.length + 5 ? name.slice(-5) : undefined;
}

type Leaf = readonly [path: string, value: unknown];

/** Whether such a condition is there at all, and its reason and message, only tell of a state that is over. */
const isCleared = (condition: unknown): boolean =>
  isJsonObject(condition) &&
  condition['status'] === 'False' &&
  /error|fail|degraded|pending/iu.test(String(condition['type']));

/** Conditions are keyed by type and finalizers sorted, since their order depends on timing. */
function* walk(value: unknown, path: string): Generator<Leaf> {
  if (path.endsWith(TOUCH_LABEL) || arbitraryPaths.some((each) => each.test(path))) return;
  if (Array.isArray(value)) {
    const items: readonly unknown[] = path === 'metadata.finalizers' ? (value as string[]).toSorted() : value;
    for (const [index, item] of items.entries()) {
      const type = path.endsWith('.conditions') && isJsonObject(item) ? item['type'] : undefined;
      if (type !== undefined && isCleared(item)) continue;
      yield* walk(item, `${path}[${typeof type === 'string' ? type : index}]`);
    }
  } else if (isJsonObject(value))
    for (const [key, each] of Object.entries(value)) yield* walk(each, path === '' ? key : `${path}.${key}`);
  else yield [path, value];
}

const knownLeaves = new WeakMap<Stored, readonly Leaf[]>();

/** The fields that hold values. */
export function leavesOf(object: Stored): readonly Leaf[] {
  return getOrInsert(knownLeaves, object, () => [...walk(object, '')]);
}

const whereIs = (namespace: string): string => (['', 'default'].includes(namespace) ? '' : ` in ${namespace}`);
export const kindOf = (label: string): string => label.slice(0, label.indexOf('/'));

/** Whether one of the rules names the field or a parent of it. */
const covers = (rules: ReadonlySet<string>, label: string, path: string): boolean =>
  rules.size > 0 &&
  ancestorsOf(path).some((each) => rules.has(`${kindOf(label)}:${each}`) || rules.has(`${label}:${each}`));

const show = (values: readonly string[]): string =>
  values.length === 0 ? 'absent' : values.join(', ').slice(0, VALUE_CHARACTERS_MAX);

const isLowerRevision = (path: string, [wanted]: readonly string[], [found]: readonly string[]): boolean =>
  path === 'metadata.annotations.deployment.kubernetes.io/revision' &&
  Number(found?.replaceAll('"', '')) < Number(wanted?.replaceAll('"', ''));

/** Go iterates over a map in a random order, which several runs without faults can share by chance. */
const sortedItems = (value: string): string =>
  /^"[^\s"]*"$/u.test(value) ? `"${value.slice(1, -1).split(',').toSorted().join()}"` : value;

export class Comparison {
  /** The fields that differed between fault-free runs, as `LABEL:PATH`. */
  readonly learned = new Set<string>();
  /** In the same form, the comma-separated lists whose items have been in another order. */
  readonly #reordered = new Set<string>();
  /** The user's rules. */
  readonly #ignore: ReadonlySet<string>;
  readonly #initial: (key: string) => Observed | undefined;
  /** The names that every fault-free run has had. */
  #stable: ReadonlySet<string> | undefined;

  /** @param initial returns an object of the snapshot */
  constructor(initial: (key: string) => Observed | undefined, ignore: readonly string[]) {
    this.#initial = initial;
    this.#ignore = new Set(ignore);
  }

  /** Call it with the states of each fault-free run. */
  learnNames(states: readonly State[]): void {
    const objects = states.flatMap(({ changed, deleted }) => [
      ...changed.values().flatMap((each) => (each === undefined ? [] : [each.object])),
      ...deleted,
    ]);
    const uids = new Set(objects.map(({ metadata }) => metadata.uid));
    const isGenerated = (metadata: Stored['metadata']): boolean =>
      suffixOf(metadata) !== undefined || metadata.name.match(uuids)?.some((each) => uids.has(each)) === true;
    const names = new Set(objects.flatMap(({ metadata }) => (isGenerated(metadata) ? [] : metadata.name)));
    this.#stable = this.#stable?.intersection(names) ?? names;
  }

  /** Call it if the runs so far may have missed objects. */
  forget(): void {
    this.#stable = undefined;
    this.learned.clear();
  }

  /** For the report. */
  get ignored(): string[] {
    return [...this.learned, ...Array.from(this.#reordered, (each) => `${each} (only the order of its items)`)];
  }

  /** Ignores the fields of these differences from now on. @returns whether any of them is new */
  learnFields(differences: readonly Difference[]): boolean {
    const { size } = this.learned;
    for (const { label, path } of differences) this.learned.add(`${label}:${path}`);
    return this.learned.size > size;
  }

  /** Whether a field differs between fault-free runs. */
  isVarying(label: string, path: string): boolean {
    return covers(this.learned, label, path);
  }

  /** Whether the user has excluded a field. */
  isExcluded(label: string, path: string): boolean {
    return covers(this.#ignore, label, path);
  }

  /** An object that belongs to one of the operator's own pods is replaced together with that pod, so replacing it is no damage. */
  isReplaceable({ metadata }: Stored): boolean {
    return (
      metadata.ownerReferences?.some(({ kind, name }) => kind === 'Pod' && this.#ignore.has(`Pod/${name}`)) === true
    );
  }

  /** How a report names an object. Undefined if it is not compared. */
  subjectOf(
    object: Stored,
    written: ReadonlySet<string>,
  ): { readonly label: string; readonly where: string } | undefined {
    const { name, namespace = '' } = object.metadata;
    const label = this.#labelOf(object, this.#stable?.has(name) === true, written);
    return label === undefined ? undefined : { label, where: whereIs(namespace) };
  }

  /**
   * The differences that count although the operator has never seen one step. It may then lack the objects of that step, keep one
   * that they would have replaced, and have other counters in its metadata, its status, and the names of such objects.
   * @param skipped the differences between the states before and after that step
   */
  despiteSkipped(expected: State, actual: State, skipped: readonly Difference[]): readonly Difference[] {
    const all = this.differences(expected, actual);
    const unseen = new Set(skipped.flatMap(({ label, surplus = 0 }) => (surplus > 0 ? label : [])));
    const kindsOf = (differences: readonly Difference[], sign: number): ReadonlySet<string> =>
      new Set(differences.flatMap(({ label, surplus = 0 }) => (Math.sign(surplus) === sign ? kindOf(label) : [])));
    const replaced = kindsOf(all, -1);
    const renamed = kindsOf(all, 1).intersection(kindsOf(skipped, 1));
    return all.filter(({ label, path, surplus = 0 }) => {
      if (path !== undefined) return !label.endsWith('/*') && !/^(?:metadata|status|revision|created)\b/u.test(path);
      return surplus < 0 ? !unseen.has(label) && !renamed.has(kindOf(label)) : !replaced.has(kindOf(label));
    });
  }

  differences(expected: State, actual: State): readonly Difference[] {
    const keys = [...new Set([...expected.changed.keys(), ...actual.changed.keys()])];
    const written = expected.written.union(actual.written);
    const [wanted, found] = [this.#groups(expected, keys, written), this.#groups(actual, keys, written)];
    return [...new Map([...wanted, ...found])]
      .toSorted(([a], [b]) => a.localeCompare(b))
      .flatMap(([id, group]) => this.#compare(group, wanted.get(id), found.get(id)));
  }

  #compare({ label, namespace }: Group, wanted: Group | undefined, found: Group | undefined): readonly Difference[] {
    const [kind, where] = [kindOf(label), whereIs(namespace)];
    if (wanted === undefined || found === undefined || wanted.names.length !== found.names.length) {
      const names = found?.names.map((name) => `${kind}/${name}`).join(', ') ?? label;
      const counts = `are ${found?.names.length} objects instead of ${wanted?.names.length}`;
      const what = found === undefined ? 'is missing' : wanted === undefined ? 'should not exist' : counts;
      const surplus = (found?.names.length ?? 0) - (wanted?.names.length ?? 0);
      return [{ label, path: undefined, surplus, text: `${names}${where} ${what}` }];
    }
    const differing = [...new Set([...wanted.fields.keys(), ...found.fields.keys()])].flatMap((path) => {
      const [a = [], b = []] = [wanted, found].map(({ fields }) => fields.get(path)?.toSorted());
      if (a.join() === b.join() || this.isVarying(label, path) || this.isExcluded(label, path)) return [];
      if (a.map(sortedItems).join('\n') !== b.map(sortedItems).join('\n')) return { path, a, b };
      this.#reordered.add(`${label}:${path}`);
      return [];
    });
    // A map that has lost one key and gained another has varying keys. The next run would have yet another.
    const parentsOf = (side: 'a' | 'b'): ReadonlySet<string> =>
      new Set(differing.flatMap((each) => (each[side].length === 0 ? ancestorsOf(each.path) : [])));
    const maps = parentsOf('a').intersection(parentsOf('b'));
    return differing.map(({ path, a, b }) => ({
      label,
      path: (a.length === 0 || b.length === 0 ? ancestorsOf(path).find((each) => maps.has(each)) : undefined) ?? path,
      ...(isLowerRevision(path, a, b) && { isSkippedRollout: true as const }),
      text:
        path === CREATED
          ? `${label}${where} was created ${show(b)} instead of ${show(a)}`.replaceAll('"', '')
          : `${label}:${path}${where} is ${show(b)} instead of ${show(a)}`,
    }));
  }

  #labelOf({ kind, metadata }: Stored, isStable: boolean, written: ReadonlySet<string>): string | undefined {
    const isDerived = derivedKinds.has(kind) || metadata.ownerReferences?.some(({ controller }) => controller);
    if (isIncidental(kind) || isClusterEndpoints(metadata) || (isDerived === true && !written.has(kind)))
      return undefined;
    const label = `${kind}/${isStable ? metadata.name : '*'}`;
    return [kind, label, `${kind}/${metadata.name}`].some((each) => this.#ignore.has(each)) ? undefined : label;
  }

  #groups({ changed }: State, keys: readonly string[], written: ReadonlySet<string>): ReadonlyMap<string, Group> {
    const objects = keys.flatMap((key) => {
      const observed = changed.has(key) ? changed.get(key) : this.#initial(key);
      return observed === undefined ? [] : { ...observed, isInitial: this.#initial(key) !== undefined };
    });
    const varying = new Set(
      objects.flatMap(({ object: { metadata }, isInitial }) =>
        isInitial || this.#stable?.has(metadata.name) === true ? [] : metadata.name,
      ),
    );
    const mask = (text: string): string =>
      arbitraryText.reduce(
        (result, [pattern, name]) => result.replaceAll(pattern, name),
        text.replaceAll(/[a-z\d]+(?:-[a-z\d]+)*/gu, (word) => (varying.has(word) ? '*' : word)),
      );
    const groups = new Map<string, Group>();
    for (const { object, created } of objects) {
      const { apiVersion, metadata } = object;
      const isStable = !varying.has(metadata.name);
      const label = this.#labelOf(object, isStable, written);
      if (label === undefined) continue;
      const namespace = mask(metadata.namespace ?? '');
      const id = [label, namespace, apiVersion].join(' ');
      const group: Group = groups.get(id) ?? { label, namespace, names: [], fields: new Map() };
      groups.set(id, group);
      group.names.push(metadata.name);
      const origin = isStable && !this.isReplaceable(object) ? [[CREATED, created] as const] : [];
      for (const [path, value] of [...leavesOf(object), ...origin]) {
        // A fault may change the number of updates, but not whether the status is up to date.
        const isGeneration = path.endsWith('.observedGeneration');
        // An object without a spec reports the generation of another.
        if (isGeneration && !('spec' in object)) continue;
        const shown = isGeneration ? (value === metadata.generation ? 'current' : 'outdated') : value;
        getOrInsert(group.fields, mask(path), () => []).push(
          JSON.stringify(typeof shown === 'string' ? mask(shown) : shown),
        );
      }
    }
    return groups;
  }
}
