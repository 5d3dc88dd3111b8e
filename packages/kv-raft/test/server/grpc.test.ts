import { once } from 'node:events';
import { connect, constants, type ClientHttp2Session, type ClientHttp2Stream } from 'node:http2';
import { connect as connectTcp, type Socket } from 'node:net';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { BATCH_PATH, grpcCodes } from '@naru/etcd';
import { EtcdClient } from '@naru/etcd-client';
import { eventually } from '@naru/testkit';
import { FrameReader, messageHead } from '../../src/grpc/frame-reader.ts';
import { Messages } from '../../src/grpc/messages.ts';
import { startTestServer } from './test-server.ts';

const messages = await Messages.load();
const server = await startTestServer();
t.teardown(async () => await server[Symbol.asyncDispose]());

const frame = (message: Uint8Array, flags = 0): Buffer => {
  const head = messageHead([message]);
  head[0] = flags;
  return Buffer.concat([head, message]);
};

interface Answer {
  readonly status: number;
  readonly message: string;
  readonly body: Buffer;
}

/** The whole response of a call. The status is -1 if the stream ended without one. */
async function answerOf(stream: ClientHttp2Stream): Promise<Answer> {
  const chunks: Buffer[] = [];
  let status = -1;
  let message = '';
  const note = (headers: Record<string, unknown>): void => {
    if (headers['grpc-status'] === undefined) return;
    status = Number(headers['grpc-status']);
    message = decodeURIComponent(String(headers['grpc-message']));
  };
  stream.on('response', note);
  stream.on('trailers', note);
  stream.on('data', (chunk: Buffer) => chunks.push(chunk));
  stream.on('error', () => {});
  await new Promise((resolve) => stream.once('close', resolve));
  return { status, message, body: Buffer.concat(chunks) };
}

function open(session: ClientHttp2Session, path: string, headers: Record<string, string> = {}): ClientHttp2Stream {
  const stream = session.request({
    ':method': 'POST',
    ':path': path.startsWith('/') ? path : `/etcdserverpb.${path}`,
    'content-type': 'application/grpc',
    te: 'trailers',
    ...headers,
  });
  stream.on('error', () => {});
  return stream;
}

async function call(path: string, body: Uint8Array, headers: Record<string, string> = {}): Promise<Answer> {
  const session = connect(server.url);
  try {
    const stream = open(session, path, headers);
    stream.end(body);
    return await answerOf(stream);
  } finally {
    session.destroy();
  }
}

const put = (key: string, value: Uint8Array): Buffer =>
  frame(messages.encode('PutRequest', { key: Buffer.from(key), value }));

await t.test('gRPC and gateway calls are counted by status, and an abandoned watch is Canceled', async (t) => {
  await using own = await startTestServer({ extensiveMetrics: true });
  const send = async (path: string, body?: string): Promise<string> => await (await own.fetch(path, body)).text();
  /** The samples above 0, as their label values and their value. */
  const samples = async (name: string): Promise<string[]> =>
    (await send('/metrics'))
      .split('\n')
      .filter((line) => line.startsWith(name) && !line.endsWith(' 0'))
      .map((line) =>
        line
          .slice(name.length)
          .replaceAll(/grpc_\w+=|etcdserverpb\.|[{}"]/gu, '')
          .trim(),
      )
      .toSorted();
  const session = connect(own.url);
  t.teardown(() => session.destroy());
  const [json, framed] = ['{"key":"YQ=="}', put('a', Buffer.alloc(9))];
  const text = await send('/v3/kv/put', json);
  const { body } = await answerOf(open(session, 'KV/Put').end(framed));
  t.same(await samples('etcd_network_client_grpc_'), [
    `received_bytes_total ${json.length + framed.length}`,
    `sent_bytes_total ${text.length + body.length}`,
  ]);
  await send('/v3/kv/put', '{}');
  await answerOf(open(session, 'KV/Put').end(put('', Buffer.alloc(0))));
  await answerOf(open(session, 'KV/NoSuchMethod').end(framed));
  await send(BATCH_PATH, '{"txns":[{},{},{"success":[{"request_put":{}}]}]}');
  t.match(await send('/v3/no/such/method', '{'), /"code":3\}$/u, 'an error outside a call is still encoded');
  await send('/v3/cluster/member/list', '{}');
  await send('/v3/kv/lease/keepalive', '{"ID":1}');
  const watch = open(session, 'Watch/Watch');
  await once(watch, 'response');
  const gatewayWatch = await own.fetch('/v3/watch', `{"create_request":${json}}`);
  const started = [
    'LeaseKeepAlive,Lease,bidi_stream 1',
    'MemberList,Cluster,unary 1',
    'Put,KV,unary 4',
    'Txn,KV,unary 3',
    'Watch,Watch,bidi_stream 2',
  ];
  t.same(await samples('grpc_server_started_total'), started);
  const handled = [
    'InvalidArgument,Put,KV,unary 2',
    'InvalidArgument,Txn,KV,unary 1',
    'OK,LeaseKeepAlive,Lease,bidi_stream 1',
    'OK,MemberList,Cluster,unary 1',
    'OK,Put,KV,unary 2',
    'OK,Txn,KV,unary 2',
  ];
  t.same(await samples('grpc_server_handled_total'), handled);
  watch.close(constants.NGHTTP2_CANCEL);
  await gatewayWatch.body?.cancel();
  await eventually(async () =>
    (await samples('grpc_server_handled_total')).includes('Canceled,Watch,Watch,bidi_stream 2'),
  );
  t.same(await samples('grpc_server_handling_seconds_count'), started);
  t.notMatch(await (await server.fetch('/metrics')).text(), /grpc_server_handling_seconds/u);
});

await t.test('a large revision reaches a watch without fragments as one message', slow, async (t) => {
  await using own = await startTestServer();
  await using client = new EtcdClient({ endpoints: [own.url] });
  const range = { key: Buffer.from('a'), rangeEnd: Buffer.from('b') };
  // The lengths and IDs cover each size of varint.
  const lengths = [0, 1, 110, 127, 128, 16_370, 16_384, ...Array.from({ length: 5 }, () => 2 ** 20)];
  const leases = [0n, 127n, 128n, 2n ** 56n - 1n, 2n ** 62n, -5n];
  for (const id of leases.slice(1)) await client.leaseGrant({ id, ttl: 600 });
  for (const [i, length] of lengths.entries())
    await client.put({ key: Buffer.from([97, i]), value: Buffer.alloc(length, i), lease: leases[i] ?? 0n });
  const { header } = await client.txn({
    success: [{ requestDeleteRange: range }, { requestPut: { key: range.rangeEnd, value: Buffer.from('v') } }],
  });
  const session = connect(own.url);
  t.teardown(() => session.destroy());
  const stream = open(session, 'Watch/Watch');
  const request = { key: range.key, range_end: Buffer.from('c'), prev_kv: true, start_revision: header.revision };
  stream.write(frame(messages.encode('WatchRequest', { create_request: request })));
  stream.write(frame(messages.encode('WatchRequest', { progress_request: {} })));
  const reader = new FrameReader(Infinity);
  const responses: { events?: { prev_kv?: { value?: Buffer } }[] }[] = [];
  for await (const chunk of stream as AsyncIterable<Buffer>) {
    for (const bytes of reader.push(chunk)) responses.push(messages.decode('WatchResponse', bytes) as object);
    if (responses.length === 3) break;
  }
  t.same(
    responses[1]?.events?.map((each) => each.prev_kv?.value?.length ?? 0),
    [...lengths, 0],
  );
  t.match(responses[2], { watch_id: '-1' });
});

await t.test("gRPC reads the gateway's writes, with binary values and exact 64-bit IDs", async (t) => {
  await using client = new EtcdClient({ endpoints: [server.url] });
  const value = Buffer.from(Array.from({ length: 256 }, (_, i) => i));
  const id = 2n ** 62n + 1n;
  await client.leaseGrant({ ttl: 100, id });
  await client.put({ key: value, value, lease: id });
  const answer = await call('KV/Range', frame(messages.encode('RangeRequest', { key: value })));
  t.equal(answer.status, grpcCodes.OK);
  const { kvs, header } = messages.decode('RangeResponse', answer.body.subarray(5)) as {
    readonly kvs: readonly { readonly key: Buffer; readonly value: Buffer; readonly lease: string }[];
    readonly header: { readonly member_id: string };
  };
  t.ok(kvs[0]?.key.equals(value));
  t.ok(kvs[0]?.value.equals(value));
  t.equal(kvs[0]?.lease, String(id));
  t.equal(header.member_id, String(2n ** 63n + 7n));
});

await t.test('invalid calls get the status codes of gRPC and etcd', async (t) => {
  const range = frame(messages.encode('RangeRequest', { key: Buffer.from('a') }));
  const cases: readonly [string, Buffer, number, RegExp, Record<string, string>?][] = [
    ['KV/Nothing', range, grpcCodes.Unimplemented, /unknown method/u],
    ['Auth/Authenticate', frame(Buffer.alloc(0)), grpcCodes.FailedPrecondition, /authentication is not enabled/u],
    ['KV/Range', Buffer.alloc(0), grpcCodes.Internal, /no request/u],
    ['KV/Range', Buffer.concat([range, range]), grpcCodes.Internal, /more than one/u],
    ['KV/Range', range.subarray(0, range.length - 1), grpcCodes.Internal, /unexpected EOF/u],
    ['KV/Range', frame(Buffer.from('ffffffff', 'hex')), grpcCodes.Internal, /unmarshalling/u],
    ['KV/Range', frame(Buffer.alloc(3), 1), grpcCodes.Unimplemented, /Decompressor/u],
    ['KV/Range', Buffer.from('00ffffffff00', 'hex'), grpcCodes.ResourceExhausted, /larger than max/u],
    ['KV/Put', put('', Buffer.alloc(1)), grpcCodes.InvalidArgument, /^etcdserver: key is not provided$/u],
    ['KV/Put', put('a', Buffer.alloc(1.6 * 2 ** 20)), grpcCodes.InvalidArgument, /request is too large/u],
    ['KV/Put', put('a', Buffer.alloc(2.1 * 2 ** 20)), grpcCodes.ResourceExhausted, /larger than max/u],
    ['KV/Range', range, grpcCodes.Internal, /malformed grpc-timeout/u, { 'grpc-timeout': 'soon' }],
  ];
  for (const [path, body, status, message, headers] of cases) {
    const answer = await call(path, body, headers);
    t.equal(answer.status, status, `${path} ${answer.message}`);
    t.match(answer.message, message);
  }
});

await t.test('a server stops even if clients connect while it drains', slow, async (t) => {
  const ending = await startTestServer();
  const { hostname, port } = new URL(ending.url);
  const open = (begin: Buffer): Socket => {
    const socket = connectTcp({ host: hostname, port: Number(port), allowHalfOpen: true });
    socket.on('error', () => {});
    socket.resume();
    socket.write(begin);
    return socket;
  };
  const http2 = Buffer.concat([
    Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'),
    Buffer.from('000000040000000000', 'hex'),
  ]);
  // This one does not go when it is told to: the server waits for it a while.
  const stubborn = open(http2);
  await once(stubborn, 'data');
  const ended = ending[Symbol.asyncDispose]();
  await once(stubborn, 'end');
  const late = [open(http2), open(Buffer.alloc(0))];
  await ended;
  await Promise.all(late.map(async (each) => await eventually(() => each.destroyed || each.readableEnded)));
  for (const each of [stubborn, ...late]) each.destroy();
  t.pass('no connection stays open');
});

/** The messages of a stream so far, decoded. */
function collect(stream: ClientHttp2Stream, type: string): () => readonly unknown[] {
  let bytes = Buffer.alloc(0);
  stream.on('data', (chunk: Buffer) => (bytes = Buffer.concat([bytes, chunk])));
  return () => {
    const decoded: unknown[] = [];
    for (let at = 0; at < bytes.length; at += 5 + bytes.readUInt32BE(at + 1))
      decoded.push(messages.decode(type, bytes.subarray(at + 5, at + 5 + bytes.readUInt32BE(at + 1))));
    return decoded;
  };
}

await t.test('a half-closed watch goes on until the client cancels it', async (t) => {
  const session = connect(server.url);
  t.teardown(() => session.destroy());
  const stream = open(session, 'Watch/Watch');
  const received = collect(stream, 'WatchResponse');
  stream.end(frame(messages.encode('WatchRequest', { create_request: { key: Buffer.from('half') } })));
  await eventually(() => received().length === 1);
  await call('KV/Put', put('half', Buffer.from('closed')));
  await eventually(() => received().length === 2);
  t.match(received(), [{ created: true }, { events: [{ kv: { value: Buffer.from('closed') } }] }]);
  t.notOk(stream.closed);
  stream.close(constants.NGHTTP2_CANCEL);
  await eventually(async () => (await (await fetch(`${server.url}/metrics`)).text()).includes('watcher_total 0\n'));
});

await t.test('a half-closed keep-alive stream answers each request, then ends', async (t) => {
  await using client = new EtcdClient({ endpoints: [server.url] });
  const { id } = await client.leaseGrant({ ttl: 100 });
  const request = frame(messages.encode('LeaseKeepAliveRequest', { ID: String(id) }));
  const one = await call('Lease/LeaseKeepAlive', request);
  t.match(messages.decode('LeaseKeepAliveResponse', one.body.subarray(5)), { TTL: '100' });
  const two = await call('Lease/LeaseKeepAlive', Buffer.concat([request, request]));
  t.same([two.status, two.body.length], [grpcCodes.OK, 2 * one.body.length]);
});

await t.test('the gRPC health service knows the empty service name only', async (t) => {
  const request = (service: string): Buffer => frame(messages.encode('grpc.health.v1.HealthCheckRequest', { service }));
  const serving = await call('/grpc.health.v1.Health/Check', request(''));
  t.same([serving.status, serving.body.toString('hex')], [grpcCodes.OK, '00000000020801']);
  t.match(await call('/grpc.health.v1.Health/Check', request('other')), { status: grpcCodes.NotFound });
  const session = connect(server.url);
  t.teardown(() => session.destroy());
  for (const [service, status] of Object.entries({ '': 1, other: 3 })) {
    const stream = open(session, '/grpc.health.v1.Health/Watch');
    const received = collect(stream, 'grpc.health.v1.HealthCheckResponse');
    stream.end(request(service));
    await eventually(() => received().length === 1);
    await new Promise((resolve) => session.ping(resolve));
    t.same([received(), stream.closed], [[{ status }], false]);
  }
});

await t.test('grpc-timeout ends a blocked call', async (t) => {
  let release = (): void => {};
  server.consensus.hold = new Promise((resolve) => (release = resolve));
  const answer = await call('KV/Put', put('late', Buffer.alloc(1)), { 'grpc-timeout': '50m' });
  server.consensus.hold = undefined;
  release();
  t.equal(answer.status, grpcCodes.DeadlineExceeded);
});

await t.test(
  'a watch whose client does not read blocks no other call, and later delivers every event',
  slow,
  async (t) => {
    await using client = new EtcdClient({ endpoints: [server.url] });
    const session = connect(server.url);
    const stream = open(session, 'Watch/Watch');
    stream.write(frame(messages.encode('WatchRequest', { create_request: { key: Buffer.from('slow') } })));
    await new Promise((resolve) => stream.once('response', resolve));
    const { store } = server.machine;
    await eventually(async () => {
      const text = await (await fetch(`${server.url}/metrics`)).text();
      if (!/^etcd_debugging_mvcc_watcher_total 1$/mu.test(text)) throw new Error('not yet');
    });
    const from = store.revision;
    const value = Buffer.alloc(256 * 1024, 'x');
    for (let i = 0; i < 32; i++) await client.put({ key: Buffer.from('slow'), value });
    let bytes = 0;
    stream.on('data', (chunk: Buffer) => (bytes += chunk.length));
    await eventually(() => bytes > 32 * value.length);
    t.equal(store.revision, from + 32);
    stream.close(constants.NGHTTP2_CANCEL);
    await eventually(async () => {
      const text = await (await fetch(`${server.url}/metrics`)).text();
      if (!/^etcd_debugging_mvcc_watcher_total 0$/mu.test(text)) throw new Error('still there');
    });
    session.destroy();
  },
);
