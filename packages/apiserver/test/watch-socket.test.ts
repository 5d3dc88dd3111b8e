/** Watches over WebSocket. test/interop/client-tour.test.ts runs real clients against kube-apiserver too. */
import { on, once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { settle } from '@naru/testkit';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { WebSocket, type ClientOptions } from 'ws';
import { protobufCodec } from '../src/index.ts';
import { ApiFixture, startVirtualStore, type Event } from './api-fixture.ts';

const configMaps = '/api/v1/namespaces/default/configmaps';
const watch = `${configMaps}?watch=true`;
const tokenProtocol = (token: string): string =>
  `base64url.bearer.authorization.k8s.io.${Buffer.from(token).toString('base64url')}`;

await using store = await startVirtualStore();
await using api = await ApiFixture.start(store);
for (const name of ['a', 'b']) await api.request('POST', configMaps, { body: { metadata: { name } } });

interface Client extends Disposable {
  readonly socket: WebSocket;
  /** The next message, and whether it is binary. */
  next(): Promise<readonly [Buffer, boolean]>;
  /** The type and name of the next event. */
  event(): Promise<string>;
}

async function open(
  path: string,
  options: ClientOptions & { protocols?: string[] } = {},
  server = api,
): Promise<Client> {
  const socket = new WebSocket(`ws://localhost${path}`, options.protocols, {
    origin: 'https://example.com',
    createConnection: () => server.connect() as Socket,
    ...options,
    headers: { ...(options.protocols === undefined && { authorization: 'Bearer admin' }), ...options.headers },
  });
  const messages = on(socket, 'message');
  await once(socket, 'open');
  const next = async (): Promise<[Buffer, boolean]> => (await messages.next()).value as [Buffer, boolean];
  return {
    socket,
    next,
    async event() {
      const { type, object } = JSON.parse(String((await next())[0])) as Event;
      return `${type} ${object.metadata.name ?? object.code}`;
    },
    [Symbol.dispose]: () => socket.terminate(),
  };
}

async function openWatches(): Promise<number> {
  await settle();
  const metrics = (await api.request('GET', '/metrics')).text;
  return Number(/^apiserver_longrunning_requests\{.*resource="configmaps".*\} (\d+)$/mu.exec(metrics)?.[1]);
}

await t.test('each JSON event is one text message, which ends with a newline', async (t) => {
  using client = await open(watch);
  const [message, isBinary] = await client.next();
  t.match([String(message), isBinary], [/^\{"type":"ADDED","object":\{.*"name":"a".*\}\}\n$/u, false]);
  t.equal(await client.event(), 'ADDED b');
  await api.request('PUT', `${configMaps}/b`, { body: { metadata: { name: 'b' }, data: { lines: 'ž\nž' } } });
  t.equal(await client.event(), 'MODIFIED b');
});

await t.test('each protobuf event is one binary message, without a length prefix', async (t) => {
  using client = await open(watch, { headers: { accept: 'application/vnd.kubernetes.protobuf' } });
  for (const name of ['a', 'b']) {
    const [message, isBinary] = await client.next();
    t.strictSame([message.toString('latin1', 0, 7), isBinary], ['\n\u0005ADDED', true]);
    t.match(protobufCodec.decode(message.subarray(message.indexOf('k8s\0'))), { metadata: { name } });
  }
});

await t.test('a browser sends its token as a subprotocol, and gets its other one back', async (t) => {
  const legacy = '/api/v1/watch/namespaces/default/configmaps/b';
  using client = await open(legacy, { protocols: [tokenProtocol('admin'), 'base64.binary.k8s.io'] });
  t.strictSame([client.socket.protocol, await client.event()], ['base64.binary.k8s.io', 'ADDED b']);
  await t.rejects(open(legacy, { protocols: [tokenProtocol('joe'), 'any'] }), /response: 403/u);
  await t.rejects(open(legacy, { protocols: [tokenProtocol('wrong'), 'any'] }), /response: 401/u);
});

await t.test('a handshake is refused where upstream refuses it', async (t) => {
  const valid = {
    connection: 'keep-alive, Upgrade',
    upgrade: 'WebSocket',
    origin: 'localhost:80',
    'sec-websocket-version': '13',
    'sec-websocket-key': 'short',
  };
  for (const [changes, status, message] of [
    [{ origin: '' }, 403, /needs an Origin header/u],
    [{ origin: 'null' }, 403, /needs an Origin header/u],
    [{ 'sec-websocket-protocol': 'a, b' }, 400, /at most one subprotocol/u],
    [{ 'sec-websocket-version': '8' }, 400, /bad WebSocket Version/u],
    [{ 'sec-websocket-key': '' }, 400, /mismatch challenge/u],
  ] as const)
    t.match(await api.request('GET', watch, { headers: { ...valid, ...changes } }), { status, body: { message } });
  t.match(await api.request('GET', `${watch}&labelSelector=(`, { headers: valid }), { status: 400 });
  t.match(await api.request('GET', configMaps, { headers: valid }), { status: 200, body: { kind: 'ConfigMapList' } });
  const [response, socket] = (await once(api.open('GET', watch, { headers: valid }).end(), 'upgrade')) as [
    IncomingMessage,
    Socket,
  ];
  socket.destroy();
  t.equal(response.headers['sec-websocket-accept'], 'JQHdhQRrQ3pd0VAHx7vMGlEiL+4=', 'any key will do');
});

await t.test('pings are answered, messages are ignored, and closing ends the watch', async (t) => {
  using client = await open(watch);
  client.socket.send('ignored');
  client.socket.ping('hello');
  t.equal(String((await once(client.socket, 'pong'))[0]), 'hello');
  t.equal(await openWatches(), 1);
  client.socket.close();
  await once(client.socket, 'close');
  t.equal(await openWatches(), 0);
});

await t.test('a large message is not collected, but ends the watch', async (t) => {
  using client = await open(watch);
  client.socket.send(Buffer.alloc(100_000), { fin: false });
  await settle();
  t.equal(await openWatches(), 0);
});

await t.test('a client that sends pings without reading gets no pong for most of them', async (t) => {
  using client = await open(watch);
  let pongs = 0;
  client.socket.on('pong', () => pongs++).pause();
  for (let i = 0; i < 5000; i++) client.socket.ping(String(i).padStart(100));
  await settle();
  client.socket.resume();
  for await (const [data] of on(client.socket, 'pong')) if (String(data).endsWith('4999')) break;
  t.ok(pongs < 2500, `${pongs} pongs`);
});

await t.test('a timeout closes the WebSocket normally', async (t) => {
  using client = await open(`${watch}&timeoutSeconds=5`);
  const closed = once(client.socket, 'close');
  await store.clock.advance(5000);
  t.equal((await closed)[0], 1000);
  t.equal(await openWatches(), 0);
});

await t.test('a watch holds no seat after its initial events, and ends at shutdown', async (t) => {
  await using own = await startVirtualStore();
  const server = await ApiFixture.start(own);
  using client = await open('/api/v1/namespaces?watch=true', {}, server);
  await client.next();
  await settle();
  const { text: metrics } = await server.request('GET', '/metrics');
  t.match(metrics, /^apiserver_flowcontrol_current_executing_requests\{.*"exempt".*\} 1$/mu, 'only /metrics itself');
  const closed = once(client.socket, 'close');
  await server[Symbol.asyncDispose]();
  t.equal((await closed)[0], 1000);
});

await t.test('a slow reader gets 410, and does not hold up another watch', slow, async (t) => {
  const only = `${watch}&fieldSelector=metadata.name%3Da`;
  using stalled = await open(only);
  using reading = await open(only);
  stalled.socket.pause();
  await reading.next();
  for (let i = 0; i < 40; i++) {
    const data = { large: String(i).padEnd(1_000_000) };
    await api.request('PUT', `${configMaps}/a`, { body: { metadata: { name: 'a' }, data } });
    await reading.next();
  }
  const closed = once(stalled.socket, 'close');
  stalled.socket.resume();
  const events = [await stalled.event()];
  while (events.at(-1) !== 'ERROR 410') events.push(await stalled.event());
  t.ok(events.length < 10, events.join(', '));
  t.equal((await closed)[0], 1000);
});
