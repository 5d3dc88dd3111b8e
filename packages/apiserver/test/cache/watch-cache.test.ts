import { PassThrough } from 'node:stream';
import { setImmediate as turn } from 'node:timers/promises';
import t from '@naru/testkit/tap';
import { isGone, type UnstructuredObject } from '@naru/api';
import { BacklogLimit, silentLogger } from '@naru/component';
import { settle, VirtualClock } from '@naru/testkit';
import type { CacheEvent } from '../../src/cache/cache-event.ts';
import { ConvertingWatcher } from '../../src/cache/converting-watcher.ts';
import { CacheWatcher } from '../../src/cache/cache-watcher.ts';
import { WatchCache, type StartedWatch, type WatchCacheOptions } from '../../src/cache/watch-cache.ts';
import type { CachedObject } from '../../src/cache/cached-object.ts';
import { OWN_BYTES_MAX, OWN_WRITES_MAX } from '../../src/cache/own-writes.ts';
import type { WatchScope } from '../../src/cache/watcher-index.ts';
import { serverWork } from '../../src/long-work/server-work.ts';
import { encodeObject } from '../../src/storage/object-codec.ts';

const prefix = '/registry/pods/';

function pod(namespace: string, name: string, fields: { labels?: Record<string, string>; node?: string } = {}): Buffer {
  const { labels, node } = fields;
  return encodeObject({
    kind: 'Pod',
    apiVersion: 'v1',
    metadata: { name, namespace, ...(labels === undefined ? {} : { labels }) },
    spec: node === undefined ? {} : { nodeName: node },
  });
}

function newCache(options: Partial<WatchCacheOptions> = {}): WatchCache {
  return new WatchCache({
    prefix,
    selectableFields: { 'spec.nodeName': (object) => (object['spec'] as { nodeName?: string }).nodeName ?? '' },
    triggerFields: ['spec.nodeName'],
    ...options,
  });
}

interface Seen {
  readonly type: string;
  readonly name: string | undefined;
  readonly revision: string | undefined;
}

/** A watch whose client reads at once. */
class Client {
  readonly output = new PassThrough({ highWaterMark: 1 << 20 });
  readonly watcher: CacheWatcher;
  readonly #missed: StartedWatch['missed'];

  constructor(
    cache: WatchCache,
    from: number,
    options: { matches?: (object: CachedObject) => boolean; scope?: WatchScope; bookmarks?: boolean } = {},
  ) {
    this.watcher = new CacheWatcher({
      output: this.output,
      matches: options.matches,
      bookmark:
        options.bookmarks === true
          ? (revision) =>
              Buffer.from(`{"type":"BOOKMARK","object":{"kind":"Pod","metadata":{"resourceVersion":"${revision}"}}}\n`)
          : undefined,
    });
    this.#missed = cache.watch(this.watcher, options.scope ?? { namespace: '' }, from).missed;
  }

  async begin(initial: readonly CachedObject[] = []): Promise<void> {
    await serverWork.run(this.watcher.initialSteps(initial, { endBookmark: false }));
    await serverWork.run(this.watcher.replaySteps(this.#missed));
    this.watcher.goLive();
  }

  seen(): Seen[] {
    const text = ((this.output.read() as Buffer | null) ?? Buffer.alloc(0)).toString();
    return text
      .split('\n')
      .filter((line) => line !== '')
      .map((line) => {
        const { type, object } = JSON.parse(line) as {
          type: string;
          object: { metadata: { name?: string; resourceVersion?: string } };
        };
        return { type, name: object.metadata.name, revision: object.metadata.resourceVersion };
      });
  }
}

await t.test('objects are kept as bytes with their resourceVersion, and found by key', (t) => {
  const cache = newCache();
  cache.replace([{ key: `${prefix}a/x`, value: pod('a', 'x', { labels: { app: 'web' } }), modRevision: 7 }], 9);
  const object = cache.get(`${prefix}a/x`);
  t.equal(object?.revision, 7);
  t.strictSame(object?.labels, { app: 'web' });
  t.strictSame(object?.fields, { 'metadata.name': 'x', 'metadata.namespace': 'a', 'spec.nodeName': '' });
  t.equal(
    object?.bytes.toString(),
    '{"kind":"Pod","apiVersion":"v1","metadata":{"resourceVersion":"7","name":"x","namespace":"a","labels":{"app":"web"}},"spec":{}}',
  );
  t.equal(cache.changedRevision, 9);
  t.end();
});

await t.test('pages list one namespace or all in key order', (t) => {
  const cache = newCache();
  const items = ['a/x', 'a-b/y', 'b/z', 'a/w'].map((path, i) => {
    const [namespace = '', name = ''] = path.split('/');
    return { key: prefix + path, value: pod(namespace, name), modRevision: i + 1 };
  });
  cache.replace(items, 10);
  const names = (objects: readonly CachedObject[]): string[] => objects.map((each) => `${each.namespace}/${each.name}`);
  t.strictSame(names(cache.page({ namespace: '', limit: 0 }).objects), ['a-b/y', 'a/w', 'a/x', 'b/z']);
  t.strictSame(names(cache.page({ namespace: 'a', limit: 0 }).objects), ['a/w', 'a/x']);
  const first = cache.page({ namespace: '', limit: 3 });
  t.strictSame(names(first.objects), ['a-b/y', 'a/w', 'a/x']);
  t.equal(first.remaining, 1);
  cache.keepSnapshot(10);
  cache.delete(`${prefix}b/z`, 11);
  cache.put(`${prefix}b/new`, pod('b', 'new'), 12);
  const next = { namespace: '', limit: 3, startKey: first.nextKey };
  t.strictSame(names(cache.snapshotPage(10, next)?.objects ?? []), ['b/z'], 'the next page uses the same snapshot');
  t.strictSame(names(cache.page({ namespace: 'b', limit: 0 }).objects), ['b/new']);
  t.equal(cache.snapshotPage(9, next), undefined);
  t.end();
});

await t.test('a watch gets each change once, in order, encoded once for all', async (t) => {
  const cache = newCache();
  cache.replace([], 1);
  const clients = [new Client(cache, 1), new Client(cache, 1)];
  for (const client of clients) await client.begin();
  cache.put(`${prefix}a/x`, pod('a', 'x'), 2);
  cache.put(`${prefix}a/x`, pod('a', 'x', { node: 'n' }), 3);
  cache.delete(`${prefix}a/x`, 4);
  cache.flush();
  for (const client of clients)
    t.strictSame(client.seen(), [
      { type: 'ADDED', name: 'x', revision: '2' },
      { type: 'MODIFIED', name: 'x', revision: '3' },
      { type: 'DELETED', name: 'x', revision: '4' },
    ]);
});

await t.test('two changes of one revision both arrive', async (t) => {
  const cache = newCache();
  cache.replace([], 1);
  const client = new Client(cache, 1);
  await client.begin();
  cache.put(`${prefix}a/x`, pod('a', 'x'), 2);
  cache.put(`${prefix}a/y`, pod('a', 'y'), 2);
  cache.flush();
  t.strictSame(
    client.seen().map((each) => each.name),
    ['x', 'y'],
  );
});

await t.test('events leave the history after 75 s, except the last hundred', async (t) => {
  const cache = newCache();
  cache.replace([], 1);
  for (let revision = 2; revision <= 600; revision++) {
    cache.put(`${prefix}a/p`, pod('a', 'p'), revision);
    if (revision === 300) cache.evictStale(0);
  }
  cache.evictStale(74_000);
  t.doesNotThrow(() => new Client(cache, 1));
  cache.evictStale(75_000);
  t.throws(() => new Client(cache, 1), { message: 'too old resource version: 1 (300)' });
  cache.evictStale(150_000);
  t.throws(() => new Client(cache, 1), { message: 'too old resource version: 1 (500)' });
});

await t.test('the snapshot of a paged list is evicted 75 s after its last page, or after four minutes', async (t) => {
  const cache = newCache();
  cache.replace([], 1);
  cache.put(`${prefix}a/p`, pod('a', 'p'), 2);
  cache.keepSnapshot(2);
  cache.delete(`${prefix}a/p`, 3);
  const objectsAfter = (...times: readonly number[]): number | undefined => {
    for (const ms of times) cache.evictStale(ms);
    return cache.snapshotPage(2, { namespace: '', limit: 1 })?.objects.length;
  };
  t.equal(objectsAfter(0, 74_000), 1);
  t.equal(objectsAfter(80_000), 1, 'reading a page renews the snapshot');
  t.equal(objectsAfter(90_000, 165_000), undefined);
  cache.keepSnapshot(2);
  const inUse = [200_000, 260_000, 320_000, 380_000, 439_000, 440_000].map((ms) => objectsAfter(ms) !== undefined);
  t.strictSame(
    inUse,
    [true, true, true, true, true, false],
    'pages do not keep a continue token valid past compaction',
  );
});

await t.test('a watch resumes from the history, and fails if its resourceVersion is too old', async (t) => {
  const cache = newCache({ historyEventsMax: 3 });
  cache.replace([], 1);
  for (let revision = 2; revision <= 6; revision++)
    cache.put(`${prefix}a/p${revision}`, pod('a', `p${revision}`), revision);
  const client = new Client(cache, 4);
  await client.begin();
  t.strictSame(
    client.seen().map((each) => each.name),
    ['p5', 'p6'],
  );
  const oldest = new Client(cache, 3);
  await oldest.begin();
  t.equal(oldest.seen().length, 3);
  t.throws(() => new Client(cache, 2), { message: 'too old resource version: 2 (3)' });
  try {
    const late = new Client(cache, 1);
    t.fail(`a watch from revision 1 began: ${late.seen().length}`);
  } catch (error) {
    t.equal(isGone(error), true);
  }
});

await t.test('the history is also bounded in bytes', (t) => {
  const cache = newCache({ historyBytesMax: 1000 });
  cache.replace([], 1);
  for (let revision = 2; revision <= 20; revision++)
    cache.put(`${prefix}a/x`, pod('a', 'x', { node: 'n'.repeat(200) }), revision);
  t.throws(() => new Client(cache, 15), /too old resource version/u);
  t.doesNotThrow(() => new Client(cache, 18));
  t.end();
});

await t.test('an object that starts or stops matching is ADDED or DELETED', async (t) => {
  const cache = newCache();
  cache.replace([], 1);
  const client = new Client(cache, 1, { matches: (object) => object.labels['app'] === 'web' });
  await client.begin();
  cache.put(`${prefix}a/x`, pod('a', 'x'), 2);
  cache.put(`${prefix}a/x`, pod('a', 'x', { labels: { app: 'web' } }), 3);
  cache.put(`${prefix}a/x`, pod('a', 'x', { labels: { app: 'web', more: '1' } }), 4);
  cache.put(`${prefix}a/x`, pod('a', 'x', { labels: { app: 'db' } }), 5);
  cache.delete(`${prefix}a/x`, 6);
  cache.flush();
  t.strictSame(client.seen(), [
    { type: 'ADDED', name: 'x', revision: '3' },
    { type: 'MODIFIED', name: 'x', revision: '4' },
    { type: 'DELETED', name: 'x', revision: '5' },
  ]);
});

await t.test('a watch filtered by node sees only the pods of that node', async (t) => {
  const cache = newCache();
  cache.replace([], 1);
  const client = new Client(cache, 1, {
    scope: { namespace: '', trigger: { field: 'spec.nodeName', value: 'n1' } },
    matches: (object) => object.fields['spec.nodeName'] === 'n1',
  });
  await client.begin();
  cache.put(`${prefix}a/x`, pod('a', 'x'), 2);
  cache.put(`${prefix}a/x`, pod('a', 'x', { node: 'n1' }), 3);
  cache.put(`${prefix}a/y`, pod('a', 'y', { node: 'n2' }), 4);
  cache.put(`${prefix}a/x`, pod('a', 'x', { node: 'n2' }), 5);
  cache.flush();
  t.strictSame(client.seen(), [
    { type: 'ADDED', name: 'x', revision: '3' },
    { type: 'DELETED', name: 'x', revision: '5' },
  ]);
});

await t.test('a watch scoped to a namespace or name sees no other objects', async (t) => {
  const cache = newCache();
  cache.replace([], 1);
  const inA = new Client(cache, 1, { scope: { namespace: 'a' } });
  const named = new Client(cache, 1, { scope: { namespace: '', name: 'y' }, matches: (object) => object.name === 'y' });
  await inA.begin();
  await named.begin();
  cache.put(`${prefix}a/x`, pod('a', 'x'), 2);
  cache.put(`${prefix}b/y`, pod('b', 'y'), 3);
  cache.put(`${prefix}a/y`, pod('a', 'y'), 4);
  cache.flush();
  t.strictSame(
    inA.seen().map((each) => each.name),
    ['x', 'y'],
  );
  t.strictSame(
    named.seen().map((each) => each.revision),
    ['3', '4'],
  );
});

await t.test('a watch that ends before its initial objects are written sends no later event', async (t) => {
  const cache = newCache();
  cache.replace([], 1);
  const output = new PassThrough();
  const watcher = new CacheWatcher({ output });
  cache.watch(watcher, { namespace: '' }, 1);
  cache.put(`${prefix}a/late`, pod('a', 'late'), 2);
  watcher.end();
  t.strictSame(await output.toArray(), [], 'the client would resume after that event, and miss the objects');
});

await t.test('a replay waits for its client, and fails with 410 once the next event is evicted', async (t) => {
  const cache = newCache({ historyEventsMax: 20 });
  cache.replace([], 1);
  const put = (revision: number): void =>
    cache.put(`${prefix}a/x`, pod('a', 'x', { node: 'n'.repeat(200_000) }), revision);
  for (let revision = 2; revision < 20; revision++) put(revision);
  const output = new PassThrough();
  const watcher = new CacheWatcher({ output });
  const replay = serverWork.run(watcher.replaySteps(cache.watch(watcher, { namespace: '' }, 1).missed));
  await settle();
  t.ok(output.writableLength < 500_000, 'the other events stay in the history');
  for (let revision = 20; revision < 30; revision++) put(revision);
  output.resume();
  await t.rejects(replay, { code: 410 });
});

await t.test('a replay has all events of one revision', async (t) => {
  const cache = newCache();
  cache.replace([], 1);
  for (const name of ['x', 'y', 'z']) cache.put(`${prefix}a/${name}`, pod('a', name), name === 'z' ? 3 : 2);
  const client = new Client(cache, 1);
  cache.put(`${prefix}a/late`, pod('a', 'late'), 4);
  await client.begin();
  t.strictSame(
    client.seen().map(({ revision }) => revision),
    ['2', '2', '3', '4'],
  );
});

await t.test('events that arrive during the initial list are sent after it', async (t) => {
  const cache = newCache();
  const items = Array.from({ length: 500 }, (_, i) => ({
    key: `${prefix}a/p${i}`,
    value: pod('a', `p${i}`, { node: 'n'.repeat(500) }),
    modRevision: i + 1,
  }));
  cache.replace(items, 500);
  const output = new PassThrough({ highWaterMark: 1024 });
  const watcher = new CacheWatcher({ output });
  const { objects } = cache.page({ namespace: '', limit: 0 });
  cache.watch(watcher, { namespace: '' }, 500);
  const started = serverWork.run(watcher.initialSteps(objects, { endBookmark: false })).then(() => watcher.goLive());
  cache.put(`${prefix}a/late`, pod('a', 'late'), 501);
  cache.flush();
  const lines: string[] = [];
  let rest = '';
  const read = (async () => {
    for await (const chunk of output) {
      const parts = (rest + String(chunk)).split('\n');
      rest = parts.pop() ?? '';
      lines.push(...parts);
    }
  })();
  await started;
  // Unread events are dropped when the watch ends.
  await settle();
  watcher.end();
  await read;
  t.equal(lines.length, 501);
  t.match(lines.at(-1), /"name":"late"/u);
});

for (const [unit, limit] of Object.entries({ events: { queueEventsMax: 10 }, bytes: { queueBytesMax: 1000 } }))
  await t.test(
    `a client whose queue holds too many ${unit} is dropped with a 410, and the others get everything`,
    async (t) => {
      const cache = newCache();
      cache.replace([], 1);
      const slow = new PassThrough({ highWaterMark: 1 });
      let ended = 0;
      const watcher = new CacheWatcher({ output: slow, ...limit, onEnd: () => ended++ });
      const { remove } = cache.watch(watcher, { namespace: '' }, 1);
      watcher.goLive();
      const fast = new Client(cache, 1);
      await fast.begin();
      for (let revision = 2; revision < 40; revision++) {
        cache.put(`${prefix}a/x`, pod('a', 'x'), revision);
        cache.flush();
      }
      t.equal(watcher.ended, true);
      t.equal(ended, 1);
      remove();
      t.equal(cache.watcherCount, 1);
      t.equal(fast.seen().length, 38);
      let text = '';
      for await (const chunk of slow) text += String(chunk);
      const last = JSON.parse(text.trim().split('\n').at(-1) ?? '') as { type: string; object: { code: number } };
      t.equal(last.type, 'ERROR');
      t.equal(last.object.code, 410);
    },
  );

await t.test('events that wait for conversion count against the limit on all backlogs', async (t) => {
  const cache = newCache();
  cache.replace([], 1);
  const backlogLimit = new BacklogLimit({ clock: new VirtualClock(), logger: silentLogger(), bytesMax: 10_000 });
  const watchers = [async (event: CacheEvent) => event, async () => await new Promise<never>(() => {})].map(
    (convert) => new ConvertingWatcher({ output: new PassThrough().resume(), backlogLimit, convert }),
  );
  for (const watcher of watchers) {
    cache.watch(watcher, { namespace: '' }, 1);
    watcher.goLive();
  }
  for (let revision = 2; revision < 20; revision++) {
    cache.put(`${prefix}a/x`, pod('a', 'x', { node: 'n'.repeat(1000) }), revision);
    await turn();
  }
  t.strictSame(
    watchers.map(({ ended }) => ended),
    [false, true],
  );
});

await t.test('bookmarks advance an idle watch, only if it requested them', async (t) => {
  const cache = newCache();
  cache.replace([], 1);
  const asks = new Client(cache, 1, { bookmarks: true });
  const doesNot = new Client(cache, 1);
  await asks.begin();
  await doesNot.begin();
  cache.bookmark(42);
  t.strictSame(asks.seen(), [{ type: 'BOOKMARK', name: undefined, revision: '42' }]);
  t.strictSame(doesNot.seen(), []);
});

await t.test('a relist ends the watches, and reports the differences to the observer', async (t) => {
  const changes: string[] = [];
  const cache = newCache({ onChange: (type, object) => changes.push(`${type} ${object.metadata.name ?? ''}`) });
  cache.replace(
    [
      { key: `${prefix}a/x`, value: pod('a', 'x'), modRevision: 1 },
      { key: `${prefix}a/y`, value: pod('a', 'y'), modRevision: 2 },
    ],
    2,
  );
  const client = new Client(cache, 2);
  await client.begin();
  cache.put(`${prefix}a/z`, pod('a', 'z'), 3);
  cache.replace([{ key: `${prefix}a/x`, value: pod('a', 'x'), modRevision: 8 }], 9);
  await turn();
  t.strictSame(changes, ['ADDED x', 'ADDED y', 'ADDED z', 'MODIFIED x', 'DELETED y', 'DELETED z']);
  t.equal(client.watcher.ended, true);
  t.throws(() => new Client(cache, 8), /too old resource version/u);
});

await t.test('an object that this server wrote is not parsed again, if the event has its bytes', async (t) => {
  const seen: UnstructuredObject[] = [];
  const cache = newCache({ onChange: (_type, object) => void seen.push(object) });
  const key = `${prefix}a/x`;
  const own = { kind: 'Pod', apiVersion: 'v1', metadata: { name: 'x', namespace: 'a' }, spec: { nodeName: 'n' } };
  const wasReused = (): boolean => seen.at(-1)?.['spec'] === own.spec;

  cache.ownWrites.expectPut(key, own, encodeObject(own));
  cache.put(key, encodeObject(own), 2);
  t.equal(wasReused(), true);
  t.equal(seen.at(-1)?.metadata.resourceVersion, '2');
  t.strictSame(own.metadata, { name: 'x', namespace: 'a' }, "the writer's object is unchanged");

  cache.ownWrites.expectPut(key, own, encodeObject(own));
  cache.put(key, pod('a', 'x', { node: 'm' }), 3);
  t.equal(cache.get(key)?.fields['spec.nodeName'], 'm', 'another server won the race');

  cache.ownWrites.expectDelete(key, { ...own, metadata: { ...own.metadata, resourceVersion: '2' } });
  cache.delete(key, 4);
  t.strictSame(seen.at(-1)?.['spec'], { nodeName: 'm' }, 'another version was deleted');

  cache.put(key, encodeObject(own), 5);
  cache.ownWrites.expectDelete(key, { ...own, metadata: { ...own.metadata, resourceVersion: '5' } });
  cache.delete(key, 6);
  t.equal(wasReused(), true);

  for (const [revision, isPending] of [
    [7, true],
    [8, false],
  ] as const) {
    cache.ownWrites.expectPut(`${prefix}b/large`, own, Buffer.alloc(OWN_BYTES_MAX));
    if (!isPending) cache.ownWrites.cancel(`${prefix}b/large`);
    cache.ownWrites.expectPut(key, own, encodeObject(own));
    cache.put(key, encodeObject(own), revision);
    t.equal(wasReused(), !isPending, 'the size of pending writes is bounded');
  }

  for (let i = 0; i < OWN_WRITES_MAX; i++) cache.ownWrites.expectDelete(`${prefix}b/${i}`, own);
  cache.ownWrites.expectPut(key, own, encodeObject(own));
  cache.put(key, encodeObject(own), 9);
  t.equal(wasReused(), false, 'expected writes are bounded');
  t.strictSame(seen.at(-1)?.['spec'], own.spec);
});

await t.test('a page for one name in a namespace looks at no other object', async (t) => {
  const cache = newCache();
  for (const [i, path] of ['a/x', 'a/y', 'b/x'].entries())
    cache.put(prefix + path, pod(path.slice(0, 1), path.slice(2)), i + 2);
  const looked: string[] = [];
  const keysOf = (namespace: string, name: string): string[] => {
    const matches = (object: CachedObject): boolean => looked.push(object.key) > 0 && object.name === name;
    return cache.page({ namespace, name, limit: 0, matches }).objects.map(({ key }) => key.slice(prefix.length));
  };
  t.strictSame(keysOf('a', 'y'), ['a/y']);
  t.strictSame(keysOf('b', 'y'), []);
  t.strictSame(looked, [`${prefix}a/y`]);
  t.strictSame(keysOf('', 'x'), ['a/x', 'b/x']);
  t.strictSame(keysOf('', 'a/x'), []);
});

await t.test('an unreadable object stays known while the cache is relisted', async (t) => {
  const cache = newCache();
  const key = `${prefix}a/x`;
  cache.put(key, Buffer.from('{'), 2);
  const loader = cache.load();
  t.ok(cache.readError(key), 'admission still fails closed');
  loader.finish(3);
  t.equal(cache.readError(key), undefined);
});

await t.test('a page for one node looks only at the pods of that node, in key order', async (t) => {
  const cache = newCache();
  let revision = 1;
  const put = (path: string, node: string): void =>
    cache.put(prefix + path, pod(path.slice(0, 1), path.slice(2), { node }), ++revision);
  for (const path of ['b/x', 'a/y', 'a/x', 'a/moved', 'a/gone']) put(path, 'n');
  put('a/moved', 'm');
  cache.delete(`${prefix}a/gone`, ++revision);
  let looked = 0;
  const pathsOf = (value: string, { namespace = '', limit = 0 } = {}): string[] => {
    const matches = (object: CachedObject): boolean => ++looked > 0 && object.fields['spec.nodeName'] === value;
    const { objects } = cache.page({ namespace, trigger: { field: 'spec.nodeName', value }, limit, matches });
    return objects.map(({ key }) => key.slice(prefix.length));
  };
  t.strictSame(pathsOf('n'), ['a/x', 'a/y', 'b/x']);
  t.strictSame(pathsOf('m'), ['a/moved']);
  t.strictSame(pathsOf('other'), []);
  t.equal(looked, 4);
  t.strictSame(pathsOf('n', { namespace: 'b' }), ['b/x']);
  t.strictSame(pathsOf('n', { limit: 2 }), ['a/x', 'a/y']);
});

await t.test('the history holds a previous version only if selectors can tell it apart', async (t) => {
  const holdsPrevious = (app: string, options: Partial<WatchCacheOptions> = {}): boolean => {
    const cache = newCache(options);
    const value = Buffer.concat([pod('a', 'x', { labels: { app: 'web' } }), Buffer.alloc(10_000, ' ')]);
    cache.replace([{ key: `${prefix}a/x`, value, modRevision: 1 }], 1);
    cache.put(`${prefix}a/x`, pod('a', 'x', { labels: { app } }), 2);
    return cache.historyBytes > value.length;
  };
  t.strictSame(
    [holdsPrevious('web'), holdsPrevious('db'), holdsPrevious('web', { mayConvert: true })],
    [false, true, true],
  );
});

await t.test('live watchers share a frame of another format, and the history does not hold it', async (t) => {
  const cache = newCache();
  let encoded = 0;
  const encoder = { key: 'other', encode: () => Buffer.from(String(++encoded)) };
  const watch = async (): Promise<void> => {
    const watcher = new CacheWatcher({ output: new PassThrough(), encoder });
    await serverWork.run(watcher.replaySteps(cache.watch(watcher, { namespace: '' }, 0).missed));
  };
  await watch();
  await watch();
  cache.put(`${prefix}a/x`, pod('a', 'x'), 1);
  t.equal(encoded, 1);
  await watch();
  await watch();
  t.equal(encoded, 3);
});

await t.test('a snapshot is dropped after 32 MiB of changes, unless its pages are being read', async (t) => {
  const cache = newCache();
  const value = Buffer.concat([pod('a', 'x'), Buffer.alloc(1 << 20, ' ')]);
  const isKept = (revision: number): boolean => cache.snapshotPage(revision, { namespace: '', limit: 1 }) !== undefined;
  for (let revision = 1; revision <= 36; revision++) {
    cache.put(`${prefix}a/x`, value, revision);
    if (revision <= 2) cache.keepSnapshot(revision);
    isKept(1);
  }
  t.strictSame([1, 2].map(isKept), [true, false]);
});
