import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import t from '@naru/testkit/tap';
import { silentLogger } from '@naru/component';
import { FastForwardClock } from '@naru/testkit';
import { checkStoreEndpoints } from '../src/endpoint-check.ts';

await t.test('a store endpoint is rechecked while unavailable, and refused if it has no JSON gateway', async (t) => {
  const statuses = [503, 503, 404];
  await using store = createServer((_request, response) => {
    response.writeHead(statuses.shift() ?? 500, { connection: 'close' }).end();
  });
  await once(store.listen(0, '127.0.0.1'), 'listening');
  const logged: string[] = [];
  const logger = Object.assign(silentLogger().child({}), {
    warn: () => logged.push('warn'),
    error: () => logged.push('error'),
  });
  const endpoints = [`http://127.0.0.1:${(store.address() as AddressInfo).port}`];
  const config = { etcdPrefix: '/registry', etcdTls: undefined };
  const options = { config, client: { endpoints }, clock: new FastForwardClock(), logger };
  await t.rejects(checkStoreEndpoints(options, new AbortController().signal), {
    name: 'UsageError',
    message: /^--etcd-servers: .*gateway/u,
  });
  t.strictSame(statuses, []);
  t.strictSame(logged, ['warn', 'error'], 'a repeated problem is logged once');
});
