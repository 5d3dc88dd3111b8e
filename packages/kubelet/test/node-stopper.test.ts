import type { Container, PodSpec } from '@naru/api';
import { silentLogger } from '@naru/component';
import t from '@naru/testkit/tap';
import { NodeStopper, type StoppingVolumes } from '../src/node/node-stopper.ts';
import { ContainerKiller } from '../src/pod/container-killer.ts';
import { LifecycleHooks } from '../src/pod/lifecycle-hooks.ts';
import { TestNode } from './support/test-node.ts';

const container = (name: string, more: Partial<Container> = {}): Container => ({
  name,
  image: 'host',
  command: ['x'],
  ...more,
});
const only = (name: string, more: Partial<PodSpec> = {}): Partial<PodSpec> => ({
  containers: [container(name)],
  ...more,
});

/** Runs the pods, whose uids are `uid-0`, `uid-1`, …, and ends the kubelet. `steps` are the runtime's calls after that, by second. */
async function stoppedKubelet(
  specs: Readonly<Record<string, Partial<PodSpec>>>,
  options: { readonly hasApi?: boolean; readonly volumes?: Partial<StoppingVolumes> } = {},
) {
  const node = new TestNode();
  const { runtime, clock } = node;
  await node.start();
  for (const [name, spec] of Object.entries(specs)) node.create(name, spec);
  await clock.advance(1000);
  await node[Symbol.asyncDispose]();
  runtime.calls.length = 0;
  const note = (step: string): void => void runtime.calls.push(`${clock.monotonic() / 1000} ${step}`);
  const hooks = new LifecycleHooks({ runtime, clock });
  const recorder = { event: (): void => undefined };
  const lines: string[] = [];
  const stopper = new NodeStopper({
    runtime,
    killer: new ContainerKiller({
      runtime,
      hooks,
      recorder,
      clock,
      logger: silentLogger(),
      signal: new AbortController().signal,
    }),
    api: {
      listPods: async () =>
        options.hasApi === false ? [] : Object.keys(specs).flatMap((name) => node.get(name) ?? []),
      async reportNotReady(pods) {
        for (const { metadata } of pods) note(`unready ${metadata.name}`);
      },
    },
    volumes: { podUids: [], suspend: async (uid) => note(`suspend ${uid}`), ...options.volumes },
    isolates: true,
    clock,
    report: (line) => lines.push(line),
  });
  const finish = async (stopping = stopper.stop()): Promise<readonly string[]> => {
    await clock.advance(1_000_000);
    return await stopping;
  };
  return { runtime, clock, stopper, lines, finish, steps: runtime.calls };
}

const database: Partial<PodSpec> = {
  terminationGracePeriodSeconds: 120,
  initContainers: ['first', 'second'].map((name) => container(name, { restartPolicy: 'Always' })),
  containers: [container('db', { lifecycle: { preStop: { exec: { command: ['hook'] } } } })],
};

for (const hasApi of [true, false])
  await t.test(`${hasApi ? 'with' : 'without'} the API: preStop, the grace period, sidecars, then CSI`, async (t) => {
    const { runtime, steps, lines, finish } = await stoppedKubelet(
      { database },
      { hasApi, volumes: { podUids: ['uid-0'] } },
    );
    runtime.programs['db'] = { onStop: { ms: 60_000, exitCode: 0 } };
    t.strictSame(await finish(), []);
    t.strictSame(steps, [
      ...(hasApi ? ['1 unready database'] : []),
      '1 exec db-0 hook',
      '1 stop db-0 120',
      '61 end db-0 0',
      '61 stop second-0 60',
      '61 end second-0 143',
      '61 stop first-0 60',
      '61 end first-0 143',
      '61 suspend uid-0',
    ]);
    t.match(await runtime.listPodSandbox(), [{ state: 'SANDBOX_NOTREADY' }]);
    t.strictSame(lines.slice(0, 2), ['stopping 1 pod', 'waiting for default/database (up to 115 s)']);
  });

const withDriver = {
  user: only('user', { terminationGracePeriodSeconds: 600 }),
  driver: only('driver', { volumes: [{ name: 'plugins', hostPath: { path: '/' } }] }),
  critical: only('critical', { priority: 2_000_000_000 }),
  other: only('other'),
};
const ends = (steps: readonly string[]): readonly string[] => steps.filter((each) => /end|suspend/u.test(each));

for (const hasApi of [true, false])
  await t.test(`${hasApi ? 'with' : 'without'} the API: drivers and critical pods outlive CSI volumes`, async (t) => {
    const { runtime, steps, finish } = await stoppedKubelet(withDriver, { hasApi, volumes: { podUids: ['uid-0'] } });
    for (const [name, ms] of Object.entries({ user: 20_000, other: 1000, driver: 2000, critical: 3000 }))
      runtime.programs[name] = { onStop: { ms, exitCode: 0 } };
    await finish();
    const [user, last] = [
      ['21 end user-0 0', '21 suspend uid-0'],
      ['23 end driver-0 0', '24 end critical-0 0'],
    ];
    t.strictSame(ends(steps), hasApi ? ['2 end other-0 0', ...user, ...last] : [...user, '22 end other-0 0', ...last]);
  });

await t.test('a shortened stop has one deadline for all pods, and still releases volumes', async (t) => {
  const { runtime, clock, stopper, steps, finish } = await stoppedKubelet(withDriver, {
    volumes: { podUids: ['uid-0'] },
  });
  for (const name of ['user', 'driver']) runtime.programs[name] = {};
  stopper.shorten(100);
  const stopping = stopper.stop();
  await clock.advance(10_000);
  stopper.shorten(5);
  stopper.shorten(300);
  await finish(stopping);
  t.ok(steps.includes('1 stop user-0 100'));
  t.strictSame(ends(steps).slice(1), [
    '16 end user-0 137',
    '16 suspend uid-0',
    '16 end critical-0 143',
    '18 end driver-0 137',
  ]);
});

await t.test('a grace period of 0 kills without a report or a hook', async (t) => {
  const { stopper, steps, finish } = await stoppedKubelet({ database });
  stopper.shorten(0);
  await finish();
  t.strictSame(steps.filter((each) => !each.includes(' end ')).toSorted(), [
    '1 stop db-0 0',
    '1 stop first-0 0',
    '1 stop second-0 0',
  ]);
});

await t.test('a driver is retried; one that fails or hangs is reported and does not hold up the stop', async (t) => {
  const calls: string[] = [];
  const suspend = async (uid: string): Promise<void> => {
    calls.push(uid);
    if (uid === 'hangs') await Promise.withResolvers().promise;
    if (uid === 'fails' || calls.filter((each) => each === uid).length === 1) throw new Error('busy');
  };
  const volumes = { podUids: ['recovers', 'fails', 'hangs'], suspend };
  const { steps, lines, finish } = await stoppedKubelet({ driver: withDriver.driver }, { volumes });
  t.strictSame(await finish(), []);
  t.strictSame(
    lines.filter((each) => each.includes('did not release')),
    [
      'the CSI driver did not release the volumes of fails: busy',
      'the CSI driver did not release the volumes of hangs: timed out waiting for the driver',
    ],
  );
  t.strictSame(ends(steps), ['121 end driver-0 143']);
});

await t.test('a pod that cannot be stopped is an error and keeps its volumes; the others stop', async (t) => {
  const { runtime, steps, finish } = await stoppedKubelet(
    { stuck: only('stuck'), other: only('other') },
    { volumes: { podUids: ['uid-0'] } },
  );
  const stop = runtime.stopContainer.bind(runtime);
  runtime.stopContainer = async (id, options) =>
    id === 'stuck-0' ? await Promise.reject(new Error('no answer')) : await stop(id, options);
  t.strictSame(await finish(), ['failed to stop pod default/stuck: no answer']);
  t.strictSame(ends(steps), ['1 end other-0 143']);
});
