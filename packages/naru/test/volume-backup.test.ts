import { randomBytes } from 'node:crypto';
import {
  createWriteStream,
  existsSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import t from '@naru/testkit/tap';
import { runProgram } from '@naru/testkit';
import { slow } from '@naru/testkit/scale';
import { encodeArchive, readArchive, writeVerified } from '../src/backups/backup-archive.ts';
import { readKeys } from '../src/backups/cluster-keys.ts';
import { checkVolumeTargets, findVolumes, packVolumes, restoreVolumes } from '../src/backups/volume-backup.ts';
import type { CommandContext } from '../src/base/terminal.ts';
import { describeCluster } from '../src/machine/describe-machine.ts';
import type { SavedOptions } from '../src/machine/saved-options.ts';
import { ensureClusterPki } from '../src/pki/cluster-pki.ts';
import { defaultOptions } from '../src/spec/options.ts';
import { adoptVolumes, changeDiskVolumes } from '../src/state/volume-directories.ts';

const home = t.testdir({ snapshot: 'store' });
const printed: string[] = [];
const print = (line: string): void => void printed.push(line);
const context = { print, remark: print, env: process.env } as CommandContext;
const pki = join(home, 'pki');
await ensureClusterPki({
  dir: pki,
  kubeconfigDir: home,
  server: 'https://localhost',
  apiserverHosts: ['localhost'],
  storeMembers: [],
  nodes: [],
});

function machineAt(name: string): SavedOptions & { readonly own: string; readonly disk: string } {
  const [dataDir, localVolumeDir] = [join(home, name, 'data'), join(home, name, 'disk')];
  mkdirSync(localVolumeDir, { recursive: true });
  const [own, disk] = [join(dataDir, 'node-1', 'local-volumes'), join(localVolumeDir, 'naru-volumes')];
  return { ...defaultOptions, dataDir, localVolumeDir, own, disk };
}

function put(volume: string, data: string | Buffer): void {
  mkdirSync(volume, { recursive: true });
  writeFileSync(join(volume, 'file'), data, { mode: 0o640 });
}

async function backUp(options: SavedOptions, env = process.env): Promise<string> {
  const file = `${options.dataDir}.tar`;
  const configuration = { options: undefined, keys: await readKeys(pki), files: [] };
  const controlPlane = describeCluster(options);
  const volumes = packVolumes(
    findVolumes(controlPlane),
    { controlPlane, contents: { volumes: [] } },
    { ...context, env },
  );
  await pipeline(encodeArchive(configuration, join(home, 'snapshot'), volumes), createWriteStream(file));
  return file;
}

await t.test('a restore brings back the missing volumes of both places, and keeps existing ones', async (t) => {
  const [source, target] = [machineAt('source'), machineAt('target')];
  for (const name of ['pvc-a', 'pvc-moved']) put(join(source.own, name), name);
  for (const name of ['pvc-b', 'pvc-c']) put(join(source.disk, name), name);
  for (const path of [join(source.disk, '..', 'photos'), join(source.own, 'pvc-a.old')]) put(path, "the user's");
  writeFileSync(join(source.own, 'pvc-notes'), 'no directory');
  symlinkSync('/etc/passwd', join(source.own, 'pvc-a', 'link'));
  linkSync(join(source.own, 'pvc-a', 'file'), join(source.own, 'pvc-a', 'same'));
  const file = await backUp(source);
  const { volumes = [] } = await readArchive(file, join(home, 'unpacked'));
  t.same(volumes, ['node-1/pvc-a', 'node-1/pvc-moved', 'disk/pvc-b', 'disk/pvc-c']);
  t.throws(() => checkVolumeTargets(volumes, { ...target, localVolumeDir: join(home, 'absent') }), /mount that disk/u);

  for (const name of ['pvc-b', 'pvc-moved']) put(join(target.disk, name), 'newer');
  await restoreVolumes(file, describeCluster(target), context);
  const read = (...path: readonly string[]): string => readFileSync(join(...path, 'file'), 'utf8');
  t.same([readdirSync(target.own), read(target.own, 'pvc-a')], [['pvc-a'], 'pvc-a']);
  t.same(
    readdirSync(target.disk).map((name) => read(target.disk, name)),
    ['newer', 'pvc-c', 'newer'],
  );
  t.match(statSync(join(target.own, 'pvc-a', 'file')), { nlink: 2, mode: 0o100640 });
  t.equal(readlinkSync(join(target.own, 'pvc-a', 'link')), '/etc/passwd');
  t.equal(printed.filter((line) => line.startsWith('kept the volume')).length, 2);

  renameSync(source.disk, `${source.disk}.unmounted`);
  t.throws(() => findVolumes(describeCluster(source)), /does not exist; mount its disk/u);
});

await t.test('status 1 of tar is a warning only if the archive is complete', async (t) => {
  const source = machineAt('other-tar');
  put(join(source.disk, 'pvc-a'), 'data');
  const backUpWith = async (script: string): Promise<string> => {
    writeFileSync(join(home, 'tar'), `#!/bin/sh\nPATH='${process.env['PATH']}'\n${script}\n`, { mode: 0o755 });
    return await backUp(source, { PATH: `${home}:${process.env['PATH']}` });
  };
  await t.rejects(backUpWith('echo unrecognized option >&2; exit 1'), /pvc-a with GNU tar: unrecognized option/u);
  await t.rejects(backUpWith('tar "$@" | head -c 1024; exit 1'), /failed to read the volume/u);
  await t.rejects(backUpWith('exit 0'), /its output is incomplete/u);
  await backUpWith(`tar "$@"; echo more >> ${join(source.disk, 'pvc-a', 'file')}; exit 1`);
  t.match(printed.at(-1), /pvc-a: not consistent: files changed during the copy/u);
});

await t.test('an archive that a restore would refuse fails its verification', async (t) => {
  const configuration = { options: undefined, keys: await readKeys(pki), files: [] };
  const write = async (name: string, sink = async (): Promise<void> => await Promise.resolve()): Promise<void> => {
    const data = Readable.from([Buffer.from('data')]);
    await writeVerified(encodeArchive(configuration, join(home, 'snapshot'), [{ name, data }]), sink);
  };
  await t.resolves(write('disk/pvc-a'));
  await t.rejects(write('disk/pvc-a.old'), /failed its verification: unexpected entry/u);
  await t.rejects(
    write('disk/pvc-a', async () => await Promise.reject(new Error('disk full'))),
    { message: 'disk full' },
  );
});

await t.test('a machine that changes its role finds its volumes', async (t) => {
  const { dataDir, own } = machineAt('promoted');
  put(join(dataDir, 'node', 'local-volumes', 'pvc-a'), 'data');
  await adoptVolumes(dataDir, 'node-1');
  t.same([readdirSync(dataDir), readFileSync(join(own, 'pvc-a', 'file'), 'utf8')], [['node-1'], 'data']);
  await adoptVolumes(dataDir, 'node');
  t.same(readdirSync(join(dataDir, 'node', 'local-volumes')), ['pvc-a']);
});

await t.test('a large volume is stored in pieces, which tar can join and which must stay in order', slow, async (t) => {
  const [source, target] = [machineAt('large'), machineAt('large-target')];
  const data = randomBytes(17 << 20);
  put(join(source.disk, 'pvc-a'), data);
  put(join(source.disk, 'pvc-b'), 'next');
  const file = await backUp(source);
  await restoreVolumes(file, describeCluster(target), context);
  t.ok(readFileSync(join(target.disk, 'pvc-a', 'file')).equals(data));
  t.equal(readFileSync(join(target.disk, 'pvc-b', 'file'), 'utf8'), 'next');
  const script = `tar -xOf ${file} volumes/disk/pvc-a | tar -x; mkdir all; cd all; tar -xf ${file}; find . -type f | sort -r | tar -cf ../reversed.tar -T -`;
  await runProgram('sh', ['-ec', script], { cwd: target.localVolumeDir ?? '' });
  t.ok(readFileSync(join(target.disk, '..', 'file')).equals(data));
  await t.rejects(
    readArchive(join(target.disk, '..', 'reversed.tar'), join(home, 'unpacked')),
    /000002 is out of order/u,
  );
});

await t.test(
  '--local-volume-dir changes only once its volumes have moved, and creates only its own directory',
  async (t) => {
    const [first, second] = [machineAt('first'), machineAt('second')];
    await t.rejects(changeDiskVolumes({}, { localVolumeDir: join(home, 'typo') }), {
      name: 'UsageError',
      message: /ENOENT/u,
    });
    await changeDiskVolumes(first, first);
    t.notOk(existsSync(first.disk), 'a disk that is not mounted stays recognizable');
    await changeDiskVolumes({}, first);
    t.equal(statSync(first.disk).mode & 0o777, 0o700);
    put(join(first.disk, 'pvc-a'), '');
    for (const now of [{}, second]) await t.rejects(changeDiskVolumes(first, now), /still has volumes, such as pvc-a/u);
    renameSync(join(first.disk, 'pvc-a'), join(second.disk, 'pvc-a'));
    await t.resolves(changeDiskVolumes(first, second));
  },
);
