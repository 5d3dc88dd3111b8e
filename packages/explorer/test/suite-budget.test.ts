import t from '@naru/testkit/tap';
import type { Test, Write } from '../src/steps/model.ts';
import type { Exploration } from '../src/suite/results.ts';
import { mostVariedFirst, SuiteBudget } from '../src/suite/suite-budget.ts';

function testOf(name: string, apiVersion: string, kind: string, spec: object): Test {
  const write: Write = {
    type: 'write',
    verb: 'apply',
    source: '',
    timeoutMs: 1,
    object: () => ({ apiVersion, kind, spec }),
  };
  return { name, warnings: [], blocks: [{ steps: [{ name, changes: [write], waits: [] }] }] };
}

await t.test('the test with the most new fields of custom resources is next', async (t) => {
  const tests = [
    testOf('built in', 'networking.k8s.io/v1', 'Ingress', { a: 1, b: 1, c: 1, d: 1, e: 1 }),
    testOf('small', 'example.com/v1', 'Ferry', { a: 1, b: 1 }),
    testOf('large', 'example.com/v1', 'Ferry', { a: 1, b: 1, c: [{ d: 1 }] }),
    testOf('other kind', 'example.com/v1', 'Port', { a: 1 }),
  ];
  t.strictSame(
    mostVariedFirst(tests)
      .map(({ name }) => name)
      .slice(0, 2),
    ['large', 'other kind'],
  );
  t.equal(new Set(mostVariedFirst(tests)).size, tests.length);
});

await t.test('a custom resource in a k8s.io group counts as custom', async (t) => {
  const tests = [
    testOf('ferry', 'example.com/v1', 'Ferry', { a: 1 }),
    testOf('gateway', 'gateway.networking.k8s.io/v1', 'Gateway', { a: 1, b: 1 }),
  ];
  t.equal(mostVariedFirst(tests)[0]?.name, 'gateway');
});

await t.test(
  'repeated faults get a share of the time only until a test has had too little for its new ones',
  async (t) => {
    const budget = new SuiteBudget();
    const first = budget.seriesFor(1000, 10);
    t.strictSame(first, { covered: [], newMs: 500, restMs: 100 });
    budget.record({ covered: ['a'], limit: 'time' } as Exploration, 100, first);
    const second = budget.seriesFor(900, 9);
    t.strictSame(second, { covered: ['a'], newMs: 450, restMs: 100 });
    budget.record({ covered: ['a', 'b'], limit: 'time' } as Exploration, 450, second);
    t.strictSame(budget.seriesFor(400, 8), { covered: ['a', 'b'], newMs: 200, restMs: 0 });
    t.match(budget.seriesFor(100, 1), { newMs: 100, restMs: 100 }, 'the last test takes all');
  },
);
