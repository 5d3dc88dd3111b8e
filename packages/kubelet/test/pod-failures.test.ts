// Dead sandboxes, and sandboxes and containers that the runtime fails to create.
import t from '@naru/testkit/tap';
import { TestNode } from './support/test-node.ts';

const calls = (node: TestNode, pattern: RegExp): string[] => node.runtime.calls.filter((call) => pattern.test(call));
const exitsCleanly = { onStop: { ms: 3000, exitCode: 0 } };

for (const restartPolicy of ['Always', 'OnFailure'])
  await t.test(`under ${restartPolicy}, a container that outlives its sandbox is restarted in a new one`, async (t) => {
    await using node = new TestNode();
    node.runtime.programs['main'] = exitsCleanly;
    await node.start();
    node.create('p', { restartPolicy });
    await node.clock.advance(1000);
    const { podIP } = node.status('p');
    node.runtime.killSandbox('sandbox-0');
    await node.clock.advance(2000);
    t.same(calls(node, /stop/u), ['2 stop main-0 30']);
    t.equal(node.status('p').podIP, podIP, 'the IP stays while the container uses it');
    await node.clock.advance(3000);
    t.same(calls(node, /sandbox|start/u).slice(2), ['5 sandbox 1', '5 start main-1']);
    t.match(node.status('p'), {
      phase: 'Running',
      podIP: '10.0.0.2',
      containerStatuses: [{ restartCount: 1, ready: true }],
    });
    t.same(
      node.events.filter((reason) => reason === 'SandboxChanged'),
      ['SandboxChanged'],
    );
  });

await t.test('under Never, a pod ends with its sandbox', async (t) => {
  for (const spec of [{}, { initContainers: [{ name: 'init', image: 'host', command: ['x'] }] }]) {
    await using node = new TestNode();
    await node.start();
    node.create('p', { restartPolicy: 'Never', ...spec });
    await node.clock.advance(1000);
    node.runtime.killSandbox('sandbox-0');
    await node.clock.advance(70_000);
    t.match(node.status('p'), { phase: 'Failed', podIP: '10.0.0.1' });
    t.equal(calls(node, /sandbox|start/u).length, 2, 'nothing starts again');
  }
});

await t.test('a container that has succeeded under OnFailure does not run in the new sandbox', async (t) => {
  await using node = new TestNode();
  node.runtime.programs['done'] = { ends: { ms: 100, exitCode: 0 } };
  await node.start();
  const containers = ['done', 'main'].map((name) => ({ name, image: 'host', command: ['x'] }));
  node.create('p', { restartPolicy: 'OnFailure', containers });
  await node.clock.advance(1000);
  node.runtime.killSandbox('sandbox-0');
  await node.clock.advance(5000);
  t.same(calls(node, /start/u), ['0 start done-0', '0 start main-0', '2 start main-1']);
});

await t.test('failed sandbox creations back off, and leave one sandbox at most', async (t) => {
  await using node = new TestNode();
  const { runtime } = node;
  const run = runtime.runPodSandbox.bind(runtime);
  runtime.runPodSandbox = async (config) => {
    runtime.killSandbox(await run(config));
    throw new Error('failed to set up the network');
  };
  await node.start();
  node.create('p', {});
  await node.clock.advance(180_000);
  const attempts = calls(node, /sandbox/u).length;
  t.ok(attempts >= 5 && attempts <= 12, `${attempts} attempts`);
  t.equal((await runtime.listPodSandbox()).length, 1);
  runtime.runPodSandbox = run;
  await node.clock.advance(80_000);
  t.equal(node.status('p').phase, 'Running');
  t.match(await runtime.listPodSandbox(), [{ state: 'SANDBOX_READY' }]);
});

/** The most failures that a test's runtime produces, so that a retry loop without a delay ends too. */
const FAILURES_MAX = 50;

for (const [method, reason] of [
  ['createContainer', 'CreateContainerError'],
  ['startContainer', 'RunContainerError'],
] as const)
  await t.test(`a ${reason} with a new message each time is retried every 10 s`, async (t) => {
    await using node = new TestNode();
    const seconds: number[] = [];
    node.runtime[method] = async (): Promise<never> => {
      if (seconds.length < FAILURES_MAX) seconds.push(node.clock.monotonic() / 1000);
      else await Promise.withResolvers().promise;
      throw new Error(`container ${seconds.length} has no command`);
    };
    await node.start();
    node.create('p', {});
    await node.clock.advance(25_000);
    t.same(seconds, [0, 10, 20]);
    t.same(node.status('p').containerStatuses?.[0]?.state?.waiting, { reason, message: 'container 3 has no command' });
    node.update('p', (pod) => ({
      ...pod,
      spec: { ...pod.spec, containers: [{ name: 'main', image: 'new', command: ['x'] }] },
    }));
    await node.clock.advance(1000);
    node.workers.wake('uid-0');
    await node.clock.advance(1000);
    t.same(seconds.slice(3), [25, 26], 'and at once after a change of the spec or of a dependency');
  });

await t.test('failed starts that are due together are retried in one sync', async (t) => {
  const readsWith = async (length: number): Promise<number> => {
    await using node = new TestNode();
    node.runtime.createContainer = async () => await Promise.reject(new Error('no command'));
    await node.start();
    node.create('p', {
      containers: Array.from({ length }, (_, i) => ({ name: `c${i}`, image: 'host', command: ['x'] })),
    });
    await node.clock.advance(9000);
    const reads = t.capture(node.runtime, 'listContainers', node.runtime.listContainers);
    await node.clock.advance(2000);
    return reads().length;
  };
  t.equal(await readsWith(10), await readsWith(1));
});

await t.test('a resize that fails with the current memory usage in its message is retried every 10 s', async (t) => {
  await using node = new TestNode({ isolates: true });
  await node.start();
  const containers = (memory: string) => [{ name: 'main', image: 'host', resources: { limits: { memory } } }];
  const resize = (memory: string): void =>
    node.update('p', (pod) => ({ ...pod, spec: { ...pod.spec, containers: containers(memory) } }));
  node.create('p', { containers: containers('1000') });
  await node.clock.advance(1000);
  const seconds: number[] = [];
  const listStats = node.runtime.listContainerStats.bind(node.runtime);
  node.runtime.listContainerStats = async () => {
    if (seconds.length < FAILURES_MAX) seconds.push(node.clock.monotonic() / 1000);
    node.runtime.memoryUsage = 800 + seconds.length;
    return await listStats();
  };
  resize('500');
  await node.clock.advance(25_000);
  t.same(seconds, [1, 11, 21]);
  resize('900');
  await node.clock.advance(1000);
  t.same(calls(node, /update/u), ['26 update main-0 900']);
});

const initContainers = [{ name: 'init', image: 'host', command: ['x'] }];

await t.test('a pod is Pending while its init containers run again after a reboot', async (t) => {
  await using node = new TestNode();
  node.runtime.programs['init'] = { ends: { ms: 5000, exitCode: 0 } };
  await node.start();
  node.create('p', { initContainers });
  await node.until(() => node.status('p').phase === 'Running');
  await node.restart(() => void node.runtime.stopPodSandbox('sandbox-0'));
  await node.clock.advance(2000);
  t.equal(node.status('p').phase, 'Pending');
  await node.clock.advance(30_000);
  t.equal(node.status('p').phase, 'Running');
});

await t.test(
  'an init container that both the runtime and the status of a running pod have lost has completed',
  async (t) => {
    await using node = new TestNode();
    node.runtime.programs['init'] = { ends: { ms: 1000, exitCode: 0 } };
    await node.start();
    node.create('p', { initContainers });
    await node.until(() => node.status('p').phase === 'Running');
    await node.restart(() => {
      void node.runtime.removeContainer('init-0');
      // A static pod has no status after a restart of the kubelet.
      node.update('p', (pod) => ({ ...pod, status: { phase: 'Pending' } }));
    });
    await node.clock.advance(2000);
    t.match(node.status('p'), {
      phase: 'Running',
      initContainerStatuses: [{ ready: true, state: { terminated: { exitCode: 0, reason: 'Completed' } } }],
    });
  },
);

await t.test('the last state of a container names RestartAllContainers as the cause of its restart', async (t) => {
  await using node = new TestNode();
  await node.start();
  const restartPolicyRules = [{ action: 'RestartAllContainers', exitCodes: { operator: 'In', values: [42] } }];
  const container = { image: 'host', command: ['x'], restartPolicy: 'Always', restartPolicyRules };
  node.create('p', { containers: ['a', 'b'].map((name) => ({ ...container, name })) });
  await node.clock.advance(1000);
  const reasonsAfter = async (id: string, exitCode: number): Promise<unknown> => {
    node.runtime.end(id, exitCode);
    await node.clock.advance(30_000);
    return node.status('p').containerStatuses?.map(({ lastState }) => lastState?.terminated?.reason);
  };
  t.same(await reasonsAfter('a-0', 42), ['RestartingAllContainers', 'RestartingAllContainers']);
  t.same(await reasonsAfter('b-1', 1), ['RestartingAllContainers', 'Error']);
});

await t.test('a missing pull secret is reported only if a pull fails', async (t) => {
  await using node = new TestNode({ isolates: true });
  await node.start();
  const isReported = async (name: string): Promise<boolean> => {
    node.create(name, { imagePullSecrets: [{ name: 'absent' }] });
    await node.clock.advance(1000);
    return node.events.includes('FailedToRetrieveImagePullSecret');
  };
  t.equal(await isReported('present'), false);
  node.missingImages.add('host');
  t.equal(await isReported('missing'), true);
});
