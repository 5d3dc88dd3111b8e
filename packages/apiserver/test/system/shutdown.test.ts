/** Shutdown with open TCP connections. The handover and the drain take real time. */
import { once } from 'node:events';
import { Agent, get } from 'node:http';
import { connect } from 'node:net';
import t from '@naru/testkit/tap';
import { eventually, freePort } from '@naru/testkit';
import { ApiFixture, startStore } from '../api-fixture.ts';

await using store = await startStore();
const configMaps = '/api/v1/namespaces/default/configmaps';
const authorization = 'authorization: Bearer admin';

await t.test('clients with open connections lose no request when another server shares the port', async (t) => {
  const port = await freePort();
  const api = await ApiFixture.start(store, { port });
  await using _other = await ApiFixture.start(store, { port });
  const agent = new Agent({ keepAlive: true, maxSockets: 8 });
  t.teardown(() => agent.destroy());
  const outcomes = new Map<string, number>();
  const stop = new AbortController();
  const clients = Array.from({ length: 8 }, async () => {
    while (!stop.signal.aborted) {
      const outcome = await new Promise<string>((resolve) => {
        const headers = { authorization: 'Bearer admin', 'content-type': 'application/json' };
        const request = get({ port, host: '127.0.0.1', path: `${configMaps}?limit=1`, headers, agent }, (response) => {
          response.resume().once('end', () => resolve(`${response.statusCode}`));
        });
        request.once('error', (error) => resolve(String(error)));
      });
      outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1);
    }
  });
  await eventually(() => (outcomes.get('200') ?? 0) > 50);
  await api[Symbol.asyncDispose]();
  const before = outcomes.get('200') ?? 0;
  await eventually(() => (outcomes.get('200') ?? 0) > before + 50);
  stop.abort();
  await Promise.all(clients);
  t.same([...outcomes.keys()], ['200']);
});

await t.test('during shutdown, a new request on an open connection gets 503 with Retry-After', async (t) => {
  const api = await ApiFixture.start(store);
  const port = Number(new URL(api.url).port);
  const head = `GET ${configMaps}?limit=1 HTTP/1.1\r\nhost: x\r\n${authorization}\r\n\r\n`;
  const socket = connect(port, '127.0.0.1');
  let text = '';
  socket.setEncoding('utf8').on('data', (chunk: string) => (text += chunk));
  socket.on('error', () => undefined);
  // A request that waits for a future revision keeps the connection from being idle.
  socket.write(`GET ${configMaps}?resourceVersion=99999999 HTTP/1.1\r\nhost: x\r\n${authorization}\r\n\r\n`);
  await eventually(async () => {
    const metrics = (await api.request('GET', '/metrics')).text;
    if (!/^apiserver_current_inflight_requests\{request_kind="readOnly"\} [1-9]/mu.test(metrics))
      throw new Error('not yet');
  });
  const watch = await api.stream('GET', `${configMaps}?watch=true`);
  const stopping = api[Symbol.asyncDispose]();
  // Watches end when the server starts draining.
  await once(watch.resume(), 'end');
  socket.write(head);
  if (!socket.closed) await once(socket, 'close');
  await stopping;
  t.match(text, /HTTP\/1\.1 504 /u, 'the request in flight completes');
  t.match(text, /HTTP\/1\.1 503 [\s\S]*retry-after: 1[\s\S]*apiserver is shutting down/iu);
});
