import { createServer as createHttpServer } from 'node:http';
import { createServer as createHttp2Server, constants } from 'node:http2';
import { createServer, type AddressInfo, type Server } from 'node:net';
import type { Pod, Probe, Stored } from '@naru/api';
import t from '@naru/testkit/tap';
import { Prober, type Probed } from '../../src/probe/prober.ts';
import type { RuntimeService } from '../../src/runtime-service.ts';
import { GrpcStatusError, RuntimeError } from '../../src/errors.ts';

const listening = async (server: Server): Promise<number> => {
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return (server.address() as AddressInfo).port;
};

await t.test("http, tcp, exec and grpc probes return upstream's results and messages", async (t) => {
  const runtime = {
    execSync: async (_id: string, command: readonly string[]) => {
      if (command[0] === 'slow') throw new RuntimeError('deadline-exceeded', 'x');
      if (command[0] === 'absent') throw new GrpcStatusError(2, 'internal', 'x');
      if (command[0] === 'echo') return { stdout: Buffer.from(command[1] ?? ''), stderr: Buffer.alloc(0), exitCode: 0 };
      return { stdout: Buffer.from('out '), stderr: Buffer.from('err'), exitCode: command[0] === 'true' ? 0 : 1 };
    },
  } as unknown as RuntimeService;
  const prober = new Prober({ runtime, userAgent: 'kube-probe/1.35' });
  t.teardown(async () => await prober[Symbol.asyncDispose]());
  const http = createHttpServer((request, response) => {
    const { url = '', headers } = request;
    if (url === '/moved') response.writeHead(302, { location: '/ok' }).end();
    else if (url === '/away') response.writeHead(302, { location: 'http://127.0.0.2:1/' }).end('moved');
    else if (url === '/loop') response.writeHead(302, { location: '/loop' }).end();
    else if (url === '/port') response.writeHead(302, { location: 'http://127.0.0.1:1/' }).end();
    else if (url === '/hang') request.resume();
    else response.writeHead(url === '/ok' ? 200 : 500).end(`${headers['user-agent']} ${String(headers['x-a'])}`);
  });
  const port = await listening(http);
  t.teardown(() => http.closeAllConnections());
  t.teardown(() => http.close());
  const container = { name: 'main', env: [{ name: 'A', value: 'a' }], ports: [{ name: 'web', containerPort: port }] };
  const metadata = { name: 'p', namespace: 'ns', uid: 'u' };
  const pod: Stored<Pod> = { apiVersion: 'v1', kind: 'Pod', metadata, spec: { containers: [container] } };
  const target = { pod, container, containerId: 'c1', podIP: '127.0.0.1' };
  const probe = async (probe: Probe): Promise<Probed> => await prober.probe(probe, target, 2000);
  const get = async (path: string): Promise<Probed> =>
    await probe({ httpGet: { path, port: 'web', httpHeaders: [{ name: 'X-A', value: 'b' }] } });
  t.same(await get('/ok'), { result: 'success', output: 'kube-probe/1.35 b' });
  t.match(await get('/moved'), { result: 'success' });
  t.same(await get('/away'), { result: 'warning', output: 'Probe terminated redirects, Response body: moved' });
  t.same(await get('/loop'), { result: 'failure', output: 'Get "/loop": stopped after 10 redirects' });
  t.match(await probe({ httpGet: { port, scheme: 'HTTPS' } }), {
    output: /": http: server gave HTTP response to HTTPS client$/u,
  });
  t.match(await get('/port'), { result: 'failure' }, 'a redirect to another port of the same host is followed');
  t.same(await get('/bad'), { result: 'failure', output: 'HTTP probe failed with statuscode: 500' });
  t.match(await prober.probe({ httpGet: { path: '/hang', port } }, target, 50), {
    result: 'failure',
    output: `Get "http://127.0.0.1:${port}/hang": context deadline exceeded (Client.Timeout exceeded while awaiting headers)`,
  });
  const unused = createServer();
  const free = await listening(unused);
  await new Promise((resolve) => unused.close(resolve));
  t.match(await probe({ httpGet: { path: '/', port: free } }), {
    result: 'failure',
    output: `Get "http://127.0.0.1:${free}/": dial tcp 127.0.0.1:${free}: connect: connection refused`,
  });
  t.match(await probe({ httpGet: { path: '/', port: 'nope' } }), {
    result: 'error',
    output: 'strconv.Atoi: parsing "nope": invalid syntax',
  });
  t.match(await probe({ tcpSocket: { port: 'web' } }), { result: 'success' });
  t.match(await probe({ tcpSocket: { port: free } }), {
    result: 'failure',
    output: `dial tcp 127.0.0.1:${free}: connect: connection refused`,
  });
  t.same(await probe({ exec: { command: ['true'] } }), { result: 'success', output: 'out err' });
  t.match(await probe({ exec: { command: ['false'] } }), { result: 'failure' });
  t.match(await probe({ exec: { command: ['slow'] } }), {
    result: 'failure',
    output: 'command timed out: "slow" timed out after 2s',
  });
  t.same(await probe({ exec: { command: ['absent'] } }), {
    result: 'error',
    output: 'rpc error: code = Unknown desc = x',
  });
  t.equal((await probe({ exec: { command: ['echo', '$(A) $$(A) $(B)'] } })).output, 'a $(A) $(B)');
  t.equal((await probe({ exec: { command: ['echo', 'x'.repeat(20_000)] } })).output.length, 10_240);

  const grpc = createHttp2Server();
  grpc.on('stream', (stream, headers) => {
    const chunks: Buffer[] = [];
    stream.on('data', (chunk: Buffer) => chunks.push(chunk));
    stream.on('end', () => {
      const service = Buffer.concat(chunks).subarray(7).toString();
      const isHealth = headers[constants.HTTP2_HEADER_PATH] === '/grpc.health.v1.Health/Check';
      const code = { unknown: '5', slow: '4' }[service] ?? '0';
      stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
      const message = service === 'unknown' ? { 'grpc-message': 'unknown service' } : {};
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': isHealth ? code : '12', ...message }));
      stream.end(Buffer.from([0, 0, 0, 0, 2, 8, service === 'down' ? 2 : 1]));
    });
  });
  const grpcPort = await listening(grpc);
  t.teardown(() => grpc.close());
  t.match(await probe({ grpc: { port: grpcPort } }), { result: 'success' });
  t.match(await probe({ grpc: { port: grpcPort, service: 'down' } }), {
    result: 'failure',
    output: 'service unhealthy (responded with "NOT_SERVING")',
  });
  t.match(await probe({ grpc: { port: grpcPort, service: 'unknown' } }), {
    output: 'error: health rpc probe failed: rpc error: code = NotFound desc = unknown service',
  });
  t.match(await probe({ grpc: { port: grpcPort, service: 'slow' } }), {
    output: 'timeout: health rpc did not complete within 2s',
  });
  t.match(await probe({ grpc: { port: free } }), { result: 'failure', output: /^timeout: failed to connect service/u });
});
