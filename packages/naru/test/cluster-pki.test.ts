import { createHash, createPrivateKey, createPublicKey, X509Certificate } from 'node:crypto';
import { readFile, rm, stat, writeFile } from 'node:fs/promises';
import { createServer, request } from 'node:https';
import { basename, join } from 'node:path';
import t, { containing, type Test } from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { silentLogger, systemClock } from '@naru/component';
import { decodeYaml } from '@naru/component/configuration';
import { describeCluster } from '../src/machine/describe-machine.ts';
import { caCertHash } from '../src/membership/joining/discovery.ts';
import { CertificateAuthority } from '../src/pki/certificate-authority.ts';
import { certificateExpiries, earliestExpiry } from '../src/pki/certificate-expiry.ts';
import { ensureClusterPki, keepRenewed, type ClusterPkiOptions } from '../src/pki/cluster-pki.ts';
import { pkiOptions } from '../src/pki/pki-options.ts';
import { defaultOptions } from '../src/spec/options.ts';
import { flagValue } from '../src/spec/process-spec.ts';

const HOUR_MS = 3_600_000;

const pkiIn = (dir: string): ClusterPkiOptions => ({
  dir: join(dir, 'pki'),
  kubeconfigDir: dir,
  server: 'https://127.0.0.1:6443',
  apiserverHosts: ['localhost', '127.0.0.1'],
  storeMembers: [{ name: 'kv-1', hosts: ['127.0.0.1'] }],
  nodes: [{ name: 'node-1', number: 1, hosts: ['127.0.0.9'] }],
});

await t.test('the hash of a CA is the one that kubeadm prints, and survives renewal', async (t) => {
  const authority = await CertificateAuthority.create('ca', Date.now());
  const key = new X509Certificate(authority.pem.cert).publicKey.export({ type: 'spki', format: 'der' });
  t.equal(caCertHash(authority.pem.cert), `sha256:${createHash('sha256').update(key).digest('hex')}`);
  t.equal(caCertHash((await authority.renewed(Date.now())).pem.cert), caCertHash(authority.pem.cert));
});

await t.test(
  'keys in PKCS#8 are converted to the encoding of kubeadm, and the rest of a kubeconfig stays',
  async (t) => {
    const dir = t.testdir();
    await ensureClusterPki(pkiIn(dir));
    const names = ['admin.kubeconfig', 'admin.pem', 'scheduler.kubeconfig', join('pki', 'apiserver.key')];
    const readAll = async (): Promise<string[]> =>
      await Promise.all(names.map(async (name) => await readFile(join(dir, name), 'utf8')));
    await writeFile(join(dir, 'admin.kubeconfig'), '# my comment\n', { flag: 'a' });
    const current = await readAll();
    const asPkcs8 = (text: string): string =>
      text.replace(/-----BEGIN EC PRIVATE KEY-----[^-]+-----END EC PRIVATE KEY-----\n/u, (key) =>
        createPrivateKey(key).export({ type: 'pkcs8', format: 'pem' }).toString(),
      );
    for (const [i, name] of names.entries()) {
      const old = asPkcs8(current[i] ?? '').replaceAll(/LS0t[\w+/=]+/gu, (data) => btoa(asPkcs8(atob(data))));
      t.not(old, current[i], `${name} has an EC PRIVATE KEY`);
      await writeFile(join(dir, name), old);
    }
    await ensureClusterPki(pkiIn(dir));
    t.strictSame(await readAll(), current);
    t.equal((await stat(join(dir, 'admin.kubeconfig'))).mode & 0o777, 0o600);
  },
);

await t.test('certificates have the right CA, subject and file mode, and are kept on the next start', async (t) => {
  const dir = t.testdir();
  const pki = pkiIn(dir);
  await ensureClusterPki(pki);
  const read = async (name: string): Promise<string> => await readFile(join(dir, 'pki', name), 'utf8');
  const certificate = async (name: string): Promise<X509Certificate> => new X509Certificate(await read(`${name}.crt`));
  const [ca, etcdCa] = [await certificate('ca'), await certificate('etcd/ca')];
  t.ok(ca.ca && etcdCa.ca);
  const store = await certificate('apiserver-etcd-client');
  t.ok(store.verify(etcdCa.publicKey));
  t.notOk(store.verify(ca.publicKey), 'the store has a CA of its own');
  t.match((await certificate('kubelet-1')).subject, /O=system:nodes\s+CN=system:node:node-1/u);
  t.ok((await certificate('apiserver')).checkIP('127.0.0.1') !== undefined);
  const kubeconfig = decodeYaml(await readFile(join(dir, 'admin.kubeconfig'))).value as {
    users: [{ user: { 'client-certificate-data': string } }];
  };
  const admin = new X509Certificate(Buffer.from(kubeconfig.users[0].user['client-certificate-data'], 'base64'));
  t.match(admin.subject, /O=system:masters\s+CN=admin/u);

  const before = await read('apiserver.crt');
  await ensureClusterPki({ ...pki, nodes: [...pki.nodes, { name: 'node-2', number: 2, hosts: ['127.0.0.10'] }] });
  t.equal(await read('apiserver.crt'), before);
  t.ok((await certificate('kubelet-2')).verify(ca.publicKey), 'a new node is certified by the same CA');
  await mutualTls(t, read);
  const pem = await readFile(join(dir, 'admin.pem'), 'utf8');
  t.match(pem, /^(-----BEGIN (CERTIFICATE|EC PRIVATE KEY)-----\n[^-]+-----END \2-----\n){3}$/u);
  t.ok(new X509Certificate(pem).verify(ca.publicKey), 'the certificate comes first');
  t.equal(createPublicKey(await read('sa.pub')).asymmetricKeyType, 'rsa', 'tokens are signed with RS256');
  for (const name of ['admin.pem', 'admin.kubeconfig', 'pki/ca.key', 'pki/sa.key', 'pki/apiserver.key'])
    t.equal((await stat(join(dir, name))).mode & 0o777, 0o600, name);
});

await t.test('expired certificates are renewed at the start, under the same CAs', slow, async (t) => {
  const dir = t.testdir();
  const pki = pkiIn(dir);
  const dayMs = 86_400_000;
  const nowMs = Date.now();
  const yearOf = async (): Promise<number> => Number((await earliestExpiry(pki.dir, dir)).slice(0, 4));
  const read = async (name: string): Promise<string> => await readFile(join(dir, 'pki', name), 'utf8');
  await ensureClusterPki({ ...pki, nowMs: nowMs - 730 * dayMs });
  t.ok(new X509Certificate(await read('apiserver.crt')).validToDate.getTime() < nowMs, 'it has expired');
  const [ca, key] = [await read('ca.crt'), await read('sa.key')];
  await ensureClusterPki(pki);
  t.equal(
    await yearOf(),
    new Date(nowMs).getUTCFullYear() + 1,
    'all are valid for a year, including those in kubeconfigs',
  );
  t.strictSame([await read('ca.crt'), await read('sa.key')], [ca, key]);
  await mutualTls(t, read);

  const renewed = await read('apiserver.crt');
  await ensureClusterPki({ ...pki, nowMs: nowMs + 200 * dayMs });
  t.equal(await read('apiserver.crt'), renewed, 'more than a third of its life is left');
  await ensureClusterPki({ ...pki, nowMs: nowMs + 230 * dayMs });
  t.not(await read('apiserver.crt'), renewed);

  await ensureClusterPki({ ...pki, nowMs: nowMs + 5 * 365 * dayMs });
  const authority = new X509Certificate(await read('ca.crt'));
  t.not(authority.toString(), new X509Certificate(ca).toString(), 'CAs are renewed too');
  const old = new X509Certificate(renewed);
  t.ok(
    old.verify(authority.publicKey) && old.checkIssued(authority),
    'certificates from before the renewal stay valid',
  );
});

await t.test('a certificate is reissued if its names have changed or its key does not match', async (t) => {
  const dir = t.testdir();
  const pki = {
    dir: join(dir, 'pki'),
    kubeconfigDir: dir,
    server: 'https://127.0.0.1:6443',
    apiserverHosts: ['localhost', '127.0.0.1', '::1'],
    storeMembers: [{ name: 'kv-1', hosts: ['kv-1'] }],
    nodes: [],
  };
  const read = async (name: string): Promise<string> => await readFile(join(dir, 'pki', name), 'utf8');
  await ensureClusterPki(pki);
  const [server, member] = [await read('apiserver.crt'), await read('etcd/kv-1.crt')];
  await writeFile(join(pki.dir, 'etcd', 'kv-1.key'), await read('apiserver.key'));
  await ensureClusterPki(pki);
  t.equal(await read('apiserver.crt'), server);
  t.not(await read('etcd/kv-1.crt'), member, 'a crash between writing the certificate and its key is repaired');
  await ensureClusterPki({ ...pki, apiserverHosts: [...pki.apiserverHosts, 'naru.example.com'] });
  t.ok(new X509Certificate(await read('apiserver.crt')).checkHost('naru.example.com'));
});

await t.test("--tls-san adds names to an existing cluster's API server certificate", async (t) => {
  const dataDir = t.testdir();
  const issue = async (tlsSans?: string): Promise<X509Certificate> => {
    await ensureClusterPki(pkiOptions(describeCluster({ ...defaultOptions, dataDir, tlsSans })));
    return new X509Certificate(await readFile(join(dataDir, 'pki', 'apiserver.crt')));
  };
  t.notOk((await issue()).checkHost('api.a.example'));
  const names = '*.a.example,203.0.113.7';
  const certificate = await issue(names);
  t.ok(certificate.checkHost('api.a.example') && certificate.checkIP('203.0.113.7'));
  t.equal((await issue(names)).serialNumber, certificate.serialNumber, 'and it is issued only once');
});

await t.test('replacing a CA, directly or through a bundle, reissues its certificates', slow, async (t) => {
  const dir = t.testdir();
  const pki = pkiIn(dir);
  const read = async (name: string): Promise<string> => await readFile(join(dir, 'pki', name), 'utf8');
  const isOf = async (name: string, ca: string): Promise<boolean> =>
    new X509Certificate(await read(name)).verify(new X509Certificate(ca).publicKey);
  await ensureClusterPki(pki);
  const first = await read('ca.crt');
  await Promise.all([rm(join(pki.dir, 'ca.crt')), rm(join(pki.dir, 'ca.key'))]);
  await ensureClusterPki(pki);
  const second = await read('ca.crt');
  t.not(second, first);
  t.ok(await isOf('apiserver.crt', second));
  await mutualTls(t, read);
  t.notOk(await isOf('etcd/kv-1.crt', second), 'other CAs are unchanged');

  const third = await CertificateAuthority.create('third');
  await writeFile(join(pki.dir, 'ca.crt'), `${second}\n${third.pem.cert}`);
  await ensureClusterPki(pki);
  t.ok(await isOf('apiserver.crt', second), 'a later CA in the bundle is trusted, but does not sign');
  t.match(await readFile(join(dir, 'admin.pem'), 'utf8'), containing(third.pem.cert.trim()));
  await writeFile(join(pki.dir, 'ca.crt'), `${third.pem.cert}\n${second}`);
  await t.rejects(ensureClusterPki(pki), /the private key does not match the certificate/u);
  await writeFile(join(pki.dir, 'ca.key'), third.pem.key);
  await ensureClusterPki(pki);
  t.ok(await isOf('apiserver.crt', third.pem.cert));
  await mutualTls(t, read);
});

await t.test(
  'a running cluster renews every certificate before it expires, also after a failed attempt',
  slow,
  async (t) => {
    const dir = t.testdir();
    const certificateValidityMs = 20 * 3_600_000;
    const pki = { ...pkiIn(dir), certificateValidityMs };
    const startMs = Date.UTC(2026, 0, 1);
    await ensureClusterPki({ ...pki, nowMs: startMs });
    const caKeyFile = join(pki.dir, 'ca.key');
    const caKey = await readFile(caKeyFile, 'utf8');

    const stop = new AbortController();
    const expired: string[] = [];
    let nowMs = startMs;
    const sleep = async (): Promise<void> => {
      await writeFile(caKeyFile, nowMs === startMs ? 'damaged' : caKey);
      nowMs += HOUR_MS;
      for (const { name, notAfterMs } of await certificateExpiries(pki.dir, dir))
        if (notAfterMs <= nowMs) expired.push(name);
      if (nowMs > startMs + 1.5 * certificateValidityMs) stop.abort();
    };
    const logger = silentLogger();
    const errors = t.capture(logger, 'error');
    await keepRenewed(pki, { logger, signal: stop.signal, clock: { ...systemClock, now: () => nowMs, sleep } });
    t.strictSame(expired, []);
    t.strictSame(
      errors.args().map(([, message]) => message),
      ['failed to renew certificates'],
    );
  },
);

await t.test(
  'the serving certificates of all components stay valid for two years, and their expiry is reported',
  slow,
  async (t) => {
    const dataDir = t.testdir();
    const topology = describeCluster({ ...defaultOptions, dataDir, runtime: 'process', kv: 1, nodes: 1 });
    const served = ['apiserver', 'kubelet', 'metrics-server', 'ingress'].map((role) =>
      basename(flagValue(topology.processes.find((each) => each.role === role)?.args ?? [], 'tls-cert-file') ?? role),
    );
    const stepMs = 125 * 24 * HOUR_MS;
    for (let step = 0; step < 6; step++) {
      const nowMs = Date.UTC(2026, 0, 1) + step * stepMs;
      await ensureClusterPki({ ...pkiOptions(topology), nowMs });
      const valid = (await certificateExpiries(topology.pki, dataDir)).filter(
        (each) => each.notAfterMs > nowMs + stepMs,
      );
      t.strictSame(
        served.filter((file) => !valid.some(({ name }) => name === file)),
        [],
      );
    }
  },
);

await t.test("a worker's earliest expiry includes the certificates that its kubelet has been issued", async (t) => {
  const nowMs = Date.UTC(2026, 0, 1);
  const ca = await CertificateAuthority.create('ca', nowMs);
  const { cert, key } = await ca.issue({ commonName: 'node', usages: ['client'] }, nowMs);
  const dir = t.testdir({ pki: { 'ca.crt': ca.pem.cert }, 'client.pem': cert + key });
  const rotated = [join(dir, 'server.pem'), join(dir, 'client.pem')];
  t.equal(await earliestExpiry(join(dir, 'pki'), dir, rotated), '2027-01-01 (client.pem)');
});

const certificatesIn = async ({ dir }: ClusterPkiOptions): Promise<X509Certificate[]> =>
  await Promise.all(
    ['ca', 'etcd/ca', 'apiserver', 'etcd/kv-1'].map(
      async (name) => new X509Certificate(await readFile(join(dir, `${name}.crt`))),
    ),
  );

await t.test('certificates from the future are signed again with the same CA keys', async (t) => {
  const pki = pkiIn(t.testdir());
  await ensureClusterPki({ ...pki, nowMs: Date.now() + 9 * HOUR_MS });
  const [before] = await certificatesIn(pki);
  const lines: string[] = [];
  await ensureClusterPki({ ...pki, print: (line) => lines.push(line) });
  const after = await certificatesIn(pki);
  t.ok(after.every(({ validFrom }) => Date.parse(validFrom) <= Date.now()));
  t.ok(after[0]?.publicKey.equals(before?.publicKey ?? createPublicKey('')));
  t.equal(after[0]?.validTo, before?.validTo, 'a clock that is behind does not shorten the life of a CA');
  t.match(lines, [/^certificates were not valid yet at .* the clock has gone back/u]);
  await mutualTls(t, async (name) => await readFile(join(pki.dir, name), 'utf8'));
});

await t.test('a running cluster follows a step of the clock within seconds, in both directions', slow, async (t) => {
  const pki = pkiIn(t.testdir());
  await ensureClusterPki(pki);
  const steps = [-50 * 8760 * HOUR_MS, 0].map((offsetMs) => Date.now() + offsetMs);
  let nowMs = Date.now();
  const stop = new AbortController();
  const sleep = async (ms: number): Promise<void> => {
    t.ok(ms <= 10_000);
    for (const { validFrom, validTo } of await certificatesIn(pki))
      t.ok(Date.parse(validFrom) <= nowMs && nowMs < Date.parse(validTo));
    if (steps.length === 0) stop.abort();
    nowMs = steps.shift() ?? nowMs;
  };
  await keepRenewed(pki, {
    logger: silentLogger(),
    signal: stop.signal,
    clock: { ...systemClock, now: () => nowMs, sleep },
  });
});

/** Checks that a server with the cluster's certificate accepts its client certificate, and refuses a client without one. */
async function mutualTls(test: Test, read: (name: string) => Promise<string>): Promise<void> {
  const ca = await read('ca.crt');
  const server = createServer(
    {
      ca,
      cert: await read('apiserver.crt'),
      key: await read('apiserver.key'),
      requestCert: true,
      rejectUnauthorized: true,
    },
    (_, answer) => answer.end('ok'),
  );
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  test.teardown(() => server.close());
  const { port } = server.address() as { port: number };
  const status = async (tls: object): Promise<number | undefined> =>
    await new Promise((resolve, reject) => {
      const call = request({ host: '127.0.0.1', port, ca, agent: false, ...tls }, (answer) => {
        answer.resume();
        resolve(answer.statusCode);
      });
      call.on('error', reject).end();
    });
  const cert = await read('apiserver-kubelet-client.crt');
  test.equal(await status({ cert, key: await read('apiserver-kubelet-client.key') }), 200);
  await test.rejects(status({}), { code: 'ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED' });
}
