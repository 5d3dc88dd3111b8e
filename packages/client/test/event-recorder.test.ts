import t from '@naru/testkit/tap';
import { events, type CoreEvent, type Pod } from '@naru/api';
import { silentLogger } from '@naru/component';
import { FakeApiServer, settle, VirtualClock } from '@naru/testkit';
import { EventRecorder, listAll, RestClient, type Client } from '@naru/client';

const pod: Pod = {
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name: 'web', namespace: 'default', uid: 'u1', resourceVersion: '7' },
};

await t.test('EventRecorder', async (t) => {
  await using server = new FakeApiServer();
  await using client = new RestClient(server.access);
  const clock = new VirtualClock();
  const recorder = (): EventRecorder =>
    new EventRecorder({ client, clock, component: 'kubelet', host: 'n1', logger: silentLogger() });
  const stored = async (): Promise<CoreEvent[]> => {
    const { items } = await listAll(client, events);
    for (const { metadata } of items)
      await client.delete(events, metadata.name ?? '', { namespace: metadata.namespace });
    return items;
  };

  await t.test('writes an event with its involved object and source', async (t) => {
    await using recording = recorder();
    const note = { type: 'Normal', reason: 'Started', message: 'Started container' } as const;
    recording.event(pod, note, { fieldPath: 'spec.containers{web}' });
    await recording.flushed();
    t.match(await stored(), [
      {
        metadata: { name: /^web\.[0-9a-f]{16}$/u, namespace: 'default' },
        involvedObject: {
          kind: 'Pod',
          apiVersion: 'v1',
          name: 'web',
          namespace: 'default',
          uid: 'u1',
          fieldPath: 'spec.containers{web}',
        },
        ...note,
        source: { component: 'kubelet', host: 'n1' },
        count: 1,
        firstTimestamp: '2026-01-01T00:00:00Z',
      },
    ]);
  });

  await t.test("keeps a probe's whole output, and truncates a message at 16 KiB", async (t) => {
    await using recording = recorder();
    for (const length of [10_300, 20_000])
      recording.event(pod, { type: 'Warning', reason: 'Unhealthy', message: 'x'.repeat(length) });
    await recording.flushed();
    t.same(
      (await stored()).map(({ message }) => message?.length),
      [10_300, 16_384],
    );
  });

  await t.test('keeps the events of two recorders about one object in the same millisecond', async (t) => {
    for (const reason of ['Scheduled', 'Started']) {
      await using recording = recorder();
      recording.event(pod, { type: 'Normal', reason, message: '' });
      await recording.flushed();
    }
    t.same(
      (await stored()).map(({ reason }) => reason),
      ['Scheduled', 'Started'],
    );
  });

  await t.test('puts the events of cluster-scoped objects into the default namespace', async (t) => {
    await using recording = recorder();
    const node = { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n1' } };
    recording.event(node, { type: 'Normal', reason: 'Registered', message: 'x' });
    await recording.flushed();
    t.match(await stored(), [{ metadata: { namespace: 'default' }, involvedObject: { kind: 'Node' } }]);
  });

  await t.test('increments the count of a duplicate event instead of creating another', async (t) => {
    await using recording = recorder();
    const note = { type: 'Warning', reason: 'BackOff', message: 'Back-off' } as const;
    recording.event(pod, note);
    await clock.advance(5000);
    recording.event(pod, note);
    recording.event(pod, note);
    recording.event(pod, { ...note, message: 'other' });
    await recording.flushed();
    const found = await stored();
    t.match(found, [
      { message: 'Back-off', count: 3, firstTimestamp: '2026-01-01T00:00:00Z', lastTimestamp: '2026-01-01T00:00:05Z' },
      { message: 'other', count: 1 },
    ]);
    recording.event(pod, note);
    await recording.flushed();
    t.match(await stored(), [{ message: 'Back-off', count: 1 }], 'an expired event is created again');
  });

  await t.test('aggregates similar events and rate-limits their source', async (t) => {
    await using recording = recorder();
    for (let i = 0; i < 40; i++) recording.event(pod, { type: 'Warning', reason: 'Failed', message: `failure ${i}` });
    await recording.flushed();
    const found = await stored();
    t.equal(found.length, 10);
    t.match(found.at(-1), { message: '(combined from similar events): failure 24', count: 16 });
    t.equal(recording.dropped, 15);
    recording.event(pod, { type: 'Normal', reason: 'Started', message: '' });
    await recording.flushed();
    t.match(await stored(), [{ reason: 'Started' }], 'each type has its own limit');
    await clock.advance(300_000);
    recording.event(pod, { type: 'Warning', reason: 'Recovered', message: '' });
    await recording.flushed();
    t.equal((await stored()).length, 1, 'the rate limit recovers');
  });

  await t.test('drops events when its queue is full, and never throws', async (t) => {
    await using recording = recorder();
    server.reactor = (_request, response) => {
      response.destroy();
      return true;
    };
    const node = (i: number) => ({ apiVersion: 'v1', kind: 'Node', metadata: { name: `n${i}` } });
    for (let i = 0; i < 1005; i++) recording.event(node(i), { type: 'Normal', reason: 'X', message: '' });
    t.equal(recording.dropped, 5);
    await settle();
    server.reactor = undefined;
    await clock.advance(2000);
    await recording[Symbol.asyncDispose]();
    recording.event(node(0), { type: 'Normal', reason: 'X', message: '' });
    t.equal((await client.list(events)).items.length, 1000, 'the queued events are retried');
  });
});

await t.test('a backlog is sent in bounded batches, with one event per object', async (t) => {
  const pending: (() => void)[] = [];
  const client = {
    create: async () => await new Promise<void>((resolve) => pending.push(resolve)),
  } as unknown as Client;
  const clock = new VirtualClock();
  await using recorder = new EventRecorder({ client, clock, component: 'test', logger: silentLogger() });
  const record = (name: string, reason = 'First'): void =>
    recorder.event({ ...pod, metadata: { name } }, { type: 'Normal', reason, message: '' });
  for (let i = 0; i < 20; i++) record(`pod-${i}`);
  await clock.settle();
  record('pod-19', 'Second');
  const sizes: number[] = [];
  while (pending.length > 0) {
    sizes.push(pending.length);
    for (const respond of pending.splice(0)) respond();
    await clock.settle();
  }
  t.same(sizes, [1, 1, 16, 2, 1], 'batches begin when no new event has arrived');

  // Per round trip, as many as the scheduler binds, and a run about one object, as from a ReplicaSet.
  for (let round = 0; round < 40; round++) {
    for (let i = 0; i < 64; i++) record(`pod-${round}-${i}`);
    for (let i = 0; i < 5; i++) record(`owner-${round}`, `Reason${i}`);
    for (const respond of pending.splice(0)) respond();
    await clock.settle();
  }
  t.equal(recorder.dropped, 0, 'a long burst drops nothing');
  while (pending.length > 0) {
    for (const respond of pending.splice(0)) respond();
    await clock.settle();
  }
});
