import { createSocket, type RemoteInfo } from 'node:dgram';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { text } from 'node:stream/consumers';
import { freePort } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { relayDns } from '../src/host/network/dns-relay.ts';

const host = '127.0.0.1';

await t.test('the DNS relay skips a resolver that is down, and limits the pending queries', async (t) => {
  const [port, relayPort] = [await freePort(), await freePort()];
  await using udp = createSocket('udp4').bind(port, host);
  await using tcp = createServer((socket) => socket.end('over TCP')).listen(port, host);
  await Promise.all([once(udp, 'listening'), once(tcp, 'listening')]);
  await using _relay = await relayDns(
    { host, port: relayPort },
    { hosts: () => ['127.0.0.2', host], port, pendingMax: 1 },
  );
  await using client = createSocket('udp4');
  const exchange = async (...queries: readonly string[]): Promise<string> => {
    for (const each of queries) client.send(each, relayPort, host);
    const [query, from] = (await once(udp, 'message')) as [Buffer, RemoteInfo];
    udp.send(`answer to ${query.toString()}`, from.port, from.address);
    return String(await once(client, 'message').then(([answer]: unknown[]) => answer));
  };
  let received = 0;
  udp.on('message', () => received++);
  t.equal(await exchange('first', 'dropped'), 'answer to first');
  t.equal(await exchange('second'), 'answer to second');
  t.equal(await text(connect(relayPort, host)), 'over TCP');
  t.equal(received, 2);
});
