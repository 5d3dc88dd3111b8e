import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import t, { type Test } from 'tap';
import { EtcdClient } from '@naru/etcd-client';

const put = { key: Buffer.from('k'), value: Buffer.from('v') };
const done = '{"header":{"revision":"7"}}';

/** A client of two members. The one that it writes to first has no leader, and treats writes as `write` does. */
async function clientOf(
  test: Test,
  otherHasLeader: boolean,
  write: (response: ServerResponse) => void,
): Promise<EtcdClient> {
  let first: number | undefined;
  const endpoints = [0, 1].map(async (member) => {
    const server = createServer((request, response) => {
      first ??= member;
      if (request.url === '/v3/maintenance/status')
        response.end(member !== first && otherHasLeader ? '{"leader":"1"}' : '{}');
      else if (member === first) write(response);
      else response.end(done);
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    test.teardown(() => server.close());
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  });
  return new EtcdClient({ endpoints: await Promise.all(endpoints) });
}

await t.test('a write does not wait at a member without a leader when another has one', async (t) => {
  await using client = await clientOf(t, true, () => undefined);
  await t.rejects(client.put(put), { code: 'unknownFate', message: /the member is not responding/u });
  t.equal((await client.put(put)).header.revision, 7);
});

await t.test('it waits while no member has one', async (t) => {
  await using client = await clientOf(t, false, (response) => void setTimeout(() => response.end(done), 2500));
  t.equal((await client.put(put)).header.revision, 7);
});

for (const message of ['etcdserver: no leader', 'etcdserver: request timed out'])
  await t.test(`after "${message}" the next write goes to another member`, async (t) => {
    await using client = await clientOf(
      t,
      true,
      (response) => void response.writeHead(503).end(JSON.stringify({ code: 14, message })),
    );
    await t.rejects(client.put(put), { message: new RegExp(message, 'u') });
    t.equal((await client.put(put)).header.revision, 7);
  });
