import t from '@naru/testkit/tap';
import { silentLogger } from '@naru/component';
import { VirtualClock } from '@naru/testkit';
import { RuntimeError } from '../src/errors.ts';
import type { CriClient } from '../src/runtime/cri/cri-client.ts';
import { CriStatus } from '../src/runtime/cri/cri-status.ts';

await t.test('an unreachable runtime counts as down 30 s after its last answer', async (t) => {
  const clock = new VirtualClock();
  let isUp = true;
  const conditions = ['RuntimeReady', 'NetworkReady'].map((type) => ({ type, status: true }));
  const call = async (): Promise<object> => {
    if (!isUp) throw new RuntimeError('unavailable', 'connection refused');
    return await Promise.resolve({ status: { conditions }, runtimeHandlers: [] });
  };
  const client = { call, connectionCount: 1 } as unknown as CriClient;
  using status = new CriStatus({
    client,
    clock,
    logger: silentLogger(),
    onAvailable: async () => await Promise.resolve(),
  });
  status.start();
  await status.available;
  isUp = false;
  await clock.advance(29_000);
  t.equal(status.notReadyReason(), undefined);
  await clock.advance(2000);
  t.equal(status.notReadyReason(), 'container runtime is down: connection refused');
  isUp = true;
  await clock.advance(1000);
  t.equal(status.notReadyReason(), undefined);
});

await t.test('a network that becomes ready is reported once, without waiting for the status period', async (t) => {
  const clock = new VirtualClock();
  const network = { type: 'NetworkReady', status: false };
  const answer = { status: { conditions: [{ type: 'RuntimeReady', status: true }, network] }, runtimeHandlers: [] };
  const client = { call: async () => await Promise.resolve(structuredClone(answer)), connectionCount: 1 };
  let calls = 0;
  using status = new CriStatus({
    client: client as unknown as CriClient,
    clock,
    logger: silentLogger(),
    onAvailable: async () => await Promise.resolve(),
    onReady: () => calls++,
  });
  status.start();
  await status.available;
  await clock.advance(1000);
  t.equal(calls, 0);
  network.status = true;
  await clock.advance(200);
  t.equal(calls, 1);
  await clock.advance(60_000);
  t.equal(calls, 1);
});
