// Many pods that start or end at once.
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { TestNode } from './support/test-node.ts';

const names = Array.from({ length: 20 }, (_, i) => `p${i}`);
const countRunning = (node: TestNode): number =>
  names.filter((name) => node.get(name)?.status?.phase === 'Running').length;

/** Delays the calls of the runtime's methods by `ms`, which the test may change, and counts them. */
function slowDown(node: TestNode, ...methods: readonly `${'run' | 'stop' | 'remove'}PodSandbox`[]) {
  const calls = { ms: 1000, total: 0, active: 0, peak: 0 };
  for (const method of methods) {
    const original = node.runtime[method].bind(node.runtime);
    node.runtime[method] = async (argument: unknown) => {
      calls.total++;
      calls.peak = Math.max(calls.peak, ++calls.active);
      await node.clock.sleep(calls.ms);
      calls.active--;
      return (await original(argument as never)) as never;
    };
  }
  return calls;
}

await t.test('a node creates and removes at most eight sandboxes at once', slow, async (t) => {
  await using node = new TestNode();
  const creations = slowDown(node, 'runPodSandbox');
  const teardowns = slowDown(node, 'stopPodSandbox', 'removePodSandbox');
  await node.start();
  for (const name of names) node.create(name, {});
  await node.clock.advance(5000);
  t.strictSame([creations.peak, countRunning(node)], [8, 20]);
  for (const name of names) node.delete(name, 1);
  await node.clock.advance(20_000);
  t.strictSame([teardowns.peak, await node.runtime.listPodSandbox()], [8, []]);
});

await t.test('a pod that is deleted while it waits ends at once, and gets no sandbox', async (t) => {
  await using node = new TestNode();
  const creations = slowDown(node, 'runPodSandbox');
  await node.start();
  for (const name of names) node.create(name, {});
  await node.clock.advance(100);
  const deleted = names.slice(8, 18);
  for (const name of deleted) node.delete(name);
  await node.clock.advance(100);
  t.strictSame(
    deleted.filter((name) => node.get(name) !== undefined),
    [],
  );
  await node.clock.advance(5000);
  t.strictSame([creations.total, countRunning(node)], [10, 10]);
  t.notOk(node.events.includes('FailedCreatePodSandBox'));
});

await t.test('hung sandbox creations delay other pods by 30 s, and free their slots only once', async (t) => {
  await using node = new TestNode();
  const creations = slowDown(node, 'runPodSandbox');
  await node.start();
  creations.ms = 40_000;
  for (const name of names.slice(0, 10)) node.create(name, {});
  await node.clock.advance(100);
  creations.ms = 1000;
  await node.clock.advance(32_000);
  t.equal(countRunning(node), 2);
  await node.clock.advance(10_000);
  creations.peak = 0;
  for (const name of names.slice(10)) node.create(name, {});
  await node.clock.advance(5000);
  t.strictSame([creations.peak, countRunning(node)], [8, 20]);
});
