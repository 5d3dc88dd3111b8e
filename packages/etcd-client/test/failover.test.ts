import { once } from 'node:events';
import { createServer, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import t, { type Test } from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { EtcdClient } from '@naru/etcd-client';
import { eventually } from '@naru/testkit';

const RETURN_INTERVAL_MS = 5000;
const key = Buffer.from('k');
const header = '"header":{"revision":"7"}';
const done = `{${header}}`;

/** A member that answers every request, unless its `state` says otherwise. */
async function startMember(test: Test, host = '127.0.0.1') {
  const server = createServer((request, response) => {
    if (member.state === 'silent') return;
    if (request.url === '/v3/maintenance/status')
      response.end(JSON.stringify({ leader: '1', isLearner: member.state === 'learner' }));
    else if (member.state === 'learner')
      response.writeHead(503).end('{"code":14,"message":"etcdserver: rpc not supported for learner"}');
    else if (request.url === '/v3/watch')
      request.on('data', () => member.state === 'serving' && response.write(`{"result":{${header}}}\n`));
    else {
      if (request.url === '/v3/kv/put') member.writes++;
      response.end(done);
    }
  }).listen(0, host);
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const stop = (): void => server.close().closeAllConnections();
  const member = {
    url: `http://${host}:${port}`,
    state: 'serving' as 'serving' | 'silent' | 'learner',
    writes: 0,
    stop,
    start: () => void server.listen(port, host),
  };
  test.teardown(stop);
  return member;
}

/** Opens a watch whose own keepalive never expires. `ended` rejects when it fails. */
async function openWatch(client: EtcdClient): Promise<{ readonly ended: Promise<void> }> {
  const opened = Promise.withResolvers<void>();
  const read = async (): Promise<void> => {
    for await (const _response of client.watch({ key }, { keepAliveMs: 3_600_000 })) opened.resolve();
  };
  const ended = read();
  ended.catch(opened.reject);
  await opened.promise;
  return { ended };
}

/** A client of two members. The first has no leader, and treats writes as `write` does. It emits `probe` for each status request. */
async function leaderlessClient(
  test: Test,
  otherHasLeader: boolean,
  write: (response: ServerResponse, member: Server) => void,
): Promise<EtcdClient> {
  const endpoints = [0, 1].map(async (member) => {
    const server: Server = createServer((request, response) => {
      if (request.url === '/v3/maintenance/status') {
        response.end(member !== 0 && otherHasLeader ? '{"leader":"1"}' : '{}');
        server.emit('probe');
      } else if (member === 0) write(response, server);
      else response.end(done);
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    test.teardown(() => server.close());
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  });
  return new EtcdClient({ endpoints: await Promise.all(endpoints), random: () => 0 });
}

// These tests mostly wait for the client's probe intervals, so they run at the same time.
t.jobs = 10;
const running: Promise<unknown>[] = [];
function concurrently(title: string, test: (t: Test) => Promise<void>, options = {}): void {
  running.push(t.test(title, options, test));
}

concurrently(
  'a watch leaves a silent member together with the calls, which skip another silent one',
  async (t) => {
    const [first, second, third] = [await startMember(t), await startMember(t), await startMember(t)];
    await using client = new EtcdClient({ endpoints: [first.url, second.url, third.url], random: () => 0 });
    const { ended } = await openWatch(client);
    first.state = 'silent';
    second.state = 'silent';
    await t.rejects(client.put({ key }), { code: 'unknownFate' });
    await t.rejects(ended, { code: 'unavailable' });
    await client.put({ key });
    t.equal(third.writes, 1);
  },
  slow,
);

concurrently(
  'an idle watch notices that a member on another host is silent',
  async (t) => {
    const [first, second] = [await startMember(t), await startMember(t, '127.0.0.2')];
    await using client = new EtcdClient({ endpoints: [first.url, second.url], random: () => 0 });
    const { ended } = await openWatch(client);
    first.state = 'silent';
    await t.rejects(ended, { code: 'unavailable' });
    await client.put({ key });
    t.equal(second.writes, 1);
  },
  slow,
);

concurrently('a member that leaves the list loses its calls and watches', async (t) => {
  const [removed, kept] = [await startMember(t), await startMember(t)];
  await using client = new EtcdClient({ endpoints: [removed.url, kept.url], random: () => 0 });
  const { ended } = await openWatch(client);
  client.setEndpoints([kept.url]);
  await t.rejects(ended, { code: 'unavailable', message: /removed from the endpoints/u });
  await client.put({ key });
  t.same([removed.writes, kept.writes], [0, 1]);
});

concurrently('a write waits for the only member to start, and is sent once', async (t) => {
  const member = await startMember(t);
  member.stop();
  await using client = new EtcdClient({ endpoints: [member.url], waitForReadyMs: 60_000 });
  const written = client.put({ key });
  await using impatient = new EtcdClient({ endpoints: [member.url], waitForReadyMs: 200 });
  await t.rejects(impatient.put({ key }), { code: 'unavailable' });
  member.start();
  await written;
  t.equal(member.writes, 1);
});

concurrently('a write does not wait at a member without a leader when another has one', async (t) => {
  await using client = await leaderlessClient(t, true, () => undefined);
  await t.rejects(client.put({ key }), { code: 'unknownFate', message: /the member is not responding/u });
  t.equal((await client.put({ key })).header.revision, 7);
});

concurrently(
  'a write keeps waiting while no member has a leader',
  async (t) => {
    await using client = await leaderlessClient(t, false, (response, member) => {
      // A second probe shows that the first one did not cancel the write.
      member.once('probe', () => member.once('probe', () => response.end(done)));
    });
    t.equal((await client.put({ key })).header.revision, 7);
  },
  slow,
);

for (const message of ['etcdserver: no leader', 'etcdserver: request timed out'])
  concurrently(`after "${message}" the next write goes to another member`, async (t) => {
    await using client = await leaderlessClient(
      t,
      true,
      (response) => void response.writeHead(503).end(JSON.stringify({ code: 14, message })),
    );
    await t.rejects(client.put({ key }), { message: new RegExp(message, 'u') });
    t.equal((await client.put({ key })).header.revision, 7);
  });

await Promise.all(running);

// This test changes the clock of the process, so it runs alone.
await t.test('the preferred member is used once it is no longer a learner', async (t) => {
  const [local, remote] = [await startMember(t), await startMember(t)];
  local.state = 'learner';
  await using client = new EtcdClient({ endpoints: [remote.url] });
  client.setEndpoints([local.url, remote.url], { prefersFirst: true });
  await client.put({ key });
  t.same([local.writes, remote.writes], [0, 1]);
  local.state = 'serving';
  // Skip the client's wait before it tries to return.
  const now = performance.now.bind(performance);
  t.capture(performance, 'now', () => now() + RETURN_INTERVAL_MS);
  await eventually(async () => {
    await client.put({ key });
    return local.writes > 0;
  });
});
