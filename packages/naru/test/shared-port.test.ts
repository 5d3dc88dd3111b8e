import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { HealthServer, silentLogger } from '@naru/component';
import t from '@naru/testkit/tap';
import { passesHealthCheck } from '../src/health/health-probe.ts';

await t.test("a process's health check does not pass on the answer of another process on its port", async (t) => {
  let isReady = true;
  const readyChecks = {
    synced: () => {
      if (!isReady) throw new Error('not synced');
    },
  };
  await using server = new HealthServer({ host: '127.0.0.1', port: 0, logger: silentLogger(), readyChecks });
  const url = `http://127.0.0.1:${await server.start()}/readyz`;
  t.equal(await passesHealthCheck(url), true);
  t.equal(await passesHealthCheck(url, process.pid), true);
  t.equal(await passesHealthCheck(url, process.pid + 1), false);
  isReady = false;
  t.equal(await passesHealthCheck(url, process.pid), false);
});

await t.test('each check of a process opens a new connection, which can reach another listener', async (t) => {
  const connections = new Set<unknown>();
  await using server = createServer(({ socket }, response) => {
    connections.add(socket);
    response.end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/readyz`;
  for (let i = 0; i < 4; i++) await passesHealthCheck(url, process.pid);
  t.equal(connections.size, 4);
});
