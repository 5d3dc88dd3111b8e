// gRPC over TLS, with etcdctl as the client.
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import t from '@naru/testkit/tap';
import { EtcdClient } from '@naru/etcd-client';
import { TestAuthority } from '@naru/testkit';
import { startTestServer } from '../server/test-server.ts';

await t.test('a TLS port selects gRPC or the gateway by ALPN, and requires a client certificate', async (t) => {
  const dir = t.testdir();
  const file = (name: string): string => join(dir, name);
  const authority = await TestAuthority.create('ca');
  const tls = {
    ca: authority.cert,
    ...(await authority.issue({ subject: [{ CN: ['member'] }], hosts: ['127.0.0.1'] })),
  };
  writeFileSync(file('ca.crt'), tls.ca);
  writeFileSync(file('tls.crt'), tls.cert);
  writeFileSync(file('tls.key'), tls.key);
  await using secure = await startTestServer({
    listenClient: [{ host: '127.0.0.1', port: 0, tls: true }],
    tls,
    clientCertAuth: true,
  });
  const url = secure.url.replace('http:', 'https:');
  await using client = new EtcdClient({ endpoints: [url], tls });
  await client.put({ key: Buffer.from('a'), value: Buffer.from('b') });
  const argv = ['--endpoints', url, '--cacert', file('ca.crt')];
  const certificate = ['--cert', file('tls.crt'), '--key', file('tls.key')];
  const options = { encoding: 'utf8', env: { ...process.env, ETCDCTL_API: '3' } } as const;
  const etcdctl = async (...args: string[]): Promise<string> =>
    await new Promise((resolve) =>
      execFile('etcdctl', [...argv, ...args], options, (error, stdout) => resolve(error === null ? stdout : 'failed')),
    );
  t.equal(await etcdctl(...certificate, 'get', 'a'), 'a\nb\n');
  t.match(await etcdctl(...certificate, 'endpoint', 'status'), /3\.4\.\d+/u);
  t.equal(await etcdctl('--dial-timeout=1s', '--command-timeout=1s', 'get', 'a'), 'failed');
  // The certificate's common name is the user.
  for (const argv of [
    ['user', 'add', 'root', '--new-user-password=r'],
    ['user', 'grant-role', 'root', 'root'],
    ['user', 'add', 'member', '--no-password'],
    ['role', 'add', 'reader'],
    ['role', 'grant-permission', 'reader', 'read', 'a'],
    ['user', 'grant-role', 'member', 'reader'],
    ['auth', 'enable'],
  ])
    t.not(await etcdctl(...certificate, ...argv), 'failed', argv.join(' '));
  t.equal(await etcdctl(...certificate, 'get', 'a'), 'a\nb\n');
  t.equal(await etcdctl(...certificate, 'put', 'a', 'c'), 'failed');
  t.equal(await etcdctl(...certificate, '--user=root:r', 'put', 'a', 'c'), 'OK\n', 'a token takes precedence');
  t.equal((await client.range({ key: Buffer.from('a') })).count, 1, 'unlike etcd, through the gateway too');
  const chosen = await new Promise((resolve) => {
    const socket = connectTls(
      { port: Number(new URL(url).port), host: '127.0.0.1', ...tls, ALPNProtocols: ['h2', 'http/1.1'] },
      () => {
        resolve(socket.alpnProtocol);
        socket.destroy();
      },
    );
  });
  t.equal(chosen, 'http/1.1', 'a client that offers both gets the gateway');
});
