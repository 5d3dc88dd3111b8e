import { once } from 'node:events';
import { createServer, type RequestListener, type ServerResponse } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import { connect, type AddressInfo, type Socket } from 'node:net';
import { Readable } from 'node:stream';
import { connect as connectTls } from 'node:tls';
import { selfSignedCertificate, VirtualClock } from '@naru/testkit';
import t, { type Test } from '@naru/testkit/tap';
import { onUpgrade, UPGRADE_WAIT_MS, upgradeResponse } from '../src/http/upgrades.ts';

const certificate = await selfSignedCertificate('server', ['127.0.0.1']);
const get = (path: string): string => `GET ${path} HTTP/1.1\r\nhost: a\r\n\r\n`;
const upgrade = (path: string): string =>
  `GET ${path} HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: echo\r\n\r\n`;
const switched = 'HTTP/1.1 101 Switching Protocols\r\n\r\n';
const megabyte = 'x'.repeat(2 ** 20);

interface Connection {
  readonly client: Socket;
  readonly clock: VirtualClock;
  /** Responses to `/held`, which the test ends. */
  readonly held: ServerResponse[];
  /** Sockets that were upgraded. */
  readonly upgraded: Socket[];
  readonly received: () => string;
  /** Resolves when the received text ends with `suffix`. */
  readonly receive: (suffix: string) => Promise<void>;
  /** Resolves when the server has parsed the upgrade. */
  readonly parsed: Promise<unknown>;
}

/** A connection to a server whose upgrade is an echo. */
async function open(t: Test, scheme: string): Promise<Connection> {
  const held: ServerResponse[] = [];
  const upgraded: Socket[] = [];
  const respond: RequestListener = ({ url }, response) => {
    if (url === '/held') held.push(response);
    else if (url === '/large') Readable.from([...Array.from({ length: 8 }, () => megabyte), 'last']).pipe(response);
    else response.end(megabyte);
  };
  const server = scheme === 'https' ? createSecureServer(certificate, respond) : createServer(respond);
  const clock = new VirtualClock();
  onUpgrade(
    server,
    (request, socket, head) => {
      if (request.url === '/refused') {
        upgradeResponse(request, socket).writeHead(403).end();
        return;
      }
      upgraded.push(socket);
      socket.write(switched);
      socket.unshift(head);
      socket.on('data', (chunk) => socket.write(chunk)).on('end', () => socket.end());
    },
    clock,
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const target = { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
  const client = scheme === 'https' ? connectTls({ ...target, ca: certificate.cert }) : connect(target);
  let received = '';
  // Searching `received` after each chunk would copy it each time.
  let tail = '';
  client.setEncoding('latin1').on('data', (text: string) => {
    received += text;
    tail = (tail + text).slice(-100);
  });
  t.teardown(async () => {
    client.destroy();
    await once(server.close(), 'close');
  });
  const receive = async (suffix: string): Promise<void> => {
    while (!tail.endsWith(suffix)) await once(client, 'data');
  };
  return { client, clock, held, upgraded, received: () => received, receive, parsed: once(server, 'upgrade') };
}

for (const scheme of ['http', 'https']) {
  await t.test(`${scheme}: an upgrade waits for the response before it, and loses no byte`, async (t) => {
    const { client, clock, held, upgraded, receive, parsed } = await open(t, scheme);
    client.write(`${get('/held')}${upgrade('/')}one `);
    await parsed;
    client.write('two ');
    t.equal(upgraded.length, 0);
    held[0]?.end('body');
    await receive(`body${switched}one two `);
    t.notOk(upgraded[0]?.timeout, 'the keep-alive timeout does not apply to the stream');
    await clock.advance(UPGRADE_WAIT_MS);
    client.write('three');
    await receive('one two three');
  });

  await t.test(`${scheme}: a response that waits for the socket to drain is written whole`, async (t) => {
    const { client, received, receive } = await open(t, scheme);
    client.write(get('/large') + upgrade('/'));
    await receive(switched);
    t.ok(received().length > 8 * megabyte.length);
    t.ok(received().endsWith(`last\r\n0\r\n\r\n${switched}`));
  });

  await t.test(`${scheme}: a connection that was paused by queued responses is read again`, async (t) => {
    const { client, held, received, receive, parsed } = await open(t, scheme);
    client.write(get('/held') + get('/') + get('/') + upgrade('/'));
    await parsed;
    held[0]?.end();
    await receive(switched);
    client.write('echo');
    await receive(`${switched}echo`);
    t.same(received().match(/HTTP\/1.1 \d+/gu), [...Array.from({ length: 3 }, () => 'HTTP/1.1 200'), 'HTTP/1.1 101']);
  });

  await t.test(`${scheme}: a refusal follows the earlier response and closes the connection`, async (t) => {
    const { client, received } = await open(t, scheme);
    client.write(get('/') + upgrade('/refused'));
    await once(client, 'close');
    t.same(received().match(/HTTP\/1.1 \d+/gu), ['HTTP/1.1 200', 'HTTP/1.1 403']);
  });

  await t.test(`${scheme}: no upgrade follows a response that closes the connection`, async (t) => {
    const { client, held, upgraded, parsed } = await open(t, scheme);
    client.write(get('/held') + upgrade('/'));
    await parsed;
    held[0]?.setHeader('connection', 'close').end();
    await once(client, 'close');
    t.equal(upgraded.length, 0);
  });

  for (const ending of ['the client leaves', 'the wait times out'])
    await t.test(`${scheme}: pending responses are aborted when ${ending}`, async (t) => {
      const { client, clock, held, upgraded, parsed } = await open(t, scheme);
      client.write(get('/held') + get('/held') + upgrade('/'));
      await parsed;
      const closed = held.map(async (each) => await once(each, 'close'));
      if (ending === 'the client leaves') client.destroy();
      else await clock.advance(UPGRADE_WAIT_MS);
      t.equal((await Promise.all(closed)).length, 2);
      t.equal(upgraded.length, 0);
    });
}
