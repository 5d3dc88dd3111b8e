import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ConfigMap, RuntimeClass } from '@naru/api';
import t from '@naru/testkit/tap';
import { ownUsers, mounting, TestNode } from './support/test-node.ts';

await t.test('a container that exits during a runtime query is restarted only once', async (t) => {
  await using node = new TestNode();
  await node.start();
  node.runtime.programs['main'] = { startMs: 100 };
  node.create('p', {});
  await node.clock.advance(1000);
  node.runtime.end('main-0', 1);
  // Listing tells of the end before the event's own time comes.
  node.workers.wake('uid-0');
  await node.clock.advance(60_000);
  t.same(
    node.runtime.calls.filter((call) => call.includes('start')),
    ['0 start main-0', '1 start main-1'],
  );
  t.equal(node.status('p').containerStatuses?.[0]?.restartCount, 1);
});

await t.test('a short command with stdin is never reported as running, so that kubectl prints its log', async (t) => {
  await using node = new TestNode();
  node.runtime.programs['short'] = { ends: { ms: 300, exitCode: 0 } };
  await node.start();
  const names = ['short', 'shell', 'server'];
  for (const name of names)
    node.create(name, {
      restartPolicy: 'Never',
      containers: [{ name, image: 'host', command: ['x'], stdin: name !== 'server' }],
    });
  const phases = () => names.map((name) => node.status(name).phase);
  await node.clock.advance(200);
  t.same(phases(), ['Pending', 'Pending', 'Running']);
  await node.clock.advance(1000);
  t.same(phases(), ['Succeeded', 'Running', 'Running']);
});

const failing = { exec: { command: ['false'] }, periodSeconds: 1, failureThreshold: 1, initialDelaySeconds: 3 };
const calls = (node: TestNode, what: RegExp): string[] => node.runtime.calls.filter((call) => what.test(call));

await t.test('a container that was killed for a failed probe is restarted, whatever its exit code', async (t) => {
  await using node = new TestNode();
  node.runtime.programs['main'] = { onStop: { ms: 0, exitCode: 0 } };
  node.runtime.onExec = () => 1;
  await node.start();
  const containers = [{ name: 'main', image: 'host', command: ['x'], livenessProbe: failing }];
  node.create('hung', { restartPolicy: 'OnFailure', containers });
  node.create('once', { restartPolicy: 'Never', containers });
  await node.clock.advance(5000);
  t.equal(node.status('hung').phase, 'Running');
  t.equal(node.status('hung').containerStatuses?.[0]?.restartCount, 1);
  t.equal(node.status('once').phase, 'Succeeded');
});

await t.test('a container that is killed for a restart is never reported as terminated for good', async (t) => {
  await using node = new TestNode();
  node.runtime.programs['main'] = { startMs: 500, onStop: { ms: 0, exitCode: 0 } };
  await node.start();
  const containers = (image: string) => [{ name: 'main', image, command: ['x'] }];
  node.create('p', { restartPolicy: 'Never', containers: containers('a') });
  await node.clock.advance(1000);
  node.update('p', (pod) => ({ ...pod, spec: { ...pod.spec, containers: containers('b') } }));
  await node.clock.advance(100);
  t.match(node.status('p').containerStatuses?.[0], {
    state: { waiting: { reason: 'ContainerCreating' } },
    lastState: { terminated: { exitCode: 0 } },
  });
  await node.clock.advance(1000);
  t.match(node.status('p'), {
    phase: 'Running',
    containerStatuses: [{ state: { running: { startedAt: String } }, restartCount: 1 }],
  });
});

await t.test('a status whose only change is observedGeneration waits briefly for another change', async (t) => {
  await using node = new TestNode();
  await node.start();
  node.create('p', {}, { generation: 1 });
  await node.clock.advance(1000);
  node.update('p', (pod) => ({
    ...pod,
    metadata: { ...pod.metadata, generation: 2 },
  }));
  await node.clock.advance(400);
  t.equal(node.status('p').observedGeneration, 1);
  await node.clock.advance(200);
  t.equal(node.status('p').observedGeneration, 2);
});

await t.test(
  'a changed image restarts the container at once, under every restart policy and during CrashLoopBackOff',
  async (t) => {
    await using node = new TestNode();
    await node.start();
    node.create('runs', { restartPolicy: 'Never', containers: [{ name: 'runs', image: 'a', command: ['x'] }] });
    node.runtime.programs['crash'] = { ends: { ms: 100, exitCode: 1 } };
    node.create('crash', { containers: [{ name: 'crash', image: 'a', command: ['x'] }] });
    await node.clock.advance(2000);
    t.equal(node.status('crash').containerStatuses?.[0]?.state?.waiting?.reason, 'CrashLoopBackOff');
    for (const name of ['runs', 'crash'])
      node.update(name, (pod) => ({
        ...pod,
        spec: { ...pod.spec, containers: [{ name, image: 'b', command: ['x'] }] },
      }));
    await node.clock.advance(1000);
    t.same(calls(node, /start runs/u), ['0 start runs-0', '2 start runs-1']);
    t.same(calls(node, /start crash/u).at(-1), '2 start crash-2');
  },
);

await t.test('deleting a pod shortens the grace period of a container that is already being killed', async (t) => {
  await using node = new TestNode();
  node.runtime.programs['main'] = {};
  node.runtime.onExec = () => 1;
  await node.start();
  const containers = [{ name: 'main', image: 'host', command: ['x'], livenessProbe: failing }];
  node.create('slowkill', { terminationGracePeriodSeconds: 60, containers });
  await node.clock.advance(5000);
  node.delete('slowkill', 10);
  await node.clock.advance(1000);
  node.delete('slowkill', 3);
  await node.clock.advance(4000);
  t.match(calls(node, /end/u), ['9 end main-0 137']);
  t.equal(node.get('slowkill'), undefined);
});

await t.test('readiness is reported while another container is being killed', async (t) => {
  await using node = new TestNode();
  node.runtime.programs['hung'] = {};
  let isReady = true;
  node.runtime.onExec = (name) => (name === 'web' && isReady ? 0 : 1);
  await node.start();
  node.create('rdy', {
    containers: [
      { name: 'hung', image: 'host', command: ['x'], livenessProbe: failing },
      { name: 'web', image: 'host', command: ['x'], readinessProbe: { ...failing, initialDelaySeconds: 0 } },
    ],
  });
  await node.clock.advance(4500);
  t.equal(node.status('rdy').containerStatuses?.[1]?.ready, true);
  isReady = false;
  await node.clock.advance(2000);
  t.equal(node.status('rdy').containerStatuses?.[1]?.ready, false);
});

await t.test(
  "a sidecar's preStop hook runs at once, but the sidecar is stopped after the other containers",
  async (t) => {
    await using node = new TestNode();
    node.runtime.programs['main'] = { onStop: { ms: 8000, exitCode: 0 } };
    node.runtime.programs['side'] = { onStop: { ms: 0, exitCode: 0 } };
    await node.start();
    const side = { name: 'side', image: 'host', command: ['x'], restartPolicy: 'Always' };
    node.create('side', {
      initContainers: [{ ...side, lifecycle: { preStop: { exec: { command: ['bye'] } } } }],
    });
    await node.clock.advance(1000);
    node.delete('side');
    await node.clock.advance(10_000);
    t.same(calls(node, /exec|end/u), ['1 exec side-0 bye', '9 end main-0 0', '9 end side-0 0']);
  },
);

await t.test('a lookup by name finds the current pod, not a force-deleted one of the same name', async (t) => {
  await using node = new TestNode();
  node.runtime.programs['main'] = {};
  await node.start();
  const old = node.create('same', {});
  await node.clock.advance(1000);
  node.delete('same', 0);
  t.equal(node.workers.find('default', 'same'), undefined);
  const living = node.create('same', {});
  await node.clock.settle();
  t.not(old.metadata.uid, living.metadata.uid);
  t.equal(node.workers.find('default', 'same')?.uid, living.metadata.uid);
});

for (const kubelet of ['running', 'down'])
  await t.test(`a pod that is force-deleted while the kubelet is ${kubelet} gets 2 s to stop`, async (t) => {
    await using node = new TestNode();
    node.runtime.programs['main'] = {};
    await node.start();
    node.create('db', { terminationGracePeriodSeconds: 50 });
    await node.clock.advance(1000);
    if (kubelet === 'down') await node.restart(() => node.delete('db', 0));
    else node.delete('db', 0);
    await node.clock.advance(5000);
    t.same(calls(node, /end/u), ['3 end main-0 137']);
  });

await t.test('a pod that a controller marks as Failed is stopped, and keeps that phase', async (t) => {
  await using node = new TestNode();
  node.runtime.programs['main'] = { onStop: { ms: 0, exitCode: 0 } };
  await node.start();
  node.create('p', { restartPolicy: 'Never' });
  await node.clock.advance(1000);
  node.update('p', (pod) => ({ ...pod, status: { ...pod.status, phase: 'Failed' } }));
  await node.clock.advance(1000);
  t.match(node.status('p'), { phase: 'Failed', containerStatuses: [{ state: { terminated: { exitCode: 0 } } }] });
});

await t.test('an event says why a deleted pod cannot be stopped', async (t) => {
  await using node = new TestNode();
  await node.start();
  node.create('p', {});
  await node.clock.advance(1000);
  node.runtime.stopContainer = () => Promise.reject(new Error('the shim hangs'));
  node.delete('p');
  await node.clock.advance(100);
  t.match([node.events.at(-1), node.messages.at(-1)], ['FailedKillPod', 'error killing pod: the shim hangs']);
});

await t.test('a pod that is deleted before it has run becomes Failed', async (t) => {
  await using node = new TestNode();
  node.runtime.programs['main'] = { startMs: 60_000 };
  await node.start();
  node.create('pend', { restartPolicy: 'Never' }, { name: 'pend', finalizers: ['example.com/hold'] });
  await node.clock.advance(1000);
  t.equal(node.status('pend').phase, 'Pending');
  node.delete('pend', 1);
  await node.clock.advance(70_000);
  t.equal(node.status('pend').phase, 'Failed');
});

await t.test('deleting a pod whose init container failed does not change its status', async (t) => {
  await using node = new TestNode();
  await node.start();
  const initContainers = [{ name: 'init', image: 'host', command: ['x'] }];
  node.create('p', { restartPolicy: 'Never', initContainers }, { generation: 1, finalizers: ['example.com/hold'] });
  await node.clock.advance(1000);
  node.runtime.end('init-0', 1);
  await node.clock.advance(1000);
  const failed = node.status('p');
  t.match(failed, { phase: 'Failed', containerStatuses: [{ state: { waiting: { reason: 'PodInitializing' } } }] });
  node.update('p', (pod) => ({ ...pod, metadata: { ...pod.metadata, generation: 2 } }));
  await node.clock.advance(1000);
  node.delete('p');
  await node.clock.advance(1000);
  t.strictSame(node.status('p'), failed);
});

await t.test('at its deadline, a container that never started is reported as terminated', async (t) => {
  await using node = new TestNode();
  await node.start();
  const main = { name: 'main', image: 'host', envFrom: [{ secretRef: { name: 'absent' } }] };
  node.create('p', { activeDeadlineSeconds: 5, containers: [main] });
  await node.clock.advance(10_000);
  t.match(node.status('p'), {
    reason: 'DeadlineExceeded',
    containerStatuses: [{ state: { terminated: { reason: 'ContainerStatusUnknown' } } }],
  });
});

await t.test("a failed hook's command is named in the container's status, but not in events", async (t) => {
  await using node = new TestNode({ isolates: true });
  node.runtime.onExec = () => 1;
  await node.start();
  const hook = { exec: { command: ['fail', 'now'] } };
  node.create('p', {
    containers: [{ name: 'main', image: 'host', command: ['x'], lifecycle: { postStart: hook, preStop: hook } }],
  });
  const waiting = () => node.status('p').containerStatuses?.[0]?.state?.waiting;
  await node.until(() => waiting()?.reason === 'PostStartHookError');
  t.equal(
    waiting()?.message,
    `Exec lifecycle hook ([fail now]) for Container "main" in Pod "p_default(uid-0)" failed - error: command 'fail now' exited with 1: , message: ""`,
  );
  t.same(node.messages.slice(0, 6), [
    'Container image "host" already present on machine and can be accessed by the pod',
    'Container created',
    'Container started',
    'PostStartHook failed',
    'FailedPostStartHook',
    'PreStopHook failed',
  ]);
});

await t.test(
  'a pod that was deleted while the kubelet was down runs its preStop hook, and its files are removed',
  async (t) => {
    await using node = new TestNode();
    await node.start();
    node.create('orph', {
      containers: [
        { name: 'main', image: 'host', command: ['x'], lifecycle: { preStop: { exec: { command: ['bye'] } } } },
      ],
    });
    await node.clock.advance(1000);
    const logs = join(node.dir, 'pod-logs');
    mkdirSync(join(logs, 'default_orph_uid-0', 'main'), { recursive: true });
    mkdirSync(join(logs, 'default_older_uid-x'), { recursive: true });
    await node.restart(() => node.delete('orph', 0));
    await node.clock.advance(5000);
    t.same(calls(node, /exec|end/u), ['1 exec main-0 bye', '1 end main-0 143']);
    t.same(readdirSync(logs), []);
    t.same(await node.runtime.listPodSandbox(), []);
  },
);

await t.test("container-level restart policies and rules override the pod's", async (t) => {
  await using node = new TestNode();
  node.runtime.programs['never'] = { ends: { ms: 1000, exitCode: 3 } };
  node.runtime.programs['rule'] = { ends: { ms: 1000, exitCode: 42 } };
  await node.start();
  const of = (name: string) => ({ name, image: 'host', command: ['x'] });
  const onExit = (action: string) => [{ action, exitCodes: { operator: 'In', values: [42] } }];
  node.create('rules', {
    restartPolicy: 'Always',
    containers: [{ ...of('never'), restartPolicy: 'Never' }, of('main')],
  });
  node.create('rules2', {
    restartPolicy: 'Never',
    containers: [{ ...of('rule'), restartPolicy: 'Never', restartPolicyRules: onExit('Restart') }, of('other')],
  });
  await node.clock.advance(1500);
  // Statuses are sorted by name.
  t.match(node.status('rules').containerStatuses?.[1], { restartCount: 0, state: { terminated: { exitCode: 3 } } });
  t.equal(node.status('rules2').containerStatuses?.[1]?.restartCount, 1);
  node.runtime.programs['all'] = { ends: { ms: 1000, exitCode: 42 } };
  node.create('together', {
    restartPolicy: 'Never',
    initContainers: [of('init')],
    containers: [
      { ...of('all'), restartPolicy: 'Never', restartPolicyRules: onExit('RestartAllContainers') },
      of('beside'),
    ],
  });
  await node.clock.advance(500);
  node.runtime.end('init-0', 0);
  await node.clock.advance(1500);
  t.equal(calls(node, /start init-1/u).length, 1, 'init containers run again');
  t.equal(calls(node, /end beside-0/u).length, 1, 'the other containers are stopped');
  node.runtime.end('init-1', 0);
  await node.clock.advance(500);
  t.equal(calls(node, /start beside-1/u).length, 1);
  t.equal(node.status('together').phase, 'Running');
  const restarting = (name: string): string | undefined =>
    node.status(name).conditions?.find(({ type }) => type === 'AllContainersRestarting')?.status;
  t.equal(restarting('together'), 'False');
  t.equal(restarting('rules2'), undefined, 'pods without such a rule do not have the condition');
});

await t.test('containers are still restarted and killed after the source of a mounted volume disappears', async (t) => {
  await using node = new TestNode();
  node.runtime.programs['main'] = { ends: { ms: 5000, exitCode: 1 } };
  node.putObject({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'cm' }, data: { k: 'v' } } as ConfigMap);
  const file = join(node.dir, 'file');
  writeFileSync(file, '');
  await node.start();
  node.create(
    'cm-gone',
    mounting([
      { name: 'a', configMap: { name: 'cm' } },
      { name: 'b', hostPath: { path: file, type: 'File' } },
    ]),
  );
  await node.clock.advance(1000);
  node.removeObject('cm');
  rmSync(file);
  await node.clock.advance(5000);
  t.equal(node.status('cm-gone').containerStatuses?.[0]?.restartCount, 1);
  t.ok(node.events.includes('FailedMount'), 'FailedMount is still reported');
});

await t.test('a pod that has completed keeps its messages and logs, but no volumes', async (t) => {
  await using node = new TestNode();
  node.runtime.programs['main'] = { ends: { ms: 1000, exitCode: 0 } };
  await node.start();
  const { metadata } = node.create('done', {
    restartPolicy: 'Never',
    volumes: [{ name: 'scratch', emptyDir: {} }],
    containers: [
      {
        name: 'main',
        image: 'host',
        command: ['x'],
        ports: [{ containerPort: 80, hostPort: 8080 }],
        volumeMounts: [{ name: 'scratch', mountPath: '/scratch' }],
      },
    ],
  });
  const dir = join(node.dir, 'pods', metadata.uid ?? '');
  await node.clock.advance(500);
  t.ok(existsSync(join(dir, 'volumes', 'kubernetes.io~empty-dir', 'scratch')));
  t.ok(node.events.includes('HostPortNotSupported'), 'the unsupported hostPort is reported');
  await node.clock.advance(1000);
  t.equal(node.status('done').phase, 'Succeeded');
  t.notOk(existsSync(join(dir, 'volumes')));
  t.ok(existsSync(join(dir, 'containers')));
});

await t.test('features that the runtime lacks are reported, or block the pod', async (t) => {
  const container = { name: 'main', image: 'host', command: ['x'] };
  {
    await using node = new TestNode();
    await node.start();
    node.create('plain', { containers: [container] });
    await node.clock.advance(500);
    t.notOk(node.events.includes('NotEnforced'));
    node.create('limited', { containers: [{ ...container, resources: { limits: { memory: '1Mi' } } }] });
    await node.clock.advance(500);
    t.ok(node.events.includes('NotEnforced'));
  }
  await using node = new TestNode({ isolates: true });
  await node.start();
  node.create('own-users', { hostUsers: false, containers: [container] });
  await node.clock.advance(500);
  t.same(calls(node, /sandbox/u), [], 'a pod with hostUsers: false does not start without a user namespace');
  t.ok(node.events.includes('FailedCreatePodSandBox'));
  node.features = { handlers: [{ name: '', features: { recursiveReadOnlyMounts: false, userNamespaces: true } }] };
  await node.clock.advance(5000);
  t.equal(node.status('own-users').phase, 'Running', 'the pod starts once the runtime supports user namespaces');
  const [config] = node.runtime.configs;
  t.ok((config?.mounts.length ?? 0) > 0);
  for (const { uidMappings, gidMappings } of config?.mounts ?? [])
    t.same([uidMappings, gidMappings], [ownUsers.uids, ownUsers.gids], "mounts have the pod's ID mappings");
});

await t.test('an image volume is mounted by the runtime after its image has been pulled', async (t) => {
  await using node = new TestNode({ isolates: true });
  await node.start();
  const container = { name: 'main', image: 'host', command: ['x'] };
  node.missingImages.add('data:1');
  node.create('p', {
    volumes: [
      { name: 'data', image: { reference: 'data:1', pullPolicy: 'IfNotPresent' } },
      { name: 'unused', image: { reference: 'unused:1', pullPolicy: 'Never' } },
    ],
    containers: [
      {
        ...container,
        volumeMounts: [
          { name: 'data', mountPath: '/all' },
          { name: 'data', mountPath: '/part', subPath: 'a/b' },
        ],
      },
    ],
  });
  await node.clock.advance(1000);
  t.same(node.runtime.configs, []);
  t.match(node.status('p').containerStatuses?.[0]?.state, { waiting: { reason: 'ErrImagePull' } });
  node.missingImages.clear();
  await node.clock.advance(60_000);
  const image = { image: 'data:1', userSpecifiedImage: 'data:1', runtimeHandler: '', annotations: {} };
  const mount = { image, hostPath: '', readonly: true };
  t.match(node.runtime.configs[0]?.mounts, [
    { ...mount, containerPath: '/all', imageSubPath: '' },
    { ...mount, containerPath: '/part', imageSubPath: 'a/b' },
    { containerPath: '/dev/termination-log' },
  ]);

  const mustBeReadOnly = { name: 'scratch', mountPath: '/x', readOnly: true, recursiveReadOnly: 'Enabled' };
  node.create('strict', {
    volumes: [{ name: 'scratch', emptyDir: {} }],
    containers: [{ ...container, volumeMounts: [mustBeReadOnly] }],
  });
  await node.clock.advance(1000);
  t.match(node.status('strict').containerStatuses?.[0]?.state?.waiting, {
    reason: 'CreateContainerConfigError',
    message:
      'failed to resolve recursive read-only mode: volume "scratch" requested recursive read-only mode, but it is not supported by the runtime',
  });
  node.features = { handlers: [{ name: '', features: { recursiveReadOnlyMounts: true, userNamespaces: true } }] };
  await node.clock.advance(60_000);
  t.match(node.status('strict').containerStatuses?.[0]?.volumeMounts, [{ recursiveReadOnly: 'Enabled' }]);
});

await t.test(
  "a container gets its devices' settings, and a pod fails if its devices cannot be allocated",
  async (t) => {
    const access = {
      envs: { CAMERA: '1' },
      mounts: [],
      devices: [{ containerPath: '/dev/video0', hostPath: '/dev/cam-1', permissions: 'rw' }],
      annotations: {},
      cdiDevices: [],
    };
    await using node = new TestNode({
      isolates: true,
      devices: {
        allocate: async ({ metadata }) => {
          if (metadata.name === 'late') throw new Error('there is none left');
          return await Promise.resolve();
        },
        prepare: async () => await Promise.resolve([access]),
      },
    });
    await node.start();
    node.create('p', {
      containers: [{ name: 'main', image: 'host', command: ['x'], env: [{ name: 'CAMERA', value: '' }] }],
    });
    await node.clock.advance(500);
    const [config] = node.runtime.configs;
    t.same(config?.devices, access.devices);
    t.same(
      config?.envs.filter(({ key }) => key === 'CAMERA'),
      [{ key: 'CAMERA', value: '1' }],
    );
    node.create('late', {});
    await node.clock.advance(500);
    t.match(node.status('late'), {
      phase: 'Failed',
      reason: 'UnexpectedAdmissionError',
      message: 'Pod was rejected: Allocate failed due to there is none left, which is unexpected',
    });
  },
);

await t.test('a pod waits for its RuntimeClass, and runs with its handler', async (t) => {
  const runtimeClassName = 'vm';
  await using node = new TestNode({ isolates: true });
  await node.start();
  node.create('p', { runtimeClassName });
  await node.clock.advance(500);
  t.same(calls(node, /sandbox/u), []);
  t.ok(node.events.includes('FailedCreatePodSandBox'));
  node.putObject({
    apiVersion: 'node.k8s.io/v1',
    kind: 'RuntimeClass',
    metadata: { name: runtimeClassName },
    handler: 'kata',
  } as RuntimeClass);
  await node.clock.advance(5000);
  t.match(calls(node, /sandbox/u), [/sandbox 0 kata$/u]);
  await using processes = new TestNode();
  await processes.start();
  processes.create('p', { runtimeClassName });
  await processes.clock.advance(500);
  t.match(calls(processes, /sandbox/u), [/sandbox 0$/u]);
  t.ok(processes.events.includes('RuntimeClassNotSupported'));
});

await t.test('static pods run from manifest files without the API server, and get mirror pods', async (t) => {
  await using node = new TestNode();
  node.runtime.programs['main'] = { onStop: { ms: 2000, exitCode: 0 } };
  const manifests = join(node.dir, 'manifests');
  mkdirSync(manifests);
  const write = (file: string, command: string, more = ''): void =>
    writeFileSync(
      join(manifests, file),
      `apiVersion: v1\nkind: Pod\nmetadata: {name: web, labels: {a: b}}\nspec:\n  containers: [{name: main, image: x, command: [${command}]}]\n${more}`,
    );
  write('web.yaml', 'one');
  write('.web.yaml.swp', 'hidden');
  writeFileSync(join(manifests, 'notes.txt'), 'kind: Deployment');
  const connect = node.startStaticPods(manifests);
  await node.clock.advance(1000);
  t.equal(calls(node, /start main/u).length, 1, 'the pod runs before the API server is reachable');
  await connect();
  await node.clock.advance(1000);
  const mirror = node.get('web-n1');
  t.match(mirror, {
    metadata: {
      labels: { a: 'b' },
      annotations: { 'kubernetes.io/config.mirror': /^[0-9a-f]{32}$/u, 'kubernetes.io/config.source': 'file' },
      ownerReferences: [{ kind: 'Node', name: 'n1', uid: 'node-uid', controller: true }],
    },
    spec: { nodeName: 'n1', restartPolicy: 'Always', tolerations: [{ operator: 'Exists', effect: 'NoExecute' }] },
    status: { phase: 'Running', containerStatuses: [{ name: 'main', ready: true }] },
  });
  t.equal(calls(node, /start main/u).length, 1, 'the mirror pod does not run as a second pod');

  node.delete('web-n1');
  await node.clock.advance(1000);
  t.not(node.get('web-n1')?.metadata.uid, mirror?.metadata.uid, 'a deleted mirror pod is recreated');
  t.equal(node.status('web-n1').phase, 'Running');

  write('web.yaml', 'one', '  volumes: [{name: v, secret: {secretName: s}}]\n');
  await node.clock.advance(25_000);
  t.equal(calls(node, /end main/u).length, 0, 'an invalid manifest changes nothing');
  write('web.yaml', 'two');
  await node.clock.advance(25_000);
  t.match(
    calls(node, /(start|end) main/u).slice(1),
    [/end main-0 0/u, /start main-0/u],
    'the old container stops before the new one starts',
  );
  t.equal(node.status('web-n1').phase, 'Running');
  t.equal(node.get('web-n1')?.spec?.containers[0]?.command?.[0], 'two');

  rmSync(join(manifests, 'web.yaml'));
  await node.clock.advance(45_000);
  t.equal(calls(node, /end main/u).length, 2);
  t.equal(node.get('web-n1'), undefined);
  t.equal(node.workers.size, 0);
});

await t.test(
  'a normal start lists containers and sandboxes twice, and only real changes cause further syncs',
  async (t) => {
    await using node = new TestNode();
    await node.start();
    node.runtime.programs['main'] = { startMs: 100 };
    const list = node.runtime.listContainers.bind(node.runtime);
    let reads = 0;
    node.runtime.listContainers = async (filter) => {
      if (filter?.labelSelector !== undefined) reads++;
      return await list(filter);
    };
    const readsAfter = async (change: () => unknown): Promise<number> => {
      reads = 0;
      change();
      await node.clock.advance(200);
      return reads;
    };
    const sandboxLists = t.capture(node.runtime, 'listPodSandbox', node.runtime.listPodSandbox.bind(node.runtime));
    t.equal(await readsAfter(() => node.create('p', {})), 2, 'containers are listed before the start and after it');
    t.equal(sandboxLists.calls.length, 2, 'sandboxes are listed before the creation and after it');
    t.match(node.status('p'), { phase: 'Running', containerStatuses: [{ ready: true }] });
    const label = () => node.update('p', (pod) => ({ ...pod, metadata: { ...pod.metadata, labels: { a: 'b' } } }));
    t.equal(await readsAfter(label), 1, 'a label may be in a downward API volume');
    const event = { containerId: 'unknown', podUid: 'uid-0', type: 'CONTAINER_STARTED_EVENT' } as const;
    t.equal(await readsAfter(() => node.workers.find('default', 'p')?.containerChanged(event)), 1);
  },
);
