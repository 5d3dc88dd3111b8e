// Endpoints that answer, but cannot serve this client. The answers are those of etcd 3.4.23 and 3.5.30.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createServer as createHttp2Server } from 'node:http2';
import type { AddressInfo, Server } from 'node:net';
import { freePort, startStore } from '@naru/testkit';
import t, { containing } from '@naru/testkit/tap';
import { checkEndpoint, EtcdClient } from '../src/index.ts';

const store = await startStore();
const servers: Server[] = [];
t.teardown(async () => {
  for (const server of servers) server.close();
  await store[Symbol.asyncDispose]();
});

async function listen(server: Server): Promise<string> {
  servers.push(server);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const answering = async (status: number, body: string): Promise<string> =>
  await listen(createServer((_request, response) => response.writeHead(status, { connection: 'close' }).end(body)));

const learnerError = '{"code":14,"message":"etcdserver: rpc not supported for learner"}';
const learner = await answering(503, learnerError);
const noGateway = await answering(404, '404 page not found\n');
const grpcOnly = await listen(createHttp2Server());
const grpcOverTls = await answering(415, '');
const key = Buffer.from('a');

await t.test('reads and writes skip a learner and a port without a gateway', async (t) => {
  for (const first of [
    learner,
    await answering(503, `{"error":${learnerError}}\n`),
    noGateway,
    grpcOnly,
    grpcOverTls,
  ]) {
    const options = { endpoints: [first, store.clientUrl], random: () => 0 };
    await using writer = new EtcdClient(options);
    await using reader = new EtcdClient(options);
    await writer.put({ key, value: Buffer.from(first) });
    t.equal((await reader.range({ key })).kvs[0]?.value.toString(), first);
  }
});

await t.test('with only a learner, a write is known not to be applied', async (t) => {
  await using client = new EtcdClient({ endpoints: [learner] });
  await t.rejects(client.put({ key }), { code: 'unavailable', message: /rpc not supported for learner/u });
});

await t.test('checkEndpoint names the cause and the remedy', async (t) => {
  t.equal(await checkEndpoint(store.clientUrl), undefined);
  const closed = `http://127.0.0.1:${await freePort()}`;
  const certificateUsers =
    'CommonName of client sending a request against gateway will be ignored and not used as expected\n';
  for (const [url, cause, remedy] of [
    [learner, 'learner', /Promote it/u],
    [noGateway, 'noGateway', /--enable-grpc-gateway/u],
    [await answering(200, '<html>'), 'noGateway', /Use a client URL/u],
    [grpcOverTls, 'grpcOnly', /--listen-client-http-urls/u],
    [grpcOnly, 'grpcOnly', /--listen-client-http-urls/u],
    [await answering(400, certificateUsers), 'certificateUsers', /etcdctl auth disable/u],
    [await answering(503, '{"code":14,"message":"etcdserver: no leader"}'), 'unavailable', /no leader/u],
    [
      await answering(503, '{"code":14,"message":"write: connection reset by peer"}'),
      'tls',
      /allow client authentication/u,
    ],
    [await answering(502, 'Bad Gateway'), 'unavailable', /HTTP 502/u],
    [await answering(200, 'x'.repeat(2 ** 20)), 'unreachable', /EXCEEDED_MAX_SIZE/u],
    [closed, 'unreachable', /ECONNREFUSED/u],
  ] as const) {
    const problem = await checkEndpoint(url);
    t.match(problem, { cause, message: remedy }, cause);
    t.match(problem?.message, containing(url));
  }
});

await t.test('checkEndpoint gives up on a silent endpoint, or when its signal aborts', async (t) => {
  const silent = await listen(createServer(() => {}));
  await t.rejects(checkEndpoint(silent, { signal: AbortSignal.abort(new Error('stopped')) }), /stopped/u);
  t.match(await checkEndpoint(silent, { timeoutMs: 50 }), { cause: 'unreachable', message: /\(timed out\)/u });
});
