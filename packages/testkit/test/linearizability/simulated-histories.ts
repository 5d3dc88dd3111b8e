import { slow } from '@naru/testkit/scale';
import type { Test } from '@naru/testkit/tap';
import {
  changedStore,
  checkLinearizability,
  checkRevisionOrder,
  KvModel,
  partitionByKey,
  type CheckResult,
  type KvInput,
  type KvOp,
  type KvOperation,
  type KvOutput,
} from '@naru/testkit';
import { simulate, type Store, type SimulationOptions } from './kv-simulator.ts';

const STEPS_MAX = 100_000;

/** By opaque revisions, key by key. */
export function byKey(history: readonly KvOperation[], stepsMax = STEPS_MAX): CheckResult<KvInput, KvOutput> {
  const model = new KvModel({ revisions: 'opaque' });
  return checkLinearizability(model, partitionByKey(history), { stepsMax });
}

/** As a whole, with revisions. */
export function whole(
  history: readonly KvOperation[],
  answers = history,
  stepsMax = STEPS_MAX,
): CheckResult<KvInput, KvOutput> {
  const answeredRevisions = new Set(
    answers.flatMap(({ input, output }) =>
      output !== undefined && changedStore(input, output) === true ? [output.revision] : [],
    ),
  );
  const model = new KvModel({ revisions: 'checked', answeredRevisions });
  return checkLinearizability(model, new Map([['all', history]]), { stepsMax });
}

type Sabotage = NonNullable<SimulationOptions['sabotage']>;

const only = (at: number, deed: (store: Store, input: KvInput) => KvOutput | undefined): Sabotage => {
  let done = false;
  return (store, input, n) => {
    if (done || n < at) return undefined;
    const output = deed(store, input);
    done = output !== undefined;
    return output;
  };
};

const single = (input: KvInput, type: KvOp['type']): KvOp | undefined => {
  if (input.type !== 'txn' || input.compare.length > 0 || input.success.length !== 1) return undefined;
  const [op] = input.success;
  return op?.type === type && op.key.startsWith('k') ? op : undefined;
};

/** Each makes one wrong step in a history of a right store; `n` is some operation in its middle. */
const violations: Readonly<Record<string, (n: number) => Sabotage>> = {
  'a stale read': (n) =>
    only(n, (store, input) => {
      const op = single(input, 'range');
      const now = op === undefined ? undefined : store.keys.get(op.key);
      // Of long ago: all that were concurrent with the change have ended.
      if (op === undefined || op.type !== 'range' || op.rangeEnd !== undefined) return undefined;
      const old = store.log.get(op.key, store.revision - 40);
      if (old === undefined || now === undefined || old.modRevision === now.modRevision) return undefined;
      return { revision: store.revision, succeeded: true, results: [{ type: 'range', kvs: [old], count: 1 }] };
    }),
  'a lost acknowledged write': (n) =>
    only(n, (store, input) =>
      single(input, 'put') === undefined
        ? undefined
        : { revision: store.revision + 1, succeeded: true, results: [{ type: 'put' }] },
    ),
  'a write that is applied twice': (n) =>
    only(n, (store, input) => {
      if (single(input, 'put') === undefined) return undefined;
      store.apply(input);
      return store.apply(input);
    }),
  'a comparison that should have failed': (n) =>
    only(n, (store, input) => {
      if (input.type !== 'txn' || input.compare.length === 0) return undefined;
      const [compare] = input.compare;
      if ((store.keys.get(compare?.key ?? '')?.modRevision ?? 0) === compare?.modRevision) return undefined;
      return store.apply({ ...input, compare: [] });
    }),
  'a read of the future': (n) =>
    only(n, (store, input) => {
      const op = single(input, 'range');
      if (op === undefined || op.type !== 'range' || op.rangeEnd !== undefined) return undefined;
      const kv = { key: op.key, value: `v${n + 60}`, createRevision: 1, modRevision: 1, version: 1, lease: '' };
      return { revision: store.revision, succeeded: true, results: [{ type: 'range', kvs: [kv], count: 1 }] };
    }),
  'a lost delete': (n) =>
    only(n, (store, input) => {
      const op = single(input, 'deleteRange');
      if (op === undefined || !store.keys.has(op.key)) return undefined;
      return { revision: store.revision + 1, succeeded: true, results: [{ type: 'deleteRange', deleted: 1 }] };
    }),
  'a list that lacks a key': (n) =>
    only(n, (store, input) => {
      const op = single(input, 'range');
      if (op === undefined || op.type !== 'range' || op.rangeEnd === undefined || op.limit !== undefined)
        return undefined;
      const output = store.apply(input);
      const [result] = output.results;
      if (result?.type !== 'range' || result.kvs.length < 3) return undefined;
      return { ...output, results: [{ type: 'range', kvs: result.kvs.slice(1), count: result.kvs.length - 1 }] };
    }),
  'half a txn': (n) =>
    only(n, (store, input) => {
      if (input.type !== 'txn' || input.success.length !== 2 || input.success[0]?.type !== 'put') return undefined;
      const output = store.apply({ ...input, success: input.success.slice(1) });
      return { ...output, results: [{ type: 'put' }, { type: 'put' }] };
    }),
};

/** Checks correct histories, and histories with each violation, for the seeds from 1 to the given counts. */
export async function testSimulatedHistories(
  t: Test,
  { correctSeeds, faultySeeds }: { readonly correctSeeds: number; readonly faultySeeds: number },
): Promise<void> {
  await t.test('histories of a serial store are linearizable', async (t) => {
    for (let seed = 1; seed <= correctSeeds; seed++) {
      const { history, store } = simulate({ seed, operations: 300, lost: seed % 2 === 0 ? 0 : 0.05 });
      t.equal(byKey(history).verdict, 'linearizable', `by key, seed ${seed}`);
      t.equal(whole(history).verdict, 'linearizable', `as a whole, seed ${seed}`);
      const { problems, resolved } = checkRevisionOrder(history, store.log);
      t.same(problems, [], `by revision, seed ${seed}`);
      t.equal(whole(resolved).verdict, 'linearizable', `with the outcomes from the log, seed ${seed}`);
      t.equal(byKey(resolved).verdict, 'linearizable');
    }
  });

  for (const [name, sabotage] of Object.entries(violations))
    await t.test(`${name} is detected`, name === 'half a txn' ? {} : slow, async (t) => {
      const found = { byKey: 0, whole: 0, byRevision: 0, undecided: 0 };
      let seeds = 0;
      for (let seed = 1; seed <= faultySeeds; seed++) {
        let sabotaged = false;
        const deed = sabotage(200);
        const { history, store } = simulate({
          seed,
          operations: 400,
          keys: 4,
          lost: seed % 3 === 0 ? 0.03 : 0,
          sabotage: (...args) => {
            const output = deed(...args);
            sabotaged ||= output !== undefined;
            return output;
          },
        });
        if (!sabotaged) continue;
        seeds++;
        const results = { byKey: byKey(history), whole: whole(history) };
        for (const result of Object.values(results)) if (result.verdict === 'undecided') found.undecided++;
        if (results.byKey.verdict === 'violation') found.byKey++;
        if (results.whole.verdict === 'violation') {
          found.whole++;
          const prefix = results.whole.counterexample?.operations ?? [];
          t.ok(prefix.length < history.length, 'the counterexample is shorter than the history');
          t.equal(whole(prefix, history).verdict, 'violation', 'the counterexample is itself a violation');
        }
        if (checkRevisionOrder(history, store.log).problems.length > 0) found.byRevision++;
      }
      t.comment(JSON.stringify(found));
      t.ok(seeds > (faultySeeds * 2) / 3, `${seeds} histories`);
      t.equal(found.byRevision, seeds, 'by revision');
      if (name === 'half a txn') t.ok(found.whole > seeds / 2, 'detected if a client read the partial txn');
      else t.equal(found.whole, seeds, 'by the whole history with revisions');
      // If no client read the key before it was overwritten, only revisions reveal the fault.
      t.ok(found.byKey > seeds / 3, `by key without revisions: ${found.byKey} of ${seeds}`);
      t.ok(found.undecided < seeds / 6, `${found.undecided} undecided`);
    });
}
