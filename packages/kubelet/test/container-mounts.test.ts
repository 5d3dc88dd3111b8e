import {
  chmodSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  statSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import type { Container, Pod, Volume } from '@naru/api';
import { systemClock } from '@naru/component';
import { removeTree } from '@naru/node';
import { mountsOf, readOnlyVolumesOf } from '../src/pod/container-mounts.ts';
import { writeAtomically, type Payload } from '../src/volume/atomic-writer.ts';
import { setUpHostPath } from '../src/volume/host-path.ts';
import { VolumeAccess } from '../src/volume/access/volume-access.ts';

const top = mkdtempSync(join(tmpdir(), 'kubelet-mounts-'));
t.teardown(async () => await removeTree(top));
const access = new VolumeAccess({ rootDir: top, clock: systemClock });
const newDirectory = (): string => mkdtempSync(join(top, 'v'));
const modeOf = (...path: readonly string[]): number => statSync(join(...path)).mode & 0o7777;
const visible = (directory: string): readonly string[] =>
  readdirSync(directory).filter((each) => !each.startsWith('..'));
const now = new Date('2026-01-02T03:04:05Z');

function payload(files: Readonly<Record<string, string>>, mode = 0o644): Payload {
  return new Map(Object.entries(files).map(([path, text]) => [path, { data: Buffer.from(text), mode }]));
}

/** Each volume is the directory of its name in `directory`. */
async function prepare(
  directory: string,
  volumes: readonly Volume[],
  volumeMounts: NonNullable<Container['volumeMounts']>,
) {
  const container = { name: 'c', volumeMounts };
  const pod: Pod = {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: {},
    spec: { volumes: [...volumes], containers: [container] },
  };
  return await mountsOf(container, {
    access,
    emit: () => undefined,
    pod,
    readOnly: readOnlyVolumesOf(pod),
    hostPaths: new Map(volumes.map(({ name }) => [name, join(directory, name)])),
    images: new Map(),
    lookup: () => undefined,
    subPathDirectory: undefined,
    supportsRecursiveReadOnly: true,
  });
}

await t.test("the atomic writer replaces a volume's files in one step, and only if they differ", async (t) => {
  const volume = newDirectory();
  const files = payload({ a: '1', './sub//b': '2' }, 0o400);
  t.ok(await writeAtomically(volume, files, now));
  const first = readlinkSync(join(volume, '..data'));
  t.match(first, /^\.\.2026_01_02_03_04_05\.\d+$/u);
  t.equal(readFileSync(join(volume, 'a'), 'utf8'), '1');
  t.equal(modeOf(volume, 'sub', 'b'), 0o400);
  t.notOk(await writeAtomically(volume, files, now));
  t.equal(readlinkSync(join(volume, '..data')), first);
  t.ok(await writeAtomically(volume, payload({ a: '3' }), now));
  t.equal(readFileSync(join(volume, 'a'), 'utf8'), '3');
  t.same(visible(volume), ['a']);
  t.equal(readdirSync(volume).length, 3, 'the old directory is gone');
  for (const path of ['../x', '/x', 'a/../../x', '', '..x', './..data'])
    await t.rejects(writeAtomically(volume, payload({ [path]: '' }), now), /invalid path/u);
  await t.rejects(writeAtomically(volume, payload({ a: '4', 'a/b': '4' }), now), { code: 'ENOTDIR' });
  t.equal(readdirSync(volume).length, 3, 'a failed update leaves nothing');
  t.equal(readFileSync(join(volume, 'a'), 'utf8'), '3');
});

await t.test('the atomic writer completes an interrupted update', async (t) => {
  const volume = newDirectory();
  symlinkSync('..gone', join(volume, '..data_tmp'));
  t.ok(await writeAtomically(volume, payload({ a: '1' }), now));
  unlinkSync(join(volume, 'a'));
  symlinkSync('..data/old', join(volume, 'old'));
  mkdirSync(join(volume, '..2025_01_01_00_00_00.1'));
  t.notOk(await writeAtomically(volume, payload({ a: '1' }), now));
  t.same(visible(volume), ['a']);
  t.equal(readdirSync(volume).length, 3);
});

await t.test('the atomic writer removes only its own files', async (t) => {
  const volume = newDirectory();
  await writeAtomically(volume, payload({ a: '1', old: '1' }), now);
  mkdirSync(join(volume, 'data'));
  writeFileSync(join(volume, 'data', 'mine'), '');
  symlinkSync(newDirectory(), join(volume, 'link'));
  await writeAtomically(volume, payload({ a: '2' }), now);
  t.same(visible(volume), ['a', 'data', 'link']);
  t.ok(existsSync(join(volume, 'data', 'mine')));
});

await t.test('the group can read the files of a volume, whatever the umask', async (t) => {
  const umask = process.umask(0o077);
  t.teardown(() => void process.umask(umask));
  const volume = newDirectory();
  chmodSync(volume, 0o1777);
  const files = payload({ 'sub/a': '1' }, 0o400);
  await writeAtomically(volume, files, now, process.getgid?.());
  t.same([modeOf(volume), modeOf(volume, 'sub'), modeOf(volume, 'sub', 'a')], [0o3777, 0o2755, 0o440]);
  t.notOk(await writeAtomically(volume, files, now, process.getgid?.()));
});

await t.test('volumes made from API objects are read-only, and have mount points for nested volumes', async (t) => {
  const directory = newDirectory();
  const config = join(directory, 'config');
  await writeAtomically(config, payload({ a: '1', 'var/b': '1' }), now);
  for (const name of ['secret', 'downward', 'projected', 'scratch']) mkdirSync(join(directory, name));
  const volumes = [
    { name: 'config', configMap: { name: 'x' } },
    { name: 'secret', secret: { secretName: 'x' } },
    { name: 'downward', downwardAPI: {} },
    { name: 'projected', projected: {} },
    { name: 'inline', csi: { driver: 'x', readOnly: true } },
    { name: 'scratch', emptyDir: {} },
  ];
  const paths = ['app', '/app/tls/', '/app/tls/inner', '/app-other', '/app/var/scratch/deeper', '/app/var/scratch'];
  const mounts = await prepare(
    directory,
    volumes,
    volumes.map(({ name }, i) => ({ name, mountPath: paths[i] ?? '', readOnly: false })),
  );
  t.same(
    mounts.map(({ readonly }) => readonly),
    [true, true, true, true, true, false],
  );
  await writeAtomically(config, payload({ a: '2', 'var/b': '2' }), now);
  t.same(visible(config), ['a', 'tls', 'var']);
  t.ok(lstatSync(join(config, 'var', 'scratch')).isDirectory());
  t.same(readdirSync(join(config, 'tls')), []);
  t.same(readdirSync(join(directory, 'secret')), ['inner']);
  t.same(readdirSync(join(directory, 'scratch')), []);
});

await t.test("a new subPath has its volume's mode; one that leaves the volume is refused", async (t) => {
  const directory = newDirectory();
  const volume = join(directory, 'v');
  for (const name of ['v', 'outside']) mkdirSync(join(directory, name));
  chmodSync(volume, 0o2777);
  writeFileSync(join(volume, 'file'), '');
  for (const [name, target] of Object.entries({ dangling: 'nowhere', out: '../outside', inside: 'a' }))
    symlinkSync(target, join(volume, name));
  const mount = async (subPath: string) =>
    await prepare(directory, [{ name: 'v', emptyDir: {} }], [{ name: 'v', mountPath: '/d', subPath }]);
  t.match(await mount('a/b'), [{ hostPath: join(volume, 'a', 'b') }]);
  await mount('inside/c');
  t.same([modeOf(volume, 'a'), modeOf(volume, 'a', 'b'), modeOf(volume, 'a', 'c')], [0o2777, 0o2777, 0o2777]);
  chmodSync(join(volume, 'a'), 0o700);
  await mount('a/d');
  t.equal(modeOf(volume, 'a'), 0o700, 'an existing directory keeps its mode');
  for (const [subPath, action] of [
    ['dangling', 'create subPath directory'],
    ['out/new', 'create subPath directory'],
    ['out', 'prepare subPath'],
    ['file/new', 'prepare subPath'],
  ] as const)
    await t.rejects(mount(subPath), {
      reason: 'CreateContainerConfigError',
      message: `failed to ${action} for volumeMount "v" of container "c"`,
    });
  t.same(readdirSync(join(directory, 'outside')), []);
});

await t.test('a hostPath is checked, or created, by its type', async (t) => {
  const directory = newDirectory();
  const setUp = async (name: string, type: string): Promise<string> =>
    await setUpHostPath(access, { path: join(directory, name), type });
  t.ok(statSync(await setUp('a/b', 'DirectoryOrCreate')).isDirectory());
  t.ok(statSync(await setUp('file', 'FileOrCreate')).isFile());
  t.notOk(existsSync(await setUp('file/unchecked', '')));
  for (const [name, type, message] of [
    ['file', 'DirectoryOrCreate', `hostPath type check failed: ${directory}/file is not a directory`],
    ['file/x', 'Directory', `hostPath type check failed: ${directory}/file/x is not a directory`],
    ['a', 'FileOrCreate', `hostPath type check failed: ${directory}/a is not a file`],
    ['file/x', 'DirectoryOrCreate', `mkdir ${directory}/file: not a directory`],
    ['missing/x', 'FileOrCreate', `open ${directory}/missing/x: no such file or directory`],
  ] as const)
    await t.rejects(setUp(name, type), { message });
});
