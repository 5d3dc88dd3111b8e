import { Writable } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import t from '@naru/testkit/tap';
import { silentLogger } from '@naru/component';
import type { KeyValue, ResponseHeader, WatchCreateRequest, WatchEvent, WatchResponse } from '@naru/etcd';
import { EtcdError } from '@naru/etcd';
import { VirtualClock } from '@naru/testkit';
import { CacheWatcher } from '../../src/cache/cache-watcher.ts';
import { StoreFeed, type StoreFeedOptions } from '../../src/cache/store-feed.ts';
import { WatchCache } from '../../src/cache/watch-cache.ts';
import { encodeObject } from '../../src/storage/object-codec.ts';

const header = { clusterId: 1n, memberId: 1n, revision: 0, raftTerm: 1 };
const object = (name: string): Buffer =>
  encodeObject({ kind: 'Pod', apiVersion: 'v1', metadata: { name, namespace: 'a' } });

function put(key: string, modRevision: number): WatchEvent {
  const name = key.slice(key.lastIndexOf('/') + 1);
  const kv: KeyValue = {
    key: Buffer.from(key),
    value: object(name),
    createRevision: modRevision,
    modRevision,
    version: 1,
    lease: 0n,
  };
  return { type: 'PUT', kv };
}

const response = (changes: Partial<WatchResponse>): WatchResponse => ({
  header,
  watchId: 0,
  created: false,
  canceled: false,
  compactRevision: 0,
  cancelReason: '',
  fragment: false,
  events: [],
  ...changes,
});

/** A store whose successive watches play the given scripts. */
class ScriptedStore {
  readonly starts: number[] = [];
  lists = 0;
  readonly #scripts: readonly (readonly (WatchResponse | Error)[])[];
  /** The header that a linearizable read returns. */
  header: ResponseHeader;

  constructor(listRevision: number, scripts: readonly (readonly (WatchResponse | Error)[])[]) {
    this.header = { ...header, revision: listRevision };
    this.#scripts = scripts;
  }

  options(clock: VirtualClock): StoreFeedOptions {
    const client = {
      watch: (
        { startRevision = 0, fragment }: WatchCreateRequest,
        { signal }: { signal?: AbortSignal | undefined } = {},
      ) => {
        t.equal(fragment, true, 'etcd sends a backlog as one response otherwise');
        this.starts.push(startRevision);
        return this.#play(this.#scripts[this.starts.length - 1] ?? [], signal);
      },
    } as unknown as StoreFeedOptions['client'];
    const readHeader = async (): Promise<ResponseHeader> => await Promise.resolve(this.header);
    const store: StoreFeedOptions['store'] = {
      readHeader,
      currentHeader: readHeader,
      open: (_key, { value }) => value,
      range: async (start) => {
        this.lists++;
        const isFirst = start === '/registry/pods/';
        const name = isFirst ? 'x' : 'y';
        return Promise.resolve({
          items: [{ key: `/registry/pods/a/${name}`, value: object(name), modRevision: 1 }],
          more: isFirst,
          count: 2,
          bytes: 0,
          revision: this.header.revision,
        });
      },
    };
    return { client, store, clock, logger: silentLogger(), random: () => 0.5 };
  }

  async *#play(
    script: readonly (WatchResponse | Error)[],
    signal: AbortSignal | undefined,
  ): AsyncGenerator<WatchResponse, void, undefined> {
    // The list takes no turn of the event loop, so it ends first.
    await nextTurn();
    for (const each of script) {
      if (each instanceof Error) throw each;
      yield each;
    }
    if (signal?.aborted !== true)
      await new Promise((resolve) => signal?.addEventListener('abort', resolve, { once: true }));
  }
}

async function runFeed(
  store: ScriptedStore,
  check: (feed: StoreFeed, cache: WatchCache, clock: VirtualClock) => Promise<void>,
): Promise<void> {
  const clock = new VirtualClock();
  const feed = new StoreFeed(store.options(clock));
  const cache = new WatchCache({ prefix: '/registry/pods/' });
  feed.add(cache);
  const stop = new AbortController();
  const running = feed.run(stop.signal);
  try {
    await check(feed, cache, clock);
  } finally {
    stop.abort();
    await clock.advance(10_000);
    await running;
  }
}

await t.test('the feed lists the store, and watches from the revision before the list', async (t) => {
  const store = new ScriptedStore(10, [[response({ created: true, header: { ...header, revision: 99 } })]]);
  await runFeed(store, async (feed, cache, clock) => {
    await feed.waitFor(10);
    await clock.advance(1);
    t.equal(feed.revision, 10, "the header of a watch's creation does not advance the revision");
    t.equal(cache.size, 2);
    t.strictSame(store.starts, [10]);
  });
});

await t.test('an event on any key advances the revision', async (t) => {
  const store = new ScriptedStore(10, [
    [
      response({ events: [put('/registry/pods/a/z', 11), put('/registry/leases/a/l', 12)] }),
      response({ events: [put('compact_rev_key', 13)] }),
    ],
  ]);
  await runFeed(store, async (feed, cache) => {
    await feed.waitFor(13);
    t.equal(cache.size, 3);
    t.equal(cache.changedRevision, 11);
  });
});

await t.test('a broken watch resumes at its revision, and duplicate events are ignored', async (t) => {
  const changes: string[] = [];
  const store = new ScriptedStore(10, [
    [response({ events: [put('/registry/pods/a/z', 11)] }), new EtcdError('unavailable')],
    [response({ events: [put('/registry/pods/a/z', 11), put('/registry/pods/a/w', 12)] })],
  ]);
  const clock = new VirtualClock();
  const feed = new StoreFeed(store.options(clock));
  const cache = new WatchCache({
    prefix: '/registry/pods/',
    onChange: (type, each) => changes.push(`${type} ${each.metadata.name ?? ''}`),
  });
  feed.add(cache);
  const stop = new AbortController();
  const running = feed.run(stop.signal);
  await feed.waitFor(11);
  store.header = { ...header, revision: 12 };
  await clock.advance(100);
  await feed.waitFor(12);
  t.strictSame(store.starts, [10, 11]);
  t.equal(store.lists, 2, 'it does not list again');
  t.strictSame(changes, ['ADDED x', 'ADDED y', 'ADDED z', 'ADDED w']);
  stop.abort();
  await clock.advance(10_000);
  await running;
});

await t.test('fragments of a revision are applied as one', async (t) => {
  const store = new ScriptedStore(10, [
    [
      response({ fragment: true, events: [put('/registry/pods/a/p', 11)] }),
      response({ events: [put('/registry/pods/a/q', 11)] }),
    ],
  ]);
  await runFeed(store, async (feed, cache) => {
    await feed.waitFor(11);
    t.equal(cache.size, 4);
  });
});

await t.test('complete revisions of a fragmented backlog are applied before it ends', async (t) => {
  const events = [put('/registry/pods/a/p', 11), put('/registry/pods/a/q', 12)];
  await runFeed(new ScriptedStore(10, [[response({ fragment: true, events })]]), async (feed, cache) => {
    await feed.waitFor(11);
    t.equal(feed.revision, 11, 'revision 12 may continue in the next fragment');
    t.equal(cache.size, 3);
  });
});

const restores: Readonly<Record<string, { header: ResponseHeader; replayed: WatchEvent[] }>> = {
  'a lower revision': { header: { ...header, revision: 5 }, replayed: [] },
  'another cluster ID': { header: { ...header, clusterId: 2n, revision: 20 }, replayed: [] },
  'another event at the last revision': {
    header: { ...header, revision: 20 },
    replayed: [put('/registry/pods/a/other', 11)],
  },
};
for (const [sign, restored] of Object.entries(restores))
  await t.test(`${sign} causes a relist`, async (t) => {
    const store = new ScriptedStore(10, [
      [response({ events: [put('/registry/pods/a/z', 11)] }), new EtcdError('unavailable')],
      restored.replayed.length === 0 ? [] : [response({ events: restored.replayed })],
    ]);
    await runFeed(store, async (feed, cache, clock) => {
      await feed.waitFor(11);
      store.header = restored.header;
      await clock.advance(200);
      t.equal(feed.revision, restored.header.revision);
      t.equal(cache.get('/registry/pods/a/z'), undefined, 'an object that the restore removed is dropped');
    });
  });

await t.test('the feed relists if several watches fail to deliver a backlog', async (t) => {
  const store = new ScriptedStore(
    10,
    Array.from({ length: 4 }, () => [new EtcdError('unavailable')]),
  );
  await runFeed(store, async (feed, _cache, clock) => {
    await feed.waitFor(10);
    store.header = { ...header, revision: 500 };
    await clock.advance(2000);
    t.strictSame(store.starts, [10, 10, 10, 10, 500]);
  });
});

await t.test('a read notices a restore while the watch stays open', async (t) => {
  const store = new ScriptedStore(10, [[]]);
  await runFeed(store, async (feed, _cache, clock) => {
    await feed.waitFor(10);
    store.header = { ...header, revision: 5 };
    t.equal(await feed.storeRevision(), 5);
    t.notOk(feed.synced);
    await clock.advance(100);
    t.strictSame(store.starts, [10, 5]);
    await t.rejects(feed.checkWatchStart(9), { code: 410 }, 'a revision of the old history');
    await t.resolves(feed.checkWatchStart(5));
  });
});

await t.test('with many watchers, events are coalesced into one write', async (t) => {
  const store = new ScriptedStore(10, [[]]);
  await runFeed(store, async (feed, cache, clock) => {
    await feed.waitFor(10);
    const clients = Array.from({ length: 100 }, () => {
      const writes: Buffer[] = [];
      const output = new Writable({
        write: (chunk: Buffer, _encoding, done) => {
          writes.push(chunk);
          done();
        },
      });
      const watcher = new CacheWatcher({ output });
      cache.watch(watcher, { namespace: '' }, 10);
      watcher.goLive();
      return writes;
    });
    const names = (writes: readonly Buffer[]): unknown[] =>
      writes.map((each) => Array.from(each.toString().matchAll(/"name":"(\w+)"/gu), ([, name]) => name));
    const first = [['one']];
    feed.apply([put('/registry/pods/a/one', 11)]);
    t.ok(
      clients.every((each) => JSON.stringify(names(each)) === JSON.stringify(first)),
      'the first event is sent immediately',
    );
    feed.apply([put('/registry/pods/a/two', 12)]);
    feed.apply([put('/registry/pods/a/three', 13)]);
    t.equal(feed.revision, 13, 'reads do not wait for coalescing');
    t.ok(clients.every((each) => each.length === 1));
    await clock.advance(1);
    for (const each of clients) t.strictSame(names(each), [['one'], ['two', 'three']]);
    t.equal(new Set(clients.map((each) => each[1])).size, 1, 'all watchers share one buffer');
    await clock.advance(1);
    feed.apply([put('/registry/pods/a/four', 14)]);
    t.ok(
      clients.every((each) => each.length === 3),
      'after an idle period, an event is sent immediately',
    );
  });
});

await t.test('the feed relists if its watch revision is compacted', async (t) => {
  const store = new ScriptedStore(10, [
    [response({ canceled: true, compactRevision: 20, cancelReason: 'compacted' })],
    [],
  ]);
  await runFeed(store, async (feed, _cache, clock) => {
    await feed.waitFor(10);
    await clock.advance(100);
    t.equal(store.lists, 4);
    t.strictSame(store.starts, [10, 10]);
  });
});

await t.test('a read that times out reports the current revision', async (t) => {
  const store = new ScriptedStore(10, [[]]);
  await runFeed(store, async (feed, _cache, clock) => {
    await feed.waitFor(10);
    const late = t.rejects(feed.waitFor(11), { message: 'Timeout: Too large resource version: 11, current: 10' });
    await clock.advance(3000);
    await late;
  });
});
