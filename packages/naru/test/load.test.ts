import { execFile } from 'node:child_process';
import { readdir } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { gzipSync, zstdCompressSync } from 'node:zlib';
import t, { type Test } from '@naru/testkit/tap';
import { imageArchitecture } from '../src/host/images/built-in-images.ts';
import { ImageArchive } from '../src/host/images/image-archive.ts';
import { imageArchive } from '../src/host/images/oci-archive.ts';
import { saveOptions } from '../src/machine/saved-options.ts';
import { defaultOptions } from '../src/spec/options.ts';
import { runCommand } from './run-command.ts';

const architecture = imageArchitecture();
const oci = async (name: string, arch = architecture): Promise<Buffer> =>
  await imageArchive({ name, architecture: arch, files: [{ name: 'file' }], config: {} });

/** An archive as Docker before version 25 writes it. */
async function dockerArchive(t: Test, RepoTags: readonly string[] | null, arch = architecture): Promise<Buffer> {
  const cwd = t.testdir({
    'manifest.json': JSON.stringify([{ Config: 'config.json', RepoTags, Layers: [] }]),
    'config.json': JSON.stringify({ os: 'linux', architecture: arch }),
  });
  return (await promisify(execFile)('tar', ['-c', '--format=pax', '.'], { cwd, encoding: 'buffer' })).stdout;
}

/** `naru load -` on a cluster without nodes. @returns its remarks */
async function load(t: Test, input: Buffer): Promise<string> {
  const dataDir = t.testdir();
  await saveOptions({ ...defaultOptions, dataDir, runtime: 'containerd', nodes: 0 });
  const stdin = (): Readable => Readable.from([input]);
  return await runCommand(['load', '-', '--data-dir=.'], { cwd: dataDir, stdin, print: () => undefined });
}

await t.test('a stream, compressed or not, can be read by several nodes and leaves no file', async (t) => {
  const plain = await oci('app:1');
  const dir = t.testdir();
  for (const input of [plain, gzipSync(plain), zstdCompressSync(plain)]) {
    await using archive = await ImageArchive.open(Readable.from([input]), dir);
    t.strictSame(await archive.images(), [{ names: ['app:1'], platforms: [`linux/${architecture}`] }]);
    for (const copy of await Promise.all([buffer(archive.read()), buffer(archive.read())])) t.ok(copy.equals(plain));
    t.strictSame(await readdir(dir), []);
  }
});

await t.test('an unusable image archive is refused with the reason', async (t) => {
  const foreign = new RegExp(`app:1 is built for linux/s390x, but the nodes are linux/${architecture}`, 'u');
  await t.rejects(load(t, await dockerArchive(t, null)), /has no name.*docker tag/u);
  await t.rejects(load(t, await dockerArchive(t, ['app:1'], 's390x')), foreign);
  await t.rejects(load(t, await oci('app:1', 's390x')), foreign);
  await t.rejects(load(t, Buffer.from('text\n'.repeat(300))), /not a complete tar archive/u);
  for (const length of [520, 1100])
    await t.rejects(load(t, (await oci('app:1')).subarray(0, length)), /not a complete tar archive/u);
  await t.rejects(load(t, Buffer.alloc(0)), /docker save/u);
  await t.rejects(load(t, gzipSync(await oci('app:1')).subarray(0, 100)), /failed to decompress gzip data/u);
  await t.rejects(load(t, Buffer.from('fd377a585a000004', 'hex')), /xz -dc/u);
});

await t.test('the tag latest gets a hint', async (t) => {
  t.match(await load(t, await dockerArchive(t, ['app:latest'])), /^app:latest: .*imagePullPolicy: IfNotPresent/u);
  t.equal(await load(t, await dockerArchive(t, ['app:1'])), '');
});
