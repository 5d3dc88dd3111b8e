import { setImmediate as nextTurn } from 'node:timers/promises';
import type { StatusError } from '@naru/api';
import { EtcdError } from '@naru/etcd';
import type { MemberCount } from '@naru/etcd-client';
import { VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { QuorumMonitor } from '../src/storage/quorum-monitor.ts';
import { toStatusError } from '../src/storage/storage-errors.ts';

const healthy = { members: 3, down: 0, hasLeader: true };
const electing = { members: 3, down: 1, hasLeader: false };
const twoDown = { members: 3, down: 2, hasLeader: false };

function monitored(count: MemberCount) {
  const clock = new VirtualClock();
  const store: { count: MemberCount | Promise<MemberCount> } = { count };
  const monitor = new QuorumMonitor(() => Promise.resolve(store.count), clock);
  const pass = async (seconds: number): Promise<void> => {
    for (let i = 0; i < seconds; i++) {
      await clock.advance(1000);
      await nextTurn();
    }
  };
  return { monitor, store, pass, clock };
}

const never = (): Promise<never> => new Promise(() => undefined);
const refused = (): Promise<never> => Promise.reject(new EtcdError('unavailable'));

/** The Status that a client gets for the call's failure. */
const statusOf = (call: Promise<never>): Promise<StatusError['status']> =>
  call.catch((error: unknown) => (toStatusError(error) as StatusError).status);

await t.test('without quorum, pending calls fail with the cause, and clients are not told to retry', async (t) => {
  const { monitor, pass } = monitored(twoDown);
  await monitor.guard('read', async () => await Promise.resolve());
  const read = statusOf(monitor.guard('read', never));
  const write = statusOf(monitor.guard('write', never));
  await pass(5);
  t.match(await read, { code: 503, message: /^2 of 3 members of the store are down, so it has no quorum/u });
  t.match(await write, { code: 500, message: /2 of 3 members .* may still be applied/u });
  for (const status of [await read, await write]) t.equal(status.details?.retryAfterSeconds, undefined);
});

await t.test('a store that has never served is reported as starting, not as down', async (t) => {
  const { monitor } = monitored({ members: 1, down: 1, hasLeader: false });
  t.match(await statusOf(monitor.guard('read', refused)), {
    message: 'waiting for the store to start: 0 of 1 members respond',
  });
});

await t.test('during an outage new writes are refused unsent, until quorum returns', async (t) => {
  const { monitor, store, pass } = monitored({ ...healthy, hasLeader: false });
  const first = statusOf(monitor.guard('read', never));
  await pass(5);
  t.match(await first, { message: /cannot elect a leader/u });
  let sent = 0;
  const write = (): Promise<number> => Promise.resolve(++sent);
  await t.rejects(monitor.guard('write', write), { code: 'unavailable' });
  store.count = healthy;
  t.equal(await monitor.guard('write', write), 1);
});

await t.test('a call is not refused by a probe that began before quorum returned', async (t) => {
  const { monitor, store, pass } = monitored(twoDown);
  const first = statusOf(monitor.guard('read', never));
  await pass(5);
  t.match(await first, { code: 503 });
  const slowProbe = Promise.withResolvers<MemberCount>();
  store.count = slowProbe.promise;
  const earlier = monitor.guard('read', refused).catch(() => undefined);
  await nextTurn();
  store.count = healthy;
  const later = monitor.guard('write', () => Promise.resolve('written'));
  slowProbe.resolve(twoDown);
  t.equal(await later, 'written');
  await earlier;
});

await t.test('a slow call outlives elections', async (t) => {
  const { monitor, store, pass } = monitored(healthy);
  const answer = Promise.withResolvers<string>();
  const call = monitor.guard('write', () => answer.promise);
  for (const count of [electing, healthy, healthy, electing, healthy]) {
    store.count = count;
    await pass(3);
  }
  answer.resolve('written');
  t.equal(await call, 'written');
});

await t.test('clients are told to retry only while members may be restarting', async (t) => {
  const { monitor, pass } = monitored({ members: 1, down: 1, hasLeader: false });
  t.match(await statusOf(monitor.guard('read', refused)), { details: { retryAfterSeconds: 1 } });
  await pass(4);
  const later = await statusOf(monitor.guard('read', refused));
  t.equal(later.reason, 'ServiceUnavailable');
  t.equal(later.details?.retryAfterSeconds, undefined);
});

await t.test('a stall of the API server does not turn an election into an outage', async (t) => {
  const { monitor, store, pass, clock } = monitored(electing);
  const answer = Promise.withResolvers<string>();
  const call = monitor.guard('write', () => answer.promise).catch((error: unknown) => error);
  await pass(1);
  clock.stall(60_000);
  await pass(1);
  store.count = healthy;
  answer.resolve('written');
  t.equal(await call, 'written');
});
