import { once } from 'node:events';
import { createServer } from 'node:http2';
import { connect, type AddressInfo } from 'node:net';
import t from '@naru/testkit/tap';
import { Http2Pool } from '../src/http2/http2-pool.ts';

await t.test('a pooled connection serves one server name, within its limits of streams and stream IDs', async (t) => {
  const server = createServer({ settings: { maxConcurrentStreams: 3 } }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
  t.teardown(() => {
    socket.destroy();
    server.close();
  });
  await once(socket, 'connect');
  const pool = new Http2Pool({ origin: 'http://server', session: {}, streamsMaxOf: (limit) => limit - 1 });
  const connection = pool.add(socket, 'a');
  t.equal(pool.find('a'), undefined, "the server's limit is still unknown");
  await once(connection.session, 'remoteSettings');
  t.equal(pool.find('b'), undefined, 'another server name');
  pool.reserve(connection);
  t.equal(pool.find('a'), connection, 'one of two streams is in use');
  pool.reserve(connection);
  t.equal(pool.find('a'), undefined, 'both streams are in use');
  pool.release(connection);
  t.equal(pool.find('a'), connection, 'a stream has been released');
  connection.requests = 2 ** 29 - 1;
  pool.reserve(connection);
  pool.release(connection);
  t.equal(pool.find('a'), undefined, 'the connection is retired');
  t.notOk(connection.session.closed, 'it stays open for its last stream');
  pool.release(connection);
  await once(socket, 'close');
  t.equal(pool.connections.size, 0, 'it is then closed and removed');
});
