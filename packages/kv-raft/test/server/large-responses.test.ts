/** Responses that are too large to encode at once. */
import t from '@naru/testkit/tap';
import type { WatchResponse } from '@naru/etcd';
import { decodeWatchResponse } from '@naru/etcd';
import { LeaseStore } from '../../src/lease/lease-store.ts';
import { MvccStore } from '../../src/mvcc/store.ts';
import type { Version } from '../../src/mvcc/version.ts';
import { jsonLines, WatchSession } from '../../src/server/watch-session.ts';
import { WatchHub } from '../../src/watch/watch-hub.ts';
import { startTestServer } from './test-server.ts';

const MIB = 1024 * 1024;
const base64 = (text: string): string => Buffer.from(text).toString('base64');

/** A session with one watch, whose client reads only when told to; then one revision of `count` MiB. */
function watchOf(
  count: number,
  request: object,
): { session: WatchSession<string>; output: { writableLength: number }; sent: WatchResponse[]; hub: WatchHub } {
  const hub = new WatchHub(new MvccStore(new LeaseStore()), () => {});
  const sent: WatchResponse[] = [];
  const output = {
    writable: true,
    writableLength: 0,
    write(line: string | Buffer): void {
      output.writableLength += line.length;
      sent.push(decodeWatchResponse((JSON.parse(line.toString()) as { result: unknown }).result));
    },
  };
  const header = (revision: number): WatchResponse['header'] => ({
    clusterId: 1n,
    memberId: 1n,
    raftTerm: 1,
    revision,
  });
  const session = new WatchSession({
    hub,
    output,
    encoding: jsonLines,
    header,
    currentRevision: () => 1,
    fragmentBytesMax: 1.5 * MIB,
  });
  void session.receive({ create_request: { key: base64('a'), range_end: base64('b'), ...request } });
  const value = 'x'.repeat(MIB);
  hub.changed(
    Array.from({ length: count }, (_, sub): Version => ({
      key: `a${sub}`,
      main: 2,
      sub,
      create: 2,
      version: 1,
      lease: 0n,
      value,
    })),
  );
  return { session, output, sent, hub };
}

await t.test('fragments are encoded as the client reads them, and other responses follow them', (t) => {
  const { session, output, sent } = watchOf(5, { fragment: true });
  t.equal(sent.length, 2, 'the creation and one fragment');
  void session.receive({ progress_request: {} });
  for (let i = 0; i < 10; i++) {
    output.writableLength = 0;
    session.drained();
  }
  t.strictSame(
    sent.slice(1).map(({ fragment, events, watchId }) => (watchId === -1 ? 'progress' : [fragment, events.length])),
    [[true, 1], [true, 1], [true, 1], [true, 1], [false, 1], 'progress'],
  );
  t.end();
});

await t.test('a watch without fragments is canceled by a revision that exceeds the maximum string length', (t) => {
  const { sent, hub } = watchOf(400, {});
  t.match(sent.at(-1), { canceled: true, cancelReason: /larger than max.*fragment/u });
  t.equal(hub.watcherCount, 0);
  t.end();
});

await t.test('a response beyond the size limit is refused, and the member keeps serving', async (t) => {
  await using server = await startTestServer();
  const post = async (path: string, body: object): Promise<Response> =>
    await fetch(`${server.url}/v3/kv/${path}`, { method: 'POST', body: JSON.stringify(body) });
  for (let i = 0; i < 20; i++) await post('put', { key: base64(`a${i}`), value: base64('x'.repeat(MIB)) });
  const all = { key: base64('a'), range_end: base64('b') };
  const refused = await post('txn', { success: Array.from({ length: 20 }, () => ({ request_range: all })) });
  t.equal(refused.status, 429);
  t.match(await refused.json(), { code: 8, message: /larger than max/u });
  t.match(await (await post('range', { ...all, keys_only: true })).json(), { count: '20' });
});
