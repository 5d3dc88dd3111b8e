import t from '@naru/testkit/tap';
import { newModifiedConflict } from '@naru/api';
import { silentLogger, WorkQueue } from '@naru/component';
import { settle, VirtualClock } from '@naru/testkit';
import { Controller } from '@naru/client';

await t.test('WorkQueue', async (t) => {
  await t.test('merges two delays into the earlier deadline and the more urgent kind of timer', async (t) => {
    const clock = new VirtualClock();
    const timers: unknown[] = [];
    const queue = new WorkQueue<string>({
      clock: {
        now: () => clock.now(),
        monotonic: () => clock.monotonic(),
        sleep: async (ms) => await clock.sleep(ms),
        after(ms, fn, options) {
          timers.push([ms, options?.kind]);
          return clock.after(ms, fn);
        },
      },
    });
    queue.addAfter('a', 100, 'periodic');
    queue.addAfter('a', 200, 'periodic');
    queue.addAfter('a', 300);
    queue.addAfter('a', 400, 'retry');
    queue.addAfter('a', 50, 'periodic');
    t.strictSame(timers, [
      [100, 'periodic'],
      [100, undefined],
      [100, 'retry'],
      [50, 'retry'],
    ]);
    t.equal(clock.pending, 1);
  });

  await t.test('deduplicates keys, in the order of their first add', async (t) => {
    const queue = new WorkQueue<string>({ clock: new VirtualClock() });
    for (const key of ['a', 'b', 'a', 'c', 'b']) queue.add(key);
    t.equal(queue.length, 3);
    t.same([await queue.get(), await queue.get(), await queue.get()], ['a', 'b', 'c']);
  });

  await t.test('never processes a key concurrently, and requeues one that is added during processing', async (t) => {
    const queue = new WorkQueue<string>({ clock: new VirtualClock() });
    queue.add('a');
    t.equal(await queue.get(), 'a');
    queue.add('a');
    queue.add('a');
    t.equal(queue.length, 0);
    queue.done('a');
    t.equal(queue.length, 1);
    t.equal(await queue.get(), 'a');
    queue.done('a');
    t.equal(queue.length, 0);
  });

  await t.test('gives a key to the worker that has waited longest', async (t) => {
    const queue = new WorkQueue<string>({ clock: new VirtualClock() });
    const first = queue.get();
    const second = queue.get();
    queue.add('a');
    queue.add('a');
    queue.add('b');
    t.same(await Promise.all([first, second]), ['a', 'b']);
    queue.done('a');
    t.equal(await queue.get(), 'a', 'added during processing');
  });

  await t.test('a delayed add uses the shortest pending delay', async (t) => {
    const clock = new VirtualClock();
    const queue = new WorkQueue<string>({ clock });
    queue.addAfter('a', 100);
    queue.addAfter('a', 200);
    queue.addAfter('a', 50);
    await clock.advance(49);
    t.equal(queue.length, 0);
    await clock.advance(1);
    t.equal(queue.length, 1);
    t.equal(clock.pending, 0);
    queue.addAfter('b', 0);
    t.equal(queue.length, 2);
  });

  await t.test('backs off exponentially for a failing key, until it is forgotten', async (t) => {
    const clock = new VirtualClock();
    const queue = new WorkQueue<string>({ clock, maxDelayMs: 15 });
    for (const delayMs of [5, 10, 15, 15]) {
      queue.addRateLimited('a');
      await clock.advance(delayMs - 1);
      t.equal(queue.length, 0);
      await clock.advance(1);
      queue.done((await queue.get()) ?? '');
    }
    t.equal(queue.numRequeues('a'), 4);
    queue.forget('a');
    queue.addRateLimited('a');
    await clock.advance(5);
    t.equal(queue.length, 1);
  });

  await t.test('neither accepts nor returns keys after shutdown', async (t) => {
    const clock = new VirtualClock();
    const queue = new WorkQueue<string>({ clock });
    const waiting = queue.get();
    queue.addAfter('later', 10);
    queue.shutDown();
    t.equal(await waiting, undefined);
    t.equal(clock.pending, 0);
    queue.add('a');
    t.equal(await queue.get(), undefined);
  });
});

await t.test('Controller', async (t) => {
  const clock = new VirtualClock();
  const calls: string[] = [];
  const gates = new Map<string, PromiseWithResolvers<void>>();
  let failures = 0;
  await using controller = new Controller({
    name: 'test',
    workers: 2,
    clock,
    logger: silentLogger(),
    async reconcile(key) {
      calls.push(key);
      await gates.get(key)?.promise;
      if (key === 'fails' && failures++ < 2) throw newModifiedConflict({ group: '', resource: 'pods' }, key);
      return key === 'again' && calls.length < 10 ? { requeueAfterMs: 1000 } : undefined;
    },
  });
  const stop = new AbortController();
  controller.start(stop.signal);

  await t.test('reconciles as many keys concurrently as it has workers', async (t) => {
    for (const key of ['a', 'b', 'c']) {
      gates.set(key, Promise.withResolvers());
      controller.queue.add(key);
    }
    await clock.settle();
    t.same(calls, ['a', 'b']);
    gates.get('b')?.resolve();
    await clock.settle();
    t.same(calls.splice(0), ['a', 'b', 'c']);
    for (const gate of gates.values()) gate.resolve();
    gates.clear();
    await clock.settle();
  });

  await t.test('retries a failing key with backoff, and resets the backoff on success', async (t) => {
    controller.queue.add('fails');
    await clock.settle();
    t.equal(calls.length, 1);
    await clock.advance(5);
    t.equal(calls.length, 2);
    await clock.advance(9);
    t.equal(calls.length, 2);
    await clock.advance(1);
    t.same(calls.splice(0), ['fails', 'fails', 'fails']);
    t.equal(controller.queue.numRequeues('fails'), 0);
  });

  await t.test('requeues a key when reconcile requests it', async (t) => {
    controller.queue.add('again');
    await clock.advance(999);
    t.equal(calls.length, 1);
    await clock.advance(1);
    t.equal(calls.length, 2);
    calls.length = 0;
  });

  await t.test('on disposal, waits for running reconciles and starts no more', async (t) => {
    gates.set('slow', Promise.withResolvers());
    controller.queue.add('slow');
    await clock.settle();
    let disposed = false;
    const disposing = controller[Symbol.asyncDispose]().then(() => {
      disposed = true;
    });
    controller.queue.add('late');
    await clock.settle();
    t.notOk(disposed);
    gates.get('slow')?.resolve();
    await disposing;
    t.same(calls, ['slow']);
  });
});

await t.test('a requeue delay of NaN is a failure with backoff, not a busy loop', async (t) => {
  await using controller = new Controller({
    name: 'test',
    clock: new VirtualClock(),
    logger: silentLogger(),
    reconcile: async () => ({ requeueAfterMs: Number.NaN }),
  });
  controller.start(new AbortController().signal);
  controller.queue.add('a');
  await settle();
  t.equal(controller.queue.numRequeues('a'), 1);
});

await t.test('a long queue of reconciles without I/O does not block the event loop', async (t) => {
  const queue = new WorkQueue<number>();
  for (let key = 0; key < 1000; key++) queue.add(key);
  const leftAtNextTurn = new Promise((resolve) => void setImmediate(() => resolve(queue.length)));
  const reconcile = async (key: number): Promise<void> => {
    if (key === 999) queue.shutDown();
  };
  await queue.run({ workers: 2, reconcile, failed: () => {} }, new AbortController().signal);
  t.equal(await leftAtNextTurn, 800);
});
