/** Watches over more value bytes than a member may hold in memory. */
import t from '@naru/testkit/tap';
import { decodeWatchResponse, type EtcdError, type WatchResponse } from '@naru/etcd';
import type { Version } from '../../src/mvcc/version.ts';
import { jsonLines, WatchSession } from '../../src/server/watch-session.ts';
import { WatchHub } from '../../src/watch/watch-hub.ts';
import { LoggedStore } from '../mvcc/memory-sources.ts';

const MIB = 2 ** 20;
const VALUE_BYTES = 50_000;
const LEASE = 7n;
const keys = Array.from({ length: 100 }, (_, i) => `a${100 + i}`);
/** The revision after each key has been put once. */
const NEXT = keys.length + 2;
const plain = { type: 'put', prevKv: false, ignoreValue: false, ignoreLease: false } as const;

class Member {
  readonly store = new LoggedStore();
  readonly steps: (() => void)[] = [];
  readonly hub = new WatchHub(this.store, (step) => this.steps.push(step));

  constructor() {
    this.store.leases.grant(LEASE, 60, 1);
    for (const key of keys) this.put(key, LEASE);
  }

  put(key: string, lease = 0n): readonly Version[] {
    this.store.put({ ...plain, key, lease, value: Buffer.alloc(VALUE_BYTES, key) });
    return this.store.commit();
  }

  delete(key: string, end = ''): readonly Version[] {
    this.store.deleteRange({ type: 'deleteRange', key, end, prevKv: false });
    return this.store.commit();
  }

  settle(): void {
    while (this.steps.length > 0) this.steps.shift()?.();
  }
}

/** A client with a `prev_kv` watch, which reads only when told to. */
class Client {
  readonly writable = true;
  writableLength = 0;
  error: EtcdError | undefined;
  readonly session: WatchSession<string>;
  readonly #member: Member;
  #text = '';

  constructor(member: Member, request: object = {}, encoding = jsonLines) {
    this.#member = member;
    this.session = new WatchSession({
      hub: member.hub,
      output: this,
      encoding,
      header: (revision) => ({ clusterId: 1n, memberId: 1n, raftTerm: 1, revision }),
      currentRevision: () => member.store.revision,
      fragmentBytesMax: MIB,
    });
    this.watch(request);
  }

  watch(request: object): void {
    void this.session.receive({ create_request: { key: btoa('a'), range_end: btoa('b'), prev_kv: true, ...request } });
  }

  write(part: string | Buffer): void {
    this.writableLength += part.length;
    this.#text += part.toString();
  }

  fail(error: EtcdError): void {
    this.error = error;
  }

  /** Returns the complete responses, except those that confirm a creation. */
  readAll(): WatchResponse[] {
    while (this.writableLength > 0) {
      this.writableLength = 0;
      this.session.drained();
      this.#member.settle();
    }
    return this.#text
      .split('\n')
      .slice(0, -1)
      .map((line) => decodeWatchResponse((JSON.parse(line) as { result: unknown }).result))
      .filter(({ created }) => !created);
  }
}

const batches: Record<string, (member: Member) => readonly Version[]> = {
  'a range deletion': (member) => member.delete('a', 'b'),
  'a lease revocation': ({ store }) => (store.revokeLease(LEASE) ? store.commit() : []),
  'single deletions': (member) => keys.flatMap((key) => member.delete(key)),
  puts: (member) => keys.flatMap((key) => member.put(key)),
};

for (const [name, apply] of Object.entries(batches))
  for (const fragment of [false, true])
    for (const state of ['synced', 'lagging'])
      await t.test(`values of ${name} are read as a ${state} watcher receives them (fragment: ${fragment})`, (t) => {
        const member = new Member();
        const synced = state === 'synced' ? new Client(member, { fragment }) : undefined;
        member.hub.changed(apply(member));
        const client = synced ?? new Client(member, { fragment, start_revision: NEXT });
        member.settle();
        t.ok(member.store.sources.readBytes < 1.5 * MIB, `read ${member.store.sources.readBytes} bytes`);
        t.ok(client.writableLength < 1.5 * MIB, `buffered ${client.writableLength} bytes`);
        member.hub.changed(member.put('az'));
        void client.session.receive({ progress_request: {} });
        const responses = client.readAll();
        t.match(responses.pop(), { watchId: -1, header: { revision: member.store.revision } });
        const events = responses.flatMap((each) => each.events);
        t.same(
          events.map(({ kv }) => kv.key.toString()),
          [...keys, 'az'],
        );
        t.ok(keys.every((key, i) => events[i]?.prevKv?.value.equals(Buffer.alloc(VALUE_BYTES, key)) === true));
        for (const [i, response] of responses.entries()) {
          const revisions = new Set(response.events.map(({ kv }) => kv.modRevision));
          const next = responses[i + 1]?.events[0]?.kv.modRevision ?? Infinity;
          const { revision } = response.header;
          t.ok(
            response.fragment ? fragment : Math.max(...revisions) <= revision && revision < next,
            'no revision is split',
          );
          if (fragment || revisions.size > 1) t.ok(response.events.length * VALUE_BYTES < 1.5 * MIB);
        }
        t.end();
      });

await t.test('a large batch of puts is sent from the store, not from the applied values', (t) => {
  const member = new Member();
  const client = new Client(member, { prev_kv: false });
  member.hub.changed(keys.flatMap((key) => member.put(key)));
  client.readAll();
  t.equal(member.store.sources.readBytes, keys.length * VALUE_BYTES);
  t.end();
});

await t.test('streams take turns, and the responses of one stream do not interleave', (t) => {
  const member = new Member();
  const [first, second] = [new Client(member), new Client(member)];
  first.watch({});
  member.hub.changed(member.delete('a', 'b'));
  member.steps.shift()?.();
  t.ok(first.writableLength > MIB && second.writableLength < 1000);
  void first.session.receive({ cancel_request: { watch_id: 0 } });
  t.same(
    first.readAll().map(({ watchId, canceled, events }) => `${watchId}: ${canceled ? 'canceled' : events.length}`),
    ['0: 100', '0: canceled', '1: 100'],
  );
  t.end();
});

for (const fragment of [false, true])
  await t.test(`compaction fails a stalled stream, which can resume (fragment: ${fragment})`, (t) => {
    const member = new Member();
    const { store, hub } = member;
    const client = new Client(member, { fragment });
    hub.changed(member.delete('a', 'b'));
    member.settle();
    store.compact(NEXT);
    while (store.compactStep());
    store.pruneAtCompactRevision();
    t.equal(member.store.sources.retained.size, 0);
    t.ok(
      client.readAll().every((each) => each.fragment),
      'the revision does not look complete',
    );
    t.equal(client.error?.grpcCode, 'Unavailable');
    t.equal(hub.streamCount, 0);
    const [resumed] = new Client(member, { fragment, start_revision: NEXT }).readAll();
    t.same(
      resumed?.events.map(({ prevKv }) => prevKv),
      keys.map(() => undefined),
    );
    t.end();
  });

await t.test("a revision beyond the encoding's limit cancels a watch without fragments", (t) => {
  const member = new Member();
  const client = new Client(member, {}, { ...jsonLines, responseBytesMax: 5 * MIB });
  member.hub.changed(member.delete('a', 'b'));
  t.match(
    client.readAll().map(({ cancelReason }) => cancelReason),
    [/larger than max.*fragment/u],
  );
  t.equal(member.hub.watcherCount, 0);
  t.end();
});
