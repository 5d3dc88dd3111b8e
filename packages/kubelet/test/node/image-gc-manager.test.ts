import { silentLogger } from '@naru/component';
import { VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { ImageGCManager } from '../../src/node/image-gc-manager.ts';
import type { StoredImage } from '../../src/runtime-service.ts';
import { containerStatus } from '../support/container-status.ts';

await t.test(
  'image GC removes the least recently used images, from the high threshold down to the low one',
  async (t) => {
    const clock = new VirtualClock();
    const logger = silentLogger();
    const image = (id: string, names: readonly string[] = [], isPinned = false): StoredImage => ({
      id,
      names,
      sizeBytes: 10,
      isPinned,
    });
    let images = [
      image('a', ['a:1']),
      image('b', ['b:1', 'b@sha256:1']),
      image('c'),
      image('d'),
      image('pause', ['pause:3']),
      image('pinned', [], true),
    ];
    let used: readonly string[] = ['a:1', 'b@sha256:1', 'c'];
    let mounted: readonly string[] = [];
    const rest = (): string => images.map(({ id }) => id).join(' ');
    let otherBytes = 0;
    const warnings: string[] = [];
    const manager = new ImageGCManager({
      store: {
        listImages: async () => images,
        removeImage: async (id) => {
          if (id === 'stuck') throw new Error('in use by a snapshot');
          images = images.filter((each) => each.id !== id);
        },
        imageFolder: async () => '/images',
      },
      runtime: {
        listContainers: async () => [
          ...used.map((each) => containerStatus({ image: each })),
          containerStatus({ mounts: mounted.map((each) => ({ image: { image: each } })) }),
        ],
      },
      policy: { highThresholdPercent: 85, lowThresholdPercent: 80, minAgeMs: 120_000 },
      sandboxImage: 'pause:3',
      warn: (reason) => warnings.push(reason),
      clock,
      logger,
      signal: new AbortController().signal,
      diskOf: () => ({ capacityBytes: 100, availableBytes: 100 - otherBytes - 10 * images.length }),
    });
    otherBytes = 24;
    mounted = ['d'];
    await manager.deleteUnusedImages();
    t.equal(rest(), 'a b c d pause pinned', 'an image that is mounted as a volume is in use');
    mounted = [];
    await manager.collect();
    t.equal(rest(), 'a b c d pause pinned', 'nothing is removed below the high threshold');
    otherBytes = 25;
    await manager.collect();
    t.equal(rest(), 'a b c pause pinned');
    await clock.advance(1000);
    used = ['a:1', 'c'];
    await manager.collect();
    await clock.advance(1000);
    used = ['c'];
    images = [...images, image('new'), image('stuck')];
    otherBytes = 20;
    await manager.collect();
    t.equal(rest(), 'a c pause pinned new stuck', 'the least recently used image is removed first');
    await clock.advance(200_000);
    otherBytes = 35;
    await manager.collect();
    t.equal(rest(), 'c pause pinned stuck', 'a failed removal does not stop the others');
    t.same(warnings, []);
    otherBytes = 50;
    await t.rejects(manager.collect(), /image filesystem \(90% of 0.0 GiB used\).*\(freed 0 bytes\)/u);
    t.same(warnings, ['FreeDiskSpaceFailed']);
  },
);

await t.test('with keepsImported, disk pressure removes only pulled and superseded images', async (t) => {
  const stored = {
    imported: ['registry:5000/app:1'],
    'imported-and-pulled': ['docker.io/library/base@sha256:1', 'docker.io/library/base:1', 'docker.io/library/mine:1'],
    pulled: ['registry:5000/web@sha256:2', 'registry:5000/web:1'],
    'pulled-by-digest': ['registry:5000/web@sha256:3'],
    superseded: [],
  };
  const removed: string[] = [];
  await new ImageGCManager({
    store: {
      listImages: async () =>
        Object.entries(stored).map(([id, names]) => ({ id, names, sizeBytes: 1, isPinned: false })),
      removeImage: async (id) => void removed.push(id),
      imageFolder: async () => '/images',
    },
    runtime: { listContainers: async () => [] },
    policy: { highThresholdPercent: 100, lowThresholdPercent: 80, minAgeMs: 0, keepsImported: true },
    sandboxImage: 'pause:3',
    warn: () => undefined,
    clock: new VirtualClock(),
    logger: silentLogger(),
    signal: new AbortController().signal,
  }).deleteUnusedImages();
  t.same(removed, ['pulled', 'pulled-by-digest', 'superseded']);
});
