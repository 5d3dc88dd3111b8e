/** Authentication by client certificates, and by the headers of a front proxy. */
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { connect, createServer, type TLSSocket } from 'node:tls';
import { CertificateAuthority, DynamicTls, type Clock } from '@naru/component';
import { TestAuthority, VirtualClock, type CertifiedKey } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { createAuthenticator } from '../src/authentication/cluster-authenticator.ts';
import { identityHeaders } from '../src/authentication/request-header-authenticator.ts';
import { ServerMetrics } from '../src/server/metrics.ts';

const [clients, proxies] = await Promise.all([TestAuthority.create('clients'), TestAuthority.create('proxies')]);
const subject = [{ CN: ['proxy'] }];
const serving = await clients.issue({ subject, hosts: ['127.0.0.1'] });
await using server = createServer({
  ...serving,
  ca: [clients.cert, proxies.cert],
  requestCert: true,
  rejectUnauthorized: false,
});
await once(server.listen(0, '127.0.0.1'), 'listening');
using connections = new DisposableStack();

/** The server's end of a connection with this client certificate. */
async function socketOf(pair: Partial<CertifiedKey>): Promise<TLSSocket> {
  const client = connect({
    ...pair,
    ca: clients.cert,
    host: '127.0.0.1',
    port: (server.address() as AddressInfo).port,
  });
  const [socket] = (await once(server, 'secureConnection')) as [TLSSocket];
  for (const each of [client, socket]) connections.defer(() => each.destroy());
  return socket;
}

const names = {
  usernameHeaders: ['X-Remote-User', 'X-User'],
  uidHeaders: ['X-Remote-Uid'],
  groupHeaders: ['X-Remote-Group', 'X-Group'],
  extraHeadersPrefix: ['X-Remote-Extra-', 'X-Extra-'],
};
const authorityOf = ({ cert }: TestAuthority): CertificateAuthority =>
  new CertificateAuthority(new DynamicTls({ ca: cert }));

/** Resolves with the user, or with the status code of the refusal. */
async function userOf(
  socket: TLSSocket,
  headersDistinct: Record<string, string[]>,
  { allowedNames = [], clock = new VirtualClock() }: { allowedNames?: readonly string[]; clock?: Clock } = {},
): Promise<unknown> {
  const requestHeader = { ...names, allowedNames, authority: authorityOf(proxies) };
  return await createAuthenticator({ clock, clientAuthority: authorityOf(clients), requestHeader })
    .authenticate({ url: '/api', headers: {}, headersDistinct, socket } as unknown as IncomingMessage)
    .catch(({ code }: { readonly code: number }) => code);
}

const proxy = await socketOf(await proxies.issue({ subject }));
const asAlice = { 'x-remote-user': ['alice'] };
const alice = { name: 'alice', groups: ['system:authenticated'] };

await t.test(
  "identity headers count only with a valid certificate of the proxy's CA and an allowed name",
  async (t) => {
    t.same(await userOf(proxy, asAlice), alice);
    t.same(await userOf(proxy, asAlice, { allowedNames: ['other', 'proxy'] }), alice);
    t.equal(await userOf(proxy, asAlice, { allowedNames: ['other'] }), 401, 'another common name');
    t.equal(await userOf(proxy, { 'x-remote-group': ['system:masters'] }), 401, 'no user');
    t.equal(await userOf(await socketOf({}), asAlice), 401, 'no certificate');
    const early = await proxies.issue({ subject, notBefore: new Date('2080-01-01'), notAfter: new Date('2081-01-01') });
    t.equal(await userOf(await socketOf(early), asAlice), 401, 'a certificate that is not yet valid');
    t.match(
      await userOf(await socketOf(await clients.issue({ subject })), {
        ...asAlice,
        'x-remote-group': ['system:masters'],
      }),
      { name: 'proxy', groups: ['system:authenticated'] },
      'a certificate of the client CA authenticates its own subject',
    );
  },
);

await t.test('a certificate stops authenticating an open connection when it expires', async (t) => {
  const later = Date.now() + 7_200_000;
  const clock = Object.assign(new VirtualClock(), { now: () => later });
  t.equal(await userOf(proxy, asAlice, { clock }), 401);
});

await t.test('the remaining lifetime of a client certificate is measured for each request', async (t) => {
  const { clientCertificates, registry } = new ServerMetrics();
  const notAfter = new Date('2081-01-01');
  const clock = Object.assign(new VirtualClock(), { now: () => notAfter.getTime() - 90_000_000 });
  const socket = await socketOf(await clients.issue({ subject, notAfter }));
  for (const each of [socket, socket, await socketOf({})]) clientCertificates.observe(each, clock);
  const text = await registry.getSingleMetricAsString('apiserver_client_certificate_expiration_seconds');
  t.match(text, /\{le="86400"\} 0\n\w+\{le="172800"\} 2\n/u);
  t.match(text, /_sum 180000\n\w+_count 2$/u);
});

await t.test('the first user name counts, groups and extra values add up, and empty groups are dropped', async (t) => {
  const headers = {
    'x-remote-user': [''],
    'x-user': ['alice', 'bob'],
    'x-remote-uid': ['7'],
    'x-remote-group': ['a', ''],
    'x-group': ['b'],
    'x-remote-extra-example.com%2fscopes': ['read'],
    'x-extra-example.com%2fscopes': ['write'],
    'not-x-extra-a': ['ignored'],
  };
  t.same(await userOf(proxy, headers), {
    name: 'alice',
    uid: '7',
    groups: ['a', 'b', 'system:authenticated'],
    extra: { 'example.com/scopes': ['read', 'write'] },
  });
});

await t.test('the configured identity headers are recognized, so that they are not forwarded', async (t) => {
  const identity = ['x-user', 'x-remote-uid', 'x-group', 'x-extra-a'];
  const headers = [...identity, 'accept', 'not-x-extra-a'];
  t.same(headers.filter(identityHeaders(names)), identity);
  t.same(headers.filter(identityHeaders(undefined)), []);
});
