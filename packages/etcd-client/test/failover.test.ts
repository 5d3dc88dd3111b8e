import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import t, { type Test } from 'tap';
import { EtcdClient } from '@naru/etcd-client';
import { eventually } from '@naru/testkit';

const key = Buffer.from('k');
const header = '"header":{"revision":"7"}';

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
      response.end(`{${header}}`);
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

t.jobs = 8;

void t.test('a watch leaves a silent member together with the calls, which skip another silent one', async (t) => {
  const [first, second, third] = [await startMember(t), await startMember(t), await startMember(t)];
  await using client = new EtcdClient({ endpoints: [first.url, second.url, third.url], random: () => 0 });
  const { ended } = await openWatch(client);
  first.state = 'silent';
  second.state = 'silent';
  await t.rejects(client.put({ key }), { code: 'unknownFate' });
  await t.rejects(ended, { code: 'unavailable' });
  await client.put({ key });
  t.equal(third.writes, 1);
});

void t.test('an idle watch notices that a member on another host is silent', async (t) => {
  const [first, second] = [await startMember(t), await startMember(t, '127.0.0.2')];
  await using client = new EtcdClient({ endpoints: [first.url, second.url], random: () => 0 });
  const { ended } = await openWatch(client);
  first.state = 'silent';
  await t.rejects(ended, { code: 'unavailable' });
  await client.put({ key });
  t.equal(second.writes, 1);
});

void t.test('the preferred member is used once it is no longer a learner', async (t) => {
  const [local, remote] = [await startMember(t), await startMember(t)];
  local.state = 'learner';
  await using client = new EtcdClient({ endpoints: [remote.url] });
  client.setEndpoints([local.url, remote.url], { prefersFirst: true });
  await client.put({ key });
  t.same([local.writes, remote.writes], [0, 1]);
  local.state = 'serving';
  await eventually(async () => {
    await client.put({ key });
    return local.writes > 0;
  });
});

void t.test('a member that leaves the list loses its calls and watches', async (t) => {
  const [removed, kept] = [await startMember(t), await startMember(t)];
  await using client = new EtcdClient({ endpoints: [removed.url, kept.url], random: () => 0 });
  const { ended } = await openWatch(client);
  client.setEndpoints([kept.url]);
  await t.rejects(ended, { code: 'unavailable', message: /removed from the endpoints/u });
  await client.put({ key });
  t.same([removed.writes, kept.writes], [0, 1]);
});

void t.test('a write waits for the only member to start, and is sent once', async (t) => {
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
