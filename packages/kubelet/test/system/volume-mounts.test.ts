// Volumes on a container node, with real mounts and a scripted runtime.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as turn } from 'node:timers/promises';
import t from '@naru/testkit/tap';
import type { KubeObject, PersistentVolume, Pod, PodSpec, Stored } from '@naru/api';
import { systemClock } from '@naru/component';
import { isMountPoint, mountsAt, mountsBelow, removeTree, unmountTree } from '@naru/node';
import { applyFsGroup } from '../../src/volume/volume-ownership.ts';
import { DRIVER, TestDriver } from '../support/test-driver.ts';
import { mounting, TestNode } from '../support/test-node.ts';
import { VolumeAccess } from '../../src/volume/access/volume-access.ts';

const skip = process.getuid?.() !== 0 && 'only root can mount';
const scratch = mkdtempSync(join(tmpdir(), 'kubelet-volume-mounts-'));
t.teardown(async () => {
  await unmountTree(scratch);
  await removeTree(scratch);
});

const mount = (...args: readonly string[]): void => void execFileSync('mount', args);
const modeAndGroup = (path: string): string => `${(statSync(path).mode & 0o7777).toString(8)} ${statSync(path).gid}`;
const newDirectory = (): string => mkdtempSync(join(scratch, 'disk-'));

async function start(node: TestNode, name: string, spec: Partial<PodSpec>): Promise<Stored<Pod>> {
  const pod = node.create(name, spec);
  await node.until(() => node.status(name).phase === 'Running');
  return pod;
}

async function remove(node: TestNode, name: string): Promise<void> {
  node.delete(name, 1);
  await node.until(() => node.get(name) === undefined);
}

/** A started node with the claim `data`, bound to a volume with this spec. */
async function nodeWithClaim(spec: PersistentVolume['spec'], driver?: TestDriver): Promise<TestNode> {
  const node = new TestNode({ isolates: true, ...(driver && { csiDrivers: await driver.registered() }) });
  const objects = [
    { metadata: { name: 'data', uid: 'c' }, spec: { volumeName: 'v' }, status: { phase: 'Bound' } },
    { metadata: { name: 'v' }, spec: { claimRef: { uid: 'c' }, ...spec } },
    { metadata: { name: DRIVER }, spec: { attachRequired: false } },
  ];
  for (const object of objects) node.putObject(object as unknown as KubeObject);
  await node.start();
  return node;
}

const onClaim = (securityContext: PodSpec['securityContext'] = {}): Partial<PodSpec> => ({
  securityContext,
  ...mounting([{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }]),
});
const claimPath = (node: TestNode, pod: Stored<Pod>): string => node.volumes.pathOf(pod, 'data') ?? '';

/** Restarts the kubelet, and waits until it has set up the pod's claim again. */
async function restart(node: TestNode, pod: Stored<Pod>): Promise<void> {
  await node.restart();
  await node.until(() => claimPath(node, pod) !== '');
}

const secret = (value: string): KubeObject =>
  ({ apiVersion: 'v1', kind: 'Secret', metadata: { name: 's' }, data: { key: btoa(value) } }) as KubeObject;

await t.test('Secrets and memory volumes are on tmpfs, also after a reboot', { skip }, async (t) => {
  await using node = new TestNode({ isolates: true });
  node.putObject(secret('one'));
  await node.start();
  const pod = await start(node, 'p', {
    securityContext: { fsGroup: 1234 },
    ...mounting([
      { name: 'cache', emptyDir: { medium: 'Memory', sizeLimit: '1Mi' } },
      { name: 'disk', emptyDir: {} },
      { name: 's', secret: { secretName: 's' } },
    ]),
  });
  const [cache, disk] = [node.volumes.emptyDirPath(pod, 'cache'), node.volumes.emptyDirPath(pod, 'disk')];
  const secretPath = join(cache, '..', '..', 'kubernetes.io~secret', 's');
  const mounts = (): unknown =>
    mountsAt(node.dir)
      .map(({ path, type }) => `${type} ${path}`)
      .toSorted();
  const expected = [`tmpfs ${cache}`, `tmpfs ${secretPath}`];
  t.strictSame(mounts(), expected);
  t.strictSame([cache, disk].map(modeAndGroup), ['3777 1234', '2777 1234']);
  for (const directory of [cache, disk]) writeFileSync(join(directory, 'kept'), '', { mode: 0o600 });
  await node.restart();
  await node.clock.advance(1000);
  t.strictSame(mounts(), expected, 'a restarted kubelet does not mount again');
  t.equal(modeAndGroup(join(cache, 'kept')), '600 1234');

  await node.volumes.suspend(pod.metadata.uid ?? '');
  t.strictSame([mounts(), readdirSync(secretPath), readdirSync(disk)], [[], [], ['kept']]);
  for (const { id } of await node.runtime.listPodSandbox()) await node.runtime.stopPodSandbox(id);
  await node.restart();
  await node.until(() => existsSync(join(secretPath, 'key')));
  t.strictSame(mounts(), expected);
  t.strictSame([cache, join(disk, 'kept')].map(modeAndGroup), ['3777 1234', '600 1234']);
  await remove(node, 'p');
  t.strictSame(mounts(), []);
});

await t.test('fsGroup applies to the volumes that an ephemeral container is the first to use', { skip }, async (t) => {
  const disk = newDirectory();
  await using node = await nodeWithClaim({ local: { path: disk } });
  const { volumes = [], containers } = mounting([...(onClaim().volumes ?? []), { name: 'scratch', emptyDir: {} }]);
  const pod = await start(node, 'p', { securityContext: { fsGroup: 1234 }, volumes });
  t.not(statSync(disk).gid, 1234);
  const ephemeralContainers = containers.map((each) => ({ ...each, name: 'debugger' }));
  node.update('p', (old) => ({ ...old, spec: { containers: [], ...old.spec, ephemeralContainers } }));
  await node.until(() => node.status('p').ephemeralContainerStatuses?.[0]?.state?.running !== undefined);
  t.same([statSync(disk).gid, statSync(node.volumes.emptyDirPath(pod, 'scratch')).gid], [1234, 1234]);
});

await t.test("a projected token and its link belong to the pod's user", { skip }, async (t) => {
  await using node = new TestNode({ isolates: true });
  await node.start();
  const volumes = [{ name: 't', projected: { sources: [{ serviceAccountToken: { path: 'token' } }] } }];
  const pod = await start(node, 'p', { securityContext: { runAsUser: 1000 }, ...mounting(volumes) });
  const token = join(node.volumes.ownDirectories(pod).get('t') ?? '', 'token');
  t.same([statSync(token).uid, lstatSync(token).uid], [1000, 1000]);
});

await t.test('a Secret that an earlier release wrote to disk moves when its pod restarts', { skip }, async (t) => {
  await using node = new TestNode({ isolates: true });
  node.putObject(secret('one'));
  await node.start();
  await start(node, 'p', mounting([{ name: 's', secret: { secretName: 's' } }]));
  const [directory] = mountsBelow(node.dir);
  assert.ok(directory, 'the Secret is mounted');
  const copy = newDirectory();
  execFileSync('cp', ['-a', `${directory}/.`, copy]);
  await unmountTree(directory);
  execFileSync('cp', ['-a', `${copy}/.`, directory]);
  node.putObject(secret('two'));
  await node.restart();
  await node.until(() => readFileSync(join(directory, 'key'), 'utf8') === 'two');
  t.notOk(isMountPoint(directory), 'running containers keep the directory that they have mounted');
  for (const { id } of await node.runtime.listPodSandbox()) await node.runtime.stopPodSandbox(id);
  await node.restart();
  await node.until(() => isMountPoint(directory) && existsSync(join(directory, 'key')));
  await node.volumes.suspend('uid-0');
  t.strictSame(readdirSync(directory), [], 'no copy stays on disk');
});

await t.test('fsGroup applies to a local volume at its first mount only, through a link', { skip }, async (t) => {
  const [disk, link] = [newDirectory(), join(scratch, 'link')];
  symlinkSync(disk, link);
  await using node = await nodeWithClaim({ local: { path: link } });
  const pod = await start(node, 'first', onClaim({ fsGroup: 999 }));
  t.equal(modeAndGroup(disk), '2770 999');
  const key = join(disk, 'key');
  writeFileSync(key, '', { mode: 0o600 });
  await restart(node, pod);
  t.equal(modeAndGroup(key), '600 999', 'after a kubelet restart');
  await start(node, 'second', onClaim({ fsGroup: 2000 }));
  t.equal(modeAndGroup(key), '600 999', 'after a second pod');
  t.ok(node.events.includes('AlreadyMountedVolume'));
  for (const name of ['first', 'second']) await remove(node, name);
  await start(node, 'third', onClaim({ fsGroup: 999, fsGroupChangePolicy: 'OnRootMismatch' }));
  t.equal(modeAndGroup(key), '600 999', 'the root matches');
  await remove(node, 'third');
  await start(node, 'fourth', onClaim({ fsGroup: 2000 }));
  t.equal(modeAndGroup(key), '660 2000');
});

await t.test('fsGroup and subPath work on an external file system', { skip }, async (t) => {
  const [layers, disk] = [newDirectory(), newDirectory()];
  mount('-t', 'tmpfs', 'tmpfs', layers);
  const options = ['lowerdir', 'upperdir', 'workdir'].map((name) => `${name}=${mkdtempSync(join(layers, name))}`);
  mount('-t', 'overlay', '-o', options.join(), 'overlay', disk);
  writeFileSync(join(disk, 'clé'), '', { mode: 0o600 });
  await using node = await nodeWithClaim({ local: { path: disk } });
  const volumeMounts = [{ name: 'data', mountPath: '/d', subPath: 'sub' }];
  await start(node, 'p', { ...onClaim({ fsGroup: 999 }), containers: [{ name: 'c', image: 'host', volumeMounts }] });
  t.strictSame([join(disk, 'clé'), join(disk, 'sub')].map(modeAndGroup), ['660 999', '2770 999']);
  t.strictSame(
    mountsAt(node.dir)
      .map(({ root }) => root)
      .toSorted(),
    ['/', '/sub'],
  );
  await start(node, 'second', onClaim({ fsGroup: 2000 }));
  t.ok(node.events.includes('AlreadyMountedVolume'));
  for (const name of ['p', 'second']) await remove(node, name);
  t.strictSame(mountsBelow(node.dir), []);
});

await t.test('mountOptions of a local volume apply', { skip }, async (t) => {
  const disk = newDirectory();
  await using node = await nodeWithClaim({ local: { path: disk }, mountOptions: ['ro', 'noexec'] });
  const path = claimPath(node, await start(node, 'p', onClaim({ fsGroup: 999 })));
  t.throws(() => writeFileSync(join(path, 'file'), ''), { code: 'EROFS' });
  t.match(execFileSync('findmnt', ['-no', 'OPTIONS', path], { encoding: 'utf8' }), /\bnoexec\b/u);
  t.equal(modeAndGroup(disk), '700 0');
});

await t.test('host mounts on and below a local volume outlive its pod', { skip }, async (t) => {
  const host = newDirectory();
  mount('--bind', host, host);
  mount('--make-shared', host);
  const disk = join(host, 'disk');
  mkdirSync(join(disk, 'usb'), { recursive: true });
  await using node = await nodeWithClaim({ local: { path: disk } });
  for (const path of [join(disk, 'usb'), disk]) {
    await start(node, 'p', onClaim());
    mount('-t', 'tmpfs', 'tmpfs', path);
    writeFileSync(join(path, 'file'), '');
    t.equal(mountsBelow(node.dir).length, 2, 'the mount has propagated');
    await remove(node, 'p');
    t.strictSame([isMountPoint(path), readdirSync(path), mountsBelow(node.dir)], [true, ['file'], []]);
    await unmountTree(path);
  }
});

await t.test('a CSI volume gets its fsGroup once, and keeps its files while it is mounted', { skip }, async (t) => {
  const disk = newDirectory();
  await using driver = await new TestDriver(join(scratch, 'csi.sock')).start();
  driver.publish = (path) => {
    mkdirSync(path, { recursive: true });
    if (!isMountPoint(path)) mount('--bind', disk, path);
  };
  driver.unpublish = () => undefined;
  const csi = { driver: DRIVER, volumeHandle: 'h', fsType: 'ext4' };
  await using node = await nodeWithClaim({ csi, accessModes: ['ReadWriteOncePod'] }, driver);
  const pod = await start(node, 'p', onClaim({ fsGroup: 1000 }));
  t.equal(modeAndGroup(disk), '2770 1000');
  writeFileSync(join(disk, 'key'), '', { mode: 0o600 });
  await restart(node, pod);
  t.equal(modeAndGroup(join(disk, 'key')), '600 1000');
  node.delete('p', 1);
  await node.until(() => driver.names.filter((name) => name === 'unpublish').length > 2);
  t.ok(node.get('p'), 'the pod stays Terminating');
  driver.unpublish = (path) => void execFileSync('umount', [path]);
  await node.until(() => node.get('p') === undefined);
  t.strictSame(readdirSync(disk), ['key']);
});

await t.test('fsGroup yields to the event loop, and stays within the volume', { skip }, async (t) => {
  const [disk, outside] = [newDirectory(), newDirectory()];
  const files = Array.from({ length: 2000 }, (_, i) => join(disk, `file-${i}`));
  for (const file of files) writeFileSync(file, '');
  const oddName = Buffer.concat([Buffer.from(`${disk}/`), Buffer.from([0xff, 0xfe])]);
  writeFileSync(oddName, '');
  chmodSync(join(disk, 'file-0'), 0o4755);
  symlinkSync(outside, join(disk, 'link'));
  mkdirSync(join(disk, 'mounted'));
  mount('--bind', outside, join(disk, 'mounted'));
  const pod = { metadata: {}, spec: { containers: [], securityContext: { fsGroup: 999 } } } as unknown as Stored<Pod>;
  const stop = new AbortController();
  using access = new VolumeAccess({ rootDir: scratch, clock: systemClock });
  const walk = applyFsGroup(access, disk, { pod, signal: stop.signal, warn: (_, message) => t.fail(message) });
  const changed = (): number => files.filter((file) => statSync(file).gid === 999).length;
  for (let i = 0; i < 10_000 && changed() === 0; i++) await turn();
  stop.abort(new Error('the pod was deleted'));
  await t.rejects(walk, /the pod was deleted/u);
  t.ok(changed() > 0 && changed() < files.length, 'other code ran during the walk');
  t.equal(modeAndGroup(disk), '700 0', 'the root does not claim that an interrupted walk is complete');
  await applyFsGroup(access, disk, {
    pod,
    signal: new AbortController().signal,
    warn: (_, message) => t.fail(message),
  });
  t.equal(changed(), files.length);
  t.equal(statSync(oddName).gid, 999);
  t.strictSame([disk, join(disk, 'file-0'), outside].map(modeAndGroup), ['2770 999', '4775 999', '700 0']);
});
