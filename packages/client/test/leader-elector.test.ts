import t from '@naru/testkit/tap';
import { leases, type Lease } from '@naru/api';
import { silentLogger } from '@naru/component';
import { FakeApiServer, settle, VirtualClock } from '@naru/testkit';
import { LeaderElector, newLeaderElectionClient, RestClient, type Client } from '@naru/client';

interface Candidate {
  readonly elector: LeaderElector;
  readonly stop: AbortController;
  readonly ended: Promise<'lost' | 'stopped'>;
  leading: boolean;
}

function candidate(client: Client, clock: VirtualClock, identity: string): Candidate {
  const elector = new LeaderElector({
    client,
    clock,
    identity,
    namespace: 'kube-system',
    name: 'kube-scheduler',
    logger: silentLogger(),
    random: () => 0,
  });
  const stop = new AbortController();
  const started: { candidate?: Candidate } = {};
  const ended = elector.run(async (signal) => {
    if (started.candidate !== undefined) started.candidate.leading = true;
    await new Promise((resolve) => {
      signal.addEventListener('abort', resolve, { once: true });
    });
    if (started.candidate !== undefined) started.candidate.leading = false;
  }, stop.signal);
  const made: Candidate = { elector, stop, ended, leading: false };
  started.candidate = made;
  return made;
}

await t.test('LeaderElector', async (t) => {
  await using server = new FakeApiServer();
  await using client = new RestClient(server.access);
  const clock = new VirtualClock();
  const lease = async (): Promise<Lease> => await client.get(leases, 'kube-scheduler', { namespace: 'kube-system' });

  const a = candidate(client, clock, 'a');
  await settle();

  await t.test('the first candidate creates the Lease and leads', async (t) => {
    t.ok(a.leading);
    t.match((await lease()).spec, { holderIdentity: 'a', leaseDurationSeconds: 15, leaseTransitions: 0 });
    t.match((await lease()).spec?.renewTime, /^2026-01-01T00:00:00\.000000Z$/u);
  });

  const b = candidate(client, clock, 'b');

  await t.test('the leader renews and the other waits', async (t) => {
    await clock.advance(30_000);
    t.ok(a.leading);
    t.notOk(b.leading);
    t.equal(b.elector.leader, 'a');
    const { spec } = await lease();
    t.equal(spec?.holderIdentity, 'a');
    t.equal(spec?.acquireTime, '2026-01-01T00:00:00.000000Z');
    t.ok(Date.parse(spec?.renewTime ?? '') >= clock.now() - 4000, String(spec?.renewTime));
  });

  await t.test('the leader keeps its Lease while some renewals get no response', async (t) => {
    let silent = 3;
    server.reactor = ({ method }) => method === 'PUT' && silent-- > 0;
    await clock.advance(12_000);
    t.ok(silent < 0);
    t.ok(a.leading);
    server.reactor = undefined;
  });

  await t.test('a stopped leader releases the Lease, and the other candidate takes over', async (t) => {
    a.stop.abort(new Error('stop'));
    t.equal(await a.ended, 'stopped');
    t.match((await lease()).spec, { holderIdentity: '', leaseDurationSeconds: 1 });
    await clock.advance(3000);
    t.ok(b.leading);
    t.match((await lease()).spec, { holderIdentity: 'b', leaseTransitions: 1 });
  });

  await t.test('a leader that cannot renew steps down before its Lease expires', async (t) => {
    server.reactor = ({ method }, response) => {
      if (method === 'GET') return false;
      response.writeHead(500).end('{}');
      return true;
    };
    await clock.advance(8000);
    t.ok(b.leading);
    await clock.advance(5000);
    t.equal(await b.ended, 'lost');
    t.notOk(b.leading);
    server.reactor = undefined;
  });

  await t.test('an unrenewed Lease is acquired after its duration, measured from when it was observed', async (t) => {
    const c = candidate(client, clock, 'c');
    await clock.advance(14_000);
    t.notOk(c.leading);
    await clock.advance(4000);
    t.ok(c.leading);
    t.match((await lease()).spec, { holderIdentity: 'c', leaseTransitions: 2 });
    await client.patch(
      leases,
      'kube-scheduler',
      'merge',
      { spec: { holderIdentity: 'd' } },
      { namespace: 'kube-system' },
    );
    await clock.advance(4000);
    t.equal(await c.ended, 'lost', 'leadership is lost when the Lease names another holder');
  });

  await t.test('rejects inconsistent durations', (t) => {
    const options = { client, namespace: '', name: '', identity: '', logger: silentLogger() };
    t.throws(() => new LeaderElector({ ...options, leaseDurationMs: 10_000 }), /greater than the renew deadline/u);
    t.throws(() => new LeaderElector({ ...options, retryPeriodMs: 9000 }), /times the retry period/u);
    t.end();
  });
});

await t.test('a candidate that starts before the API server leads within a second of it', async (t) => {
  await using server = new FakeApiServer();
  await using client = new RestClient(server.access);
  const clock = new VirtualClock();
  server.reactor = (_request, response) => {
    response.writeHead(503).end('{}');
    return true;
  };
  const waiting = candidate(client, clock, 'a');
  await clock.advance(1000);
  t.equal(server.requests.length, 5, 'the backoff starts at 100 ms and grows by half');
  server.reactor = undefined;
  await clock.advance(1000);
  t.ok(waiting.leading);
  waiting.stop.abort();
  await waiting.ended;
});

await t.test('a leader keeps its Lease while five of six requests fail with 503', async (t) => {
  await using server = new FakeApiServer();
  const clock = new VirtualClock();
  await using client = newLeaderElectionClient({ ...server.access, timeoutClock: clock });
  const leader = candidate(client, clock, 'a');
  await settle();
  let tries = 0;
  server.reactor = (_request, response) => ++tries % 6 !== 0 && response.writeHead(503).end('{}').writableEnded;
  await clock.advance(20_000);
  t.ok(leader.leading);
  leader.stop.abort();
  await leader.ended;
});

await t.test('a leader keeps its Lease when all its pooled connections hang', async (t) => {
  await using server = new FakeApiServer();
  const clock = new VirtualClock();
  await using client = newLeaderElectionClient({ ...server.access, timeoutClock: clock });
  const old = new Set<unknown>();
  server.reactor = (_request, { socket }) => {
    old.add(socket);
    return false;
  };
  const leader = candidate(client, clock, 'a');
  await settle();
  let hung = 0;
  server.reactor = (_request, { socket }) => old.has(socket) && ++hung > 0;
  await clock.advance(20_000);
  t.ok(hung > 0, 'the old connections are tried first');
  t.ok(leader.leading);
  leader.stop.abort();
  t.equal(await leader.ended, 'stopped');
  t.match((await client.get(leases, 'kube-scheduler', { namespace: 'kube-system' })).spec, { holderIdentity: '' });
});
