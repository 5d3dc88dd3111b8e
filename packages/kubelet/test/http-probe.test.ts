import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import { createServer as createTcpServer, type AddressInfo } from 'node:net';
import { VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { kubernetesRelease } from '@naru/component';
import { LifecycleHooks } from '../src/pod/lifecycle-hooks.ts';
import { HttpProber, type HttpTarget, type ProbeAnswer } from '../src/probe/http-probe.ts';
import { ScriptedRuntime } from './support/scripted-runtime.ts';

/** Probes a server on 127.0.0.1 that answers with the Host header and the path of the request. */
async function probe(host: string, path: string, headers: HttpTarget['headers'] = []): Promise<ProbeAnswer> {
  await using server = createServer((request, response) => response.end(`${request.headers.host} ${request.url}`));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  await using prober = new HttpProber({ userAgent: 'test' });
  const { port } = server.address() as AddressInfo;
  return await prober.probe({ scheme: 'http', host, port, path, headers }, 60_000);
}

await t.test('the host may be an IPv6 address', async (t) => {
  t.match(await probe('::ffff:127.0.0.1', '/a?b=c'), {
    result: 'success',
    output: /^\[::ffff:7f00:1\]:\d+ \/a\?b=c$/u,
  });
});

await t.test('a hand-written response passes, also if it does not wait for the request', async (t) => {
  await using prober = new HttpProber({ userAgent: 'test' });
  for (const headers of ['', `A: ${'a'.repeat(20_000)}\r\n`, 'Content-Length: 2\r\n'.repeat(2)]) {
    await using server = createTcpServer((socket) => socket.resume().end(`HTTP/1.1 200 OK\n${headers}\nup`));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const { port } = server.address() as AddressInfo;
    const answer = await prober.probe({ scheme: 'http', host: '127.0.0.1', port, path: '/', headers: [] }, 60_000);
    t.strictSame(answer, { result: 'success', output: 'up' }, headers.slice(0, 17));
  }
});

await t.test('a path cannot name another host', async (t) => {
  t.match(await probe('127.0.0.1', '//127.0.0.2/a'), { result: 'success', output: /^127\.0\.0\.1:\d+ \/a$/u });
});

await t.test('only the first Host header counts, unless it is empty', async (t) => {
  const hosts = (...values: string[]) => values.map((value) => ({ name: 'Host', value }));
  t.match(await probe('127.0.0.1', '/', hosts('a', 'b')), { result: 'success', output: /^a \/$/u });
  t.match(await probe('127.0.0.1', '/', hosts('')), { result: 'success', output: /^127\.0\.0\.1:/u });
});

await t.test(
  'an HTTP hook succeeds with any response, and falls back from HTTPS without its credentials',
  async (t) => {
    const requests: IncomingHttpHeaders[] = [];
    await using server = createServer(({ headers }, response) => {
      requests.push(headers);
      // The body breaks off.
      response.writeHead(500, { 'content-length': 10 }).write('a', () => response.destroy());
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const { port } = server.address() as AddressInfo;
    const clock = new VirtualClock();
    const reasons: string[] = [];
    const recorder = { event: (_: unknown, { reason }: { reason: string }) => void reasons.push(reason) };
    await using hooks = new LifecycleHooks({ runtime: new ScriptedRuntime(clock), clock, recorder });
    const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'p', namespace: 'ns', uid: 'u' } };
    const target = { pod, container: { name: 'c' }, containerId: 'id', podIP: '127.0.0.1' };
    const httpHeaders = [
      { name: 'Authorization', value: 'secret' },
      { name: 'Accept', value: '' },
      { name: 'X-A', value: '1' },
      { name: 'x-a', value: '2' },
    ];
    for (const scheme of ['HTTP', 'HTTPS']) await hooks.run({ httpGet: { port, scheme, httpHeaders } }, target);
    const common = {
      host: `127.0.0.1:${port}`,
      connection: 'close',
      'user-agent': `kube-lifecycle/${kubernetesRelease.major}.${kubernetesRelease.minor}`,
      'x-a': '1, 2',
    };
    t.strictSame(requests, [{ ...common, authorization: 'secret' }, common]);
    t.same(reasons, ['LifecycleHTTPFallback']);
    await t.rejects(hooks.run({ httpGet: { port: 'web', path: '/a' } }, target), {
      message:
        'HTTP lifecycle hook (/a) for Container "c" in Pod "p_ns(u)" failed - error: strconv.Atoi: parsing "web": invalid syntax',
    });
    await t.rejects(hooks.run({ tcpSocket: { port } }, target), {
      message: 'Cannot run handler: invalid handler: tcpSocket is not supported',
    });
  },
);
