import t from '@naru/testkit/tap';
import { checkUpdates, create, spec } from './strategy-fixture.ts';

await t.test("a Node's allocatable resources default to its capacity", async (t) => {
  const allocatableOf = (status: object): unknown =>
    (create('Node', { status }).object['status'] as { allocatable?: object }).allocatable;
  t.same(allocatableOf({ capacity: { cpu: '2' } }), { cpu: '2' });
  t.same(allocatableOf({ capacity: { cpu: '2' }, allocatable: { cpu: '1' } }), { cpu: '1' });
});

await t.test("a Node's providerID may be set once, and its externalID is immutable", async (t) => {
  checkUpdates(t, [
    ['Node', { spec: {} }, (node) => void (spec(node)['providerID'] = 'a'), []],
    [
      'Node',
      { spec: { providerID: 'a' } },
      (node) => void (spec(node)['providerID'] = 'b'),
      ['spec.providerID: Forbidden: node updates may not change providerID except from "" to valid'],
    ],
    [
      'Node',
      { spec: {} },
      (node) => void (spec(node)['externalID'] = 'a'),
      ['[]: Forbidden: node updates may only change labels, taints, or capacity'],
    ],
  ]);
});
