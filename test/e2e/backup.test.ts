// `naru backup` and `naru restore` on a cluster of real processes.
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { ProcessCluster, runProgram, type Result } from '@naru/testkit';

const root = join(import.meta.dirname, '..', '..');
const PORT_BASE = 18_700;
const flags = ['--kv=3', '--apiservers=1', '--nodes=1', '--runtime=hollow'];

t.setTimeout(10 * 60_000);

await using cluster = await ProcessCluster.start({ root, portBase: PORT_BASE, flags });
const inDataDir = (...parts: readonly string[]): string => join(cluster.dataDir, ...parts);
const file = inDataDir('backup.db');
const forEtcd = inDataDir('for-etcd.db');
const main = join(root, 'packages', 'naru', 'src', 'main.ts');

async function naru(...args: readonly string[]): Promise<Result> {
  return await runProgram(process.execPath, [main, ...args, `--data-dir=${cluster.dataDir}`], { allowFailure: true });
}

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

await t.test('a cluster is what it was when its backup was written', async (t) => {
  await create('before');
  await cluster.naru('kill', 'kv-1');
  t.match(await naru('backup', file), { stdout: /backup\.db: \d+\.\d MiB/u, stderr: /^$/u });
  t.equal(statSync(file).mode & 0o777, 0o600);
  await cluster.naru('restart', 'kv-1');
  await cluster.naru('backup', '--format', 'etcd', forEtcd);
  t.equal(readFileSync(forEtcd).toString('hex', 16, 20), 'edda0ced', "bbolt's magic number");
  t.ok(readFileSync(forEtcd).includes('/registry/configmaps/default/before'));
  await create('after');
  await t.rejects(cluster.naru('restore', file), /the cluster is running; stop it with `naru down` first/u);
  await cluster.naru('down');
  const broken = inDataDir('broken.db');
  writeFileSync(broken, 'no backup');
  await t.rejects(cluster.naru('restore', broken), /no data was changed/u);
  t.match(await cluster.naru('restore', file), /restored; the previous data is in .*kv-\*\.before-restore/u);
  const kept = readFileSync(logOf('kv-1.before-restore'));
  await t.rejects(cluster.naru('restore', broken), /no data was changed/u);
  t.ok(kept.equals(readFileSync(logOf('kv-1.before-restore'))), 'a failed restore keeps the previous safety copy');
  await cluster.up(flags);
  t.equal(await names(), 'before');
  lastSeen = await create('again');
  t.equal(await names(), 'again before');
});

await t.test('an interrupted restore blocks the start, and a second run keeps the data from before both', async (t) => {
  await cluster.naru('down');
  const before = ['kv-1', 'kv-2', 'kv-3'].map((name) => readFileSync(logOf(name)));
  // The record cannot be written, so the restore ends after the swap.
  const obstacle = inDataDir('store', 'kv-3.empty');
  mkdirSync(obstacle);
  t.not((await naru('restore', forEtcd)).code, 0);
  rmSync(obstacle, { recursive: true });
  // As if it had ended earlier, in the middle of the swap.
  renameSync(inDataDir('kv-3'), inDataDir('kv-3.restoring'));
  await t.rejects(cluster.up(flags), /a restore was interrupted; run it again/u);
  await cluster.naru('restore', file);
  for (const [i, log] of before.entries()) t.ok(log.equals(readFileSync(logOf(`kv-${i + 1}.before-restore`))));
  await cluster.up(flags);
  t.equal(await names(), 'before');
  const list = await cluster.kubectl('get', '--raw', '/api/v1/namespaces/default/configmaps');
  const { metadata } = JSON.parse(list) as { readonly metadata: { readonly resourceVersion: string } };
  t.ok(Number(metadata.resourceVersion) > lastSeen + 10_000, 'restoring one backup twice repeats no resourceVersion');
});

await t.test('a stopped cluster is backed up from its most advanced member, and recovers from one', async (t) => {
  await cluster.naru('kill', 'kv-1');
  await create('missed-by-kv-1');
  await cluster.naru('kill', 'kv-2');
  t.match(await naru('backup', file), { code: 0, stderr: /no quorum, so the backup from kv-3 may be missing/u });
  await cluster.naru('down');
  t.match(await naru('backup', file), { code: 0, stderr: /^the store is stopped; .* of kv-[23]\n$/u });

  rmSync(inDataDir('kv-1'), { recursive: true });
  const damaged = readFileSync(logOf('kv-2')).fill('X', 20, 28);
  writeFileSync(logOf('kv-2'), damaged);
  const { code, stderr } = await naru('backup', file);
  t.equal(code, 0);
  t.match(stderr, /skipped kv-1: it has no log\n.*skipped kv-2: .*corrupt.*\n.*only 1 of 3 members/u);
  // Stdout carries the snapshot alone.
  const piped = inDataDir('piped.db');
  const command = '"$0" "$1" backup - --data-dir "$2" > "$3"';
  await runProgram('sh', ['-c', command, process.execPath, main, cluster.dataDir, piped]);
  t.ok(readFileSync(piped).equals(readFileSync(file)));
  await cluster.naru('restore', file);
  await cluster.up(flags);
  t.equal(await names(), 'before missed-by-kv-1');
});

await t.test('wrong arguments are refused', async (t) => {
  t.match(await naru('backup', '--format', 'tar', file), { code: 2, stderr: /must be one of native, etcd/u });
  t.match(await naru('backup', file, '--disable-auth'), { code: 2, stderr: /requires --format etcd/u });
  t.match(await naru('backup', '--format', 'etcd'), { code: 2, stderr: /usage: naru backup/u });
  t.match(await naru('backup', inDataDir('no', 'directory.db')), { code: 1, stderr: /failed to write/u });
});
