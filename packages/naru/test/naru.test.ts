import { createHash, createPublicKey, X509Certificate } from 'node:crypto';
import { mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { once } from 'node:events';
import { createServer } from 'node:https';
import { createServer as createTcpServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { request } from 'node:https';
import t, { type Test } from 'tap';
import { decodeYaml } from '@naru/component/configuration';
import { silentLogger } from '@naru/component';
import { eventually } from '@naru/testkit';
import { describeCluster, type ClusterOptions } from '@naru/naru';
import { resolveOptions, saveOptions } from '../src/cluster-file.ts';
import { formatTable } from '../src/commands/command.ts';
import type { Command } from '../src/commands/command.ts';
import { joinCommand } from '../src/commands/join.ts';
import { tokenCommand } from '../src/commands/token.ts';
import { upCommand } from '../src/commands/up.ts';
import { caCertHash } from '../src/joining/ca-cert-hash.ts';
import { saveJoinOptions } from '../src/joining/node-file.ts';
import { CertificateAuthority } from '../src/pki/certificate-authority.ts';
import { describePortConflict } from '../src/machine/port-conflict.ts';
import { earliestExpiry } from '../src/pki/certificate-expiry.ts';
import { ensureClusterPki } from '../src/pki/cluster-pki.ts';
import { controlSocketPath } from '../src/supervisor/control-socket.ts';
import { ManagedProcess } from '../src/supervisor/managed-process.ts';
import { parseExtraConfig } from '../src/topology.ts';
import { killLeftovers, processStartTime, writeProcessTable } from '../src/supervisor/process-table.ts';

const options: ClusterOptions = {
  dataDir: '/data',
  portBase: 6440,
  kv: 3,
  apiservers: 2,
  nodes: 2,
  runtime: 'process',
};

async function folder(test: Test): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'naru-test-'));
  test.teardown(async () => await rm(path, { recursive: true, force: true }));
  return path;
}

await t.test('the default cluster is 3 + 2 + 5 + 2 × 2 processes, the API on 6443', async (t) => {
  const topology = describeCluster(options);
  t.same(
    topology.processes.map(({ name }) => name),
    'kv-1 kv-2 kv-3 apiserver-1 apiserver-2 controller-manager scheduler metrics-server cluster-dns ingress kubelet-1 kube-proxy-1 kubelet-2 kube-proxy-2'.split(
      ' ',
    ),
  );
  t.equal(topology.server, 'https://127.0.0.1:6443');
  t.equal(new Set(topology.processes.map(({ healthUrl }) => healthUrl)).size, 13, 'only the apiservers share a port');
  t.same(describeCluster(options), topology, 'the same options describe the same cluster');
});

await t.test('--extra-config adds flags of components, or takes the place of their own', async (t) => {
  const extraConfig = ['kubelet.max-pods=7', 'kv.election-timeout=2000', 'kv.snapshot-count=9'];
  const { processes } = describeCluster({ ...options, extraConfig });
  const argsOf = (name: string): readonly string[] => processes.find((each) => each.name === name)?.args ?? [];
  for (const kubelet of ['kubelet-1', 'kubelet-2']) t.equal(argsOf(kubelet).at(-1), '--max-pods=7');
  t.same(
    argsOf('kv-2').filter((each) => /election-timeout|snapshot-count/u.test(each)),
    ['--election-timeout=2000', '--snapshot-count=9'],
  );
  t.same(argsOf('scheduler'), describeCluster(options).processes.find(({ name }) => name === 'scheduler')?.args);
  for (const wrong of ['max-pods=7', 'kubelet.max-pods', 'containerd.x=1', 'nobody.x=1'])
    t.equal(parseExtraConfig(wrong), undefined, wrong);
});

await t.test('flags of kube-proxy are for nodes: the machine itself keeps its own, and its firewall', async (t) => {
  const extraConfig = ['kube-proxy.proxy-mode=iptables'];
  const { processes } = describeCluster({ ...options, runtime: 'containerd', extraConfig });
  const proxies = processes.filter(({ role }) => role === 'kube-proxy');
  t.same(
    proxies.map(({ name, args }) => [name, args.filter((each) => each.startsWith('--proxy-mode='))]),
    [
      ['kube-proxy-host', []],
      ['kube-proxy-1', ['--proxy-mode=iptables']],
      ['kube-proxy-2', ['--proxy-mode=iptables']],
    ],
  );
});

await t.test('the kube-proxies on the host keep Services off the ports of the control plane', async (t) => {
  for (const runtime of ['process', 'containerd'] as const) {
    const { processes } = describeCluster({ ...options, portBase: 7000, runtime });
    const reserved = processes
      .find(({ role }) => role === 'kube-proxy')
      ?.args.find((each) => each.startsWith('--reserved'));
    t.equal(reserved, '--reserved-ports=7000-7047,10248,10250,10256', runtime);
  }
});

await t.test('every kubelet is told what its node is to have', async (t) => {
  const { processes } = describeCluster({ ...options, runtime: 'hollow', nodeCapacity: 'cpu=2,example.com/gpu=1' });
  const kubelets = processes.filter(({ role }) => role === 'kubelet');
  t.equal(kubelets.length, 2);
  for (const { args } of kubelets) t.ok(args.includes('--node-capacity=cpu=2,example.com/gpu=1'));
});

await t.test('clusters side by side share neither ports nor addresses', async (t) => {
  const clusters = [6440, 6540, 17_100].map((portBase) => describeCluster({ ...options, portBase, kv: 9, nodes: 300 }));
  for (const pick of [
    (each: (typeof clusters)[number]) => each.storeEndpoints,
    (each: (typeof clusters)[number]) => each.nodeAddresses,
    (each: (typeof clusters)[number]) => [each.server],
    (each: (typeof clusters)[number]) => [each.serviceCidr],
    (each: (typeof clusters)[number]) => [each.podCidr],
  ]) {
    const all = clusters.flatMap(pick);
    t.equal(new Set(all).size, all.length);
  }
});

await t.test('a port that somebody else has is named, with the flag that chooses others', async (t) => {
  const mine = { ...options, portBase: 21_900 };
  t.equal(await describePortConflict(describeCluster(mine).processes, mine.portBase), undefined);
  const listen = async (host: string, port: number): Promise<Server> => {
    const server = createTcpServer().listen({ host, port });
    t.teardown(() => server.close());
    await once(server, 'listening');
    return server;
  };
  const [node = ''] = describeCluster(mine).nodeAddresses;
  const kubelet = await listen(node, 10_250);
  t.equal(
    await describePortConflict(describeCluster(mine).processes, mine.portBase),
    `cannot start kubelet-1: ${node}:10250 is already in use; stop the process that listens on this port, possibly on 0.0.0.0`,
  );
  kubelet.close();
  await once(kubelet, 'close');
  await listen('127.0.0.1', 21_913);
  t.equal(
    await describePortConflict(describeCluster(mine).processes, mine.portBase),
    'cannot start kv-2: 127.0.0.1:21913 is already in use; choose another port range, for example --port-base 22900',
    "members' own ports count, too",
  );
});

await t.test('invalid flags and unmet requirements are refused before any file is created', async (t) => {
  const cwd = await folder(t);
  const context = {
    signal: new AbortController().signal,
    env: {},
    cwd,
    print: () => undefined,
    remark: () => undefined,
    stdin: Readable.from([]),
    stdout: process.stdout,
  };
  const refused = async (flags: string, message: RegExp): Promise<void> => {
    await t.rejects(upCommand.run({ ...context, argv: flags.split(' ') }), { message }, flags);
  };
  await refused('--runtime=containerd --nodes=251', /^--nodes 251: --runtime containerd supports at most 250 nodes$/u);
  await refused('--egress', /^--egress requires --runtime containerd/u);
  await refused('--runtime=containerd', /^this host does not meet the requirements of --runtime containerd:/u);
  await refused('--listen=example.org', /must be an IPv4 address/u);
  t.same(await readdir(cwd), []);
});

await t.test('joining: who may not, and what is wrong, is said before anything is made', async (t) => {
  const cwd = await folder(t);
  const context = {
    signal: new AbortController().signal,
    env: { PATH: '/nowhere' },
    cwd,
    print: () => undefined,
    remark: () => undefined,
    stdin: Readable.from([]),
    stdout: process.stdout,
  };
  const refused = async (command: Command, text: string, message: RegExp): Promise<void> => {
    await t.rejects(command.run({ ...context, argv: text.split(' ') }), { message }, text);
  };
  await refused(tokenCommand, 'create', /--runtime containerd --listen ADDRESS`$/u);
  await refused(tokenCommand, 'list', /no cluster found in/u);
  await refused(tokenCommand, 'delete', /^usage: /u);
  await refused(joinCommand, '--detach', /^usage: /u);
  await refused(
    joinCommand,
    'https://192.0.2.1:6443 --token=a.b',
    /^this host does not meet the requirements of `naru join`:/u,
  );
  t.same(await readdir(cwd), []);

  await saveOptions({ ...options, dataDir: cwd });
  await refused(joinCommand, 'https://192.0.2.1:6443 --data-dir=.', /already contains a cluster/u);
  const joined = await folder(t);
  const ranges = { podCidr: '', serviceCidr: '', loadBalancerCidr: '', nodeCidr: '', dnsServiceIp: '' };
  const node = { nodeName: 'a', nodeIp: '192.0.2.2', labels: [], network: ranges };
  await saveJoinOptions({ ...node, dataDir: joined, server: 'https://192.0.2.1:6443' });
  await refused(
    joinCommand,
    `https://192.0.2.9:6443 --data-dir=${joined}`,
    /has already joined https:\/\/192\.0\.2\.1:6443/u,
  );
  await refused(upCommand, `--data-dir=${joined}`, /belongs to a node that joined a cluster on another host/u);
});

await t.test('an authority is known by the hash that kubeadm prints, which stays as it is renewed', async (t) => {
  const authority = await CertificateAuthority.create('ca', Date.now());
  const key = new X509Certificate(authority.pem.cert).publicKey.export({ type: 'spki', format: 'der' });
  t.equal(caCertHash(authority.pem.cert), `sha256:${createHash('sha256').update(key).digest('hex')}`);
  t.equal(caCertHash((await authority.renewed(Date.now())).pem.cert), caCertHash(authority.pem.cert));
});

await t.test('what the data on disk depends on cannot change, the rest is kept until it is chosen anew', async (t) => {
  const dataDir = await folder(t);
  t.equal((await resolveOptions(dataDir, { nodes: 4 })).nodes, 4);
  await saveOptions({ ...options, dataDir, portBase: 7000, nodes: 4 });
  t.same(await resolveOptions(dataDir, { apiservers: 1 }), {
    ...options,
    dataDir,
    portBase: 7000,
    nodes: 4,
    apiservers: 1,
  });
  await t.rejects(
    resolveOptions(dataDir, { kv: 5 }),
    /--kv cannot be changed: the cluster in .* was created with --kv 3/u,
  );
  await t.rejects(resolveOptions(dataDir, { portBase: 1 }), /--port-base/u);
});

await t.test('certificates: two authorities, right identities, kept on the next start', async (t) => {
  const dir = await folder(t);
  const pki = {
    dir: join(dir, 'pki'),
    kubeconfigDir: dir,
    server: 'https://127.0.0.1:6443',
    apiserverHosts: ['localhost', '127.0.0.1'],
    storeMembers: [{ name: 'kv-1', hosts: ['127.0.0.1'] }],
    nodes: [{ name: 'node-1', number: 1, hosts: ['127.0.0.9'] }],
  };
  await ensureClusterPki(pki);
  const read = async (name: string): Promise<string> => await readFile(join(dir, 'pki', name), 'utf8');
  const certificate = async (name: string): Promise<X509Certificate> => new X509Certificate(await read(`${name}.crt`));
  const [ca, etcdCa] = [await certificate('ca'), await certificate('etcd/ca')];
  t.ok(ca.ca && etcdCa.ca);
  const store = await certificate('apiserver-etcd-client');
  t.ok(store.verify(etcdCa.publicKey));
  t.notOk(store.verify(ca.publicKey), "the store trusts no one but the apiservers' own authority");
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
  t.ok((await certificate('kubelet-2')).verify(ca.publicKey), 'a new node is certified by the same authority');
  await mutualTls(t, read);
  const pem = await readFile(join(dir, 'admin.pem'), 'utf8');
  t.match(pem, /^(-----BEGIN (CERTIFICATE|PRIVATE KEY)-----\n[^-]+-----END \2-----\n){3}$/u);
  t.ok(new X509Certificate(pem).verify(ca.publicKey), 'the certificate comes first');
  t.equal(createPublicKey(await read('sa.pub')).asymmetricKeyType, 'rsa', 'tokens are signed with RS256');
  for (const name of ['admin.pem', 'admin.kubeconfig', 'pki/ca.key', 'pki/sa.key', 'pki/apiserver.key'])
    t.equal((await stat(join(dir, name))).mode & 0o777, 0o600, name);
});

await t.test(
  'a cluster that was made two years ago starts: what has ended is renewed, and its authorities stay',
  async (t) => {
    const dir = await folder(t);
    const pki = {
      dir: join(dir, 'pki'),
      kubeconfigDir: dir,
      server: 'https://127.0.0.1:6443',
      apiserverHosts: ['localhost', '127.0.0.1'],
      storeMembers: [{ name: 'kv-1', hosts: ['127.0.0.1'] }],
      nodes: [{ name: 'node-1', number: 1, hosts: ['127.0.0.9'] }],
    };
    const dayMs = 86_400_000;
    const nowMs = Date.now();
    const yearOf = async (): Promise<number> => Number((await earliestExpiry(pki.dir, dir)).slice(0, 4));
    const read = async (name: string): Promise<string> => await readFile(join(dir, 'pki', name), 'utf8');
    await ensureClusterPki({ ...pki, nowMs: nowMs - 730 * dayMs });
    t.ok(new X509Certificate(await read('apiserver.crt')).validToDate.getTime() < nowMs, 'it has ended');
    const [ca, key] = [await read('ca.crt'), await read('sa.key')];
    await ensureClusterPki(pki);
    t.equal(await yearOf(), new Date(nowMs).getUTCFullYear() + 1, 'all are good for a year, those in kubeconfigs too');
    t.strictSame([await read('ca.crt'), await read('sa.key')], [ca, key]);
    await mutualTls(t, read);

    const renewed = await read('apiserver.crt');
    await ensureClusterPki({ ...pki, nowMs: nowMs + 200 * dayMs });
    t.equal(await read('apiserver.crt'), renewed, 'more than a third of its life is left');
    await ensureClusterPki({ ...pki, nowMs: nowMs + 230 * dayMs });
    t.not(await read('apiserver.crt'), renewed);

    await ensureClusterPki({ ...pki, nowMs: nowMs + 5 * 365 * dayMs });
    const authority = new X509Certificate(await read('ca.crt'));
    t.not(authority.toString(), new X509Certificate(ca).toString(), 'authorities are renewed, too');
    const old = new X509Certificate(renewed);
    t.ok(old.verify(authority.publicKey) && old.checkIssued(authority), 'and what they have signed stays good');
  },
);

await t.test('a certificate is made anew that is for other names, or not of its key', async (t) => {
  const dir = await folder(t);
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
  t.not(await read('etcd/kv-1.crt'), member, 'whoever was ended between writing the two is no lasting harm');
  await ensureClusterPki({ ...pki, apiserverHosts: [...pki.apiserverHosts, 'naru.example.com'] });
  t.ok(new X509Certificate(await read('apiserver.crt')).checkHost('naru.example.com'));
});

await t.test('an authority is replaced with all that it signs: at a stop, or by way of a bundle', async (t) => {
  const dir = await folder(t);
  const pki = {
    dir: join(dir, 'pki'),
    kubeconfigDir: dir,
    server: 'https://127.0.0.1:6443',
    apiserverHosts: ['localhost', '127.0.0.1'],
    storeMembers: [{ name: 'kv-1', hosts: ['127.0.0.1'] }],
    nodes: [{ name: 'node-1', number: 1, hosts: ['127.0.0.9'] }],
  };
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
  t.notOk(await isOf('etcd/kv-1.crt', second), 'the others are left alone');

  const third = await CertificateAuthority.create('third');
  await writeFile(join(pki.dir, 'ca.crt'), `${second}\n${third.pem.cert}`);
  await ensureClusterPki(pki);
  t.ok(await isOf('apiserver.crt', second), 'who is behind another is believed, but signs nothing');
  t.match(await readFile(join(dir, 'admin.pem'), 'utf8'), third.pem.cert.trim());
  await writeFile(join(pki.dir, 'ca.crt'), `${third.pem.cert}\n${second}`);
  await t.rejects(ensureClusterPki(pki), /the private key does not match the certificate/u);
  await writeFile(join(pki.dir, 'ca.key'), third.pem.key);
  await ensureClusterPki(pki);
  t.ok(await isOf('apiserver.crt', third.pem.cert));
  await mutualTls(t, read);
});

/** A server with these certificates accepts a client with these, and refuses one without. */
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
  await test.rejects(status({}));
}

function managed(dir: string, script: string): ManagedProcess {
  return new ManagedProcess({
    spec: { name: 'x', role: 'kv', package: 'kv-raft', args: [], healthUrl: '' },
    command: [process.execPath, '-e', script],
    env: {},
    cwd: dir,
    logFile: join(dir, 'x.log'),
    logger: silentLogger(),
    onChange: () => undefined,
  });
}

await t.test(
  'a process that dies unasked is restarted; one that was killed stays dead until it is started',
  async (t) => {
    const managedProcess = managed(await folder(t), 'setInterval(() => {}, 1000)');
    managedProcess.start();
    const first = managedProcess.pid ?? 0;
    process.kill(first, 'SIGKILL');
    await eventually(() => managedProcess.pid !== undefined && managedProcess.pid !== first);
    t.match(managedProcess.status(), { restarts: 1, state: 'starting', exit: 'SIGKILL' });
    managedProcess.markRunning();
    t.ok(managedProcess.pause());
    t.equal(managedProcess.state, 'paused');
    t.ok(managedProcess.resume());
    await managedProcess.kill();
    t.match(managedProcess.status(), { state: 'killed', exit: 'SIGKILL' });
    t.equal(managedProcess.pid, undefined);
    t.notOk(managedProcess.pause(), 'nothing to pause');
    managedProcess.start();
    t.equal(managedProcess.state, 'starting');
    await managedProcess.stop(5_000);
    t.equal(managedProcess.state, 'stopped');
  },
);

await t.test('a process that ignores SIGTERM is killed after its grace, even when paused', async (t) => {
  const dir = await folder(t);
  const managedProcess = managed(
    dir,
    "process.on('SIGTERM', () => {}); console.log('up'); setInterval(() => {}, 1000)",
  );
  managedProcess.start();
  await eventually(async () => (await readFile(join(dir, 'x.log'), 'utf8')).includes('up'));
  managedProcess.pause();
  await managedProcess.stop(50);
  t.match(managedProcess.status(), { state: 'stopped', exit: 'SIGKILL' });
});

await t.test('a process is replaced while it still runs; who stops both leaves none', async (t) => {
  const dir = await folder(t);
  const say = (what: string): string => `console.log(process.pid, '${what}', Date.now())`;
  const program = `process.on('SIGTERM', () => { ${say('ends')}; process.exit(0); }); ${say('up')}; setInterval(() => {}, 1000)`;
  const managedProcess = managed(dir, program);
  const lines = async (): Promise<string[]> => (await readFile(join(dir, 'x.log'), 'utf8')).trim().split('\n');
  managedProcess.start();
  await eventually(async () => (await lines())[0]?.includes('up') === true);
  managedProcess.markRunning();
  const first = managedProcess.pid;
  const isReady = async (pid: number): Promise<boolean> => (await lines()).some((each) => each.startsWith(`${pid} up`));
  t.equal(await managedProcess.overlap({ isReady, timeoutMs: 60_000, graceMs: 5000 }), undefined);
  const said = await lines();
  t.match(
    said,
    [`${first} up`, `${managedProcess.pid} up`, `${first} ends`].map((each) => new RegExp(`^${each}`, 'u')),
  );
  managedProcess.markRunning();
  t.equal(managedProcess.status().restarts, 0);
  const second = managedProcess.pid ?? 0;
  const never = { isReady: async () => await Promise.resolve(false), graceMs: 5000 };
  t.equal(await managedProcess.overlap({ ...never, timeoutMs: 0 }), 'timed out');
  t.strictSame(managedProcess.pids, [second], 'the old process stays if the new one is not ready');
  const replacing = managedProcess.overlap({ ...never, timeoutMs: 60_000 });
  const { pids } = managedProcess;
  t.equal(pids.length, 2);
  await managedProcess.stop(5000);
  await replacing;
  for (const pid of pids) t.throws(() => process.kill(pid, 0), { code: 'ESRCH' });
});

await t.test('leftover processes of a killed supervisor are ended, and no one with a reused pid', async (t) => {
  const dir = await folder(t);
  const table = join(dir, 'processes.json');
  const managedProcess = managed(dir, 'setInterval(() => {}, 1000)');
  managedProcess.start();
  const pid = managedProcess.pid ?? 0;
  const startTime = (await processStartTime(pid)) ?? '';
  await writeProcessTable(table, [{ name: 'other', pid: process.pid, startTime: 'never' }]);
  t.same(await killLeftovers(table), [], 'this very process is not the one that was recorded');
  const ended = managedProcess.stop.bind(managedProcess);
  await writeProcessTable(table, [{ name: 'x', pid, startTime }]);
  t.same(await killLeftovers(table), ['x']);
  await ended(10);
  await writeFile(table, '[]');
  t.same(await killLeftovers(table), []);
  t.same(await killLeftovers(join(dir, 'none.json')), []);
});

await t.test('the control socket fits into a unix address, wherever the data dir is', async (t) => {
  t.equal(controlSocketPath('/data'), '/data/naru.sock');
  const long = `/${'x'.repeat(120)}`;
  t.ok(controlSocketPath(long).length < 104);
  t.not(controlSocketPath(long), controlSocketPath(`${long}y`));
});

await t.test('tables are aligned', async (t) => {
  t.same(
    formatTable([
      ['A', 'B'],
      ['long', 'x'],
    ]),
    ['A     B', 'long  x'],
  );
});
