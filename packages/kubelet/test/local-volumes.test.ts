import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { LOCAL_PROVISIONER, volumeAnnotations, type PersistentVolume } from '@naru/api';
import { LocalVolumes } from '../src/volume/local-volumes.ts';
import { hollowLocalVolumes } from '../src/runtime/hollow/hollow-parts.ts';

const scratch = mkdtempSync(join(tmpdir(), 'kubelet-local-volumes-'));
t.teardown(() => rmSync(scratch, { recursive: true, force: true }));

const volumesIn = (root: string): LocalVolumes => new LocalVolumes(join(scratch, root, 'local-volumes'));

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
  const path = local.create('a');
  t.equal(statSync(path).mode & 0o777, 0o777);
  writeFileSync(join(path, 'kept'), '');
  t.equal(local.create('a'), path);
  t.same(readdirSync(path), ['kept']);
  mkdirSync(join(path, 'read-only', 'below'), { recursive: true });
  chmodSync(join(path, 'read-only'), 0o500);
  await local.delete('a');
  await local.delete('a');
  t.notOk(existsSync(path));
  t.notOk(existsSync(hollowLocalVolumes(scratch).create('b')));
});

await t.test('a copied root directory uses and deletes only its own volumes', async (t) => {
  const original = volumesIn('original').create('a');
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
