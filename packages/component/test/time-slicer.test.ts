import { setImmediate as nextTurn } from 'node:timers/promises';
import t from '@naru/testkit/tap';
import { AbandonedWork, TimeSlicer, type Steps } from '../src/time/time-slicer.ts';

const STEP_MS = 0.125;

/** A slicer on a clock that only the work advances. */
function newThread() {
  const thread = { nowMs: 0, isOver: false, spentMs: new Map<string, number>() };
  const slicer = new TimeSlicer(() => thread.nowMs);
  const start = async (level: string, flow: string, steps = Infinity): Promise<boolean> => {
    function* work(): Steps<boolean> {
      for (let i = 0; i < steps; i++) {
        thread.nowMs += STEP_MS;
        thread.spentMs.set(flow, (thread.spentMs.get(flow) ?? 0) + STEP_MS);
        yield;
      }
      return true;
    }
    const owner = { flow: () => [level, flow] as const, isGone: () => thread.isOver };
    return await slicer
      .workOf(owner)
      .run(work())
      .catch(() => false);
  };
  /** The time that long work takes in each turn, if the rest of a turn takes `otherMs`. */
  const turns = async (count: number, otherMs = 0): Promise<number[]> => {
    const lengths: number[] = [];
    for (let i = 0; i < count; i++) {
      const before = (thread.nowMs += otherMs);
      await nextTurn();
      lengths.push(thread.nowMs - before);
    }
    return lengths;
  };
  return { thread, slicer, start, turns, [Symbol.dispose]: () => void (thread.isOver = true) };
}

await t.test('long work takes a bounded slice of each turn, however many requests there are', async (t) => {
  using all = newThread();
  for (let i = 0; i < 100; i++) void all.start('low', `user-${i}`);
  await nextTurn();
  t.equal(all.thread.nowMs, 2, 'also when they arrive together');
  t.strictSame(await all.turns(3), [2, 2, 2]);
  t.strictSame(await all.turns(2, 10), [10, 10], 'it gets half of a busy thread');
  t.strictSame(await all.turns(2, 500), [20, 20]);
});

await t.test('time is divided equally among levels, and among the flows of a level', async (t) => {
  using all = newThread();
  for (let i = 0; i < 50; i++) void all.start('low', 'greedy');
  void all.start('low', 'modest');
  void all.start('high', 'controller');
  await nextTurn();
  all.thread.spentMs.clear();
  await all.turns(100);
  t.strictSame(Object.fromEntries(all.thread.spentMs), { greedy: 50, modest: 50, controller: 100 });
});

await t.test('a level of short requests gets as much time as a level of long ones', async (t) => {
  using all = newThread();
  void all.start('low', 'greedy');
  let done = 0;
  for (let i = 0; i < 200; i++) void all.start('nodes', `node-${i}`, 1).then((isDone) => (done += Number(isDone)));
  await all.turns(60);
  t.equal(done, 200);
});

await t.test('work waits for a promise without taking time, and ends with its owner or an error', async (t) => {
  using all = newThread();
  const work = all.slicer.workOf({ flow: () => ['', ''], isGone: () => all.thread.isOver });
  const gate = Promise.withResolvers<void>();
  const seen: string[] = [];
  function* steps(): Steps<void> {
    seen.push('before');
    yield gate.promise;
    seen.push('after');
  }
  const paused = work.run(steps());
  await t.rejects(
    work.call(() => JSON.parse('{') as unknown),
    { name: 'SyntaxError' },
  );
  t.equal(await work.call(() => 7), 7);
  all.thread.isOver = true;
  gate.resolve();
  await t.rejects(paused, new AbandonedWork());
  t.strictSame(seen, ['before']);
});
