// Scheduled backups of a cluster of real processes, and their restore into an empty directory.
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { eventually, ProcessCluster, runProgram, type Result } from '@naru/testkit';

const root = join(import.meta.dirname, '..', '..');
const main = join(root, 'packages', 'naru', 'src', 'main.ts');
const PORT_BASE = 20_300;
const patiently = { deadlineMs: 180_000 };

t.setTimeout(10 * 60_000);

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
  root,
  portBase: PORT_BASE,
  flags: [
    '--kv=1',
    '--apiservers=1',
    '--nodes=0',
    '--backup-interval=1s',
    '--backup-retention=1',
    `--extra-config=apiserver.encryption-provider-config=${encryptionConfig}`,
  ],
});
const dir = join(cluster.dataDir, 'backups');
const backups = (): readonly string[] => readdirSync(dir).filter((name) => name.endsWith('.tar'));
const naru = async (...args: readonly string[]): Promise<Result> =>
  await runProgram(process.execPath, [main, ...args, `--data-dir=${cluster.dataDir}`]);
const status = async (): Promise<string> => (await naru('status')).stderr;

await cluster.kubectl('create', 'secret', 'generic', 'kept', '--from-literal=password=open-sesame');
await cluster.kubectl('create', 'serviceaccount', 'robot');
const token = (await cluster.kubectl('create', 'token', 'robot')).trim();
const oldKubeconfig = join(outside, 'kubeconfig');
writeFileSync(oldKubeconfig, readFileSync(cluster.kubeconfig));

await t.test('the supervisor takes backups, prunes them, and reports a failure', async (t) => {
  const hasSecret = (name: string): boolean => readFileSync(join(dir, name)).includes('secrets/default/kept');
  const hasAccount = (name: string): boolean => readFileSync(join(dir, name)).includes('default/robot');
  await eventually(() => backups().some((name) => hasSecret(name) && hasAccount(name)), patiently);
  await cluster.naru('kill', 'kv-1');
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

await t.test('a backup gives the cluster back after everything else is lost', async (t) => {
  t.match(await cluster.naru('reset'), /^deleted the cluster in .*\nkept the backups in .*\n.* restore .*\.tar/mu);
  t.same(readdirSync(cluster.dataDir), ['backups']);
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
    `--certificate-authority=${join(cluster.dataDir, 'pki', 'ca.crt')}`,
    `--token=${token}`,
  ];
  t.match(await kubectl(...asRobot, 'auth', 'whoami'), 'system:serviceaccount:default:robot');
  t.match(await status(), /^scheduled backups are off/mu);
  t.match(JSON.parse(readFileSync(join(cluster.dataDir, 'cluster.json'), 'utf8')), {
    kv: 1,
    backups: { intervalMs: 0, retention: 1 },
  });
});
