import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import t from '@naru/testkit/tap';
import { refusePlainHttp } from '../src/index.ts';

await t.test('plain HTTP on a TLS port gets an explanatory error', async (t) => {
  // No certificate is needed to see that a client does not begin a handshake.
  const server = createServer();
  refusePlainHttp(server);
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close());
  const answer = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/api`);
  t.equal(answer.status, 400);
  t.equal(await answer.text(), 'Client sent an HTTP request to an HTTPS server.\n');
});
