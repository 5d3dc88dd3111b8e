// Client certificates: access to the ports, and the user name.
import { once } from 'node:events';
import { request } from 'node:https';
import { connect as connectHttp2 } from 'node:http2';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { parseFlags, silentLogger, type TlsMaterial } from '@naru/component';
import { checkEndpoint, EtcdClient } from '@naru/etcd-client';
import { TestAuthority, testEnvironment } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { flags, toOptions } from '../../src/flags.ts';
import { start } from '../../src/server.ts';
import { startTestServer } from './test-server.ts';

const authority = await TestAuthority.create('ca');
const ca = authority.cert;
const identity = async (name: string, issuer = authority): Promise<Required<TlsMaterial>> => ({
  ca,
  ...(await issuer.issue({ subject: [{ CN: [name] }], hosts: ['127.0.0.1'] })),
});
const [member, root, reader, stranger] = await Promise.all([
  identity('member'),
  identity('root'),
  identity('reader'),
  identity('stranger'),
]);
const forged = await identity('root', await TestAuthority.create('ca'));
const listenClient = [{ host: '127.0.0.1', port: 0, tls: true }];
const key = Buffer.from('a');

/** The status and body; a POST if there is a body. */
async function ask(
  url: string,
  tls: TlsMaterial,
  body?: object,
  headers: Record<string, string> = {},
): Promise<string> {
  return await new Promise((resolve, reject) => {
    request(url, { ...tls, agent: false, method: body === undefined ? 'GET' : 'POST', headers }, (response) => {
      text(response).then((answer) => resolve(`${response.statusCode} ${answer}`), reject);
    })
      .on('error', reject)
      .end(JSON.stringify(body));
  });
}

/** The gRPC status of a range of `key`. */
async function grpcRange(url: string, tls: TlsMaterial): Promise<string> {
  const session = connectHttp2(url, tls).on('error', () => {});
  try {
    const headers = { ':method': 'POST', ':path': '/etcdserverpb.KV/Range', 'content-type': 'application/grpc' };
    const stream = session.request(headers).end(Buffer.from([0, 0, 0, 0, 3, 0x0a, 1, ...key]));
    let status = 'none';
    for (const event of ['response', 'trailers'])
      stream.on(event, (fields: Record<string, string>) => (status = fields['grpc-status'] ?? status));
    await once(stream.resume(), 'close').catch(() => undefined);
    return status;
  } finally {
    session.destroy();
  }
}

async function enableUsers(url: string): Promise<void> {
  const calls: readonly (readonly [string, object])[] = [
    ['user/add', { name: 'root', password: 'secret' }],
    ['role/add', { name: 'root' }],
    ['user/grant', { user: 'root', role: 'root' }],
    ['user/add', { name: 'reader', options: { no_password: true } }],
    ['role/add', { name: 'reader' }],
    ['role/grant', { name: 'reader', perm: { permType: 'READ', key: key.toString('base64') } }],
    ['user/grant', { user: 'reader', role: 'reader' }],
    ['enable', {}],
  ];
  for (const [path, body] of calls) t.match(await ask(`${url}/v3/auth/${path}`, root, body), /^200 /u, path);
}

await t.test('a trusted CA alone requires client certificates on the client, metrics and peer ports', async (t) => {
  const dir = t.testdir({ ca, cert: member.cert, key: member.key });
  const urls = ['listen-client', 'advertise-client', 'listen-metrics', 'listen-peer', 'initial-advertise-peer'];
  const argv = [
    '--name=a',
    `--data-dir=${join(dir, 'data')}`,
    '--initial-cluster=a=https://127.0.0.1:0',
    ...urls.map((each) => `--${each}-urls=https://127.0.0.1:0`),
    ...['--', '--peer-'].flatMap((side) => [
      `${side}cert-file=${join(dir, 'cert')}`,
      `${side}key-file=${join(dir, 'key')}`,
      `${side}trusted-ca-file=${join(dir, 'ca')}`,
    ]),
  ];
  const ports = new Map<string, string>();
  const logger = silentLogger();
  logger.info = (fields: unknown) => {
    const { purpose, port } = fields as { readonly purpose?: string; readonly port: number };
    if (purpose !== undefined) ports.set(purpose, `https://127.0.0.1:${port}`);
  };
  await using _member = await start(await toOptions(parseFlags(flags, argv)), testEnvironment({ logger }));
  for (const [purpose, path] of Object.entries({ client: '/livez', metrics: '/livez', peer: '/members' })) {
    const url = `${ports.get(purpose)}${path}`;
    t.match(await ask(url, root), /^200 /u, purpose);
    await t.rejects(
      ask(url, { ca }),
      { code: 'ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED' },
      `${purpose}: no certificate`,
    );
    await t.rejects(ask(url, forged), { code: 'ECONNRESET' }, `${purpose}: another CA`);
  }
  const client = ports.get('client') ?? '';
  t.same([await grpcRange(client, root), await grpcRange(client, { ca })], ['0', 'none']);
  t.match(await checkEndpoint(client, { tls: { ca } }), { cause: 'tls', message: /Set --etcd-certfile/u });
  t.match(await checkEndpoint(client), { cause: 'tls', message: /Check --etcd-cafile/u });
  t.match(await checkEndpoint(client.replace('https', 'http')), { cause: 'unreachable', message: /use https:/u });
});

await t.test('with --client-cert-auth the common name is the user on the gateway, as over gRPC', async (t) => {
  await using server = await startTestServer({ listenClient, tls: member, clientCertAuth: true, bcryptCost: 4 });
  const url = server.url.replace('http:', 'https:');
  await enableUsers(url);

  await using admin = new EtcdClient({ endpoints: [url], tls: root });
  const { id } = await admin.leaseGrant({ ttl: 100 });
  const { header } = await admin.txn({ success: [{ requestPut: { key, lease: id } }] });
  t.equal((await admin.leaseKeepAlive(id)).ttl, 100);
  t.same((await admin.leaseTimeToLive({ id, keys: true })).keys, [key]);
  for await (const { events, canceled } of admin.watch({ key, startRevision: header.revision })) {
    t.notOk(canceled);
    if (events.length > 0) break;
  }
  await admin.compact({ revision: header.revision });
  await admin.leaseRevoke(id);
  t.same(await admin.countMembers(), { members: 1, down: 0, hasLeader: true });
  t.equal(await checkEndpoint(url, { tls: root }), undefined);
  for (const path of ['maintenance/snapshot', 'maintenance/hash', 'auth/user/list']) {
    t.match(await ask(`${url}/v3/${path}`, root, {}), /^200 /u, path);
    t.match(await ask(`${url}/v3/${path}`, reader, {}), /^403 /u, path);
  }

  await using limited = new EtcdClient({ endpoints: [url], tls: reader });
  t.equal((await limited.range({ key })).count, 0);
  await t.rejects(limited.put({ key }), { code: 'permissionDenied' });
  for await (const response of limited.watch({ key: Buffer.from('b') })) {
    t.match(response, { canceled: true, cancelReason: /permission denied/u });
    break;
  }
  t.match(await checkEndpoint(url, { tls: reader }), { cause: 'unauthorized' });

  const range = async (tls: TlsMaterial, headers: Record<string, string> = {}): Promise<string> =>
    await ask(`${url}/v3/kv/range`, tls, { key: key.toString('base64') }, headers);
  t.match(await range(stranger), /^403 /u, 'the common name is not a user');
  t.same([await grpcRange(url, reader), await grpcRange(url, stranger)], ['0', '7']);
  await t.rejects(range(forged), { code: 'ECONNRESET' }, 'the name of a user, signed by another CA');
  t.match(await range(root, { authorization: 'wrong' }), /^401 /u, 'a token takes precedence');
  t.match(
    await range(root, { origin: 'https://example.org' }),
    /user name is empty/u,
    'a browser request is not authenticated by its certificate',
  );
  t.match(await ask(`${url}/readyz`, stranger), /^200 /u, 'probes need no user');
});

await t.test('without --client-cert-auth a certificate does not authenticate a user, as in etcd', async (t) => {
  await using server = await startTestServer({ listenClient, tls: member, bcryptCost: 4 });
  const url = server.url.replace('http:', 'https:');
  await enableUsers(url);
  t.match(await checkEndpoint(url, { tls: root }), { cause: 'unauthorized', message: /user name is empty/u });
  t.equal(await grpcRange(url, root), '3');
});
