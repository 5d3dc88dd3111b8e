import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { isDeepStrictEqual } from 'node:util';
import { Registry } from 'prom-client';
import t from '@naru/testkit/tap';
import { silentLogger, systemClock } from '@naru/component';
import { eventually, freePort, SeededRandom, VirtualClock } from '@naru/testkit';
import { emptyReport } from '../../src/peer/discovery.ts';
import { HttpTransport } from '../../src/peer/http-transport.ts';
import { registerPeerMetrics } from '../../src/peer/peer-metrics.ts';
import { emptyConfState } from '../../src/raft/conf-change.ts';
import type { Message } from '../../src/raft/message.ts';
import { KEEPALIVE_INTERVAL_MS } from '../../src/peer/peer-protocol.ts';

const handlers = {
  messages: () => undefined,
  unreachable: () => undefined,
  reachable: () => undefined,
  snapshot: () => Promise.resolve(),
  isRemoved: () => false,
  removed: () => undefined,
  members: () => [],
  report: () => emptyReport({ memberId: 1n, clusterId: 9n }),
};

await t.test('sending a snapshot to an unresponsive peer times out, so that another can be sent', async (t) => {
  let received = 0;
  const hung = createServer((request) => void request.on('data', (chunk: Buffer) => (received += chunk.length)));
  hung.listen(0, '127.0.0.1');
  await once(hung, 'listening');
  const url = `http://127.0.0.1:${(hung.address() as AddressInfo).port}`;
  await using transport = new HttpTransport({
    ids: { memberId: 1n, clusterId: 9n },
    listenUrls: ['http://127.0.0.1:0'],
    snapshotIdleTimeoutMs: 200,
    clock: systemClock,
    random: new SeededRandom(1).next,
    logger: silentLogger(),
  });
  await transport.start(handlers);
  transport.setPeers([{ id: 2n, peerUrls: [url] }]);
  const snapshot = { index: 5, term: 1, confState: emptyConfState };
  async function* content(): AsyncGenerator<Uint8Array> {
    yield await Promise.resolve(Buffer.alloc(100_000));
  }
  const { signal } = new AbortController();
  await t.rejects(
    transport.sendSnapshot({ type: 'MsgSnap', from: 1n, to: 2n, term: 1, snapshot }, content(), { signal }),
    { message: 'timed out sending the snapshot' },
  );
  await eventually(() => received > 100_000);
  transport.send([{ type: 'MsgTimeoutNow', from: 1n, to: 2n, term: 1 }]);
  const registry = new Registry();
  registerPeerMetrics(registry, () => transport.peerStats);
  t.match(await registry.metrics(), /^etcd_network_peer_sent_failures_total\{To="2"\} 2$/mu);
  t.match(await registry.metrics(), /^etcd_network_peer_sent_bytes_total\{To="2"\} 100\d{3}$/mu);
  transport.setPeers([]);
  t.notMatch(await registry.metrics(), /To=/u, "a removed member's series end");
  hung.closeAllConnections();
  hung.close();
});

await t.test('a stream stays open when each ping coincides with a message in flight', async (t) => {
  const clock = new VirtualClock();
  const common = {
    listenUrls: ['http://127.0.0.1:0'],
    logger: silentLogger(),
    clock,
    random: new SeededRandom(1).next,
  };
  // The receiver connects back to this URL.
  const listenUrls = [`http://127.0.0.1:${await freePort()}`];
  await using sender = new HttpTransport({ ...common, listenUrls, ids: { memberId: 1n, clusterId: 9n } });
  await using receiver = new HttpTransport({
    ...common,
    clock: new VirtualClock(),
    ids: { memberId: 2n, clusterId: 9n },
  });
  const after = clock.after.bind(clock);
  // As a leader's heartbeat that is due in the same turn.
  clock.after = (ms, fn) =>
    after(ms, () => {
      sender.send([{ type: 'MsgTimeoutNow', from: 1n, to: 2n, term: 1 }]);
      fn();
    });
  let [received, losses] = [0, 0];
  await sender.start({ ...handlers, unreachable: () => losses++ });
  await receiver.start({ ...handlers, messages: ({ length }) => (received += length) });
  sender.setPeers([{ id: 2n, peerUrls: [`http://127.0.0.1:${receiver.ports[0]}`] }]);
  await eventually(() => sender.activeSince(2n) !== undefined);
  for (let ping = 1; ping <= 8; ping++) {
    await clock.advance(KEEPALIVE_INTERVAL_MS);
    await eventually(() => losses > 0 || received >= ping);
  }
  t.equal(losses, 0);
  const sent = sender.peerStats.get(2n);
  await eventually(() => sent?.roundTrips.count === 8);
  const pingBytes = 8 * 4;
  t.equal(receiver.peerStats.get(1n)?.receivedBytes, (sent?.sentBytes ?? 0) + pingBytes);
  t.equal(sent?.sentFailures, 0);
  clock.stall(60_000);
  await clock.advance(0);
  await eventually(() => losses > 0 || received > 8);
  t.equal(losses, 0, 'a stall of the sender does not count as a peer timeout');
});

// A new member replays old member lists after the leader has connected. A restarted member begins with its old list.
for (const order of ['before', 'after'])
  await t.test(`a peer is reached at its advertised URL if a stale one is listed ${order} it connects`, async (t) => {
    const open = async (memberId: bigint): Promise<HttpTransport> =>
      new HttpTransport({
        ids: { memberId, clusterId: 9n },
        listenUrls: [`http://127.0.0.1:${await freePort()}`],
        logger: silentLogger(),
        clock: systemClock,
        random: new SeededRandom(1).next,
      });
    await using moved = await open(1n);
    await using lagging = await open(2n);
    const received: string[] = [];
    await moved.start({
      ...handlers,
      messages: (messages) => received.push(...messages.map(({ type }) => type)),
      snapshot: async (_, content) => void received.push(await text(content)),
    });
    await lagging.start(handlers);
    // On another machine, the peer's former loopback URL leads to the member itself.
    const peerUrls = [`http://127.0.0.1:${lagging.ports[0]}`];
    if (order === 'before') lagging.setPeers([{ id: 1n, peerUrls }]);
    moved.setPeers([{ id: 2n, peerUrls }]);
    await eventually(() => moved.activeSince(2n) !== undefined);
    if (order === 'after') lagging.setPeers([{ id: 1n, peerUrls }]);

    await eventually(() => lagging.activeSince(1n) !== undefined);
    const header = { from: 2n, to: 1n, term: 1 };
    lagging.send([{ type: 'MsgTimeoutNow', ...header }]);
    await eventually(() => received.length > 0);
    const snapshot = { index: 5, term: 1, confState: emptyConfState };
    const content = Readable.from([Buffer.from('snapshot')]);
    const { signal } = new AbortController();
    await lagging.sendSnapshot({ type: 'MsgSnap', ...header, snapshot }, content, { signal });
    t.same(received, ['MsgTimeoutNow', 'snapshot']);
  });

await t.test('large entries arrive intact, whether or not earlier ones have been written', async (t) => {
  const common = { logger: silentLogger(), clock: systemClock, random: new SeededRandom(1).next };
  const [from, to] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`];
  await using sender = new HttpTransport({ ...common, listenUrls: [from], ids: { memberId: 1n, clusterId: 9n } });
  await using receiver = new HttpTransport({ ...common, listenUrls: [to], ids: { memberId: 2n, clusterId: 9n } });
  const [sent, received]: [Message[], Message[]] = [[], []];
  await receiver.start({ ...handlers, messages: (messages) => void received.push(...messages) });
  await sender.start(handlers);
  receiver.setPeers([{ id: 1n, peerUrls: [from] }]);
  sender.setPeers([{ id: 2n, peerUrls: [to] }]);
  await eventually(() => sender.activeSince(2n) !== undefined);
  for (const sizes of [[300_000], [100_000, 900_000, 100, 200_000], [2_000_000, 70_000, 70_000]]) {
    for (const size of sizes) {
      const proposals = [{ type: 'normal', data: Buffer.alloc(size, sent.length) }] as const;
      sent.push({ type: 'MsgProp', from: 1n, to: 2n, term: 1, context: sent.length, proposals });
      sender.send(sent.slice(-1));
    }
    await eventually(() => received.length === sent.length);
  }
  t.ok(isDeepStrictEqual(received, sent));
});
