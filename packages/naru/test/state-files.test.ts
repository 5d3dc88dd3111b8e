// The files that the naru command keeps in a data directory: damaged, and in a directory that was moved or copied.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  closeSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import t, { containing } from '@naru/testkit/tap';
import { scaled, slow } from '@naru/testkit/scale';
import { pingGroupRange, writeCniConfig } from '../src/host/containerd/cni-config.ts';
import { cniTemplate } from '../src/host/containerd/containerd-config.ts';
import { describeWorker } from '../src/machine/describe-machine.ts';
import { saveMachine } from '../src/machine/saved-machine.ts';
import {
  lastGoodJoinOptions,
  lastGoodOptions,
  readJoinOptions,
  resolveOptions,
  saveOptions,
} from '../src/machine/saved-options.ts';
import { checkIdentityFiles } from '../src/membership/joining/identity-check.ts';
import { earliestExpiry } from '../src/pki/certificate-expiry.ts';
import { ensureClusterPki, type ClusterPkiOptions } from '../src/pki/cluster-pki.ts';
import { killLeftovers, processStartTime, writeProcessTable } from '../src/host/processes/process-table.ts';
import { watchCredentials } from '../src/store/cluster-access.ts';
import { readDuringRenewals } from './renewal-race.ts';

const scratch = mkdtempSync(join(tmpdir(), 'naru-state-files-'));
t.teardown(() => rmSync(scratch, { recursive: true, force: true }));
const newDir = (): string => mkdtempSync(join(scratch, 'data-'));

const damaged = (text: string): readonly string[] => [
  '',
  text.slice(0, text.length / 2),
  '\0'.repeat(text.length),
  '{}',
  'null',
  '[1]',
];

const contentsOf = (dir: string): Record<string, string> =>
  Object.fromEntries(
    readdirSync(dir, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(({ parentPath, name }) => [
        relative(dir, join(parentPath, name)),
        readFileSync(join(parentPath, name), 'utf8'),
      ]),
  );

const server = 'https://127.0.0.1:6443';
const pkiOf = (dataDir: string): ClusterPkiOptions => ({
  dir: join(dataDir, 'pki'),
  kubeconfigDir: dataDir,
  server,
  apiserverHosts: ['localhost'],
  storeMembers: [{ name: 'kv-1', hosts: ['127.0.0.1'] }],
  nodes: [{ name: 'node-1', number: 1, hosts: ['127.0.0.9'] }],
});
const isRoot = (file: string): boolean => /ca\.(?:crt|key)$|sa\.key$/u.test(file);
const network = { podCidr: '10.0.0.0/16', serviceCidr: '10.1.0.0/16', loadBalancerCidr: '', dnsServiceIp: '10.1.0.10' };
const node = { server, nodeName: 'a', nodeIp: '127.0.0.1', labels: [], network };

/** What `naru status` reads. */
async function readCredentials(dataDir: string): Promise<void> {
  const pki = join(dataDir, 'pki');
  await watchCredentials({ server, storeEndpoints: [], pki }, AbortSignal.abort());
  await earliestExpiry(pki, dataDir);
}

await t.test('a damaged or missing CA or signing key is an error that changes nothing', slow, async (t) => {
  const dataDir = newDir();
  await ensureClusterPki(pkiOf(dataDir));
  const whole = contentsOf(dataDir);
  const roots = Object.entries(whole).filter(([file]) => isRoot(file));
  t.equal(roots.length, 7);
  for (const [file, text] of roots) {
    const path = join(dataDir, file);
    for (const content of [...damaged(text), undefined]) {
      if (content === undefined) rmSync(path);
      else writeFileSync(path, content);
      const message = `${path} is ${content === undefined ? 'missing' : 'damaged'}\nRestore it from a backup, or delete both`;
      await t.rejects(ensureClusterPki(pkiOf(dataDir)), { name: 'RefusedError', message: containing(message) });
    }
    writeFileSync(path, text);
    t.strictSame(contentsOf(dataDir), whole, file);
  }
});

await t.test('a first start that was interrupted between a key and its certificate is completed', async (t) => {
  const dataDir = newDir();
  mkdirSync(join(dataDir, 'pki'));
  writeFileSync(join(dataDir, 'pki', 'ca.key'), '');
  await ensureClusterPki(pkiOf(dataDir));
  await t.resolves(readCredentials(dataDir));
});

await t.test(
  'each other certificate, key and kubeconfig is rebuilt, and commands name it until then',
  slow,
  async (t) => {
    const dataDir = newDir();
    await ensureClusterPki(pkiOf(dataDir));
    const others = Object.keys(contentsOf(dataDir)).filter((file) => !isRoot(file));
    t.ok(others.length > 20);
    for (const [i, file] of others.entries()) {
      const path = join(dataDir, file);
      const stem = file.replace(/\.\w+$/u, '');
      const untouched = (): unknown =>
        Object.entries(contentsOf(dataDir)).filter(([each]) => isRoot(each) || !each.startsWith(`${stem}.`));
      const [before, { mode }] = [untouched(), statSync(path)];
      const problems: string[] = [];
      // The kinds of damage take turns; the admin's kubeconfig, which has the most readers, gets them all.
      const kinds = damaged(readFileSync(path, 'utf8'));
      for (const content of kinds.filter((_, j) => file === 'admin.kubeconfig' || j === i % kinds.length)) {
        writeFileSync(path, content);
        await readCredentials(dataDir).catch(({ name, message }: Error) => {
          if (name !== 'RefusedError' || !message.includes(stem)) problems.push(message);
        });
        const lines: string[] = [];
        await ensureClusterPki({ ...pkiOf(dataDir), print: (line) => lines.push(line) });
        if (readFileSync(path, 'utf8') === content) problems.push('not rebuilt');
        if (!file.endsWith('.pem') && !lines.join().includes(stem)) problems.push('not reported');
      }
      t.strictSame([problems, untouched(), statSync(path).mode], [[], before, mode], file);
    }
    await t.resolves(readCredentials(dataDir));
  },
);

await t.test('credentials that are read during a renewal are not reported as damaged', slow, async (t) => {
  await readDuringRenewals(t, scaled(3));
});

await t.test('entries that a user added to the admin kubeconfig do not count as damage', async (t) => {
  const dataDir = newDir();
  await ensureClusterPki(pkiOf(dataDir));
  const path = join(dataDir, 'admin.kubeconfig');
  const edited = readFileSync(path, 'utf8').replace(
    /^users:\n( *)-/mu,
    'users:\n$1- { name: a, user: { token: t } }\n$1-',
  );
  t.match(edited, /token: t /u);
  writeFileSync(path, edited);
  await ensureClusterPki(pkiOf(dataDir));
  t.equal(readFileSync(path, 'utf8'), edited);
});

await t.test('a joined node names a damaged file that only joining again restores', async (t) => {
  const dataDir = newDir();
  await ensureClusterPki(pkiOf(dataDir));
  for (const path of [join(dataDir, 'pki', 'ca.crt'), join(dataDir, 'kube-proxy.kubeconfig')]) {
    const text = readFileSync(path, 'utf8');
    for (const content of damaged(text)) {
      writeFileSync(path, content);
      await t.rejects(checkIdentityFiles({ ...node, dataDir }), {
        name: 'RefusedError',
        message: containing(`${path} is missing or damaged\nJoin again`),
      });
    }
    writeFileSync(path, text);
  }
  await t.resolves(checkIdentityFiles({ ...node, dataDir }));
});

await t.test('a damaged options file names its last good copy, which still lets the cluster be stopped', async (t) => {
  const [cluster, joined] = [newDir(), newDir()];
  await saveOptions(await resolveOptions(cluster, { portBase: 7000 }));
  await saveMachine(describeWorker({ ...node, dataDir: joined }));
  const table = [
    [join(cluster, 'cluster.json'), () => resolveOptions(cluster, {}), () => lastGoodOptions(cluster)],
    [join(joined, 'node.json'), () => readJoinOptions(joined), () => lastGoodJoinOptions(joined)],
  ] as const;
  for (const [path, read, lastGood] of table) {
    const options = await read();
    for (const content of damaged(readFileSync(path, 'utf8'))) {
      writeFileSync(path, content);
      await t.rejects<unknown>(read(), { name: 'UsageError', message: containing(`cp ${path}.last-good ${path}`) });
      t.strictSame(await lastGood(), options);
    }
    writeFileSync(`${path}.last-good`, '');
    await t.rejects<unknown>(read(), { name: 'UsageError', message: /delete it and run `naru /u });
    t.equal(await lastGood(), undefined);
  }
});

await t.test('saved paths into the data directory follow it, and others stay', async (t) => {
  const [from, to] = [newDir(), newDir()];
  const pathsIn = (dir: string) => ({
    etcd: { servers: ['https://127.0.0.1:2379'], ca: `${dir}/etcd.crt`, cert: `${from}-other/c`, key: '/etc/k' },
    extraConfig: [`apiserver.audit-log-path=${dir}/audit.log`, `kubelet.pod-manifest-path=/srv${from}/pods`],
  });
  await saveOptions(await resolveOptions(from, pathsIn(from)));
  cpSync(from, to, { recursive: true });
  t.match(await resolveOptions(to, {}), { ...pathsIn(to), dataDir: to });
});

await t.test("containerd's CNI configuration follows the data directory, and a damaged one is deleted", async (t) => {
  const dir = newDir();
  const path = join(dir, 'cni', '10-containerd-net.conflist');
  const configIn = (directory: string): string =>
    cniTemplate(directory, 'cni0').replace('{{.PodCIDR}}', '10.244.1.0/24');
  mkdirSync(dirname(path));
  writeFileSync(path, configIn('/elsewhere'));
  await writeCniConfig(dir, { bridge: 'cni0', plugins: dir });
  t.equal(readFileSync(path, 'utf8'), configIn(dir));
  for (const content of damaged(configIn(dir))) {
    writeFileSync(path, content);
    await writeCniConfig(dir, { bridge: 'cni0', plugins: dir });
    t.notOk(existsSync(path));
  }
});

await t.test('in a user namespace, the ping group range lies within the mapped IDs', async (t) => {
  t.equal(pingGroupRange('0 0 4294967295\n'), undefined);
  t.equal(pingGroupRange('0 1000 1\n1 100000 65536\n'), '0 65536');
  t.equal(pingGroupRange('0 500000 1\n1 100000 65536\n'), '1 65536');
});

/** A process as the supervisor starts and records it. `output` is the file of its standard output. */
async function startRecorded(dataDir: string, output = join('logs', 'kv-1.log')) {
  mkdirSync(join(dataDir, 'logs'), { recursive: true });
  const log = openSync(join(dataDir, output), 'a');
  const child = spawn('sleep', ['600'], { cwd: dataDir, detached: true, stdio: ['ignore', log, log] });
  closeSync(log);
  await once(child, 'spawn');
  const { pid = 0 } = child;
  const startTime = (await processStartTime(pid)) ?? '';
  await writeProcessTable(join(dataDir, 'processes.json'), [{ name: 'kv-1', pid, startTime }]);
  return { runs: async () => (await processStartTime(pid)) === startTime, [Symbol.dispose]: () => void child.kill() };
}

await t.test(
  "a copy's process table does not end the original's processes, but a renamed directory's does",
  async (t) => {
    const [original, copy] = [newDir(), newDir()];
    using recorded = await startRecorded(original);
    cpSync(original, copy, { recursive: true });
    t.strictSame(await killLeftovers(join(copy, 'processes.json')), []);
    writeFileSync(join(copy, 'processes.json'), '');
    t.strictSame(await killLeftovers(join(copy, 'processes.json')), []);
    t.ok(await recorded.runs());
    renameSync(original, `${original}-moved`);
    t.strictSame(await killLeftovers(join(`${original}-moved`, 'processes.json')), ['kv-1']);
    t.notOk(await recorded.runs());
    await t.rejects(writeProcessTable(join(original, 'processes.json'), []), { code: 'ENOENT' });
  },
);

await t.test('a damaged process table is rebuilt from the running processes', async (t) => {
  const dataDir = newDir();
  const table = join(dataDir, 'processes.json');
  using bystander = await startRecorded(dataDir, 'notes.log');
  for (const content of damaged(readFileSync(table, 'utf8'))) {
    using recorded = await startRecorded(dataDir);
    writeFileSync(table, content);
    t.strictSame([await killLeftovers(table), await recorded.runs()], [['kv-1'], false]);
  }
  t.ok(await bystander.runs(), "a user's process in the directory is left alone");
});
