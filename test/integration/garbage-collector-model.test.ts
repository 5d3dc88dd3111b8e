// The garbage collector and the real API server, against a model that has no graph and no memory: it looks only at the objects.
import assert from 'node:assert/strict';
import t from '@naru/testkit/tap';
import { propertyRuns, slow } from '@naru/testkit/scale';
import { isBeingDeleted, hasFinalizer, secrets, type OwnerReference, type Stored } from '@naru/api';
import { RestClient } from '@naru/client';
import { start } from '@naru/embedded';
import { testEnvironment } from '@naru/testkit';
import fc from 'fast-check';

const OBJECTS = 4;
const HOLD = 'example.com/hold';
const namespace = 'default';

const index = fc.noBias(fc.nat(OBJECTS - 1));
/** Any object may own any other, so there are cycles. */
const owners = fc.uniqueArray(fc.record({ owner: index, blocks: fc.boolean() }), {
  maxLength: 2,
  selector: ({ owner }) => owner,
});
const policy = fc.constantFrom('Foreground', 'Orphan', 'Background');
const anyStep = fc.oneof(
  { weight: 3, arbitrary: fc.record({ type: fc.constant('delete'), target: index, policy }) },
  { weight: 2, arbitrary: fc.record({ type: fc.constant('setOwners'), target: index, owners }) },
  fc.record({ type: fc.constant('release'), target: index }),
);
type Step = typeof anyStep extends fc.Arbitrary<infer T> ? T : never;
type Objects = ReadonlyMap<string, Stored>;

const referencesOf = (object: Stored | undefined): readonly OwnerReference[] => object?.metadata.ownerReferences ?? [];
const isWaiting = (object: Stored | undefined): boolean =>
  object !== undefined && hasFinalizer(object, 'foregroundDeletion');
const isBlocked = (objects: Objects, owner: string): boolean =>
  objects
    .values()
    .some((each) =>
      referencesOf(each).some(({ uid, blockOwnerDeletion }) => uid === owner && blockOwnerDeletion === true),
    );

/** Liveness: a collector that started now would find nothing to do. */
function assertCollected(objects: Objects): void {
  for (const [uid, object] of objects) {
    const { name } = object.metadata;
    assert(!hasFinalizer(object, 'orphan'), `${name} still orphans`);
    assert(!isWaiting(object) || isBlocked(objects, uid), `${name} waits for nothing`);
    if (isBeingDeleted(object)) continue;
    for (const owner of referencesOf(object))
      assert(objects.has(owner.uid) && !isWaiting(objects.get(owner.uid)), `${name} outlives ${owner.name}`);
  }
}

/** Safety: all that the collector has changed since the user's write has a cause. */
function assertJustified(before: Objects, after: Objects): void {
  const isOrphaning = ({ uid }: OwnerReference): boolean =>
    before.get(uid)?.metadata.finalizers?.includes('orphan') === true;
  const isLost = ({ uid }: OwnerReference): boolean => {
    const [old, now] = [before.get(uid), after.get(uid)];
    return old === undefined || now === undefined || isWaiting(old) || isBeingDeleted(now) !== isBeingDeleted(old);
  };
  for (const [uid, old] of before) {
    const { name } = old.metadata;
    const now = after.get(uid);
    assert.equal(now !== undefined && hasFinalizer(now, HOLD), hasFinalizer(old, HOLD), `${name} lost its finalizer`);
    if (isWaiting(old) && !isWaiting(now)) assert(!isBlocked(after, uid), `${name} did not wait for its dependents`);
    const kept = referencesOf(old).filter((each) => !isOrphaning(each));
    if (!isBeingDeleted(old) && (now === undefined || isBeingDeleted(now)))
      assert(kept.length > 0 && kept.every(isLost), `${name} was deleted without a cause`);
    if (now === undefined) continue;
    assert(!referencesOf(now).some(isOrphaning), `${name} was not orphaned`);
    for (const owner of kept)
      assert(isLost(owner) || referencesOf(now).some((each) => each.uid === owner.uid), `${name} lost ${owner.name}`);
  }
}

await t.test(
  'any sequence of deletes, finalizer removals and owner changes is collected as the model says',
  slow,
  async (t) => {
    const controllers = ['garbage-collector-controller'];
    await using cluster = await start({ nodes: 0, time: 'frozen', seed: 1, controllers }, testEnvironment());
    await using client = new RestClient(cluster.api);
    let runs = 0;

    /** Resolves with the object as the step has left it, or a Status. */
    async function write(step: Step, { metadata }: Stored, all: readonly Stored[]): Promise<Stored> {
      const { name, finalizers = [] } = metadata;
      if (step.type === 'delete') {
        const body = { propagationPolicy: step.policy };
        return (await client.raw('DELETE', `/api/v1/namespaces/${namespace}/secrets/${name}`, { body })) as Stored;
      }
      const referenceTo = ({ owner, blocks }: { owner: number; blocks: boolean }): OwnerReference => {
        const { name, uid } = all[owner]?.metadata ?? assert.fail();
        return { apiVersion: 'v1', kind: 'Secret', name, uid, blockOwnerDeletion: blocks };
      };
      const change =
        step.type === 'release'
          ? { finalizers: finalizers.filter((each) => each !== HOLD) }
          : { ownerReferences: step.owners.map(referenceTo) };
      return await client.patch(secrets, name, 'merge', { metadata: change }, { namespace });
    }

    const property = fc.asyncProperty(
      fc.array(fc.record({ isHeld: fc.boolean(), owners }), { minLength: OBJECTS, maxLength: OBJECTS }),
      fc.array(anyStep, { minLength: 6, maxLength: 12 }),
      async (initial, steps) => {
        const run = String(runs++);
        const all: Stored[] = [];
        for (const [i, { isHeld }] of initial.entries()) {
          const metadata = { name: `run-${run}-${i}`, namespace, labels: { run }, finalizers: isHeld ? [HOLD] : [] };
          all.push(await client.create(secrets, { apiVersion: 'v1', kind: 'Secret', metadata }));
        }
        let objects = new Map(all.map((each) => [each.metadata.uid, each]));
        const setUp = initial.map(({ owners }, target): Step => ({ type: 'setOwners', target, owners }));
        for (const step of [...setUp, ...steps]) {
          const target = objects.get(all[step.target]?.metadata.uid ?? '');
          if (target === undefined) continue;
          const written = await write(step, target, all);
          if (written.kind === 'Status') objects.delete(target.metadata.uid);
          else objects.set(target.metadata.uid, written);
          await cluster.settle();
          const { items } = await client.list(secrets, { namespace, labelSelector: `run=${run}` });
          const after = new Map<string, Stored>(items.map((each) => [each.metadata.uid, each]));
          assertCollected(after);
          assertJustified(objects, after);
          objects = after;
        }
      },
    );
    await t.resolves(fc.assert(property, { ...propertyRuns(30), endOnFailure: true }));
  },
);
