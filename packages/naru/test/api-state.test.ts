import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import t from '@naru/testkit/tap';
import { describeUnreadyServers } from '../src/supervisor/status/api-state.ts';
import { describeCluster } from '../src/machine/describe-machine.ts';
import { defaultOptions } from '../src/spec/options.ts';
import { portOffsets } from '../src/spec/ports.ts';

await t.test('naru status names a running API server that fails the readiness check on its own port', async (t) => {
  const answer = { code: 500, text: '[+]ping ok\n[-]watch-cache failed: reason withheld\n' };
  await using server = createServer((_request, response) => {
    response.writeHead(answer.code, { connection: 'close' }).end(answer.text);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const portBase = (server.address() as AddressInfo).port - portOffsets.apiserverMetrics;
  const topology = describeCluster({ ...defaultOptions, dataDir: '/data', portBase });
  const processes = [
    { name: 'apiserver-1', role: 'apiserver', state: 'running', restarts: 0 },
    { name: 'apiserver-2', role: 'apiserver', state: 'paused', restarts: 0 },
  ] as const;
  t.strictSame(await describeUnreadyServers(topology, processes), [
    'apiserver-1 is not ready (health check failed: watch-cache)',
  ]);
  answer.code = 200;
  t.strictSame(await describeUnreadyServers(topology, processes), []);
});
