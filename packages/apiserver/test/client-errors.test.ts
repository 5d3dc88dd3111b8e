import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect, type AddressInfo } from 'node:net';
import t from 'tap';
import { handleClientError } from '../src/server/client-errors.ts';

await t.test('what is no request is told so; a connection whose request does not come ends silently', async (t) => {
  const server = createServer({ headersTimeout: 100, requestTimeout: 100, connectionsCheckingInterval: 50 });
  server.on('clientError', handleClientError);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close());
  const exchange = async (sent: string): Promise<string> => {
    const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
    let received = '';
    socket.on('data', (chunk) => (received += chunk.toString()));
    if (sent !== '') socket.write(sent);
    await once(socket, 'close');
    return received;
  };
  t.match(await exchange('no request\r\n\r\n'), /^HTTP\/1\.1 400 /u);
  t.equal(await exchange(''), '');
  t.equal(await exchange('GET / HTTP/1.1\r\n'), '');
});
