/** The test that is generated from samples: create, delete children, change, delete, create again as changed, change back, delete. */
import { createMergePatch, type JsonObject, type ObjectMeta } from '@naru/api';
import type { Assert, ClusterReader, Computed, Delete, Step, Test, TestObject, Write } from '../steps/model.ts';
import { changeTypes, formatPath, withChanges, type Change } from './changes.ts';
import type { Sample } from './read-samples.ts';

export const SAMPLES_TEST = 'samples';

/** The objects of one kind that a sample owns. */
export interface Children {
  readonly owner: Sample;
  /** Their type and namespace. */
  readonly address: TestObject;
}

export interface Shape {
  /** The samples that the others may need, such as Secrets. They are created first, and stay. */
  readonly support: readonly Sample[];
  /** The samples that the operator works on, in the order of their creation. */
  readonly subjects: readonly Sample[];
  readonly changes: ReadonlyMap<Sample, readonly Change[]>;
  /** Those that the operator replaces when one is deleted. */
  readonly children: readonly Children[];
  readonly timeoutMs: number;
}

export const creationOf = ({ file, object }: Sample, timeoutMs: number): Write => ({
  type: 'write',
  verb: 'apply',
  source: file,
  object: () => object,
  request: { fieldValidation: 'Strict' },
  timeoutMs,
});

export function patchBetween(from: TestObject, to: TestObject): TestObject {
  const { apiVersion, kind, metadata: { name = '', namespace = '' } = {} } = from;
  const patch = createMergePatch(from as unknown as JsonObject, to as unknown as JsonObject);
  return { ...patch, apiVersion, kind, metadata: { name, ...(namespace !== '' && { namespace }) } };
}

export const isOwnedBy = ({ object: { kind, metadata } }: Sample, child: unknown): boolean =>
  (child as { readonly metadata: ObjectMeta }).metadata.ownerReferences?.some(
    (each) => each.kind === kind && each.name === metadata?.name,
  ) === true;

/** Names may be generated, so the child is chosen in each run: the first by name. */
const firstOf =
  ({ owner, address }: Children): Computed<readonly TestObject[]> =>
  ({ client }) =>
    ((client as ClusterReader).find(address) ?? [])
      .filter((each) => isOwnedBy(owner, each))
      .slice(0, 1) as TestObject[];

type Types = readonly Change['type'][];

export function samplesTest({
  support,
  subjects,
  changes,
  children,
  timeoutMs,
}: Shape): Pick<Test, 'blocks' | 'equalSteps'> {
  // Each write has succeeded before, but a fault may delay what a webhook needs to accept it.
  const write = (sample: Sample): Write => ({ ...creationOf(sample, timeoutMs), retriesAnyFailure: true });
  const changed = (sample: Sample, types: Types): TestObject =>
    withChanges(sample.object, changes.get(sample)?.filter(({ type }) => types.includes(type)) ?? []);
  const deletion = (objects: Delete['objects']): Delete => ({
    type: 'delete',
    source: SAMPLES_TEST,
    objects,
    timeoutMs,
  });
  // A run without faults has nothing else to wait for.
  const childrenExist: Assert = {
    type: 'assert',
    timeoutMs,
    checks: children.map(({ owner, address }) => ({
      type: 'present',
      source: owner.file,
      objects: () => address,
      match: (child) =>
        isOwnedBy(owner, child)
          ? []
          : [{ path: 'metadata.ownerReferences', expected: owner.object.metadata?.name, actual: undefined }],
    })),
  };
  const remove = (name: string): Step => ({
    name,
    changes: [],
    waits: [deletion(() => subjects.map(({ object }) => object).toReversed())],
  });
  /** No step, if no sample has a change of the types in which the two sets differ. */
  const update = (verb: string, from: Types, to: Types): Step[] => {
    const isMade = ({ type }: Change): boolean => from.includes(type) !== to.includes(type);
    const affected = subjects.filter((each) => changes.get(each)?.some(isMade));
    const paths = new Set(
      [...changes.values()]
        .flat()
        .filter(isMade)
        .map(({ path }) => formatPath(path)),
    );
    const patches = affected.map((each): Write => ({
      ...write({ ...each, object: patchBetween(changed(each, from), changed(each, to)) }),
      verb: 'patch',
    }));
    return affected.length === 0 ? [] : [{ name: `${verb} ${[...paths].join(', ')}`, changes: patches, waits: [] }];
  };
  const forth = changeTypes.flatMap((type, i) => update(type, changeTypes.slice(0, i), changeTypes.slice(0, i + 1)));
  const back = [
    ...update('decrease', changeTypes, ['switch', 'remove']),
    ...update('restore', ['switch', 'remove'], []),
  ];
  const firstLife = [
    { name: 'create', changes: [...support, ...subjects].map(write), waits: [childrenExist] },
    // A deletion during the repair of another would make the result depend on timing.
    ...children.map((each) => ({
      name: `delete one ${each.address.kind}`,
      changes: [],
      waits: [deletion(firstOf(each)), childrenExist],
    })),
    ...forth,
  ];
  const secondLife = [
    {
      name: forth.length === 0 ? 'create again' : 'create again, as changed',
      changes: subjects.map((each) => write({ ...each, object: changed(each, changeTypes) })),
      // A changed sample may have other children.
      waits: forth.length === 0 ? [childrenExist] : [],
    },
    ...back,
  ];
  const steps = [...firstLife, remove('delete'), ...secondLife, remove('delete again')];
  const equalSteps = [
    { updated: firstLife.length, created: firstLife.length + 2 },
    { updated: steps.length - 1, created: 1 },
  ];
  return { blocks: [{ steps }], equalSteps: forth.length === 0 ? [] : equalSteps };
}
