import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect, type AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { setImmediate as nextTurn } from 'node:timers/promises';
import t from '@naru/testkit/tap';
import { Listeners } from '../src/server/listeners.ts';

const CROWD = 128;

await t.test(
  'a burst of connections is accepted in few turns of the event loop, and served after the listeners close',
  async (t) => {
    const [host, otherHost] = ['127.0.0.1', '127.0.0.2'];
    const predecessor = createServer().listen({ host, port: 0, reusePort: true });
    await once(predecessor, 'listening');
    const { port } = predecessor.address() as AddressInfo;
    let accepted = 0;
    const server = createServer((_request, response) => void response.end('ok')).on('connection', () => accepted++);
    const listeners = new Listeners(server);
    t.equal(await listeners.listen([host, otherHost], port), port);
    predecessor.close();

    const last = connect(port, otherHost);
    const crowd = Array.from({ length: CROWD }, () => connect(port, host));
    await Promise.all([last, ...crowd].map(async (each) => await once(each, 'connect')));
    for (let turns = 0; turns < CROWD / 4; turns++) await nextTurn();
    t.equal(accepted, CROWD + 1);

    let isClosed = false;
    const closed = listeners.close().then(() => (isClosed = true));
    const answers = await Promise.all(crowd.map(async (each) => await text(each.end('GET / HTTP/1.0\r\n\r\n'))));
    t.strictSame(new Set(answers.map((each) => each.slice(-2))), new Set(['ok']));
    await t.rejects(once(connect(port, host), 'connect'), { code: 'ECONNREFUSED' });
    t.notOk(isClosed, 'a connection to the other address is still open');
    last.destroy();
    await closed;
  },
);

await t.test('listening fails if the port is in use', async (t) => {
  await using holder = createServer().listen(0, '127.0.0.1');
  await once(holder, 'listening');
  const { port } = holder.address() as AddressInfo;
  await t.rejects(new Listeners(createServer()).listen(['127.0.0.1'], port), { code: 'EADDRINUSE' });
});
