import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { EtcdClient } from '@naru/etcd-client';
import t from '@naru/testkit/tap';

/** Longer than the timeouts of a probe and of the watch's keepalive. */
const STALL_MS = 4500;
const progress = '{"result":{"header":{"revision":"7"}}}\n';

await t.test('a stall of the client fails neither a probe nor a watch', async (t) => {
  const server = createServer((request, response) => {
    if (request.url === '/v3/watch') {
      request.on('data', () => response.write(progress));
      return;
    }
    response.end('{"leader":"1"}');
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, STALL_MS);
  }).listen(0, '127.0.0.1');
  t.teardown(() => server.close().closeAllConnections());
  await once(server, 'listening');
  await using client = new EtcdClient({ endpoints: [`http://127.0.0.1:${(server.address() as AddressInfo).port}`] });
  const watch = client.watch({ key: Buffer.from('k') }, { keepAliveMs: 1000 })[Symbol.asyncIterator]();
  await watch.next();
  const hasEnded = watch.next().then(({ done }) => done, String);
  t.strictSame(await client.countMembers(), { members: 1, down: 0, hasLeader: true });
  t.equal(await hasEnded, false);
});
