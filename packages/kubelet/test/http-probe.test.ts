import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import t from 'tap';
import { HttpProber, type ProbeAnswer } from '../src/probe/http-probe.ts';

/** Probes a server on 127.0.0.1 that answers with the Host header and the path of the request. */
async function probe(host: string, path: string): Promise<ProbeAnswer> {
  await using server = createServer(({ headers, url }, response) => response.end(`${headers.host} ${url}`));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  await using prober = new HttpProber({ userAgent: 'test' });
  const { port } = server.address() as AddressInfo;
  return await prober.probe({ scheme: 'http', host, port, path, headers: [] }, 60_000);
}

await t.test('the host may be an IPv6 address', async (t) => {
  t.match(await probe('::ffff:127.0.0.1', '/a?b=c'), {
    result: 'success',
    output: /^\[::ffff:7f00:1\]:\d+ \/a\?b=c$/u,
  });
});

await t.test('a path cannot name another host', async (t) => {
  t.match(await probe('127.0.0.1', '//127.0.0.2/a'), { result: 'success', output: /^127\.0\.0\.1:\d+ \/a$/u });
});
