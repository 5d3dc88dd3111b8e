import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { slow } from '@naru/testkit/scale';
import t, { type Test } from '@naru/testkit/tap';
import { cachedLookup } from '@naru/component';
import { TcpBalancer } from '../src/base/tcp-balancer.ts';

const names: Readonly<Record<string, readonly string[]>> = {
  pair: ['127.0.0.2', '127.0.0.3'],
  refusing: ['127.0.0.4'],
};
const lookup = cachedLookup(async (name) => {
  const addresses = names[name];
  if (addresses === undefined) throw new Error('ENOTFOUND');
  return await Promise.resolve(addresses.map((address) => ({ address, family: 4 })));
});

/** Starts the backends of `pair` and a balancer. @returns a function that connects to it */
async function start(t: Test, hosts: readonly string[], serve: (socket: Socket) => void): Promise<() => Socket> {
  let port = 0;
  for (const host of names['pair'] ?? []) {
    const backend = createServer({ allowHalfOpen: true }, serve).listen(port, host);
    await once(backend, 'listening');
    port = (backend.address() as AddressInfo).port;
    t.teardown(() => backend.close());
  }
  const balancer = new TcpBalancer({ listen: { host: '127.0.0.1', port: 0 }, hosts, port, lookup });
  const front = await balancer.start();
  t.teardown(async () => await balancer[Symbol.asyncDispose]());
  return () => connect(front, '127.0.0.1');
}

await t.test("unresolvable and refusing hosts are skipped, and a name's addresses are used round-robin", async (t) => {
  const open = await start(t, ['unknown', 'refusing', 'pair'], (socket) =>
    socket.resume().end(socket.localAddress ?? ''),
  );
  const answers: string[] = [];
  for (let i = 0; i < 4; i++) answers.push((await buffer(open())).toString());
  t.strictSame(answers, ['127.0.0.2', '127.0.0.3', '127.0.0.2', '127.0.0.3']);
});

await t.test('a half-closed connection gets its whole response', slow, async (t) => {
  const open = await start(t, ['pair'], (socket) => {
    const chunks: Buffer[] = [];
    socket.on('data', (chunk: Buffer) => chunks.push(chunk)).on('end', () => socket.end(Buffer.concat(chunks)));
  });
  const data = randomBytes(20 << 20);
  t.ok((await buffer(open().end(data))).equals(data));
});

await t.test('a reset of the backend closes the client', async (t) => {
  const open = await start(t, ['pair'], (socket) => socket.once('data', () => socket.resetAndDestroy()));
  const client = open();
  client.write('hello');
  t.equal((await buffer(client)).length, 0);
});

await t.test('without a backend the connection is closed', async (t) => {
  const open = await start(t, ['refusing'], () => undefined);
  t.equal((await buffer(open())).length, 0);
});
