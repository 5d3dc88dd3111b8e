// Each read of a value blocks the thread for 8 ms of the member's clock, as on a rotating disk. Heartbeats go out between turns of
// the event loop, so no turn may have many reads.
import { setImmediate as nextTurn } from 'node:timers/promises';
import { systemClock } from '@naru/component';
import type { KeyValue, WatchEvent } from '@naru/etcd';
import type { EtcdClient } from '@naru/etcd-client';
import { eventually } from '@naru/testkit';
import t, { type Test } from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import type { Disk, FileReader } from '../../src/disk/disk.ts';
import { nodeDisk } from '../../src/disk/node-disk.ts';
import { unsyncedDisk } from '../../src/disk/unsynced-disk.ts';
import { SingleMember } from './single-member.ts';

const READ_MS = 8;
const READS_PER_TURN_MAX = 12;
const SNAPSHOT_COUNT = 30;
const keys = Array.from({ length: 40 }, (_, i) => `k${10 + i}`);
const all = { key: Buffer.from('k'), rangeEnd: Buffer.from('l') };
const valueOf = (key: string, bytes = 600): string => key.repeat(bytes / key.length);
const values = keys.map((key) => valueOf(key));
const textOf = (kv: KeyValue | undefined): string | undefined => kv?.value.toString();

class SlowStore implements AsyncDisposable {
  member!: SingleMember;
  reads = 0;
  #addedMs = 0;

  static async start(t: Test): Promise<SlowStore> {
    const store = new SlowStore();
    const clock = { ...systemClock, monotonic: () => systemClock.monotonic() + store.#addedMs };
    const disk: Disk = { ...unsyncedDisk(nodeDisk), openReader: (path) => store.#openReader(path) };
    store.member = await SingleMember.start(t.testdir(), [`--snapshot-count=${SNAPSHOT_COUNT}`], disk, clock);
    return store;
  }

  #openReader(path: string): FileReader {
    const reader = nodeDisk.openReader?.(path) as FileReader;
    const read: FileReader['read'] = (target, position) => {
      this.reads++;
      this.#addedMs += READ_MS;
      return reader.read(target, position);
    };
    return { ...reader, read };
  }

  get client(): EtcdClient {
    return this.member.client;
  }

  /** Puts every key in one revision, which it returns. */
  async putAll(bytes?: number): Promise<number> {
    const puts = keys.map((key) => ({ key: Buffer.from(key), value: Buffer.from(valueOf(key, bytes)) }));
    return (await this.client.txn({ success: puts.map((requestPut) => ({ requestPut })) })).header.revision;
  }

  async takeSnapshot(): Promise<void> {
    for (let i = 0; i < SNAPSHOT_COUNT; i++) await this.member.put('other', 1);
    await eventually(() => this.member.files('snap/*.snap').length > 0);
    await this.member.restart();
  }

  /** Asserts that `work` reads every key, in many turns. */
  async paced<T>(t: Test, work: () => Promise<T>): Promise<T> {
    const first = this.reads;
    const state = { isDone: false };
    const result = work().finally(() => (state.isDone = true));
    let most = 0;
    while (!state.isDone) {
      const before = this.reads;
      await Promise.race([nextTurn(), result]);
      most = Math.max(most, this.reads - before);
    }
    t.ok(this.reads - first >= keys.length, `${this.reads - first} reads`);
    t.ok(most <= READS_PER_TURN_MAX, `${most} reads in one turn`);
    return await result;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.member.stop();
  }
}

async function eventsOf(
  stream: ReturnType<EtcdClient['watch']>,
  onCreated?: () => Promise<unknown>,
): Promise<WatchEvent[]> {
  const events: WatchEvent[] = [];
  for await (const response of stream) {
    if (response.created) await onCreated?.();
    if (events.push(...response.events) >= keys.length) break;
  }
  return events;
}

const get = (key: string) => ({ requestRange: { key: Buffer.from(key) } });
const requests: Record<string, (client: EtcdClient, revision: number) => Promise<readonly (KeyValue | undefined)[]>> = {
  'a range': async (client) => (await client.range(all)).kvs,
  'a range that is sorted by value': async (client) =>
    (await client.range({ ...all, sortTarget: 'VALUE', sortOrder: 'DESCEND' })).kvs.toReversed(),
  'a txn': async (client) =>
    (await client.txn({ success: keys.map(get) })).responses.flatMap((each) =>
      'responseRange' in each ? each.responseRange.kvs : [],
    ),
  'a batch of txns': async (client) =>
    (await Promise.all(keys.map((key) => client.txn({ success: [get(key)] }))))
      .flatMap(({ responses }) => responses)
      .flatMap((each) => ('responseRange' in each ? each.responseRange.kvs : [])),
  'a deletion with previous values': async (client) => (await client.deleteRange({ ...all, prevKv: true })).prevKvs,
  'a watch that catches up': async (client, startRevision) =>
    (await eventsOf(client.watch({ ...all, startRevision }))).map(({ kv }) => kv),
  'a synced watch with previous values': async (client) =>
    (await eventsOf(client.watch({ ...all, prevKv: true }), () => client.deleteRange(all))).map(({ prevKv }) => prevKv),
};

for (const [name, request] of Object.entries(requests))
  await t.test(`the reads of ${name} are spread over many turns`, async (t) => {
    await using store = await SlowStore.start(t);
    const revision = await store.putAll();
    t.same((await store.paced(t, () => request(store.client, revision))).map(textOf), values);
  });

await t.test('the reads of a snapshot and of a hash are spread over many turns', slow, async (t) => {
  await using store = await SlowStore.start(t);
  await store.putAll();
  await store.paced(t, () => store.takeSnapshot());
  const url = `${store.client.endpoints[0]}/v3/maintenance/hash`;
  const hashed = await store.paced(t, async () => await (await fetch(url, { method: 'POST', body: '{}' })).text());
  t.match(hashed, /"hash":\d+/u);
});

await t.test('the reads of small old versions are spread over many turns', slow, async (t) => {
  await using store = await SlowStore.start(t);
  const revision = await store.putAll(450);
  for (let i = 0; i < 8; i++) await store.putAll(480);
  await store.takeSnapshot();
  const { client } = store;
  const { kvs } = await store.paced(t, () => client.range({ ...all, revision }));
  t.same(
    kvs.map(textOf),
    keys.map((key) => valueOf(key, 450)),
  );
  await store.paced(t, () => client.compact({ revision: revision + 2, physical: true }));
});

await t.test(
  'a slow response holds up no other request, and keeps its values while they are compacted',
  slow,
  async (t) => {
    await using store = await SlowStore.start(t);
    const { client } = store;
    await store.putAll();
    const ranges = Array.from({ length: 50 }, () => ({ requestRange: all }));
    const slow = client.txn({ success: ranges });
    while (store.reads === 0) await Promise.race([nextTurn(), slow]);
    const { header } = await client.deleteRange(all);
    await client.compact({ revision: header.revision, physical: true });
    t.ok(store.reads < ranges.length * keys.length, 'other requests did not wait for the slow one');
    const found = (await slow).responses.map((each) => 'responseRange' in each && each.responseRange.kvs.map(textOf));
    t.same(
      found,
      ranges.map(() => values),
    );
  },
);
