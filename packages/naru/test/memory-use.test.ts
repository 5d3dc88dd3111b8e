import t from '@naru/testkit/tap';
import { describeMemoryUse, memoryUseOf } from '../src/health/memory-use.ts';

/** Each argument is the usage and the budget, in MiB. */
function lineOf(memory: readonly [number, number], disk: readonly [number, number] = [0, 0]): string {
  const usageOf = ([used, budget]: typeof memory) => ({ usedBytes: used * 2 ** 20, bytesMax: budget * 2 ** 20 });
  return describeMemoryUse(memoryUseOf({ memory: usageOf(memory), disk: usageOf(disk) }));
}

await t.test('the use of the memory budget is shown, with a warning from 80%', async (t) => {
  t.equal(lineOf([3, 15]), 'memory budget: objects use 3.0 of 15.0 MiB (20%)');
  t.match(
    lineOf([12, 15], [0, 305]),
    /^warning: the cluster is nearly full: its objects use 12\.0 of 15\.0 MiB \(80%\)/u,
  );
  t.match(lineOf([3, 15], [285, 305]), /nearly full: its objects use 288\.0 of 320\.0 MiB/u, 'large objects count too');
  t.match(lineOf([16, 15]), /^warning: the cluster is full, and refuses new objects/u);
});
