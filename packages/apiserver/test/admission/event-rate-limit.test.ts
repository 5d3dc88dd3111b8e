import { events } from '@naru/api';
import { VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { eventRateLimit, type EventLimit } from '../../src/admission/event-rate-limit.ts';
import { admit, cluster } from '../admission-fixture.ts';

/** Returns a function that creates an Event in each namespace in turn, and reports which were admitted. */
function limited(limit: EventLimit, clock: VirtualClock): (...namespaces: string[]) => Promise<boolean[]> {
  const plugin = eventRateLimit([limit], clock);
  return async (...namespaces) => {
    const admitted: boolean[] = [];
    for (const namespace of namespaces) {
      const request = { resource: events, object: { metadata: { name: 'e', namespace } } };
      admitted.push(
        await admit([plugin], cluster(), request).then(
          () => true,
          () => false,
        ),
      );
    }
    return admitted;
  };
}

await t.test('a token bucket refills at its qps up to its burst, and rejected events take no token', async (t) => {
  const clock = new VirtualClock();
  const create = limited({ type: 'Server', qps: 1, burst: 2 }, clock);
  t.same(await create('a', 'b', 'c', 'd'), [true, true, false, false]);
  await clock.advance(1000);
  t.same(await create('a', 'b'), [true, false]);
  await clock.advance(60_000);
  t.same(await create('a', 'b', 'c'), [true, true, false]);
});

await t.test('each namespace has a bucket, and the least recently used bucket is evicted', async (t) => {
  const create = limited({ type: 'Namespace', qps: 1, burst: 1, cacheSize: 2 }, new VirtualClock());
  t.same(await create('a', 'b', 'a'), [true, true, false]);
  t.same(await create('c', 'a', 'b'), [true, false, true]);
});

await t.test('an event over the limit fails with 429, which names the limit and its key', async (t) => {
  const plugin = eventRateLimit([{ type: 'User', qps: 1, burst: 1 }], new VirtualClock());
  const request = { resource: events, object: { metadata: { name: 'e', namespace: 'ns' } } };
  await admit([plugin], cluster(), request);
  await t.rejects(admit([plugin], cluster(), request), {
    code: 429,
    message: 'Too many requests: limit reached on type User for key alice',
  });
});
