import t, { type Test } from '@naru/testkit/tap';
import { silentLogger } from '@naru/component';
import { ShutdownManager } from '../src/node/shutdown-manager.ts';
import { TestNode } from './support/test-node.ts';

function manage(t: Test, node: TestNode) {
  const system = { isShuttingDown: false, isLocked: false, answers: true, events: [] as string[] };
  const manager = new ShutdownManager({
    policy: { graceMs: 30_000, criticalGraceMs: 10_000 },
    inhibitor: {
      async state() {
        if (!system.answers) throw new Error('no bus');
        return { isShuttingDown: system.isShuttingDown, delayMsMax: 60_000 };
      },
      async lock() {
        system.isLocked = true;
        return { isHeld: () => system.isLocked, release: () => void (system.isLocked = false) };
      },
    },
    pods: () => [...node.workers.workers],
    onChange: (message) => system.events.push(message),
    clock: node.clock,
    logger: silentLogger(),
  });
  const stop = new AbortController();
  t.teardown(() => stop.abort());
  void manager.run(stop.signal);
  return { system, manager };
}

const containers = (name: string) => [{ name, image: 'host', command: ['x'] }];

await t.test('a shutdown waits for regular pods, then for critical ones, each for its share of the time', async (t) => {
  await using node = new TestNode();
  for (const name of ['brief', 'deaf', 'deleted']) node.runtime.programs[name] = {};
  node.runtime.programs['critical'] = { onStop: { ms: 5000, exitCode: 0 } };
  await node.start();
  node.create('brief', { containers: containers('brief'), terminationGracePeriodSeconds: 3 });
  for (const name of ['deaf', 'deleted'])
    node.create(name, { containers: containers(name), terminationGracePeriodSeconds: 600 });
  node.create('critical', { containers: containers('critical'), priority: 2_000_000_000 });
  const { system } = manage(t, node);
  const phases = (): unknown => ['brief', 'deaf', 'critical'].map((name) => node.status(name).phase);
  await node.clock.advance(1500);
  node.delete('deleted', 600);
  system.isShuttingDown = true;
  await node.clock.advance(19_000);
  t.same(phases(), ['Failed', 'Running', 'Running']);
  await node.clock.advance(4000);
  t.same(phases(), ['Failed', 'Failed', 'Running']);
  t.equal(node.get('deleted'), undefined);
  t.ok(system.isLocked);
  await node.clock.advance(5000);
  t.match(node.status('critical'), { phase: 'Failed', reason: 'Terminated', message: /imminent node shutdown/u });
  t.match(
    node.status('deaf').conditions?.find(({ type }) => type === 'DisruptionTarget'),
    { status: 'True', reason: 'TerminationByKubelet' },
  );
  t.notOk(system.isLocked, 'the inhibitor lock is released before the grace period ends');
});

await t.test('the lock is taken again after a cancelled shutdown, and after logind was away', async (t) => {
  await using node = new TestNode();
  await node.start();
  const { system, manager } = manage(t, node);
  const after = async (change: Partial<typeof system>): Promise<unknown> => {
    Object.assign(system, change);
    await node.clock.advance(3000);
    return [manager.isShuttingDown, system.isLocked];
  };
  t.same(await after({}), [false, true]);
  t.same(await after({ isShuttingDown: true }), [true, false]);
  t.same(await after({ isShuttingDown: false }), [false, true]);
  t.same(await after({ answers: false, isLocked: false }), [false, false]);
  t.same(await after({ answers: true }), [false, true]);
  t.same(system.events, [
    'Shutdown manager detected shutdown event',
    'Shutdown manager detected shutdown cancellation',
  ]);
});
