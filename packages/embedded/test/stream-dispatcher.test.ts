import { once } from 'node:events';
import type { RequestListener, ServerResponse } from 'node:http';
import { text } from 'node:stream/consumers';
import { acceptStream, http } from '@naru/component';
import { StreamDispatcher } from '@naru/component/stream-dispatcher';
import { slow } from '@naru/testkit/scale';
import t, { type Test } from '@naru/testkit/tap';
import { InProcessNetwork } from '../src/in-process-network.ts';

function serve(t: Test, listener: RequestListener, connectionsMax?: number) {
  const network = new InProcessNetwork();
  const server = http.createServer(listener);
  const counts = { connections: 0 };
  server.on('connection', () => counts.connections++);
  const dispatcher = new StreamDispatcher(
    network.connectTo({ accept: (stream) => acceptStream(server, stream) }),
    connectionsMax,
  );
  t.teardown(() => network[Symbol.dispose]());
  return { network, dispatcher, counts };
}

const echo: RequestListener = (request, response) => void text(request).then((body) => response.end(body));
const get = { method: 'GET', path: '/' } as const;

await t.test('requests share a bounded pool, and any method may have a body of any size', slow, async (t) => {
  const { dispatcher, counts } = serve(t, echo, 2);
  const bodies = Array.from({ length: 8 }, (_, i) => 'é'.repeat(i * 200_000));
  const echoed = bodies.map(
    async (body) => await (await dispatcher.request({ method: 'DELETE', path: '/', body })).body.text(),
  );
  t.ok((await Promise.all(echoed)).every((body, i) => body === bodies[i]));
  t.equal(counts.connections, 2);
});

await t.test('an aborted request closes its response on the server', async (t) => {
  const served = Promise.withResolvers<ServerResponse>();
  const { dispatcher } = serve(t, (_request, response) => served.resolve(response));
  const abort = new AbortController();
  const rejected = t.rejects(dispatcher.request({ ...get, signal: abort.signal }), /gave up/u);
  const closed = once(await served.promise, 'close');
  abort.abort(new Error('gave up'));
  await rejected;
  await t.resolves(closed);
});

await t.test('a truncated response is an error', async (t) => {
  const { dispatcher } = serve(t, (_request, response) => response.write('part', () => response.destroy()));
  await t.rejects(async () => await (await dispatcher.request(get)).body.text(), { code: 'ECONNRESET' });
});

await t.test('destroy fails the running, queued and later requests', async (t) => {
  const { dispatcher } = serve(t, () => {}, 1);
  const earlier = [dispatcher.request(get), dispatcher.request(get)];
  const results = Promise.allSettled(earlier);
  await dispatcher.destroy();
  t.match(await results, [{ reason: { code: 'UND_ERR_DESTROYED' } }, { reason: { code: 'UND_ERR_DESTROYED' } }]);
  await t.rejects(dispatcher.request(get), { code: 'UND_ERR_DESTROYED' });
});

await t.test('a failure to connect rejects the request', async (t) => {
  const { network, dispatcher } = serve(t, echo);
  network[Symbol.dispose]();
  await t.rejects(dispatcher.request(get), { code: 'ECONNREFUSED' });
});
