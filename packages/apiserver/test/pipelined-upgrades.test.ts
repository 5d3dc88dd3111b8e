import { text } from 'node:stream/consumers';
import t from '@naru/testkit/tap';
import { ApiFixture, startVirtualStore } from './api-fixture.ts';

await t.test('an exec that follows a list on the same connection is answered after it', async (t) => {
  await using store = await startVirtualStore();
  await using api = await ApiFixture.start(store);
  const pods = '/api/v1/namespaces/default/pods';
  const headers = 'host: api\r\nauthorization: Bearer admin\r\n';
  const socket = api.connect();
  // In one write, so that the upgrade is parsed while the list still owns the socket.
  socket.write(
    `GET ${pods} HTTP/1.1\r\n${headers}\r\n` +
      `GET ${pods}/absent/exec?command=true&stdout=true HTTP/1.1\r\n${headers}connection: upgrade\r\nupgrade: websocket\r\n\r\n`,
  );
  const received = await text(socket);
  t.same(received.match(/HTTP\/1.1 \d+|PodList|NotFound/gu), ['HTTP/1.1 200', 'PodList', 'HTTP/1.1 404', 'NotFound']);
});
