import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as turn } from 'node:timers/promises';
import { connect, createServer, type TLSSocket } from 'node:tls';
import type { AddressInfo } from 'node:net';
import t from '@naru/testkit/tap';
import { DynamicTls, RenewedConnections, renewServer, silentLogger } from '@naru/component';
import { selfSignedCertificate, VirtualClock } from '@naru/testkit';

const dir = await mkdtemp(join(tmpdir(), 'naru-tls-'));
t.teardown(async () => await rm(dir, { recursive: true }));

const [one, two] = [
  await selfSignedCertificate('one', ['localhost']),
  await selfSignedCertificate('two', ['localhost']),
];

await t.test('a server reloads a renewed certificate from its files', async (t) => {
  const files = { cert: join(dir, 'now.crt'), key: join(dir, 'now.key') };
  await Promise.all([writeFile(files.cert, one.cert), writeFile(files.key, one.key)]);
  const tls = await DynamicTls.ofFiles(files);
  const clock = new VirtualClock();
  const stop = new AbortController();
  const following = tls.follow({ clock, logger: silentLogger() }, stop.signal);
  const server = createServer(tls.current, (socket) => socket.on('data', (data) => socket.write(data)));
  renewServer(server, [tls], () => tls.current);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  const open = async (): Promise<TLSSocket> =>
    await new Promise((resolve, reject) => {
      const socket = connect({ port, host: '127.0.0.1', rejectUnauthorized: false }, () => resolve(socket));
      socket.once('error', reject);
    });
  const nameOf = (socket: TLSSocket): unknown => socket.getPeerCertificate().subject.CN;
  const old = await open();
  t.equal(nameOf(old), 'one');

  await writeFile(files.key, two.key);
  await clock.advance(60_000);
  t.equal(tls.current.cert, one.cert, 'a mismatched key is ignored');
  await writeFile(files.cert, two.cert);
  await clock.advance(60_000);
  t.equal(tls.current.cert, two.cert);
  const fresh = await open();
  t.equal(nameOf(fresh), 'two');
  const echoed = new Promise((resolve) => old.once('data', (data) => resolve(data.toString())));
  old.write('still here');
  t.equal(await echoed, 'still here', 'existing connections stay open');
  await rm(files.cert);
  await clock.advance(60_000);
  t.equal(tls.current.cert, two.cert, 'the previous certificate stays while a file is missing');

  stop.abort();
  await following;
  for (const socket of [old, fresh]) socket.destroy();
  server.close();
});

await t.test('a bundle that holds no certificate is refused', async (t) => {
  const tls = new DynamicTls({ ca: one.cert });
  t.throws(() => tls.use({ ca: '' }), /no certificate/u);
  t.throws(() => tls.use({ cert: one.cert, key: two.key }), /does not match/u);
  t.same(tls.current, { ca: one.cert });
  t.ok(tls.use({ ca: one.cert + two.cert }));
  t.notOk(tls.use({ ca: one.cert + two.cert }), 'an unchanged bundle is not a change');
});

await t.test('each renewal opens new connections once, and the old ones drain', async (t) => {
  const calls: string[] = [];
  const tls = new DynamicTls({ ca: one.cert });
  const connections = new RenewedConnections(tls, ({ ca }) => {
    const name = ca === one.cert ? 'one' : 'two';
    const note = async (what: string): Promise<void> => await Promise.resolve(void calls.push(`${what} ${name}`));
    return { name, close: async () => await note('close'), destroy: async () => await note('destroy') };
  });
  t.equal(connections.current, connections.current);
  tls.use({ ca: two.cert });
  t.equal(connections.current.name, 'two');
  t.same(calls, ['close one']);
  await turn();
  await connections[Symbol.asyncDispose]();
  t.same(calls, ['close one', 'destroy two']);
});
