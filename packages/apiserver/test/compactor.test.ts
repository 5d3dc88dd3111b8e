import { silentLogger } from '@naru/component';
import { EtcdError, type StatusResponse, type TxnResponse } from '@naru/etcd';
import { VirtualClock } from '@naru/testkit';
import t, { type Test } from '@naru/testkit/tap';
import { ALARM_POLL_MS, FULL_RETENTION_MS, runCompactor } from '../src/storage/compactor.ts';

/** Runs a compactor on a store that is only a revision and an alarm. */
function start(t: Test, intervalMs: number) {
  const store = { revision: 10, isFull: false, isDown: false, compactions: [] as number[] };
  const clock = new VirtualClock();
  const header = () => ({ clusterId: 1n, memberId: 1n, raftTerm: 1, revision: store.revision });
  const client = {
    async status(): Promise<StatusResponse> {
      if (store.isDown) throw new EtcdError('unavailable');
      return {
        header: header(),
        errors: store.isFull ? ['memberID:1 alarm:NOSPACE '] : [],
      } as unknown as StatusResponse;
    },
    async txn(): Promise<TxnResponse> {
      if (store.isFull) throw new EtcdError('noSpace');
      return { header: header(), succeeded: true, responses: [] };
    },
    async compact({ revision }: { readonly revision: number }) {
      if (revision <= (store.compactions.at(-1) ?? 0)) throw new EtcdError('compacted');
      store.compactions.push(revision);
      return { header: header() };
    },
  };
  const stop = new AbortController();
  const running = runCompactor({ client, clock, logger: silentLogger(), intervalMs }, stop.signal);
  t.teardown(async () => {
    stop.abort();
    await running;
  });
  return { store, clock };
}

await t.test('a full store keeps only the latest history; afterwards the interval applies again', async (t) => {
  const intervalMs = 60_000;
  const { store, clock } = start(t, intervalMs);
  await clock.advance(intervalMs);
  t.same(store.compactions, []);
  Object.assign(store, { isFull: true, revision: 20 });
  await clock.advance(ALARM_POLL_MS);
  t.same(store.compactions, [], 'watchers get time to catch up');
  store.revision = 30;
  await clock.advance(FULL_RETENTION_MS);
  t.same(store.compactions, [20]);
  store.isDown = true;
  await clock.advance(2 * FULL_RETENTION_MS);
  store.isDown = false;
  await clock.advance(3 * FULL_RETENTION_MS);
  t.same(store.compactions, [20, 30], 'also after an outage');
  Object.assign(store, { isFull: false, revision: 40 });
  await clock.advance(intervalMs);
  t.same(store.compactions, [20, 30]);
  store.revision = 50;
  await clock.advance(intervalMs);
  t.same(store.compactions, [20, 30, 40]);
});

await t.test('with an interval of 0 not even a full store is compacted', async (t) => {
  const { store, clock } = start(t, 0);
  store.isFull = true;
  await clock.advance(10 * ALARM_POLL_MS);
  t.same(store.compactions, []);
});
