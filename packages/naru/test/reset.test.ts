// `naru reset` and the claim of a data directory, on files alone. Mounts and container nodes: test/runtimes/egress.test.ts.
import { existsSync, globSync } from 'node:fs';
import { chmod, cp, mkdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import t, { containing } from '@naru/testkit/tap';
import { runProgram } from '@naru/testkit';
import { slow } from '@naru/testkit/scale';
import { builtInImages } from '../src/host/images/built-in-images.ts';
import { describeCluster, describeWorker } from '../src/machine/describe-machine.ts';
import { saveMachine } from '../src/machine/saved-machine.ts';
import { saveOptions } from '../src/machine/saved-options.ts';
import { ensureClusterPki } from '../src/pki/cluster-pki.ts';
import { certificateSubjects } from '../src/pki/pki-options.ts';
import { files } from '../src/spec/data-dir-layout.ts';
import { defaultOptions } from '../src/spec/options.ts';
import { claimDataDir } from '../src/state/data-dir.ts';
import { runCommand } from './run-command.ts';

/** @returns what it printed, with `D` for the data directory */
async function run(command: string, dataDir: string, cwd = '/'): Promise<readonly string[]> {
  const output = await runCommand([...command.split(' '), `--data-dir=${dataDir}`], {
    cwd,
    signal: AbortSignal.abort(),
  });
  return output.split('\n').map((line) => line.replace(dataDir, 'D').trim());
}

async function write(dir: string, ...paths: readonly string[]): Promise<void> {
  for (const path of paths) {
    await mkdir(dirname(join(dir, path)), { recursive: true });
    await writeFile(join(dir, path), path.endsWith('.json') ? '[]' : path);
  }
}

const filesIn = (dir: string): readonly string[] =>
  globSync('**', { cwd: dir, withFileTypes: true })
    .filter((each) => !each.isDirectory())
    .map((each) => join(each.parentPath, each.name).slice(dir.length + 1))
    .toSorted();

/** Certificates and kubeconfigs, generated once because that is slow. */
const credentials = t.testdir();
{
  const { pki, server, nodeAddresses } = describeCluster({ ...defaultOptions, dataDir: credentials });
  const subjects = certificateSubjects({ hosts: ['localhost'], kv: 3, nodeAddresses });
  await ensureClusterPki({ dir: pki, kubeconfigDir: credentials, server, adminServer: server, ...subjects });
}

/** The files of a cluster that has run, as a release leaves them: without a record of ownership. */
async function writeCluster(dataDir: string): Promise<void> {
  const options = { ...defaultOptions, dataDir };
  await saveOptions(options);
  await cp(credentials, dataDir, { recursive: true });
  const { processes } = describeCluster({ ...options, runtime: 'containerd' });
  await write(
    dataDir,
    ...processes.flatMap(({ name }) => [`logs/${name}.log`, `logs/${name}.log.1`]),
    'logs/supervisor.log',
    'processes.json',
    'processes.json.tmp',
    'pki/ca.crt.123.tmp',
    'store/state',
    'kv-1/member/wal/0.wal',
    'kv-2/member.replaced-20260101T000000000Z/wal/0.wal',
    'kv-1.before-restore/member/wal/0.wal',
    'node-1/pods/uid/volumes/cache/file',
    'containerd-1/root/content',
    'containerd-1/config.toml',
  );
  await writeFile(join(dataDir, 'images.tar'), await builtInImages());
}

async function claimAndWriteCluster(dataDir: string): Promise<void> {
  const record = await claimDataDir(dataDir, 'cluster');
  await record();
  await writeCluster(dataDir);
}

await t.test('the directory of an earlier release is deleted completely, read-only directories included', async (t) => {
  const dataDir = join(t.testdir(), 'data');
  await writeCluster(dataDir);
  await chmod(join(dataDir, 'node-1/pods/uid/volumes/cache'), 0o555);
  t.strictSame(await run('reset', dataDir), ['deleted D']);
  t.notOk(existsSync(dataDir));
  t.strictSame(await run('reset', dataDir), ['nothing to delete: no cluster found in D']);
});

await t.test('volumes are kept and listed, until a reset with --volumes', slow, async (t) => {
  const dataDir = join(t.testdir(), 'data');
  const volumes = ['node-1/host-paths/data/file', 'node-1/local-volumes/pvc-1/file', 'node-7/local-volumes/pvc-2/file'];
  const listing = [
    'deleted the cluster in D',
    'kept these volumes, which a restored or rejoined cluster uses again:',
    'D/node-1/host-paths',
    'D/node-1/local-volumes/pvc-1',
    'D/node-7/local-volumes/pvc-2',
    /^To delete them: .* reset --volumes --data-dir D$/u,
  ];
  await claimAndWriteCluster(dataDir);
  await write(dataDir, ...volumes);
  await mkdir(join(dataDir, 'node-2/host-paths/var/lib/unused'), { recursive: true });
  t.match(await run('reset', dataDir), listing);
  t.strictSame(filesIn(dataDir), volumes);
  t.match(await run('reset', dataDir), listing, 'a second reset lists them again');

  await claimAndWriteCluster(dataDir);
  t.match(await run('reset', dataDir), listing, "the next cluster does not take them for the user's files");
  t.strictSame(await run('reset --volumes', dataDir), ['deleted D']);

  await claimAndWriteCluster(dataDir);
  await write(dataDir, ...volumes, 'node-1/local-volumes/pvc-1.old/file');
  await run('reset --volumes', dataDir);
  t.strictSame(filesIn(dataDir), ['node-1/local-volumes/pvc-1.old/file'], "a copy of a volume is the user's");
});

await t.test("Git ignores naru's files, also those that a reset keeps, and none of the user's", slow, async (t) => {
  const project = t.testdir();
  const dataDir = join(project, '.naru');
  const env = { PATH: process.env['PATH'], GIT_CONFIG_GLOBAL: '/dev/null' };
  const git = async (...args: readonly string[]): Promise<string> =>
    (await runProgram('git', args, { cwd: project, env })).stdout;
  const untracked = async (): Promise<string> => await git('ls-files', '--others', '--exclude-standard');
  await git('init', '--quiet');
  await write(dataDir, 'policy.yaml');
  await claimAndWriteCluster(dataDir);
  await write(dataDir, 'backups/renamed.tar', 'node-1/local-volumes/pvc-1/file');
  await write(
    dataDir,
    files.machines,
    files.agreement,
    files.nodeRemovals,
    files.storeServers,
    'restored-files/1/keys.yaml',
  );
  t.equal(await untracked(), '.naru/policy.yaml\n');
  for (const command of ['reset', 'reset --volumes']) {
    await run(command, dataDir);
    t.equal(await untracked(), '.naru/policy.yaml\n', command);
  }

  const shared = join(project, 'shared');
  await write(shared, '.gitignore');
  await claimAndWriteCluster(shared);
  await run('reset', shared);
  t.equal(await readFile(join(shared, '.gitignore'), 'utf8'), '.gitignore', "the user's own file stays as it is");
});

await t.test("the user's files stay, and are listed", async (t) => {
  const dataDir = t.testdir();
  await writeCluster(dataDir);
  const own = [
    'backup.db',
    'containerd-1/certs.d/hosts.toml',
    'images.tar',
    'kv-1.copy/member/wal/0.wal',
    'logs/app.log',
    'node-18/bin/node',
    'pki/web.key',
    'prod.kubeconfig',
    'store/orders.csv',
  ];
  await write(dataDir, ...own);
  t.strictSame(await run('reset', dataDir), [
    "deleted naru's files in D; kept these, which naru did not create:",
    'backup.db',
    'containerd-1/certs.d/',
    'images.tar',
    'kv-1.copy/',
    'logs/app.log',
    'node-18/',
    'pki/web.key',
    'prod.kubeconfig',
    'store/orders.csv',
  ]);
  t.strictSame(filesIn(dataDir), own);
});

await t.test("files that predate the cluster are kept, even under one of naru's names", async (t) => {
  const dir = t.testdir();
  const [first, dataDir] = [join(dir, 'first'), join(dir, 'data')];
  await writeCluster(first);
  await write(dataDir, 'node-2/local-volumes/mine');
  for (const name of ['logs', 'pki']) await mkdir(join(dataDir, name));
  for (const name of ['pki/ca.crt', 'pki/ca.key'])
    await writeFile(join(dataDir, name), await readFile(join(first, name)));
  await claimAndWriteCluster(dataDir);
  // A second start does not take the cluster's files for the user's.
  await claimAndWriteCluster(dataDir);
  await run('reset', dataDir);
  t.strictSame(filesIn(dataDir), ['node-2/local-volumes/mine', 'pki/ca.crt', 'pki/ca.key']);
  t.strictSame(await readFile(join(dataDir, 'pki/ca.key')), await readFile(join(first, 'pki/ca.key')));
  t.ok(existsSync(join(dataDir, 'logs')));
});

await t.test('up names the files that it would overwrite, and writes nothing', async (t) => {
  const dataDir = t.testdir();
  const own = ['admin.kubeconfig', 'logs/supervisor.log', 'pki/ca.key', 'processes.json', 'store'];
  await write(dataDir, ...own, 'thesis.txt');
  await t.rejects(run('up', dataDir), { message: containing(`naru would overwrite ${own.join(', ')} in`) });
  t.strictSame(filesIn(dataDir), [...own, 'thesis.txt']);
});

await t.test("another cluster's whole pki, and a cluster that has lost cluster.json, can be used", async (t) => {
  const dataDir = t.testdir();
  await writeCluster(dataDir);
  await rm(join(dataDir, 'cluster.json'));
  await t.resolves(claimDataDir(dataDir, 'cluster'));
  for (const name of globSync('*', { cwd: dataDir }))
    if (name !== 'pki') await rm(join(dataDir, name), { recursive: true });
  await t.resolves(claimDataDir(dataDir, 'cluster'));
});

await t.test(
  'symlinks inside are not followed; a symlinked data directory and the working directory are emptied',
  async (t) => {
    const dir = t.testdir();
    const [real, link, disk] = [join(dir, 'real'), join(dir, 'link'), join(dir, 'disk')];
    await writeCluster(real);
    await write(disk, 'member/file', 'pvc-1/file');
    await symlink(real, link);
    await symlink(disk, join(real, 'kv-3'));
    await symlink(disk, join(real, 'node-1/local-volumes'));
    await symlink(disk, join(real, 'node-1/pods/uid/volumes/claim'));
    t.strictSame((await run('reset', link)).slice(1), [
      'kv-3 (symbolic link, not followed)',
      'node-1/local-volumes (symbolic link, not followed)',
    ]);
    t.strictSame(filesIn(disk), ['member/file', 'pvc-1/file']);
    await rm(real, { recursive: true });
    for (const [dataDir, cwd] of [[link, '/'] as const, [real, real] as const]) {
      await writeCluster(real);
      t.strictSame(await run('reset', dataDir, cwd), ['deleted everything in D; kept the empty directory']);
      t.strictSame(globSync('*', { cwd: link }), []);
      t.ok(existsSync(link));
    }
  },
);

await t.test("a joined node's files are deleted, and its volumes and the user's files stay", async (t) => {
  const dataDir = t.testdir();
  const network = {
    podCidr: '10.244.0.0/16',
    serviceCidr: '10.96.0.0/16',
    loadBalancerCidr: '10.160.0.0/22',
    dnsServiceIp: '10.96.0.10',
  };
  const nodeName = `reset-test-${process.pid}`;
  await saveMachine(
    describeWorker({ dataDir, server: 'https://127.0.0.1:1', nodeName, nodeIp: '127.0.0.1', labels: [], network }),
  );
  const own = ['admin.kubeconfig', 'node/local-volumes/pvc-1/file', 'node/package.json', 'pki/ca.key'];
  await write(dataDir, ...own, 'pki/ca.crt', 'kubelet.kubeconfig', 'bootstrap.kubeconfig', 'kube-proxy.kubeconfig');
  await write(dataDir, 'node/pki/kubelet.crt', 'containerd/root/content', 'logs/kubelet.log');
  await run('reset', dataDir);
  t.strictSame(filesIn(dataDir), own);
});

await t.test("a directory with another program's cluster.json is not touched", async (t) => {
  const dataDir = t.testdir();
  const own = ['admin.pem', 'cluster.json', 'pki/ca.key'];
  await write(dataDir, ...own);
  t.strictSame(await run('reset', dataDir), ['nothing to delete: no cluster found in D']);
  t.strictSame(filesIn(dataDir), own);
});
