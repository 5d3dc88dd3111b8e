// `naru backup`, `naru restore` and scheduled backups on a cluster of real processes.
import { randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { eventually, ProcessCluster, runProgram } from '@naru/testkit';

const outside = t.testdir();
const encryptionConfig = join(outside, 'encryption.json');
const key = { name: 'first', secret: randomBytes(32).toString('base64') };
writeFileSync(
  encryptionConfig,
  JSON.stringify({
    apiVersion: 'apiserver.config.k8s.io/v1',
    kind: 'EncryptionConfiguration',
    resources: [{ resources: ['secrets'], providers: [{ aescbc: { keys: [key] } }] }],
  }),
);

await using cluster = await ProcessCluster.start({
  flags: ['--apiservers=1', '--nodes=0', `--extra-config=apiserver.encryption-provider-config=${encryptionConfig}`],
});
const members = ['kv-1', 'kv-2', 'kv-3'];
const inDataDir = (...parts: readonly string[]): string => join(cluster.dataDir, ...parts);
const file = join(outside, 'backup.db');
const forEtcd = join(outside, 'for-etcd.db');

async function names(): Promise<string> {
  return await cluster.kubectl('get', 'configmap', '-l', 'kept', '-o', 'jsonpath={.items[*].metadata.name}');
}

/** @returns its resourceVersion */
async function create(name: string): Promise<number> {
  await cluster.kubectl('create', 'configmap', name);
  return Number(
    await cluster.kubectl('label', 'configmap', name, 'kept=yes', '-o=jsonpath={.metadata.resourceVersion}'),
  );
}

function logOf(member: string): string {
  const directory = inDataDir(member, 'member', 'wal');
  return join(directory, readdirSync(directory).toSorted()[0] ?? '');
}

let lastSeen = 0;

await t.test('a restore returns the cluster to the state of its backup', async (t) => {
  await create('before');
  await cluster.naru('kill', 'kv-1');
  t.match(await cluster.naruResult('backup', file), { stdout: /backup\.db: \d+\.\d MiB/u, stderr: /^$/u });
  t.equal(statSync(file).mode & 0o777, 0o600);
  await cluster.naru('restart', 'kv-1');
  await cluster.naru('backup', '--format', 'etcd', forEtcd);
  t.equal(readFileSync(forEtcd).toString('hex', 16, 20), 'edda0ced', "the backup has bbolt's magic number");
  t.ok(readFileSync(forEtcd).includes('/registry/configmaps/default/before'));
  await create('after');
  await t.rejects(
    cluster.naru('restore', file),
    /the cluster is running; stop it with `.*naru\S* down --data-dir \S+` first/u,
  );
  await cluster.naru('down');
  const broken = join(outside, 'broken.db');
  writeFileSync(broken, 'no backup');
  await t.rejects(cluster.naru('restore', broken), /no data was changed/u);
  t.match(await cluster.naru('restore', file), /restored; the previous data is in .*kv-\*\.before-restore/u);
  const kept = readFileSync(logOf('kv-1.before-restore'));
  await t.rejects(cluster.naru('restore', broken), /no data was changed/u);
  t.ok(kept.equals(readFileSync(logOf('kv-1.before-restore'))), 'a failed restore keeps the previous safety copy');
  await cluster.up();
  t.equal(await names(), 'before');
  lastSeen = await create('again');
  t.equal(await names(), 'again before');
});

await t.test(
  'an interrupted restore blocks the start, and repeating it keeps the original data as the safety copy',
  async (t) => {
    await cluster.naru('down');
    const before = members.map((name) => readFileSync(logOf(name)));
    const earlier = readFileSync(logOf('kv-1.before-restore'));
    // The record cannot be written, so the restore ends after the swap.
    const obstacle = inDataDir('store', 'kv-3.empty');
    mkdirSync(obstacle);
    t.not((await cluster.naruResult('restore', forEtcd)).code, 0);
    rmSync(obstacle, { recursive: true });
    // As if it had ended earlier, in the middle of the swap.
    renameSync(inDataDir('kv-3'), inDataDir('kv-3.restoring'));
    await t.rejects(cluster.up(), /a restore was interrupted; run it again/u);
    await cluster.naru('restore', file);
    for (const [i, log] of before.entries()) t.ok(log.equals(readFileSync(logOf(`kv-${i + 1}.before-restore-2`))));
    t.ok(earlier.equals(readFileSync(logOf('kv-1.before-restore'))), 'the data from before the first restore stays');
    await cluster.up();
    t.equal(await names(), 'before');
    const list = await cluster.kubectl('get', '--raw', '/api/v1/namespaces/default/configmaps');
    const { metadata } = JSON.parse(list) as { readonly metadata: { readonly resourceVersion: string } };
    t.ok(Number(metadata.resourceVersion) > lastSeen + 10_000, 'restoring one backup twice repeats no resourceVersion');
  },
);

await t.test('a stopped cluster is backed up from its most advanced member, and recovers from one', async (t) => {
  await cluster.naru('kill', 'kv-1');
  await create('missed-by-kv-1');
  await cluster.naru('kill', 'kv-2');
  t.match(await cluster.naruResult('backup', file), {
    code: 0,
    stderr: /no quorum, so the backup from kv-3 may be missing/u,
  });
  await cluster.naru('down');
  t.match(await cluster.naruResult('backup', file), { code: 0, stderr: /^the store is stopped; .* of kv-[23]\n$/u });

  rmSync(inDataDir('kv-1'), { recursive: true });
  const damaged = readFileSync(logOf('kv-2')).fill('X', 20, 28);
  writeFileSync(logOf('kv-2'), damaged);
  const { code, stderr } = await cluster.naruResult('backup', file);
  t.equal(code, 0);
  t.match(stderr, /skipped kv-1: it has no log\n.*skipped kv-2: .*corrupt.*\n.*only 1 of 3 members/u);
  // Stdout carries the snapshot alone.
  const piped = join(outside, 'piped.db');
  await runProgram('sh', ['-c', '"$@" > "$0"', piped, ...cluster.command('backup', '-')]);
  t.ok(readFileSync(piped).equals(readFileSync(file)));
  await cluster.naru('restore', file);
  await cluster.up(['--backup-interval=1s', '--backup-retention=1']);
  t.equal(await names(), 'before missed-by-kv-1');
});

await t.test('a backup to a missing directory fails', async (t) => {
  const missing = join(outside, 'no', 'directory.db');
  t.match(await cluster.naruResult('backup', missing), { code: 1, stderr: /failed to write/u });
});

const dir = inDataDir('backups');
const backups = (): readonly string[] => readdirSync(dir).filter((name) => name.endsWith('.tar'));
const patiently = { deadlineMs: 180_000 };
const status = async (): Promise<string> => (await cluster.naruResult('status')).stderr;

await cluster.kubectl('create', 'secret', 'generic', 'kept', '--from-literal=password=open-sesame');
await cluster.kubectl('create', 'serviceaccount', 'robot');
const token = (await cluster.kubectl('create', 'token', 'robot')).trim();
const oldKubeconfig = join(outside, 'kubeconfig');
writeFileSync(oldKubeconfig, readFileSync(cluster.kubeconfig));

await t.test('status --check fails while the latest scheduled backup has failed', async (t) => {
  const check = async () => await cluster.naruResult('status', '--check');
  await eventually(async () => (await check()).code === 0, patiently);
  renameSync(encryptionConfig, `${encryptionConfig}.away`);
  await eventually(async () => (await status()).includes('a backup failed'), patiently);
  t.match(await check(), { code: 1, stderr: /a backup failed .* unreadable without/u });
  renameSync(`${encryptionConfig}.away`, encryptionConfig);
  await t.resolves(eventually(async () => (await check()).code === 0, patiently));
});

await t.test('the supervisor takes scheduled backups, prunes them, and reports a failure', async (t) => {
  const hasSecret = (name: string): boolean => readFileSync(join(dir, name)).includes('secrets/default/kept');
  const hasAccount = (name: string): boolean => readFileSync(join(dir, name)).includes('default/robot');
  await eventually(() => backups().some((name) => hasSecret(name) && hasAccount(name)), patiently);
  for (const name of members) await cluster.naru('kill', name);
  const codeOf = async (...flags: readonly string[]) => (await cluster.naruResult('status', ...flags)).code;
  t.same([await codeOf(), await codeOf('--check')], [0, 1], 'only --check fails for a store without quorum');
  await eventually(
    async () => /a backup failed \d+s ago: no store member is reachable/u.test(await status()),
    patiently,
  );
  const [name = '', ...others] = backups();
  t.same(others, []);
  t.match(await status(), new RegExp(`^last backup: \\d+[sm] ago \\(${dir}/${name}\\)$`, 'mu'));
  t.equal(statSync(dir).mode & 0o777, 0o700);
  t.equal(statSync(join(dir, name)).mode & 0o777, 0o600);
  t.notOk(readFileSync(join(dir, name)).includes('open-sesame'));
});

await t.test('a scheduled backup restores the cluster and its keys after a reset', async (t) => {
  t.match(await cluster.naru('reset'), /^deleted the cluster in .*\nkept the backups in .*\n.* restore .*\.tar/mu);
  t.same(readdirSync(cluster.dataDir), ['.gitignore', 'backups']);
  t.same(readdirSync(dir), backups(), 'no unfinished backup remains');
  rmSync(encryptionConfig);

  await cluster.naru('restore', join(dir, backups()[0] ?? ''));
  await cluster.up(['--backup-interval=0']);
  const kubectl = async (...args: readonly string[]): Promise<string> => (await runProgram('kubectl', args)).stdout;
  t.equal(
    await kubectl(`--kubeconfig=${oldKubeconfig}`, 'get', 'secret', 'kept', '-o=jsonpath={.data.password}'),
    btoa('open-sesame'),
  );
  const asRobot = [
    '--kubeconfig=/dev/null',
    `--server=${cluster.server}`,
    `--certificate-authority=${inDataDir('pki', 'ca.crt')}`,
    `--token=${token}`,
  ];
  t.match(await kubectl(...asRobot, 'auth', 'whoami'), /system:serviceaccount:default:robot/u);
  t.match(await status(), /^scheduled backups are off/mu);
  t.match(JSON.parse(readFileSync(inDataDir('cluster.json'), 'utf8')), {
    apiservers: 1,
    backups: { intervalMs: 0, retention: 1 },
  });
});
