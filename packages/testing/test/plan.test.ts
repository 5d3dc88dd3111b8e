import t from '@naru/testkit/tap';
import { planTrials, writeAfter, type PlanOptions } from '../src/worker/explore/plan.ts';
import { faultTypes, matches, type Call } from '../src/worker/faults/fault.ts';

function call(step: number, verb: string, target: string, more: Partial<Call> = {}): Call {
  const [kind = '', name = '', subresource = ''] = target.split('/');
  return { step, verb, kind, name, subresource, isConditional: false, acceptsStale: false, ...more };
}

const calls = [
  call(0, 'list', 'Ferry'),
  call(1, 'ADDED', 'Ferry/one'),
  call(1, 'patch', 'Ferry/one'),
  call(1, 'patch', 'Ferry/one', { isConditional: true }),
  call(1, 'patch', 'Ferry/one/status'),
  call(1, 'create', 'Event/one'),
  call(1, 'update', 'Lease/one'),
  call(2, 'delete', 'Pod/one'),
  call(2, 'delete', 'Pod/x7k2p'),
];
const plan = (options: Partial<PlanOptions> = {}): ReturnType<typeof planTrials> =>
  planTrials({ calls, lastStep: 2, isStable: (name) => name === 'one', types: faultTypes, seed: 0, ...options });

await t.test('each fault that a call can suffer is planned once, and is triggered by that call', async (t) => {
  const triggers = plan().map((fault) => {
    const trigger = calls.filter((each) => matches(fault, each))[(fault.occurrence ?? 1) - 1];
    return `${calls.findIndex((each) => each === trigger)} ${fault.code ?? fault.type}`;
  });
  const writes = [2, 3, 4, 7, 8].flatMap((i) => [429, 500, 'lose-response', 'restart'].map((each) => `${i} ${each}`));
  t.strictSame(triggers.toSorted(), [...writes, '3 409', '1 lag-watch', '1 expire-watch'].toSorted());
});

await t.test('a stale list is planned only for an operator that accepts one, after each later step', async (t) => {
  const stale = [call(0, 'list', 'Ferry', { acceptsStale: true }), call(1, 'create', 'Pod'), call(2, 'create', 'Pod')];
  const steps = plan({ calls: stale, types: ['stale-list'] }).map(({ step, restartStep }) => `${step} ${restartStep}`);
  t.strictSame(steps.toSorted(), ['1 1', '1 2', '2 2']);
});

await t.test('the write after a fault is named only if its name is the same in every run', async (t) => {
  const reference = { calls, isStable: (name: string) => name === 'one' };
  t.match(writeAfter({ type: 'restart', target: 'Ferry/one', occurrence: 2 }, reference), {
    name: 'one',
    subresource: 'status',
  });
  t.match(writeAfter({ type: 'restart', target: 'Pod/one' }, reference), { kind: 'Pod', name: '*' });
  t.equal(writeAfter({ type: 'restart', target: 'Ferry/one/status' }, reference), undefined);
});

await t.test('the seed decides the order, and the first trials cover every type', async (t) => {
  t.strictSame(plan({ seed: 1 }), plan({ seed: 1 }));
  t.strictNotSame(plan({ seed: 1 }), plan({ seed: 2 }));
  t.equal(
    new Set(
      plan()
        .slice(0, 5)
        .map(({ type }) => type),
    ).size,
    5,
  );
});
