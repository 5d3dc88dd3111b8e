import t from '@naru/testkit/tap';
import { scaled } from '@naru/testkit/scale';
import {
  checkLinearizability,
  checkRevisionOrder,
  type KvInput,
  type KvOp,
  type KvOperation,
  type Model,
  type Operation,
} from '@naru/testkit';
import { simulate, Store } from './kv-simulator.ts';
import { byKey, testSimulatedHistories, whole } from './simulated-histories.ts';

await testSimulatedHistories(t, { correctSeeds: scaled(4), faultySeeds: 3 });

await t.test('a lease that expires early is detected', async (t) => {
  const store = new Store();
  let time = 0;
  const done = (input: KvInput): KvOperation => {
    const output = store.apply(input);
    return { client: 'c', input, output, call: ++time, return: ++time };
  };
  const txn = (op: KvOp): KvInput => ({ type: 'txn', compare: [], success: [op], failure: [] });
  const get = txn({ type: 'range', key: 'k' });
  const history = [
    done({ type: 'leaseGrant', lease: '1' }),
    done(txn({ type: 'put', key: 'k', value: 'v', lease: '1' })),
    done(get),
  ];
  store.apply({ type: 'leaseRevoke', lease: '1' });
  history.push(done(get));
  const expireAt = (call: number): KvOperation[] => [
    ...history,
    { client: 'store', input: { type: 'leaseExpire', lease: '1' }, output: undefined, call, return: Infinity },
  ];
  for (const [call, verdict] of [
    [time - 1, 'linearizable'],
    [time + 1, 'violation'],
  ] as const) {
    t.equal(byKey(expireAt(call)).verdict, verdict, `at ${call}, by key`);
    t.equal(whole(expireAt(call)).verdict, verdict, `at ${call}, as a whole`);
    const { problems } = checkRevisionOrder(expireAt(call), store.log);
    t.equal(problems.length > 0, verdict === 'violation', `at ${call}, by revision: ${problems.join()}`);
  }
});

await t.test('the checker judges the classic histories of a register', async (t) => {
  type Input = { readonly write: number } | 'read';
  const register: Model<number, Input, number> = {
    initial: 0,
    step: (state, input, output) =>
      input === 'read' ? (output === undefined || output === state ? state : undefined) : input.write,
    key: String,
  };
  const verdict = (...operations: readonly Operation<Input, number>[]): string =>
    checkLinearizability(register, new Map([['r', operations]])).verdict;
  const write = (value: number, call: number, end: number): Operation<Input, number> => ({
    client: 'w',
    input: { write: value },
    output: end === Infinity ? undefined : 0,
    call,
    return: end,
  });
  const read = (value: number, call: number, end: number): Operation<Input, number> => ({
    client: 'r',
    input: 'read',
    output: value,
    call,
    return: end,
  });
  t.equal(verdict(), 'linearizable');
  t.equal(verdict(write(1, 0, 10), read(0, 1, 2), read(1, 3, 4)), 'linearizable');
  t.equal(verdict(write(1, 0, 10), read(1, 1, 2), read(0, 3, 4)), 'violation', 'a stale read after a newer one');
  t.equal(verdict(write(1, 0, 1), read(0, 2, 3)), 'violation');
  t.equal(verdict(write(1, 0, 1), read(0, 1, 3)), 'linearizable', 'equal times are concurrent');
  t.equal(
    verdict(write(1, 0, Infinity), read(0, 2, 3), read(1, 4, 5)),
    'linearizable',
    'an unanswered write may take effect late',
  );
  t.equal(verdict(write(1, 0, Infinity), read(0, 2, 3)), 'linearizable', 'an unanswered write may never take effect');
  t.equal(verdict(write(1, 4, Infinity), read(1, 2, 3)), 'violation', 'a write cannot take effect before its call');
  t.equal(verdict(write(1, 0, Infinity), read(1, 2, 3), read(0, 4, 5)), 'violation', 'a write cannot be undone');
  t.equal(
    verdict(write(1, 0, Infinity), write(2, 1, 2), read(1, 3, 4), read(2, 5, 6)),
    'violation',
    'a write cannot take effect twice',
  );
  t.equal(verdict(write(1, 0, 10), write(2, 0, 10), read(1, 11, 12), read(2, 13, 14)), 'violation');
});

await t.test('long histories are checked in a bounded number of steps', async (t) => {
  const { history, store } = simulate({ seed: 7, operations: scaled(12_000), clients: 8, keys: 10, lost: 0.01 });
  t.ok(history.length >= scaled(10_000), `${history.length} operations`);
  const { problems, resolved } = checkRevisionOrder(history, store.log);
  t.same(problems, []);
  const wholly = whole(resolved, resolved, 1_000_000);
  t.equal(wholly.verdict, 'linearizable', `${wholly.steps} steps`);
  const keywise = byKey(resolved);
  t.equal(keywise.verdict, 'linearizable', `${keywise.steps} steps`);
  const unresolved = byKey(history);
  t.not(unresolved.verdict, 'violation', `without the log, ${unresolved.steps} steps`);
  for (const { steps } of [wholly, keywise, unresolved]) t.ok(steps < 4 * history.length, `${steps} steps`);
});
