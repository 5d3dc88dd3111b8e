import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { Agent, createServer, request } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { TestAuthority, VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { ClientCertificates, TokenFile } from '../src/index.ts';

const dir = await mkdtemp(join(tmpdir(), 'naru-tls-'));
t.teardown(async () => await rm(dir, { recursive: true, force: true }));
const authority = await TestAuthority.create('ca');

await t.test('a client certificate stops authenticating when it expires, even on an open connection', async (t) => {
  const clock = new VirtualClock();
  const certificates = new ClientCertificates(clock);
  const subject = [{ O: ['devs'] }, { CN: ['jane'] }];
  const jane = await authority.issue({ subject, notAfter: new Date(Date.now() + 3_600_000) });
  const stranger = await (await TestAuthority.create('other')).issue({ subject });
  const serving = await authority.issue({ subject: [{ CN: ['server'] }], hosts: ['127.0.0.1'] });
  const server = createServer(
    { ...serving, ca: authority.cert, requestCert: true, rejectUnauthorized: false },
    ({ socket }, response) => {
      const { commonName, organizations } = certificates.of(socket) ?? {};
      response.end(JSON.stringify({ commonName, organizations, port: socket.remotePort }));
    },
  ).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close());
  const { port } = server.address() as AddressInfo;
  const askerOf = (
    client: object,
  ): (() => Promise<{ port: number; commonName?: string; organizations?: string[] }>) => {
    const agent = new Agent({ keepAlive: true, maxSockets: 1, ca: authority.cert, ...client });
    t.teardown(() => agent.destroy());
    return async () => {
      const asked = request({ host: '127.0.0.1', port, agent }).end();
      const [answer] = (await once(asked, 'response')) as [NodeJS.ReadableStream];
      return JSON.parse(await text(answer)) as { port: number };
    };
  };
  const ask = askerOf(jane);
  const first = await ask();
  t.match(first, { commonName: 'jane', organizations: ['devs'] });
  await clock.advance(Date.now() + 2 * 3_600_000 - clock.now());
  t.strictSame(await ask(), { port: first.port }, 'expired, on the same connection');
  t.notHas(await askerOf({})(), { commonName: 'jane' }, 'no certificate');
  t.notHas(await askerOf(stranger)(), { commonName: 'jane' }, 'signed by another CA');
});

await t.test(
  'a token file is reloaded after a minute, and the last token is kept while it is unreadable',
  async (t) => {
    const clock = new VirtualClock();
    const path = join(dir, 'token');
    const file = new TokenFile(path, clock);
    await t.rejects(file.read(), /ENOENT/u);
    await writeFile(path, 'one\n');
    t.equal(await file.read(), 'one');
    await writeFile(path, 'two\n');
    t.equal(await file.read(), 'one');
    await clock.advance(60_000);
    t.equal(await file.read(), 'two');
    await rm(path);
    await clock.advance(60_000);
    t.equal(await file.read(), 'two');
  },
);

await t.test('clients trust the system CA bundle', slow, async (t) => {
  const { cert, key } = await authority.issue({ subject: [{ CN: ['x'] }], hosts: ['127.0.0.1'] });
  const server = createServer({ cert, key }, (_request, response) => response.end('ok')).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close());
  const bundle = join(dir, 'machine.pem');
  await writeFile(bundle, authority.cert);
  const { port } = server.address() as AddressInfo;
  const { stdout } = await promisify(execFile)(
    process.execPath,
    [join(import.meta.dirname, 'fixtures', 'ask-server.ts'), String(port)],
    { env: { SSL_CERT_FILE: bundle, SSL_CERT_DIR: dir } },
  );
  t.equal(stdout, 'UNABLE_TO_VERIFY_LEAF_SIGNATURE, then ok\n');
});
