import { existsSync, globSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import t from '@naru/testkit/tap';
import {
  csiNodes,
  nodes,
  type CSIDriver,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  type PodSpec,
  type Stored,
  type VolumeAttachment,
} from '@naru/api';
import { RestClient } from '@naru/client';
import { silentLogger, systemClock } from '@naru/component';
import { attachmentNameOf } from '@naru/node';
import { eventually, FakeApiServer, VirtualClock } from '@naru/testkit';
import { CsiDrivers } from '../src/volume/csi/csi-drivers.ts';
import { CsiNodeRecord } from '../src/volume/csi/csi-node-record.ts';
import { belongsToFsGroup, ephemeralCsiVolume, persistentCsiVolume } from '../src/volume/csi/csi-volume.ts';
import { VolumeStats } from '../src/volume/csi/volume-stats.ts';
import { GrpcServer } from '../src/grpc/grpc-server.ts';
import { PluginWatcher } from '../src/plugins/plugin-watcher.ts';
import { DRIVER, refusal, TestDriver, type Request } from './support/test-driver.ts';
import { mounting, TestNode } from './support/test-node.ts';

const dir = mkdtempSync(join(tmpdir(), 'csi-'));
t.teardown(() => rmSync(dir, { recursive: true, force: true }));

function volume(spec: PersistentVolume['spec'] = {}): Stored<PersistentVolume> {
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name: 'v', uid: 'pv-uid' },
    spec: {
      claimRef: { uid: 'c' },
      capacity: { storage: '1Gi' },
      accessModes: ['ReadWriteOnce'],
      mountOptions: ['noatime'],
      csi: { driver: DRIVER, volumeHandle: 'h', fsType: 'ext4', volumeAttributes: { kind: 'fast' } },
      ...spec,
    },
  };
}

function claim(storage = '1Gi'): PersistentVolumeClaim {
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name: 'data', namespace: 'default', uid: 'c' },
    spec: { volumeName: 'v' },
    status: {
      phase: 'Bound',
      capacity: { storage },
      conditions: [{ type: 'FileSystemResizePending', status: 'True' }],
    },
  };
}

const described = (spec: CSIDriver['spec']): CSIDriver => ({
  apiVersion: 'storage.k8s.io/v1',
  kind: 'CSIDriver',
  metadata: { name: DRIVER },
  spec,
});

const attachment = attachmentNameOf({ driver: DRIVER, volumeHandle: 'h' }, 'n1');
const attached = (status: VolumeAttachment['status']): VolumeAttachment => ({
  apiVersion: 'storage.k8s.io/v1',
  kind: 'VolumeAttachment',
  metadata: { name: attachment },
  spec: { attacher: DRIVER, nodeName: 'n1', source: { persistentVolumeName: 'v' } },
  ...(status === undefined ? {} : { status }),
});
const podSpec: Partial<PodSpec> = {
  volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }],
  containers: [{ name: 'main', image: 'host', command: ['x'], volumeMounts: [{ name: 'data', mountPath: '/data' }] }],
};

const startDriver = async (name: string): Promise<TestDriver> =>
  await new TestDriver(join(dir, `${name}.sock`)).start();
const inUse = [`kubernetes.io/csi/${DRIVER}^h`];

async function nodeWith(driver: TestDriver): Promise<TestNode> {
  const node = new TestNode({ csiDrivers: await driver.registered() });
  node.putObject(volume());
  node.putObject(claim());
  return node;
}

await t.test('a volume is attached, staged once, published for each pod, and released', async (t) => {
  await using driver = await startDriver('shared');
  await using node = await nodeWith(driver);
  await node.start();
  node.create('a', podSpec);
  await node.until(() => node.events.includes('FailedMount'));
  t.strictSame(driver.names, [], 'the driver is not called before the volume is attached');
  t.strictSame(node.reportedInUse, inUse, 'the volume is reported in use, which prevents a detach');
  node.putObject(attached({ attached: true, attachmentMetadata: { lun: '7' } }));
  await node.until(() => node.status('a').phase === 'Running');
  node.create('b', podSpec);
  await node.until(() => node.status('b').phase === 'Running');
  t.strictSame(driver.names, ['stage', 'publish', 'publish']);
  const capability = { mount: { fsType: 'ext4', mountFlags: ['noatime'] }, accessMode: { mode: 'SINGLE_NODE_WRITER' } };
  const [, staged = {}] = driver.calls[0] ?? [];
  t.match(staged, { volumeId: 'h', publishContext: { lun: '7' }, volumeContext: { kind: 'fast' } });
  t.match(staged, { volumeCapability: capability });
  const [, published = {}] = driver.calls[1] ?? [];
  t.match(published, { stagingTargetPath: staged['stagingTargetPath'], volumeCapability: capability });
  t.match(published['targetPath'], /\/volumes\/kubernetes\.io~csi\/v\/mount$/u);

  node.delete('a', 1);
  await node.until(() => node.get('a') === undefined);
  t.strictSame(driver.names.slice(3), ['unpublish'], 'the other pod still uses it');
  node.delete('b', 1);
  await node.until(() => node.get('b') === undefined);
  await node.until(() => node.reportedInUse.length === 0);
  t.strictSame(driver.names.slice(4), ['unpublish', 'unstage']);
  t.notOk(existsSync(String(staged['stagingTargetPath'])));
});

await t.test('a restarted kubelet releases the volumes of deleted pods, and retries a busy driver', async (t) => {
  await using driver = await startDriver('restarted');
  await using node = await nodeWith(driver);
  node.putObject(described({ attachRequired: false }));
  await node.start();
  node.create('p', podSpec);
  await node.until(() => node.status('p').phase === 'Running');
  driver.failures['unpublish'] = 'the volume is busy';
  await node.restart(() => node.delete('p', 0));
  await node.until(() => driver.names.filter((name) => name === 'unpublish').length > 1);
  const target = String(driver.calls.find(([name]) => name === 'publish')?.[1]['targetPath']);
  t.ok(existsSync(target), 'nothing is deleted below a volume');
  delete driver.failures['unpublish'];
  await node.until(() => driver.names.includes('unstage'));
  t.notOk(existsSync(target));
});

/** A node with the pod `p` running on the attached volume. */
async function running(driver: TestDriver) {
  const node = await nodeWith(driver);
  node.putObject(attached({ attached: true }));
  await node.start();
  const pod = node.create('p', podSpec);
  await node.until(() => node.status('p').phase === 'Running');
  return { node, uid: pod.metadata.uid ?? '', target: node.volumes.pathOf(pod, 'data') ?? '' };
}

const count = (driver: TestDriver, method: string): number => driver.names.filter((name) => name === method).length;

await t.test('a failed unstage is retried after its pod has gone, and by the next kubelet', async (t) => {
  await using driver = await startDriver('busy');
  await using node = (await running(driver)).node;
  driver.failures['unstage'] = 'busy';
  node.delete('p', 1);
  await node.until(() => node.get('p') === undefined && count(driver, 'unstage') > 1);
  t.strictSame(node.reportedInUse, inUse, 'a staged volume stays attached');
  await node.restart();
  t.strictSame(node.volumes.inUse, inUse);
  delete driver.failures['unstage'];
  await node.until(() => node.reportedInUse.length === 0);
  t.strictSame(readdirSync(join(node.dir, 'plugins', 'kubernetes.io', 'csi', DRIVER)), []);
});

for (const step of ['attach', 'stage', 'publish'])
  await t.test(`a volume whose ${step} never succeeds is released with its pod`, async (t) => {
    await using driver = await startDriver(`no-${step}`);
    await using node = await nodeWith(driver);
    if (step !== 'attach') node.putObject(attached({ attached: true }));
    // A driver that refuses a volume tends to refuse the reverse call too.
    driver.failures[step] = driver.failures[`un${step}`] = 'no such disk';
    await node.start();
    node.create('p', podSpec);
    await node.until(() => node.events.includes('FailedMount'));
    if (step === 'stage')
      t.equal(
        node.messages[0],
        'MountVolume.MountDevice failed for volume "v" : rpc error: code = Unknown desc = no such disk',
      );
    t.strictSame(node.reportedInUse, inUse);
    node.delete('p', 1);
    await node.until(() => node.get('p') === undefined && node.reportedInUse.length === 0);
    t.equal(count(driver, 'unstage'), step === 'publish' ? 1 : 0);
    await node.restart();
    t.strictSame(node.volumes.inUse, []);
  });

await t.test('a publish whose outcome is unknown is undone', async (t) => {
  await using driver = await startDriver('crashed');
  await using node = await nodeWith(driver);
  node.putObject(described({ attachRequired: false }));
  let crashed: Promise<void> | undefined;
  driver.publish = () => void (crashed = driver[Symbol.asyncDispose]());
  await node.start();
  node.create('p', podSpec);
  await node.until(() => node.events.includes('FailedMount'));
  await crashed;
  node.delete('p', 1);
  await node.clock.advance(5000);
  t.ok(node.get('p'), 'the pod waits for the driver');
  await driver.start();
  await node.until(() => driver.names.includes('unstage'));
  t.strictSame(driver.names, ['stage', 'publish', 'unpublish', 'unstage']);
});

await t.test('files that a driver leaves at the target path are not deleted', async (t) => {
  await using driver = await startDriver('lazy');
  const { target, ...rest } = await running(driver);
  await using node = rest.node;
  writeFileSync(join(target, 'file'), 'precious');
  driver.unpublish = () => undefined;
  node.delete('p', 1);
  await node.until(() => count(driver, 'unpublish') > 2);
  t.strictSame(readdirSync(target), ['file']);
  t.ok(node.get('p'), 'the pod stays Terminating');
  t.notOk(driver.names.includes('unstage'));
  rmSync(join(target, 'file'));
  await node.until(() => node.get('p') === undefined);
});

await t.test('truncated records are rebuilt, and the running pod keeps its volume', async (t) => {
  await using driver = await startDriver('truncated');
  await using node = (await running(driver)).node;
  const records = globSync('**/vol_data.json', { cwd: node.dir }).map((path) => join(node.dir, path));
  t.equal(records.length, 2);
  for (const damaged of [records.slice(0, 1), records.slice(1), records]) {
    driver.calls.length = 0;
    await node.restart(() => {
      for (const path of damaged) writeFileSync(path, '{"spec');
    });
    await node.until(() => node.volumes.pathOf(node.get('p') as Stored<Pod>, 'data') !== undefined);
    t.strictSame(driver.names, ['stage', 'publish']);
    for (const path of records) t.match(JSON.parse(readFileSync(path, 'utf8')), { volumeHandle: 'h' });
  }
});

await t.test('an unreadable record of a deleted pod gives an error that names it', async (t) => {
  await using driver = await startDriver('unreadable');
  const { target, uid, ...rest } = await running(driver);
  await using node = rest.node;
  writeFileSync(join(target, 'file'), 'precious');
  await node.restart(() => {
    writeFileSync(join(target, '..', 'vol_data.json'), '');
    node.delete('p', 0);
  });
  await t.rejects(node.volumes.suspend(uid), /vol_data\.json is unreadable.*contains files/u);
  t.strictSame(readdirSync(target), ['file']);
});

await t.test('suspend unpublishes and unstages, and reports a failure', async (t) => {
  await using driver = await startDriver('suspended');
  const { uid, ...rest } = await running(driver);
  await using node = rest.node;
  await node.stop();
  driver.failures['unstage'] = 'busy';
  await t.rejects(node.volumes.suspend(uid), /UnmountDevice failed .* busy/u);
  delete driver.failures['unstage'];
  await node.volumes.suspend(uid);
  t.strictSame([driver.names.slice(2), node.volumes.inUse], [['unpublish', 'unstage', 'unstage'], []]);
});

await t.test('a resized volume is expanded on the node, and its claim reports the new capacity', async (t) => {
  await using driver = await startDriver('grown');
  await using node = await nodeWith(driver);
  node.putObject(described({ attachRequired: false }));
  await node.start();
  node.create('p', podSpec);
  await node.until(() => node.status('p').phase === 'Running');
  t.notOk(driver.names.includes('expand'));
  node.putObject(volume({ capacity: { storage: '2Gi' } }));
  await node.until(() => driver.names.includes('expand'));
  t.match(driver.calls.at(-1)?.[1], { capacityRange: { requiredBytes: 2 ** 31 } });
  const isReported = (): boolean => {
    const { status = {} } = node.object('data') as PersistentVolumeClaim;
    return status.capacity?.['storage'] === '2Gi' && status.conditions?.length === 0;
  };
  await node.until(isReported);
  t.ok(isReported());
});

const claimOn = (node: TestNode): PersistentVolumeClaim => node.object('data') as PersistentVolumeClaim;

/** The claim's capacity, resize state and conditions. */
function progress(node: TestNode): string {
  const { capacity, allocatedResourceStatuses = {}, conditions = [] } = claimOn(node).status ?? {};
  return [
    capacity?.['storage'],
    ...Object.values(allocatedResourceStatuses),
    ...conditions.map(({ type }) => type),
  ].join(' ');
}

/** Writes what a user and external-resizer do before the kubelet's turn. */
function grow(node: TestNode, storage: string, state = 'NodeResizePending'): void {
  const { spec, status, ...rest } = claimOn(node);
  const grown: PersistentVolumeClaim = {
    ...rest,
    spec: { ...spec, resources: { requests: { storage } } },
    status: { ...status, allocatedResources: { storage }, allocatedResourceStatuses: { storage: state } },
  };
  node.putObject(grown);
  node.putObject(volume({ capacity: { storage } }));
}

/** Long enough for two refreshes of a volume. */
const REFRESHES_MS = 65_000;

await t.test('a claim is expanded repeatedly, each time after the resizer has finished', async (t) => {
  await using driver = await startDriver('twice');
  await using node = (await running(driver)).node;
  for (const [i, size] of ['2Gi', '3Gi'].entries()) {
    grow(node, size, 'ControllerResizeInProgress');
    await node.clock.advance(REFRESHES_MS);
    t.equal(count(driver, 'expand'), i);
    grow(node, size);
    await node.clock.advance(REFRESHES_MS);
    t.same([progress(node), count(driver, 'expand')], [size, i + 1]);
  }
  t.ok(node.events.includes('FileSystemResizeSuccessful'));
  await node.restart(() => grow(node, '3Gi'));
  await node.clock.advance(REFRESHES_MS);
  t.equal(progress(node), '3Gi', 'a state that an earlier release left is cleared');
});

for (const [code, state] of [
  ['FAILED_PRECONDITION', 'InProgress'],
  ['OUT_OF_RANGE', 'Infeasible'],
  ['INVALID_ARGUMENT', 'Infeasible'],
  ['NOT_FOUND', 'Infeasible'],
] as const)
  await t.test(`an expansion that fails with ${code} is not retried, and the pod starts`, async (t) => {
    await using driver = await startDriver(code);
    await using node = await nodeWith(driver);
    node.putObject(attached({ attached: true }));
    driver.failures['expand'] = refusal(code);
    grow(node, '2Gi');
    await node.start();
    node.create('p', podSpec);
    await node.clock.advance(REFRESHES_MS);
    t.same([node.status('p').phase, count(driver, 'expand')], ['Running', 1]);
    t.equal(progress(node), `1Gi NodeResize${state} FileSystemResizePending NodeResizeError`);
    delete driver.failures['expand'];
    if (state === 'Infeasible') grow(node, '2Gi');
    else node.create('next', podSpec);
    await node.clock.advance(REFRESHES_MS);
    t.equal(progress(node), '2Gi', 'the resizer or a new mount tries again');
  });

await t.test('other failures of an expansion are retried until the user asks for another size', async (t) => {
  await using driver = await startDriver('retried');
  await using node = (await running(driver)).node;
  driver.failures['expand'] = refusal('INTERNAL');
  grow(node, '9Gi');
  await node.until(() => count(driver, 'expand') > 2);
  t.match(progress(node), /^1Gi NodeResizeInProgress .*NodeResizeError/u);
  t.equal(node.events.at(-1), 'VolumeResizeFailed');
  const lowered = { ...claimOn(node), spec: { volumeName: 'v', resources: { requests: { storage: '2Gi' } } } };
  node.putObject(lowered);
  await node.clock.advance(REFRESHES_MS);
  t.match(progress(node), /^1Gi NodeResizeInfeasible/u);
});

await t.test('a read-only mount is not expanded', async (t) => {
  await using driver = await startDriver('read-only');
  await using node = await nodeWith(driver);
  node.putObject(attached({ attached: true }));
  grow(node, '2Gi');
  await node.start();
  node.create('p', mounting([{ name: 'data', persistentVolumeClaim: { claimName: 'data', readOnly: true } }]));
  await node.clock.advance(REFRESHES_MS);
  t.same([node.status('p').phase, count(driver, 'expand')], ['Running', 0]);
  t.ok(node.events.includes('FileSystemResizeFailed'));
});

await t.test('a finished expansion is repeated on this node only for a shared volume that needs it', async (t) => {
  const notRequired = { 'volume.kubernetes.io/node-expansion-not-required': 'true' };
  for (const [mode, annotations, capabilities, calls] of [
    ['ReadWriteMany', {}, ['EXPAND_VOLUME'], 1],
    ['ReadWriteMany', notRequired, ['EXPAND_VOLUME'], 0],
    ['ReadWriteMany', {}, [], 0],
    ['ReadWriteOnce', {}, ['EXPAND_VOLUME'], 0],
  ] as const) {
    await using driver = await startDriver('many');
    driver.capabilities = [...capabilities];
    await using node = (await running(driver)).node;
    const size = { storage: '2Gi' };
    const finished: PersistentVolumeClaim = {
      ...claim(),
      metadata: { ...claim().metadata, annotations },
      spec: { volumeName: 'v', accessModes: [mode] },
      status: { phase: 'Bound', capacity: size, allocatedResources: size },
    };
    node.putObject(finished);
    // The driver has rounded the size up.
    node.putObject(volume({ capacity: { storage: '3Gi' } }));
    await node.clock.advance(REFRESHES_MS);
    t.same([count(driver, 'expand'), progress(node)], [calls, '2Gi']);
  }
});

for (const step of ['stage', 'publish'])
  await t.test(`a final error settles a ${step} whose outcome was unknown`, async (t) => {
    await using driver = await startDriver(`settled-${step}`);
    await using node = await nodeWith(driver);
    node.putObject(attached({ attached: true }));
    driver.failures[step] = refusal('ABORTED');
    await node.start();
    node.create('p', podSpec);
    await node.until(() => count(driver, step) > 0);
    driver.failures[step] = driver.failures[`un${step}`] = refusal('NOT_FOUND');
    await node.clock.advance(10_000);
    node.delete('p', 1);
    await node.clock.advance(10_000);
    t.same([node.get('p'), node.reportedInUse, count(driver, `un${step}`)], [undefined, [], 0]);
  });

await t.test('a mounted volume outlasts a failed republish and the deletion of its claim', async (t) => {
  await using driver = await startDriver('republished');
  const { target, ...rest } = await running(driver);
  await using node = rest.node;
  node.putObject(described({ requiresRepublish: true }));
  driver.failures['publish'] = refusal('INTERNAL');
  await node.until(() => count(driver, 'publish') > 1);
  await node.restart();
  await node.clock.advance(5000);
  await node.restart(() =>
    node.putObject({ ...claim(), metadata: { ...claim().metadata, deletionTimestamp: '2026-01-01T00:00:00Z' } }),
  );
  await node.clock.advance(5000);
  t.same([readdirSync(dirname(target)), count(driver, 'unpublish')], [['mount', 'vol_data.json'], 0]);
  node.delete('p', 1);
  await node.until(() => driver.names.includes('unstage'));
  t.equal(count(driver, 'unpublish'), 1);
});

await t.test('a block volume is mapped again after a suspension, and leaves no directory', async (t) => {
  await using driver = await startDriver('block');
  await using node = await nodeWith(driver);
  node.putObject(attached({ attached: true }));
  node.putObject(volume({ volumeMode: 'Block' }));
  let device = '';
  driver.publish = (path) => writeFileSync((device = path), '');
  driver.failures['publish'] = 'no device';
  await node.start();
  const volumeDevices = [{ name: 'data', devicePath: '/dev/data' }];
  const pod = node.create('p', {
    ...podSpec,
    containers: [{ name: 'main', image: 'host', command: ['x'], volumeDevices }],
  });
  await node.until(() => node.events.length > 0);
  t.match([node.events[0], node.messages[0]], ['FailedMapVolume', /^MapVolume\.MapPodDevice failed/u]);
  delete driver.failures['publish'];
  await node.until(() => node.status('p').phase === 'Running');
  await node.stop();
  await node.volumes.suspend(pod.metadata.uid);
  t.notOk(existsSync(dirname(device)));
  await node.restart();
  await node.until(() => existsSync(device));
  t.same(driver.names.slice(-4), ['unpublish', 'unstage', 'stage', 'publish']);
});

await t.test('the usage of a volume comes from its driver, or is left out', async (t) => {
  const amounts = { capacityBytes: 100, usedBytes: 30, availableBytes: 70, inodes: 0, inodesFree: 0, inodesUsed: 0 };
  for (const capabilities of [['GET_VOLUME_STATS'], []]) {
    await using driver = await startDriver('stats');
    driver.capabilities = capabilities;
    await using node = (await running(driver)).node;
    const usage = async () => await node.volumes.claimUsage(node.get('p') as Stored<Pod>);
    const expected = capabilities.map(() => ({ name: 'data', claimName: 'data', ...amounts }));
    t.same([await usage(), await usage(), count(driver, 'stats')], [expected, expected, expected.length]);
    driver.failures['stats'] = refusal('NOT_FOUND');
    await node.clock.advance(60_000);
    t.same(await usage(), []);
  }
});

await t.test('a slow NodeGetVolumeStats is neither awaited nor repeated, and its answer is used later', async (t) => {
  await using driver = await startDriver('slow');
  driver.capabilities = ['GET_VOLUME_STATS'];
  const answer = Promise.withResolvers<object>();
  driver.stats = async () => await answer.promise;
  const clock = new VirtualClock();
  const options = { drivers: await driver.registered(), clock, logger: silentLogger() };
  const stats = new VolumeStats({ driver: DRIVER, volumeHandle: 'h', lifecycle: 'Persistent' }, '/target', options);
  const first = stats.read();
  await clock.advance(90_000);
  t.same([await first, await stats.read()], [undefined, undefined]);
  answer.resolve({ usage: [{ unit: 'INODES', total: 5 }] });
  await eventually(async () => (await stats.read())?.inodes === 5);
  t.match(driver.calls, [['stats', { volumeId: 'h', volumePath: '/target' }]]);
});

await t.test('a driver stays registered until its last socket is gone', async (t) => {
  await using driver = await startDriver('updated');
  const drivers = await driver.registered();
  await drivers.register(
    { type: 'CSIPlugin', name: DRIVER, endpoint: driver.endpoint, supportedVersions: ['1.0.0'] },
    'new',
  );
  await drivers.deregister(DRIVER, 'socket');
  t.ok(await drivers.get(DRIVER).hasCapability('EXPAND_VOLUME'));
  await drivers.deregister(DRIVER, 'new');
  t.throws(() => drivers.get(DRIVER), /not found/u);
});

await t.test('an ephemeral volume is published only if the driver supports the mode', async (t) => {
  await using driver = await startDriver('ephemeral');
  await using node = await nodeWith(driver);
  const volumes = [{ name: 'own', csi: { driver: DRIVER, volumeAttributes: { size: '1' } } }];
  await node.start();
  const { metadata } = node.create('p', mounting(volumes));
  await node.until(() => node.events.includes('FailedMount'));
  t.strictSame(driver.names, [], 'the driver has not declared the Ephemeral mode');
  node.putObject(described({ volumeLifecycleModes: ['Ephemeral'], podInfoOnMount: true }));
  await node.until(() => node.status('p').phase === 'Running');
  t.strictSame(driver.names, ['publish']);
  const { volumeContext, volumeId } = driver.calls[0]?.[1] ?? {};
  t.match(volumeId, /^csi-[0-9a-f]{64}$/u);
  t.match(volumeContext, {
    size: '1',
    'csi.storage.k8s.io/ephemeral': 'true',
    'csi.storage.k8s.io/pod.uid': metadata.uid,
  });
  node.delete('p', 1);
  await node.until(() => node.get('p') === undefined);
  t.strictSame(driver.names, ['publish', 'unpublish']);
});

await t.test('service account tokens are passed in the volume context, or as secrets if the driver asks', async (t) => {
  await using driver = await startDriver('tokens');
  await using node = await nodeWith(driver);
  await node.start();
  for (const [i, serviceAccountTokenInSecrets] of [false, true].entries()) {
    const tokenRequests = [{ audience: 'vault' }];
    node.putObject(described({ volumeLifecycleModes: ['Ephemeral'], tokenRequests, serviceAccountTokenInSecrets }));
    node.create(`p${i}`, mounting([{ name: 'own', csi: { driver: DRIVER } }]));
    await node.until(() => node.status(`p${i}`).phase === 'Running');
    const { volumeContext, secrets } = driver.calls[i]?.[1] ?? {};
    const hasToken = [volumeContext, secrets].map((each) => JSON.stringify(each ?? {}).includes('issued-token'));
    t.same(hasToken, [!serviceAccountTokenInSecrets, serviceAccountTokenInSecrets]);
  }
});

await t.test('fsGroup applies by policy, file system type and access mode', (t) => {
  const { csi } = volume().spec ?? {};
  if (csi === undefined) throw new Error('no source');
  const disk = persistentCsiVolume(volume(), csi, { readOnly: false });
  const policy = (fsGroupPolicy: string): CSIDriver => described({ fsGroupPolicy });
  t.equal(belongsToFsGroup(disk, undefined), true);
  t.equal(belongsToFsGroup({ ...disk, fsType: '' }, undefined), false, 'fsGroup does not apply without an fsType');
  t.equal(belongsToFsGroup({ ...disk, fsType: '' }, policy('File')), true);
  t.equal(belongsToFsGroup({ ...disk, accessModes: ['ReadWriteMany'] }, undefined), false);
  t.equal(belongsToFsGroup({ ...disk, accessModes: ['ReadWriteOncePod'] }, undefined), true);
  t.equal(belongsToFsGroup(disk, policy('None')), false);
  t.equal(belongsToFsGroup({ ...disk, readOnly: true }, policy('File')), false);
  const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'p', namespace: 'ns', uid: 'u' } } as const;
  const own = ephemeralCsiVolume(pod, 'own', { driver: DRIVER, nodePublishSecretRef: { name: 's' } });
  t.strictSame(own.publishSecret, { namespace: 'ns', name: 's' });
  t.end();
});

await t.test('registering a driver updates the Node and CSINode, and removing its socket reverts them', async (t) => {
  await using driver = await startDriver('registered');
  await using api = new FakeApiServer();
  await using client = new RestClient(api.access);
  await client.create(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n1', labels: { a: 'b' } } });
  const registry = join(dir, 'plugins_registry');
  const drivers = new CsiDrivers(
    new CsiNodeRecord({ client, nodeName: 'n1', clock: systemClock, logger: silentLogger() }),
  );
  const stop = new AbortController();
  t.teardown(() => stop.abort());
  const watcher = new PluginWatcher({
    dir: registry,
    handlers: { CSIPlugin: drivers },
    clock: systemClock,
    logger: silentLogger(),
    signal: stop.signal,
  });
  await watcher.start();
  writeFileSync(join(registry, 'no-socket'), '');
  const statuses: Request[] = [];
  const service = { proto: 'plugin-registration-v1.proto', package: 'pluginregistration', name: 'Registration' };
  const register = async (name: string, supportedVersions: string[]): Promise<GrpcServer> =>
    await GrpcServer.listen(join(registry, `${name}.sock`), service, {
      GetInfo: () => ({ type: 'CSIPlugin', name, endpoint: driver.endpoint, supportedVersions }),
      NotifyRegistrationStatus(status) {
        statuses.push(status);
        return {};
      },
    });

  await using _old = await register('old.example.com', ['0.3.0']);
  await eventually(() => statuses.length > 0);
  t.match(statuses[0], { error: /does not support CSI 1\.x; its versions are: 0\.3\.0/u });
  t.throws(() => drivers.get(DRIVER), /not found in the list of registered CSI drivers/u);
  const registration = await register(DRIVER, ['1.0.0']);
  await eventually(() => statuses.some(({ pluginRegistered }) => pluginRegistered === true));
  t.equal(drivers.get(DRIVER).name, DRIVER);
  const node = await client.get(nodes, 'n1');
  t.strictSame(node.metadata.labels, { a: 'b', 'disk.example.com/rack': 'r1' });
  t.strictSame(node.metadata.annotations, { 'csi.volume.kubernetes.io/nodeid': `{"${DRIVER}":"id-1"}` });
  t.match((await client.get(csiNodes, 'n1')).spec.drivers, [
    { name: DRIVER, nodeID: 'id-1', topologyKeys: ['disk.example.com/rack'], allocatable: { count: 7 } },
  ]);
  await registration[Symbol.asyncDispose]();
  await eventually(async () => ((await client.get(csiNodes, 'n1')).spec.drivers ?? []).length === 0);
  t.strictSame((await client.get(nodes, 'n1')).metadata.annotations, {});
});
