import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { importMarkerOf } from '@naru/node';
import t from '@naru/testkit/tap';
import { serveImageSocket, socketImages } from '../src/places/compose/image-socket.ts';
import { imagesOf, referencesToRemove } from '../src/host/containerd/image-references.ts';
import { copyLoadedImages } from '../src/host/images/copy-loaded-images.ts';
import type { ImageStore, NodeImage } from '../src/host/images/image-store.ts';

await t.test("containerd's references become one row per name, and are removed with their last name", async (t) => {
  const marker = importMarkerOf('r.example/a:2');
  const references = Object.entries({
    a: ['r.example/a:1', 'r.example/a:2', 'r.example/a@sha256:a', marker, 'sha256:1'],
    b: ['r.example/b@sha256:b', 'r.example/b:1', 'sha256:2'],
    c: ['r.example/b@sha256:c', 'sha256:3'],
    d: ['sha256:4444444444444444'],
    e: ['naru.dev/pause:1'],
  }).flatMap(([digest, names]) => names.map((name) => ({ name, digest, size: '1.0 B' })));
  t.strictSame(
    imagesOf(references).map(({ name, source }) => [name, source, referencesToRemove(references, name)]),
    [
      ['r.example/a:1', 'pulled', ['r.example/a:1']],
      ['r.example/a:2', 'loaded', ['r.example/a:2', marker]],
      ['r.example/b:1', 'pulled', ['r.example/b:1', 'r.example/b@sha256:b', 'sha256:2']],
      ['r.example/b@sha256:c', 'pulled', ['r.example/b@sha256:c', 'sha256:3']],
      ['sha256:444444444444', 'untagged', ['sha256:4444444444444444']],
      ['naru.dev/pause:1', 'built-in', ['naru.dev/pause:1']],
    ],
  );
});

const image = (name: string, digest: string, source: NodeImage['source'] = 'loaded'): NodeImage => ({
  name,
  digest,
  source,
  size: '',
});

/** Its archives are JSON. The export of the image `broken` fails halfway. */
function memoryStore(node: string, initial: readonly NodeImage[]): ImageStore {
  const images = new Map(initial.map((each) => [each.name, each]));
  return {
    node,
    list: async () => [...images.values()],
    async load(archive) {
      const loaded = (await json(archive)) as NodeImage;
      images.set(loaded.name, loaded);
      return [loaded.name];
    },
    async *save(name) {
      yield Buffer.from(JSON.stringify(images.get(name)));
      if (name === 'broken') throw new Error('content not found');
    },
    remove: async (name) => void images.delete(name),
  };
}

await t.test("a node copies missing and outdated loaded images through the first node's socket", async (t) => {
  const dir = await mkdtemp(join(tmpdir(), 'naru-sockets-'));
  t.teardown(async () => await rm(dir, { recursive: true }));
  const first = socketImages(dir, 'node-1');
  await t.rejects(first.list(), { message: /docker compose start node-1/u });
  const loaded = ['broken', 'outdated', 'own', 'r.example/new:1'].map((name) => image(name, '2'));
  await using _server = await serveImageSocket(
    dir,
    memoryStore('node-1', [...loaded, image('private', '2', 'pulled')]),
  );
  const second = memoryStore('node-2', [image('outdated', '1'), image('own', '1', 'pulled')]);
  const warnings: string[] = [];
  using copies = copyLoadedImages([first, second], (line) => warnings.push(line));
  await copies.settled();
  t.strictSame(await second.list(), [
    image('outdated', '2'),
    image('own', '1', 'pulled'),
    image('r.example/new:1', '2'),
  ]);
  t.match(warnings, [/failed to copy broken to node-2/u]);
  await first.remove('r.example/new:1');
  t.strictSame(
    (await first.list()).map(({ name }) => name),
    ['broken', 'outdated', 'own', 'private'],
  );
});
