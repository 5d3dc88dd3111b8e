import { once } from 'node:events';
import type { Duplex } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setImmediate as nextTurn } from 'node:timers/promises';
import t from '@naru/testkit/tap';
import { InProcessNetwork } from '../src/in-process-network.ts';

function connection(network: InProcessNetwork): { readonly client: Duplex; readonly server: Duplex } {
  const accepted: Duplex[] = [];
  const client = network.connectTo({ accept: (stream) => accepted.push(stream) })();
  return { client, server: accepted[0] as Duplex };
}

await t.test('the network is not idle until a write is delivered', async (t) => {
  using network = new InProcessNetwork();
  const { client, server } = connection(network);
  t.ok(network.isIdle);
  const buffer = Buffer.from('hello');
  client.write(buffer);
  buffer.fill(0);
  t.notOk(network.isIdle);
  t.equal(server.readableLength, 0);
  await nextTurn();
  t.ok(network.isIdle);
  t.equal(String(server.read()), 'hello');
});

await t.test('data that was written before the peer closed is still delivered', async (t) => {
  using network = new InProcessNetwork();
  const { client, server } = connection(network);
  server.write('last ');
  server.write('words');
  server.destroy();
  t.equal(await text(client), 'last words');
});

await t.test('a reader that does not read blocks the writer, but not the network', async (t) => {
  using network = new InProcessNetwork();
  const { client, server } = connection(network);
  const chunk = 'x'.repeat(64 * 1024);
  let chunks = 0;
  for (; chunks < 100 && !server.writableNeedDrain; chunks++) {
    server.write(chunk);
    await nextTurn();
  }
  t.ok(chunks < 10, `blocked after ${chunks} chunks`);
  t.ok(network.isIdle);
  server.end('!');
  t.equal(await text(client), `${chunk.repeat(chunks)}!`);
});

await t.test('a blocked writer is closed when its peer goes away', async (t) => {
  using network = new InProcessNetwork();
  const { client, server } = connection(network);
  server.resume().write(Buffer.alloc(1024 * 1024));
  await nextTurn();
  client.destroy();
  await t.resolves(once(server, 'close'));
});

await t.test('disposal closes the connections and refuses new ones', async (t) => {
  const network = new InProcessNetwork();
  const { client, server } = connection(network);
  client.write('lost');
  network[Symbol.dispose]();
  t.ok(client.destroyed && server.destroyed && network.isIdle);
  t.throws(() => connection(network), { code: 'ECONNREFUSED' });
});
