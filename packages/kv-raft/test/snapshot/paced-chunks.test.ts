import { VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { pacedChunks } from '../../src/snapshot/paced-chunks.ts';

await t.test('a snapshot takes an eighth of the time until it is urgent', async (t) => {
  const clock = new VirtualClock();
  let [count, isUrgent] = [0, false];
  async function* chunks(): AsyncGenerator<number> {
    while (count < 200) {
      await clock.sleep(2);
      yield count++;
    }
  }
  const all = Array.fromAsync(pacedChunks(chunks(), clock, () => isUrgent));
  await clock.advance(320);
  t.equal(count, 20);
  isUrgent = true;
  await clock.advance(360);
  t.equal(count, 200);
  t.equal((await all).length, 200);
});

await t.test('closing an unread stream closes its source, which unpins the store', async (t) => {
  const source = ReadableStream.from([1]);
  const paced = pacedChunks(source, new VirtualClock(), () => false);
  await paced[Symbol.asyncIterator]().return?.();
  t.same(await Array.fromAsync(source), []);
});
