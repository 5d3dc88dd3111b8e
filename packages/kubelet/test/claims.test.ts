import { chmodSync, existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import type { KubeObject, PersistentVolume, PersistentVolumeClaim, Pod } from '@naru/api';
import { unprivileged } from '@naru/testkit';
import { devicesOf } from '../src/pod/container-mounts.ts';
import { mountOptionsOf } from '../src/volume/claimed-volumes.ts';
import { mounting, TestNode } from './support/test-node.ts';

const dir = mkdtempSync(join(tmpdir(), 'kubelet-claims-'));
t.teardown(() => rmSync(dir, { recursive: true, force: true }));

function claim(change: Partial<PersistentVolumeClaim> = {}): PersistentVolumeClaim {
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name: 'data', namespace: 'default', uid: 'c' },
    spec: { volumeName: 'v' },
    status: { phase: 'Bound' },
    ...change,
  };
}

function volume(spec: PersistentVolume['spec']): PersistentVolume {
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name: 'v' },
    spec: { claimRef: { uid: 'c' }, ...spec },
  };
}

const volumes = [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }];
const mount = { volumeMounts: [{ name: 'data', mountPath: '/data' }] };
const device = { volumeDevices: [{ name: 'data', devicePath: '/dev/data' }] };

const hostname = (name: string): NonNullable<PersistentVolume['spec']> => ({
  nodeAffinity: {
    required: {
      nodeSelectorTerms: [{ matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: [name] }] }],
    },
  },
});

/** Starts a pod on the claim. Resolves with the volume's path on the node, if it has one, and the pod's events. */
async function startOn(objects: readonly KubeObject[], uses: object = mount) {
  await using node = new TestNode();
  for (const object of objects) node.putObject(object);
  await node.start();
  const pod = node.create('p', { volumes, containers: [{ name: 'main', image: 'host', command: ['x'], ...uses }] });
  await node.clock.advance(100);
  return { phase: node.status('p').phase, path: node.volumes.pathOf(pod, 'data'), messages: node.messages };
}

await t.test('a claim resolves to its volume, or the pod waits with an event', async (t) => {
  const path = join(dir, 'disk');
  mkdirSync(path);
  t.match(await startOn([claim(), volume({ local: { path }, ...hostname('n1') })]), { phase: 'Running', path });
  t.match(await startOn([claim(), volume({ hostPath: { path } })]), { phase: 'Running', path });
  const withOptions = await startOn([claim(), volume({ local: { path }, mountOptions: ['ro'] })]);
  t.match(withOptions.messages[0], /^mountOptions of volume "v" are ignored/u, 'a process node cannot mount');
  const cases: readonly [string, readonly KubeObject[], object, RegExp][] = [
    ['the claim is gone', [], mount, /failed to fetch PVC from API server: .*"data" not found/u],
    [
      'the claim is unbound',
      [claim({ status: { phase: 'Pending' } })],
      mount,
      /: error processing PVC default\/data: PVC is not bound$/u,
    ],
    [
      'the claim is being deleted',
      [claim({ metadata: { name: 'data', deletionTimestamp: '2026-01-01T00:00:00Z' } })],
      mount,
      /: PVC is being deleted$/u,
    ],
    ['the volume is gone', [claim()], mount, /failed to fetch PV v from API server/u],
    [
      'the volume belongs to another claim',
      [claim(), volume({ claimRef: { uid: 'd' } })],
      mount,
      /does not point to claim\.UID c/u,
    ],
    [
      'the directory is missing',
      [claim(), volume({ local: { path: '/nowhere' } })],
      mount,
      /"\/nowhere" does not exist/u,
    ],
    [
      'the volume is on another node',
      [claim(), volume({ local: { path }, ...hostname('n2') })],
      mount,
      /^MountVolume\.NodeAffinity check failed for volume "v" : no matching NodeSelectorTerms$/u,
    ],
    [
      'a hostPath volume has mount options',
      [claim(), volume({ hostPath: { path }, mountOptions: ['ro'] })],
      mount,
      /^MountVolume\.MountOptionSupport check failed for volume "v" : mount options are not supported for this volume type$/u,
    ],
    ['no plugin supports the volume', [claim(), volume({ fc: { wwids: ['a'] } })], mount, /no volume plugin matched/u],
    [
      'a Filesystem volume is used as a device',
      [claim(), volume({ local: { path } })],
      device,
      /volume data has volumeMode Filesystem, but is specified in volumeDevices/u,
    ],
    [
      'a Block volume is a directory',
      [claim(), volume({ local: { path }, volumeMode: 'Block' })],
      device,
      /is not a block device/u,
    ],
  ];
  for (const [name, objects, uses, message] of cases)
    t.match(await startOn(objects, uses), { phase: 'Pending', messages: [message] }, name);
});

await t.test('a pod starts when its claim is bound, and leaves its data', async (t) => {
  await using node = new TestNode();
  const path = mkdtempSync(join(node.dir, 'volume-'));
  node.putObject(claim({ status: { phase: 'Pending' } }));
  node.putObject(volume({ local: { path } }));
  await node.start();
  node.create('p', { volumes, containers: [{ name: 'main', image: 'host', command: ['x'], ...mount }] });
  await node.clock.advance(1000);
  t.ok(node.events.includes('FailedMount'));
  t.equal(node.status('p').phase, 'Pending');
  node.putObject(claim());
  await node.clock.advance(120_000);
  t.equal(node.status('p').phase, 'Running');
  writeFileSync(join(path, 'kept'), '');
  node.delete('p', 1);
  await node.clock.advance(5000);
  t.equal(node.get('p'), undefined);
  t.same(readdirSync(path), ['kept']);
});

await t.test('a ReadWriteOncePod volume is not mounted again until its force-deleted pod has stopped', async (t) => {
  await using node = new TestNode();
  const path = mkdtempSync(join(node.dir, 'volume-'));
  const create = (): Pod =>
    node.create('p', { volumes, containers: [{ name: 'main', image: 'host', command: ['x'], ...mount }] });
  const replace = (): void => {
    node.delete('p', 0);
    create();
  };
  node.runtime.programs['main'] = {};
  node.putObject(claim());
  node.putObject(volume({ local: { path }, accessModes: ['ReadWriteOncePod'] }));
  await node.start();
  create();
  await node.clock.advance(1000);
  t.equal(node.status('p').phase, 'Running');
  const follows = async (change: () => void | Promise<void>): Promise<void> => {
    node.events.length = 0;
    await change();
    await node.clock.advance(500);
    t.equal(node.status('p').phase, 'Pending');
    t.ok(node.events.includes('FailedMount'));
    await node.clock.advance(60_000);
    t.equal(node.status('p').phase, 'Running');
  };
  await follows(replace);
  await follows(async () => await node.restart(replace));
});

await t.test('a pod starts once the user has corrected its volume', async (t) => {
  await using node = new TestNode();
  node.putObject(claim());
  node.putObject(volume({ local: { path: dir }, ...hostname('n2') }));
  await node.start();
  node.create('p', mounting(volumes));
  await node.clock.advance(10_000);
  t.equal(node.status('p').phase, 'Pending');
  t.equal(node.events.length, 5, 'retries back off: at 0, 0.5, 1.5, 3.5 and 7.5 s');
  node.putObject(volume({ local: { path: dir }, ...hostname('n1') }));
  await node.clock.advance(10_000);
  t.equal(node.status('p').phase, 'Running');
});

await t.test('a volume is ignored until a container uses it', async (t) => {
  await using node = new TestNode();
  for (const object of [claim(), volume({ local: { path: dir } })]) node.putObject(object);
  await node.start();
  const unusable = [
    { name: 'secret', secret: { secretName: 'absent' } },
    { name: 'claim', persistentVolumeClaim: { claimName: 'absent' } },
    { name: 'unsupported', fc: { wwids: ['a'] } },
  ];
  const late = { name: 'late', persistentVolumeClaim: { claimName: 'data' } };
  const pod = node.create('p', { ...mounting(volumes), volumes: [...volumes, late, ...unusable] });
  await node.clock.advance(100);
  t.strictSame([node.status('p').phase, node.volumes.pathOf(pod, 'late')], ['Running', undefined]);
  const ephemeralContainers = mounting([late]).containers.map((each) => ({ ...each, name: 'debugger' }));
  node.update('p', (old) => ({ ...old, spec: { containers: [], ...old.spec, ephemeralContainers } }));
  await node.clock.advance(100);
  t.equal(node.volumes.pathOf(pod, 'late'), dir);
  t.ok(node.status('p').ephemeralContainerStatuses?.[0]?.state?.running);
  t.notOk(node.events.includes('FailedMount'));
});

await t.test('a reference to an env file does not count as a use of its volume', async (t) => {
  await using node = new TestNode();
  await node.start();
  const env = [{ name: 'A', valueFrom: { fileKeyRef: { volumeName: 'v', path: 'env', key: 'A', optional: true } } }];
  const containers = [{ name: 'main', image: 'host', command: ['x'], env }];
  node.create('p', { volumes: [{ name: 'v', emptyDir: {} }], containers });
  await node.clock.advance(100);
  t.match(node.status('p').containerStatuses?.[0]?.state?.waiting, {
    reason: 'CreateContainerConfigError',
    message: /cannot find the volume "v" referenced by FileKeyRef$/u,
  });
});

await t.test('the annotation for mount options takes precedence over the field', async (t) => {
  const annotated = (value: string, spec: PersistentVolume['spec']): PersistentVolume => ({
    ...volume(spec),
    metadata: { name: 'v', annotations: { 'volume.beta.kubernetes.io/mount-options': value } },
  });
  const spec = { mountOptions: ['soft', 'hard'] };
  t.strictSame(mountOptionsOf(volume(spec)), ['hard', 'soft']);
  t.strictSame(mountOptionsOf(annotated('ro,,nfsvers=4.1,ro', spec)), ['nfsvers=4.1', 'ro']);
  t.strictSame(mountOptionsOf(annotated('', spec)), []);
  const { messages } = await startOn([claim(), annotated('ro', { local: { path: dir } })]);
  t.match(messages[0], /^mountOptions of volume "v" are ignored/u);
});

await t.test('each volume that cannot be set up has its own event', async (t) => {
  await using node = new TestNode();
  await node.start();
  node.create(
    'p',
    mounting([
      { name: 'a', configMap: { name: 'missing' } },
      { name: 'b', emptyDir: { medium: 'Tape' } },
    ]),
  );
  await node.clock.advance(100);
  t.strictSame(node.messages.slice(0, 2), [
    'MountVolume.SetUp failed for volume "a" : configmap "missing" not found',
    'MountVolume.SetUp failed for volume "b" : unknown storage medium "Tape"',
  ]);
});

await t.test('a read-only directory in an emptyDir does not block the deletion of its pod', async (t) => {
  using _user = unprivileged();
  await using node = new TestNode();
  await node.start();
  const directory = node.volumes.emptyDirPath(node.create('p', mounting([{ name: 'v', emptyDir: {} }])), 'v');
  await node.clock.advance(100);
  mkdirSync(join(directory, 'module'));
  writeFileSync(join(directory, 'module', 'file'), '');
  chmodSync(join(directory, 'module'), 0o555);
  node.delete('p', 1);
  await node.clock.advance(5000);
  t.equal(node.get('p'), undefined);
  t.notOk(existsSync(directory));
});

await t.test('a read-only claim gives a read-only block device', (t) => {
  const hostPaths = new Map([['data', '/dev/loop9']]);
  const given = (readOnly: readonly string[]): unknown =>
    devicesOf({ name: 'main', ...device }, { hostPaths, readOnly: new Set(readOnly) });
  t.same(given([]), [{ containerPath: '/dev/data', hostPath: '/dev/loop9', permissions: 'mrw' }]);
  t.match(given(['data']), [{ permissions: 'r' }]);
  t.throws(
    () => devicesOf({ name: 'main', ...device }, { hostPaths: new Map(), readOnly: new Set() }),
    /cannot find volume/u,
  );
  t.end();
});
