/** Caches are listed while the store is written and compacted between all pages. */
import t from '@naru/testkit/tap';
import { silentLogger, systemClock } from '@naru/component';
import { SeededRandom, startInMemoryStore } from '@naru/testkit';
import { StoreFeed, type StoreFeedOptions } from '../../src/cache/store-feed.ts';
import { WatchCache } from '../../src/cache/watch-cache.ts';
import { compact } from '../../src/storage/compactor.ts';
import { encodeObject } from '../../src/storage/object-codec.ts';
import { ObjectStore } from '../../src/storage/object-store.ts';
import { etcdClientOf } from '../api-fixture.ts';

const PREFIX = '/registry/things/';
const KEYS = 40;
const KEYS_PER_PAGE = 4;
const PAGES_MAX = 100;

for (const seed of [1, 2, 3, 4])
  await t.test(`a list, a relist and a new cache each end with the store's state (seed ${seed})`, async (t) => {
    const random = new SeededRandom(seed);
    await using running = await startInMemoryStore(systemClock);
    await using client = etcdClientOf(running);
    using objects = new ObjectStore(client, systemClock);
    const write = async (count: number): Promise<void> => {
      for (let i = 0; i < count; i++) {
        const name = `t${Math.floor(random.next() * KEYS)}`;
        const key = Buffer.from(PREFIX + name);
        const value = encodeObject({ kind: 'Thing', apiVersion: 'v1', metadata: { name } });
        await (random.next() < 0.25 ? client.deleteRange({ key }) : client.put({ key, value }));
      }
    };
    await write(2 * KEYS);

    const stop = new AbortController();
    let pages = 0;
    let lastRevision = 1;
    const store: StoreFeedOptions['store'] = {
      open: (key, kv) => objects.open(key, kv),
      readHeader: async (options) => await objects.readHeader(options),
      currentHeader: async () => await objects.currentHeader(),
      async range(start, end, options) {
        if (++pages > PAGES_MAX) stop.abort(new Error('the list does not end'));
        await compact(client, lastRevision);
        await write(3);
        const page = await objects.range(start, end, { ...options, limit: KEYS_PER_PAGE });
        lastRevision = page.revision;
        // These reach the feed before the page does, which is then out of date.
        await write(3);
        return page;
      },
    };
    const feed = new StoreFeed({ client, store, clock: systemClock, logger: silentLogger(), random: () => 0 });
    const check = async (cache: WatchCache, what: string): Promise<void> => {
      await feed.untilSynced(stop.signal);
      const { items, revision } = await objects.range(PREFIX, `${PREFIX}~`, { limit: KEYS, revision: 0 });
      await feed.waitFor(revision);
      t.strictSame(
        cache.lastReadable('').map((each) => [each.key, each.revision]),
        items.map((each) => [each.key, each.modRevision]),
        what,
      );
    };
    const first = new WatchCache({ prefix: PREFIX });
    feed.add(first);
    const stopped = feed.run(stop.signal);
    try {
      await check(first, 'the first list');
      feed.rebuild();
      await check(first, 'a relist');
      const second = new WatchCache({ prefix: PREFIX });
      // oxlint-disable-next-line unicorn/no-array-fill-with-reference-type -- The feed is no array.
      await feed.fill(second, stop.signal);
      await check(second, 'a new cache');
    } finally {
      stop.abort();
      await stopped;
    }
  });
