/** The test that is generated from samples: create, delete one child of each kind, delete, create again, delete. */
import type { ObjectMeta } from '@naru/api';
import type { Assert, ClusterReader, Computed, Delete, Step, Test, TestObject, Write } from '../steps/model.ts';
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
  /** The samples that the operator works on. */
  readonly subjects: readonly Sample[];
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

export function samplesTest({ support, subjects, children, timeoutMs }: Shape): Pick<Test, 'blocks'> {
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
  const create = (name: string, samples: readonly Sample[]): Step => ({
    name,
    changes: samples.map((each) => creationOf(each, timeoutMs)),
    waits: [childrenExist],
  });
  const remove = (name: string): Step => ({
    name,
    changes: [],
    waits: [deletion(() => subjects.map(({ object }) => object))],
  });
  const steps = [
    create('create', [...support, ...subjects]),
    // A deletion during the repair of another would make the result depend on timing.
    ...children.map((each) => ({
      name: `delete one ${each.address.kind}`,
      changes: [],
      waits: [deletion(firstOf(each)), childrenExist],
    })),
    remove('delete'),
    create('create again', subjects),
    remove('delete again'),
  ];
  return { blocks: [{ steps }] };
}
