import { once } from 'node:events';
import { request, type IncomingMessage } from 'node:http';
import { connect } from 'node:http2';
import { text } from 'node:stream/consumers';
import { eventually, settle, VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { messageHead } from '../../src/grpc/frame-reader.ts';
import { Messages } from '../../src/grpc/messages.ts';
import { startInProcessServer, startTestServer, type TestServer } from './test-server.ts';

const backlogBytesMax = 300_000;
const key = Buffer.from('a');

async function putAndWait(server: TestServer, clock: VirtualClock): Promise<void> {
  const put = { key: key.toString('base64'), value: Buffer.alloc(400_000).toString('base64') };
  for (let i = 0; i < 3; i++) await (await server.fetch('/v3/kv/put', JSON.stringify(put))).text();
  await settle();
  await clock.advance(2000);
}

await t.test("a stalled watch of the gateway is disconnected above the limit on all clients' buffers", async (t) => {
  const clock = new VirtualClock();
  await using server = await startInProcessServer({ clock, backlogBytesMax });
  const watch = request({ path: '/v3/watch', method: 'POST', createConnection: server.connect });
  watch.end(JSON.stringify({ create_request: { key: key.toString('base64') } }));
  const [response] = (await once(watch, 'response')) as [IncomingMessage];
  await putAndWait(server, clock);
  await t.rejects(text(response), { code: 'ECONNRESET' });
});

await t.test("a stalled gRPC watch is reset above the limit on all clients' buffers", async (t) => {
  const clock = new VirtualClock();
  await using server = await startTestServer({ clock, backlogBytesMax });
  const session = connect(server.url);
  const headers = { ':method': 'POST', ':path': '/etcdserverpb.Watch/Watch', 'content-type': 'application/grpc' };
  const stream = session.request(headers).on('error', () => undefined);
  const message = (await Messages.load()).encode('WatchRequest', { create_request: { key } });
  stream.write(Buffer.concat([messageHead([message]), message]));
  await once(stream, 'response');
  await putAndWait(server, clock);
  await t.resolves(eventually(() => stream.closed));
  session.destroy();
});
