/** Compares the objects of two runs, except for the fields that may differ without a fault. */
import { isJsonObject, type Stored } from '@naru/api';
import { isIncidental, TOUCH_LABEL } from '../faults/fault.ts';

export interface Observed {
  readonly object: Stored;
  /** When its UID appeared. It tells an object that was deleted and created again from the original. */
  readonly created: string;
}

export interface State {
  /** By store key, the objects that differ from the snapshot; undefined for a deleted one. */
  readonly changed: ReadonlyMap<string, Observed | undefined>;
  /** The kinds that the operator has written. */
  readonly written: ReadonlySet<string>;
}

export interface Difference {
  /** The objects, as `KIND/NAME` with `*` for a name that varies. */
  readonly label: string;
  /** Undefined if the number of objects differs. */
  readonly path: string | undefined;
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
const CREATED = 'created';
const VALUE_CHARACTERS_MAX = 200;
/** Upstream's name generator keeps this much of the prefix, and appends five characters. */
const GENERATED_PREFIX_MAX = 58;
/** Like all objects that a controller owns, these follow from others, and count only if the operator writes their kind. */
const derivedKinds: ReadonlySet<string> = new Set(['Endpoints', 'IPAddress', 'Node']);
/** Counters, and values that the cluster allocates. Two fault-free runs can agree on them by chance. */
const arbitraryPaths: readonly RegExp[] = [
  /^metadata\.(?:managedFields|generation|name)$|\.resourceVersion$/u,
  /^spec\.(?:ports\[\d+\]\.nodePort|healthCheckNodePort)$|^status\..*Statuses\[[^[]*\.containerID$/u,
  /^endpoints\[\d+\]\.zone$|^metadata\.labels\.topology\.kubernetes\.io\/zone$/u,
];
const arbitraryText: readonly (readonly [RegExp, string])[] = [
  [/\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)/gu, '<time>'],
  [/[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}/gu, '<uid>'],
  [/\b127(?:\.\d+){3}\b/gu, '<ip>'],
  [/\bnode-\d+\b/gu, '<node>'],
];

/** A path, and then each of its parents. */
const ancestorsOf = (path: string): readonly string[] =>
  Array.from(path.matchAll(/[.[]|$/gu), ({ index }) => path.slice(0, index)).toReversed();

function isGenerated({ name, generateName = '' }: Stored['metadata']): boolean {
  const prefix = generateName.slice(0, GENERATED_PREFIX_MAX);
  return prefix !== '' && name.startsWith(prefix) && name.length === prefix.length + 5;
}

/** The fields that hold values. Conditions are keyed by type and finalizers sorted, since their order depends on timing. */
function* leavesOf(value: unknown, path: string): Generator<readonly [path: string, value: unknown]> {
  if (path.endsWith(TOUCH_LABEL) || arbitraryPaths.some((each) => each.test(path))) return;
  if (Array.isArray(value)) {
    const items: readonly unknown[] = path === 'metadata.finalizers' ? (value as string[]).toSorted() : value;
    for (const [index, item] of items.entries()) {
      const type = path.endsWith('.conditions') && isJsonObject(item) ? item['type'] : undefined;
      yield* leavesOf(item, `${path}[${typeof type === 'string' ? type : index}]`);
    }
  } else if (isJsonObject(value))
    for (const [key, each] of Object.entries(value)) yield* leavesOf(each, path === '' ? key : `${path}.${key}`);
  else yield [path, value];
}

const show = (values: readonly string[]): string =>
  values.length === 0 ? 'absent' : values.join(', ').slice(0, VALUE_CHARACTERS_MAX);

export class Comparison {
  /** The fields that differed between fault-free runs, as `LABEL:PATH`. */
  readonly learned = new Set<string>();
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
    const objects = states.flatMap(({ changed }) => [...changed.values()]).filter((each) => each !== undefined);
    const names = new Set(objects.flatMap(({ object: { metadata } }) => (isGenerated(metadata) ? [] : metadata.name)));
    this.#stable = this.#stable?.intersection(names) ?? names;
  }

  /** Ignores the fields of these differences from now on. */
  learnFields(differences: readonly Difference[]): void {
    for (const { label, path } of differences) this.learned.add(`${label}:${path}`);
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
    const [kind = ''] = label.split('/');
    const where = ['', 'default'].includes(namespace) ? '' : ` in ${namespace}`;
    if (wanted === undefined || found === undefined || wanted.names.length !== found.names.length) {
      const names = found?.names.map((name) => `${kind}/${name}`).join(', ') ?? label;
      const counts = `are ${found?.names.length} objects instead of ${wanted?.names.length}`;
      const what = found === undefined ? 'is missing' : wanted === undefined ? 'should not exist' : counts;
      return [{ label, path: undefined, text: `${names}${where} ${what}` }];
    }
    const isIgnored = (path: string): boolean =>
      [`${kind}:${path}`, `${label}:${path}`].some((rule) => this.#ignore.has(rule) || this.learned.has(rule));
    const differing = [...new Set([...wanted.fields.keys(), ...found.fields.keys()])].flatMap((path) => {
      const [a = [], b = []] = [wanted, found].map(({ fields }) => fields.get(path)?.toSorted());
      return a.join() === b.join() || ancestorsOf(path).some(isIgnored) ? [] : { path, a, b };
    });
    // A map that has lost one key and gained another has varying keys. The next run would have yet another.
    const parentsOf = (side: 'a' | 'b'): ReadonlySet<string> =>
      new Set(differing.flatMap((each) => (each[side].length === 0 ? ancestorsOf(each.path) : [])));
    const maps = parentsOf('a').intersection(parentsOf('b'));
    return differing.map(({ path, a, b }) => ({
      label,
      path: (a.length === 0 || b.length === 0 ? ancestorsOf(path).find((each) => maps.has(each)) : undefined) ?? path,
      text:
        path === CREATED
          ? `${label}${where} was created ${show(b)} instead of ${show(a)}`.replaceAll('"', '')
          : `${label}:${path}${where} is ${show(b)} instead of ${show(a)}`,
    }));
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
      const { apiVersion, kind, metadata } = object;
      const isDerived = derivedKinds.has(kind) || metadata.ownerReferences?.some(({ controller }) => controller);
      if (isIncidental(kind) || (isDerived === true && !written.has(kind))) continue;
      const isStable = !varying.has(metadata.name);
      const label = `${kind}/${isStable ? metadata.name : '*'}`;
      if ([kind, label, `${kind}/${metadata.name}`].some((each) => this.#ignore.has(each))) continue;
      const namespace = mask(metadata.namespace ?? '');
      const id = [label, namespace, apiVersion].join(' ');
      const group: Group = groups.get(id) ?? { label, namespace, names: [], fields: new Map() };
      groups.set(id, group);
      group.names.push(metadata.name);
      for (const [path, value] of leavesOf(isStable ? { ...object, [CREATED]: created } : object, '')) {
        // A fault may change the number of updates, but not whether the status is up to date.
        const isGeneration = path.endsWith('.observedGeneration');
        const shown = isGeneration ? (value === metadata.generation ? 'current' : 'outdated') : value;
        const values = group.fields.get(mask(path)) ?? [];
        values.push(JSON.stringify(typeof shown === 'string' ? mask(shown) : shown));
        group.fields.set(mask(path), values);
      }
    }
    return groups;
  }
}
