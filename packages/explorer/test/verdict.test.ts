import t from '@naru/testkit/tap';
import { CREATED, type Difference } from '../src/worker/explore/comparison.ts';
import { verdictOn, type Observation, type Verdict } from '../src/worker/explore/verdict.ts';

const difference = (path: string | undefined, text: string): Difference => ({ label: 'Secret/one', path, text });
const field = [difference('data.key', 'has another value')];
const recreated = [difference(CREATED, 'was created later')];
const deleted = [difference(undefined, 'was deleted')];
const replaced = [difference('data.key', 'has changed')];

const [wait, pass] = [{ type: 'wait' }, { type: 'pass' }] as const;
const fail = (differences: readonly Difference[]): Verdict => ({ type: 'fail', differences });

const matching: Observation = { differences: [], damage: () => [], isStrict: true, mayAct: false, isStalled: false };
const cases: readonly (readonly [string, Partial<Observation>, Verdict])[] = [
  ['matching objects pass at once', {}, pass],
  ['matching objects wait while the operator may act', { mayAct: true }, wait],
  ['that wait ends with the patience', { mayAct: true, isStalled: true }, pass],
  ['a difference waits for progress', { differences: field }, wait],
  ['a difference fails when progress has stopped', { differences: field, isStalled: true }, fail(field)],
  ['a run without faults waits for a difference too', { differences: field, isStrict: false }, wait],
  ['a run without faults then goes on', { differences: field, isStrict: false, isStalled: true }, pass],
  ['matching objects fail after a replaced value', { damage: () => replaced }, fail(replaced)],
  ['damage waits for the rest of the reaction', { damage: () => replaced, mayAct: true }, wait],
  [
    'an object that was deleted and is back fails at once',
    { differences: recreated, damage: () => deleted },
    fail(recreated),
  ],
  ['a deletion waits for other differences', { differences: [...recreated, ...field], damage: () => deleted }, wait],
  ['an object that was only created late waits', { differences: recreated, damage: () => replaced }, wait],
];

for (const [title, observation, expected] of cases)
  await t.test(title, async (t) => t.strictSame(verdictOn({ ...matching, ...observation }), expected));
