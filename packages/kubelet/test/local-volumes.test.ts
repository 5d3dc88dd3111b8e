import { randomBytes } from 'node:crypto';
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { LOCAL_PROVISIONER, volumeAnnotations, type PersistentVolume } from '@naru/api';
import { systemClock } from '@naru/component';
import { VolumeAccess } from '../src/volume/access/volume-access.ts';
import { DiskUsageScanner } from '../src/node/disk-usage.ts';
import { LocalVolumes } from '../src/volume/local-volumes.ts';
import { hollowLocalVolumes } from '../src/runtime/hollow/hollow-parts.ts';

const scratch = mkdtempSync(join(tmpdir(), 'kubelet-local-volumes-'));
t.teardown(() => rmSync(scratch, { recursive: true, force: true }));

function volumesIn(root: string, localVolumeDir?: string): LocalVolumes {
  const rootDir = join(scratch, root);
  return new LocalVolumes({ rootDir, localVolumeDir, access: new VolumeAccess({ rootDir, clock: systemClock }) });
}

const volumeAt = (path: string, provisioner?: string): PersistentVolume => ({
  apiVersion: 'v1',
  kind: 'PersistentVolume',
  metadata: {
    name: 'a',
    annotations: provisioner === undefined ? {} : { [volumeAnnotations.provisionedBy]: provisioner },
  },
  spec: { local: { path } },
});

await t.test('volumes are created and deleted by name', async (t) => {
  const local = volumesIn('plain');
  const path = await local.create('a');
  t.equal(statSync(path).mode & 0o777, 0o777);
  writeFileSync(join(path, 'kept'), '');
  t.equal(await local.create('a'), path);
  t.same(readdirSync(path), ['kept']);
  mkdirSync(join(path, 'read-only', 'below'), { recursive: true });
  chmodSync(join(path, 'read-only'), 0o500);
  await local.delete('a');
  await local.delete('a');
  t.notOk(existsSync(path));
  t.notOk(existsSync(await hollowLocalVolumes(scratch).create('b')));
});

await t.test('the report has the state of each disk, and on request the size of each volume', async (t) => {
  const [rootDir, disk] = [join(scratch, 'reported'), join(scratch, 'reported-disk')];
  const scanner = new DiskUsageScanner({ clock: systemClock, signal: new AbortController().signal, waitMs: 600_000 });
  const access = new VolumeAccess({ rootDir, clock: systemClock });
  const local = new LocalVolumes({
    rootDir,
    localVolumeDir: disk,
    access,
    measure: async (dirs) => await scanner.measure(dirs),
  });
  const dir = join(disk, 'naru-volumes');
  t.strictSame(await local.report({ withSizes: false }), { disks: [{ dir, space: 'missing' }], sizes: {} });
  mkdirSync(dir, { recursive: true });
  writeFileSync(join(await local.create('a'), 'data'), randomBytes(2 ** 20), { flush: true });
  const { disks, sizes } = await local.report({ withSizes: true });
  t.match(disks, [{ dir, space: { usedBytes: Number, availableBytes: Number } }]);
  t.ok(Number(sizes['a']) >= 2 ** 20, JSON.stringify(sizes));
});

await t.test('a copied root directory uses and deletes only its own volumes', async (t) => {
  const original = await volumesIn('original').create('a');
  cpSync(join(scratch, 'original'), join(scratch, 'copy'), { recursive: true });
  const copy = volumesIn('copy');
  const own = join(scratch, 'copy', 'local-volumes', 'a');
  t.equal(copy.pathOf(volumeAt(original, LOCAL_PROVISIONER)), own);
  await copy.delete('a');
  t.same([existsSync(original), existsSync(own)], [true, false]);
  t.equal(
    copy.pathOf(volumeAt(original, LOCAL_PROVISIONER)),
    own,
    'a missing volume does not fall back to the original',
  );
  t.equal(copy.pathOf(volumeAt(original)), original, "a user's volume is not redirected");
  t.equal(copy.pathOf(volumeAt(original, 'example.com/local')), original, "nor is another provisioner's");
  t.equal(copy.pathOf(volumeAt('/mnt/a', LOCAL_PROVISIONER)), '/mnt/a', 'nor one that only kept the annotation');
});

await t.test('with a second disk, new volumes go there, and older ones are found in either place', async (t) => {
  const disk = join(scratch, 'disk');
  const parent = join(disk, 'naru-volumes');
  const old = await volumesIn('grown').create('old');
  const local = volumesIn('grown', disk);
  mkdirSync(join(disk, 'new'), { recursive: true });
  const unmounted = { message: `${parent} does not exist; mount its disk, or create the directory` };
  await t.rejects(local.create('new'), unmounted);
  await t.rejects(local.delete('new'), unmounted);
  mkdirSync(parent);
  t.equal(await local.create('new'), join(parent, 'new'));
  t.equal(local.pathOf(volumeAt('/other-mount/naru-volumes/new', LOCAL_PROVISIONER)), join(parent, 'new'));
  t.equal(local.pathOf(volumeAt(old, LOCAL_PROVISIONER)), old);
  renameSync(old, join(parent, 'old'));
  t.equal(local.pathOf(volumeAt(old, LOCAL_PROVISIONER)), join(parent, 'old'));
  for (const name of ['old', 'new']) await local.delete(name);
  t.same(readdirSync(disk, { recursive: true, encoding: 'utf8' }).toSorted(), ['naru-volumes', 'new']);
});
