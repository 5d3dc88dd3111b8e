import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import t from '@naru/testkit/tap';
import { HttpProber } from '../../src/probe/http-probe.ts';
import { probeTcp } from '../../src/probe/tcp-probe.ts';

const TIMEOUT_MS = 1000;

await t.test('a stall of the kubelet does not fail the probes of a healthy container', async (t) => {
  await using server = createServer((_request, response) => response.end()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { address: host, port } = server.address() as AddressInfo;
  await using prober = new HttpProber({ userAgent: 'test' });
  const target = { scheme: 'http', host, port, path: '/', headers: [] } as const;
  // The first request loads the HTTP parser.
  await prober.probe(target, 60_000);
  await setImmediate();
  const probes = [prober.probe(target, TIMEOUT_MS), probeTcp(host, port, TIMEOUT_MS)];
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1.2 * TIMEOUT_MS);
  for (const probe of probes) t.strictSame(await probe, { result: 'success', output: '' });
});
