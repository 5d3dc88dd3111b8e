// Full and scheduled backups, on a single store and on files. With a supervisor: test/e2e/backup.test.ts.
import { createCipheriv, createHash } from 'node:crypto';
import { once } from 'node:events';
import { createWriteStream, existsSync, globSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { mkdir, open, rename, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { basename, join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { createServer as createTlsServer } from 'node:tls';
import t, { containing } from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { systemClock } from '@naru/component';
import { runProgram, startStore } from '@naru/testkit';
import { encodeArchive, readArchive } from '../src/backups/backup-archive.ts';
import { backupName, describeBackups, expiredBackups } from '../src/backups/backup-plan.ts';
import { openBackupRecord, readBackupRecord, saveBackupRecord } from '../src/backups/backup-record.ts';
import { followSchedule } from '../src/backups/backup-schedule.ts';
import { installKeys, readKeys } from '../src/backups/cluster-keys.ts';
import { takeFullBackup } from '../src/backups/full-backup.ts';
import { markBackupDir } from '../src/backups/rotate-backups.ts';
import { networksOf } from '../src/host/host-addresses.ts';
import { tar } from '../src/host/images/oci-archive.ts';
import { savedCluster } from '../src/machine/saved-machine.ts';
import { resolveOptions, saveOptions, type SavedOptions } from '../src/machine/saved-options.ts';
import { ensureClusterPki } from '../src/pki/cluster-pki.ts';
import { backupSettings, defaultOptions, type BackupOptions } from '../src/spec/options.ts';
import { readAgreement } from '../src/state/agreement-file.ts';
import { saveMachineList } from '../src/state/machine-list-file.ts';
import { runCommand } from './run-command.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;

const home = t.testdir();
await using store = await startStore();
const put = { key: btoa('/registry/kept'), value: btoa('the value') };
await fetch(`${store.clientUrl}/v3/kv/put`, { method: 'POST', body: JSON.stringify(put) });

const run = async (command: string, dataDir: string, ...args: readonly string[]): Promise<string> =>
  await runCommand([command, ...args, `--data-dir=${dataDir}`], { cwd: home, env: process.env });

async function createCluster(name: string, options: Partial<SavedOptions>): Promise<string> {
  const dataDir = join(home, name);
  await saveOptions({ ...defaultOptions, kv: 1, ...options, dataDir });
  const subjects = { apiserverHosts: ['localhost'], storeMembers: [], nodes: [] };
  await ensureClusterPki({
    dir: join(dataDir, 'pki'),
    kubeconfigDir: dataDir,
    server: 'https://localhost',
    ...subjects,
  });
  return dataDir;
}

const contentOf = (dir: string): readonly string[] =>
  globSync('**', { cwd: dir })
    .toSorted()
    .map((path) => (statSync(join(dir, path)).isFile() ? `${path} ${readFileSync(join(dir, path), 'base64')}` : path));
const keysOf = async (dataDir: string): Promise<unknown> => [...(await readKeys(join(dataDir, 'pki')))];

// A joined control-plane machine, whose address is not on this host.
const address = ['203.0.113.2', '198.51.100.2'].find((each) => networksOf(each).length === 0) ?? '';
const machine = { name: 'second', address, labels: [] };
const etcd = { servers: [store.clientUrl] };
const source = await createCluster('source', {
  etcd,
  machine,
  listen: machine.address,
  portBase: 7440,
  backups: { retention: 2 },
  extraConfig: [
    `apiserver.encryption-provider-config=${join(home, 'my keys.yaml')}`,
    'apiserver.audit-policy-file=policy.yaml',
    'apiserver.audit-log-path=audit.log',
    `apiserver.client-ca-file=${join(home, 'source', 'pki', 'ca.crt')}`,
  ],
});
await writeFile(join(home, 'my keys.yaml'), 'encryption keys');
await writeFile(join(source, 'policy.yaml'), 'audit policy');
await writeFile(join(source, 'audit.log'), 'requests');
await writeFile(join(home, 'broken.db'), 'no backup');
const full = join(home, 'full.tar');
await run('backup', source, full, '--full');

await t.test('tar and sha256sum read a full backup, and it restores after they have repacked it', async (t) => {
  t.equal(statSync(full).mode & 0o777, 0o600);
  const dir = join(home, 'unpacked');
  await mkdir(dir);
  const script = 'mkdir x; cd x; tar -xf "$0"; sha256sum --check --quiet SHA256SUMS; tar -cf ../again.tar .';
  await runProgram('sh', ['-ec', script, full], { cwd: dir });
  t.same(globSync('x/files/*/*', { cwd: dir }).toSorted(), ['x/files/1/my_keys.yaml', 'x/files/2/policy.yaml']);
  t.equal(statSync(join(dir, 'x', 'pki', 'ca.key')).mode & 0o777, 0o600);
  t.same(await readArchive(join(dir, 'again.tar'), join(dir, 'a')), await readArchive(full, join(dir, 'b')));
  t.ok(readFileSync(join(dir, 'a')).includes('the value'));
});

await t.test('a joined machine restores as a first machine, with copies of the files that it names', async (t) => {
  const dataDir = join(home, 'restored');
  t.match(await run('restore', dataDir, full), /not the objects in etcd.*--listen \S+ does not apply/su);
  const options = await resolveOptions(dataDir, {});
  t.match(options, { portBase: 7440, etcd, backups: { retention: 2 } });
  t.same([options.machine, options.listen], [undefined, undefined]);
  t.same(await keysOf(dataDir), await keysOf(source));
  const [encryption = '', policy = '', log, ca] = options.extraConfig?.map((each) => each.split('=')[1]) ?? [];
  t.ok(encryption.startsWith(dataDir));
  t.same([readFileSync(encryption, 'utf8'), readFileSync(policy, 'utf8')], ['encryption keys', 'audit policy']);
  t.same([log, ca], ['audit.log', join(dataDir, 'pki', 'ca.crt')]);
  for (const file of [encryption, join(dataDir, 'pki', 'sa.key')]) t.equal(statSync(file).mode & 0o777, 0o600);

  await t.rejects(run('restore', dataDir, full), /this cluster uses an external etcd/u);
  await run('restore', dataDir, full, '--to-kv-raft');
  const { etcd: _, ...withoutEtcd } = options;
  t.same(await resolveOptions(dataDir, {}), withoutEtcd);
  t.ok(contentOf(dataDir).some((each) => each.startsWith('kv-1/member/snap/')));
  await run('reset', dataDir);
  t.notOk(existsSync(dataDir));
});

await t.test(
  'an in-place restore gives a joined machine its own store, and replaces its lost keys',
  slow,
  async (t) => {
    const dataDir = join(home, 'joined');
    await run('restore', dataDir, full);
    await saveOptions({ ...defaultOptions, kv: 1, nodes: 1, runtime: 'containerd', machine, dataDir });
    const listed = (host: string, name: string) => ({
      name: host,
      address: host,
      server: `https://${host}:6443`,
      members: [{ name, port: 6450 }],
    });
    await saveMachineList(dataDir, { self: listed(address, 'kv-4'), others: [listed('127.0.0.2', 'kv-1')] });
    await mkdir(join(dataDir, 'kv-4', 'member'), { recursive: true });
    await rm(join(dataDir, 'pki', 'sa.key'));
    await writeFile(join(dataDir, 'pki', 'ca.crt'), 'damaged');

    const before = contentOf(dataDir);
    await t.rejects(run('restore', dataDir, 'broken.db'), /no data was changed/u);
    t.same(contentOf(dataDir), before);

    t.match(await run('restore', dataDir, full), /my keys\.yaml has changed.*only control-plane machine/su);
    const { machines, ...options } = await resolveOptions(dataDir, {});
    t.equal(machines, undefined);
    t.match(options, { machine, portBase: defaultOptions.portBase });
    t.same(globSync('kv-*', { cwd: dataDir }).toSorted(), ['kv-1', 'kv-4.before-restore']);
    t.same(await keysOf(dataDir), await keysOf(source));
  },
);

await t.test("another cluster's keys are replaced only on request, and then all of them", slow, async (t) => {
  const dataDir = await createCluster('other', {});
  const before = contentOf(dataDir);
  await t.rejects(run('restore', dataDir, full), /belongs to another cluster.*--replace-keys/su);
  await t.rejects(run('restore', dataDir, full, '--replace-keys'), /created with --port-base 7440/u);
  await t.rejects(run('restore', dataDir, 'broken.db', '--replace-keys'), /requires a full backup/u);
  t.same(contentOf(dataDir), before);

  await saveOptions({ ...defaultOptions, kv: 1, portBase: 7440, dataDir });
  const oldKey = readFileSync(join(dataDir, 'pki', 'etcd', 'ca.key'));
  await run('restore', dataDir, full, '--replace-keys');
  t.same(await keysOf(dataDir), await keysOf(source));
  t.same(readFileSync(join(dataDir, 'pki', 'etcd', 'ca.key.before-restore')), oldKey);
  t.match((await resolveOptions(dataDir, {})).extraConfig?.[0], /restored-files/u);
  t.notMatch(readFileSync(join(dataDir, 'cluster.json.before-restore'), 'utf8'), /extraConfig/u);

  const third = await readKeys(join(await createCluster('third', {}), 'pki'));
  await installKeys(join(dataDir, 'pki'), third);
  t.same(
    readFileSync(join(dataDir, 'pki', 'etcd', 'ca.key.before-restore')),
    oldKey,
    'a second replacement keeps both',
  );
  t.same(readFileSync(join(dataDir, 'pki', 'sa.key.before-restore-2')), readFileSync(join(source, 'pki', 'sa.key')));
  await run('reset', dataDir);
  t.notOk(existsSync(dataDir));
});

await t.test('a damaged archive changes nothing', slow, async (t) => {
  const whole = readFileSync(full);
  const altered = (text: string): Buffer => Buffer.from(whole).fill('#', whole.indexOf(text), whole.indexOf(text) + 1);
  const snapshot = join(home, 'snapshot.db');
  const configuration = await readArchive(full, snapshot);
  const keys = new Map([...configuration.keys, ['ca.key', configuration.keys.get('etcd/ca.key') ?? '']]);
  const data = Buffer.from('x');
  const cases: readonly (readonly [Buffer, RegExp])[] = [
    [altered('the value'), /checksum mismatch in snapshot\.db/u],
    [altered('encryption keys'), /checksum mismatch in files\/1\/my_keys\.yaml/u],
    [altered('pki/sa.key'), /is damaged/u],
    [altered('ustar'), /no data was changed/u],
    [whole.subarray(0, whole.indexOf('the value')), /is damaged/u],
    [whole.subarray(0, whole.indexOf('SHA256SUMS')), /SHA256SUMS is missing/u],
    [await buffer(encodeArchive({ ...configuration, keys }, snapshot)), /pki\/ca\.crt or its key/u],
    [await buffer(encodeArchive({ ...configuration, options: '{' }, snapshot)), /cluster\.json in the backup/u],
    [await buffer(encodeArchive({ ...configuration, options: '{}' }, snapshot)), /cluster\.json in the backup/u],
    ...(await Promise.all(
      ['../escaped', join(home, 'escaped'), 'files/1/..', 'pki/../../escaped', 'pki/apiserver.key'].map(
        async (name) => [await tar([{ name, data }]), /unexpected entry/u] as const,
      ),
    )),
    [await tar([{ name: 'snapshot.db', link: 'elsewhere' }]), /unexpected entry/u],
    [await tar([1, 2].map(() => ({ name: 'cluster.json', data }))), /unexpected entry/u],
  ];
  const dataDir = join(home, 'untouched');
  for (const [archive, message] of cases) {
    await writeFile(join(home, 'damaged.tar'), archive);
    await t.rejects(run('restore', dataDir, 'damaged.tar'), message);
  }
  await t.rejects(run('restore', dataDir, home), /failed to read/u);
  t.same(
    [dataDir, join(home, 'escaped')].filter((each) => existsSync(each)),
    [],
  );
});

await t.test('only a verified backup prunes, and only the backups of its own data directory', async (t) => {
  const dir = join(source, 'backups');
  const { id } = await openBackupRecord(source, 0);
  const own = [1000, 2000].map((timeMs) => backupName({ timeMs, host: 'an earlier name', id }));
  const foreign = [backupName({ timeMs: 0, host: 'other', id: '00000000' }), `${own[0]}.copy`, 'cluster.db'];
  await mkdir(dir);
  for (const name of [...own, ...foreign]) await writeFile(join(dir, name), '');
  const before = readdirSync(dir);

  for (const [file, message] of [
    [join(home, 'my keys.yaml'), /unreadable without the file of --encryption-provider-config/u],
    [join(source, 'pki', 'sa.key'), /sa\.key is missing or damaged/u],
  ] as const) {
    await rename(file, `${file}.away`);
    await t.rejects(run('backup', source, '--rotate'), message);
    await rename(`${file}.away`, file);
  }
  t.same(readdirSync(dir), before);

  await mkdir(join(dir, `.unfinished-${id}-99999999`));
  await rm(join(source, 'policy.yaml'));
  t.match(await run('backup', source, '--rotate'), /warning: the backup lacks the file of --audit-policy-file/u);
  const file = (await readBackupRecord(source))?.lastSuccess?.file ?? '';
  t.same(readdirSync(dir).toSorted(), [...foreign, own[1] ?? '', basename(file)].toSorted());
  t.same(expiredBackups([...own, basename(file)], own[0] ?? '', 1), [own[1]], 'even if the clock was set back');
});

await t.test('a backup that lacks an encryption key says so, and displaces no good one', slow, async (t) => {
  await using own = await startStore();
  const [file, secret] = [join(home, 'encryption.json'), Buffer.alloc(16, 1)];
  const configure = async (key: Buffer): Promise<void> => {
    const providers = [{ aesgcm: { keys: [{ name: 'key1', secret: key.toString('base64') }] } }];
    const config = { apiVersion: 'apiserver.config.k8s.io/v1', kind: 'EncryptionConfiguration' };
    await writeFile(file, JSON.stringify({ ...config, resources: [{ resources: ['secrets'], providers }] }));
  };
  const [key, nonce] = ['/registry/secrets/default/db', Buffer.alloc(12)];
  const cipher = createCipheriv('aes-128-gcm', secret, nonce).setAAD(Buffer.from(key));
  const sealed = [
    Buffer.from('k8s:enc:aesgcm:v1:key1:'),
    nonce,
    cipher.update('{}'),
    cipher.final(),
    cipher.getAuthTag(),
  ];
  const body = JSON.stringify({ key: btoa(key), value: Buffer.concat(sealed).toString('base64') });
  await fetch(`${own.clientUrl}/v3/kv/put`, { method: 'POST', body });
  const options = { etcd: { servers: [own.clientUrl] }, backups: { retention: 1 } };
  const dataDir = await createCluster('encrypted', {
    ...options,
    extraConfig: [`apiserver.encryption-provider-config=${file}`],
  });
  const [archive, scheduled] = [join(home, 'encrypted.tar'), join(dataDir, 'backups')];
  await configure(secret);
  await run('backup', dataDir, archive, '--full');
  await run('backup', dataDir, '--rotate');
  const [good, goodNames, record] = [readFileSync(archive), readdirSync(scheduled), await readBackupRecord(dataDir)];

  const lacks =
    /lacks the encryption key of 1 object, such as secrets\/default\/db, so it was written to \S+\.incomplete/u;
  await configure(Buffer.alloc(16, 2));
  await t.rejects(run('backup', dataDir, archive, '--full'), lacks, 'another secret under the same name');
  await t.rejects(run('backup', dataDir, '--rotate'), lacks);
  await t.rejects(run('backup', await createCluster('unencrypted', options), archive, '--full'), lacks);
  t.ok(readFileSync(archive).equals(good));
  t.same(readdirSync(scheduled).toSorted(), [...goodNames, `naru-${record?.id}.tar.incomplete`].toSorted());
  t.same(await readBackupRecord(dataDir), record);
  await t.resolves(readArchive(`${archive}.incomplete`, join(home, 'incomplete.db')));

  // A Compose cluster has no saved options, so its backups never have the configuration.
  const composeDir = await createCluster('compose', options);
  const topology = await savedCluster(composeDir);
  await rm(join(composeDir, 'cluster.json'));
  const [composeArchive, remarks] = [join(home, 'compose.tar'), [] as string[]];
  const context = {
    env: process.env,
    signal: new AbortController().signal,
    remark: (line: string) => remarks.push(line),
  };
  await takeFullBackup(
    { controlPlane: topology, file: composeArchive, stopped: { advice: '' }, forEtcd: undefined },
    context as never,
  );
  t.match(remarks.join(), /^warning: the backup lacks the encryption key/u);
  t.same([existsSync(composeArchive), existsSync(`${composeArchive}.incomplete`)], [true, false]);

  await configure(secret);
  await run('backup', dataDir, '--rotate');
  t.match(readdirSync(scheduled).join(), /^[^,]+\.tar$/u);
});

await t.test('a restore on an empty machine is refused while a machine of the backup serves', slow, async (t) => {
  const dataDir = await createCluster('serving', { etcd });
  const [cert, key] = ['crt', 'key'].map((each) => readFileSync(join(dataDir, 'pki', `apiserver.${each}`)));
  const server = createTlsServer({ cert, key }, (socket) => socket.destroy()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close());
  const url = `https://localhost:${(server.address() as AddressInfo).port}`;
  await saveMachineList(dataDir, { self: { name: 'm1', address, server: url, members: [] }, others: [] });
  await run('backup', dataDir, 'serving.tar', '--full');

  const empty = join(home, 'drill');
  await t.rejects(run('restore', empty, 'serving.tar', '--to-kv-raft'), /m1 \S+ still serves this cluster/u);
  t.notOk(existsSync(join(empty, 'pki')));
  await run('restore', empty, 'serving.tar', '--to-kv-raft', '--force');
  t.match(await readAgreement(empty), { store: { id: /^[\da-f]{8,}$/u }, former: { machines: [{ name: 'm1' }] } });
  server.close();
  await t.resolves(run('restore', empty, 'serving.tar'));
});

await t.test(
  'a store without quorum, a full disk or an unusable snapshot yields no scheduled backup',
  slow,
  async (t) => {
    let trouble = '';
    const server = createServer((request, response) => {
      if (request.url === '/v3/kv/range' && trouble === 'quorum') response.statusCode = 503;
      const content = Buffer.alloc(512, 'no snapshot');
      const blob = Buffer.concat([content, createHash('sha256').update(content).digest()]).toString('base64');
      const errors = trouble === 'alarm' ? ['memberID:1 alarm:CORRUPT '] : [];
      const result = { blob, remaining_bytes: trouble === 'size' ? String(2 ** 50) : '0' };
      response.end(JSON.stringify({ header: { member_id: '1' }, errors, result }));
    }).listen(0, '127.0.0.1');
    t.teardown(() => void server.close());
    await once(server, 'listening');
    const dir = join(home, 'elsewhere');
    const servers = [`http://127.0.0.1:${(server.address() as AddressInfo).port}`];
    const dataDir = await createCluster('troubled', { etcd: { servers }, backups: { dir, retention: 1 } });
    const good = backupName({ timeMs: 0, host: 'host', id: (await openBackupRecord(dataDir, 0)).id });
    await mkdir(dir);
    await writeFile(join(dir, good), '');
    for (const [name, message] of Object.entries({
      quorum: /the store has no quorum/u,
      alarm: /the store has the CORRUPT alarm/u,
      size: /not enough disk space/u,
      content: /failed its verification: not a kv-raft or etcd snapshot/u,
    })) {
      trouble = name;
      await t.rejects(run('backup', dataDir, '--rotate'), message);
      t.same(readdirSync(dir), [good]);
    }
    for (const flags of [[], ['--full']]) {
      await t.rejects(run('backup', dataDir, join(dir, good), ...flags), /failed its verification/u);
      t.same(contentOf(dir), ['.', `${good} `], 'a backup by hand is verified too, before it replaces a file');
    }
    t.match(await run('reset', dataDir), containing(`deleted ${dataDir}\nkept the backups in ${dir};`));
  },
);

await t.test('no backup is written while the disk of --backup-dir is not mounted', async (t) => {
  const [mountPoint, dir] = [join(home, 'mnt'), join(home, 'mnt', 'backups')];
  const dataDir = await createCluster('unmounted', { etcd, backups: { dir } });
  await mkdir(mountPoint);
  await t.rejects(markBackupDir(dir), { name: 'UsageError', message: /does not exist; mount its disk/u });
  await t.rejects(run('backup', dataDir, '--rotate'), /seems not to be mounted/u);
  t.same(readdirSync(mountPoint), []);
  await mkdir(dir);
  await t.rejects(run('backup', dataDir, '--rotate'), /seems not to be mounted/u, 'the directory is the mount point');
  await markBackupDir(dir);
  t.match(await run('backup', dataDir, '--rotate'), containing(join(dir, 'naru-')));
});

await t.test(
  "a backup to stdout gets the mode of a backup's file, and no backup replaces a special file",
  async (t) => {
    const [dataDir, file] = [await createCluster('redirected', { etcd }), join(home, 'redirected.tar')];
    await using handle = await open(file, 'w');
    await handle.chmod(0o644);
    const stdout = createWriteStream('', { fd: handle.fd, autoClose: false });
    await runCommand(['backup', '-', '--full', `--data-dir=${dataDir}`], { cwd: home, env: process.env, stdout });
    t.equal(statSync(file).mode & 0o777, 0o600);
    await t.resolves(readArchive(file, join(home, 'redirected.db')));
    await runProgram('mkfifo', [join(home, 'fifo')]);
    await t.rejects(run('backup', dataDir, 'fifo'), /fifo is not a regular file/u);
  },
);

await t.test('a backup names the claims that it lacks, and a restore those that have no data', slow, async (t) => {
  await using own = await startStore();
  for (const [name, node, phase] of [
    ['here', 'second', 'Bound'],
    ['there', 'worker', 'Bound'],
    ['deleted', 'second', 'Released'],
  ] as const) {
    const matchExpressions = [{ key: 'kubernetes.io/hostname', operator: 'In', values: [node] }];
    const volume = {
      metadata: { name: `pvc-${name}`, annotations: { 'pv.kubernetes.io/provisioned-by': 'naru.dev/local' } },
      spec: {
        claimRef: { namespace: 'shop', name, uid: name },
        nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } },
      },
      status: { phase },
    };
    const body = { key: btoa(`/registry/persistentvolumes/pvc-${name}`), value: btoa(JSON.stringify(volume)) };
    await fetch(`${own.clientUrl}/v3/kv/put`, { method: 'POST', body: JSON.stringify(body) });
  }
  const localVolumeDir = join(home, 'disk');
  const volumes = join(localVolumeDir, 'naru-volumes');
  const node = { runtime: 'containerd', nodes: 1, machine, localVolumeDir } as const;
  const dataDir = await createCluster('claims', { ...node, etcd: { servers: [own.clientUrl] } });
  await mkdir(join(volumes, 'pvc-here'), { recursive: true });
  const lacks = (...lines: readonly string[]) => containing(['lacks the data of these claims:', ...lines].join('\n  '));
  const both = lacks('shop/here (on second)', 'shop/there (on worker)\n');
  t.match(await run('backup', dataDir, 'claims.db'), both);
  t.match(await run('backup', dataDir, 'volumes.tar', '--volumes'), lacks('shop/there (on worker)\n'));
  await saveOptions({ ...(await resolveOptions(dataDir, {})), hostNode: true });
  t.match(await run('backup', dataDir, 'claims.tar', '--full'), both);

  await rename(localVolumeDir, `${localVolumeDir}.lost`);
  await t.rejects(run('restore', join(home, 'no-disk'), 'claims.tar', '--to-kv-raft'), /mount that disk/u);
  await mkdir(localVolumeDir);
  const said = await run('restore', join(home, 'new-disk'), 'claims.tar', '--to-kv-raft');
  t.match(said, containing(`cannot start:\n  shop/here: ${join(volumes, 'pvc-here')} is missing\nMount`));
  t.match(said, /not on this machine:\n {2}shop\/there \(on worker\)$/mu);
  t.same(readdirSync(volumes), [], 'new claims have their directory');

  const joined = join(home, 'joined-with-volumes');
  t.notMatch(await run('restore', joined, 'volumes.tar', '--to-kv-raft'), /shop\/here/u);
  t.match(await resolveOptions(joined, {}), { hostNode: true, machine: { name: 'second' } }, 'its node keeps its name');
});

await t.test('a forced restore at another address leaves the pool and the name to the original', slow, async (t) => {
  const loadBalancerPool = '203.0.113.200-203.0.113.209';
  const options = { runtime: 'containerd', nodes: 1, hostNode: true, machine, loadBalancerPool } as const;
  const dataDir = await createCluster('announcing', { ...options, etcd });
  const self = { name: machine.name, address, server: 'https://127.0.0.1:1', members: [] };
  await saveMachineList(dataDir, { self, others: [] });
  await run('backup', dataDir, 'announcing.tar', '--full');
  const [copy, replacement] = [join(home, 'rehearsal'), join(home, 'replacement')];
  t.match(
    await run('restore', copy, 'announcing.tar', '--to-kv-raft', '--force'),
    containing(`add --load-balancer-pool ${loadBalancerPool} to`),
  );
  t.equal((await resolveOptions(copy, {})).loadBalancerPool, undefined);
  const said = await run('restore', replacement, 'announcing.tar', '--to-kv-raft');
  t.equal((await resolveOptions(replacement, {})).loadBalancerPool, loadBalancerPool);
  t.match(said, containing(`This machine replaces the one at ${address}.`));
  t.notMatch(said, /reset|join/u);
});

interface Uptime {
  readonly fromMs: number;
  readonly toMs: number;
  readonly failsUntilMs?: number;
  readonly backups?: BackupOptions;
}

/** Runs the schedule for one period of uptime. @returns the times of its attempts, in minutes */
async function attemptsOf(dataDir: string, { fromMs, toMs, failsUntilMs = 0, backups }: Uptime): Promise<number[]> {
  const stop = new AbortController();
  const attempts: number[] = [];
  let nowMs = fromMs;
  const sleep = async (ms: number): Promise<void> => {
    nowMs += ms;
    if (nowMs > toMs) stop.abort();
    await Promise.resolve(stop.signal.throwIfAborted());
  };
  const backUp = async (): Promise<void> => {
    attempts.push(nowMs / MINUTE);
    if (nowMs < failsUntilMs) throw new Error('the disk is on fire');
    const lastSuccess = { timeMs: nowMs, file: join(backupSettings({ dataDir, backups }).dir, 'x.tar'), bytes: 1 };
    await saveBackupRecord(dataDir, { ...(await openBackupRecord(dataDir, 0)), lastSuccess, lastFailure: undefined });
  };
  const clock = { ...systemClock, now: () => nowMs, sleep };
  await followSchedule({ dataDir, backups }, { clock, backUp, print: () => undefined }, stop.signal);
  return attempts;
}

await t.test('the schedule survives restarts, retries failures, and never runs during a start', async (t) => {
  const dataDir = t.testdir();
  const status = async (nowMs: number): Promise<readonly string[]> =>
    describeBackups(await readBackupRecord(dataDir), backupSettings({ dataDir }), nowMs).map(({ text }) => text);
  const last = (age: string): string => `last backup: ${age} ago (${dataDir}/backups/x.tar)`;
  t.same(await attemptsOf(dataDir, { fromMs: 0, toMs: 6 * MINUTE }), []);
  t.same(await status(6 * MINUTE), ['last backup: none yet; the first is due in 4m']);
  t.same(await attemptsOf(dataDir, { fromMs: 7 * MINUTE, toMs: 8 * HOUR }), [10]);
  t.same(await attemptsOf(dataDir, { fromMs: 9 * HOUR, toMs: 17 * HOUR }), [730]);
  t.same(await status(17 * HOUR), [last('4h')]);
  const failsUntilMs = 100 * HOUR + 25 * MINUTE;
  t.same(await attemptsOf(dataDir, { fromMs: 100 * HOUR, toMs: failsUntilMs, failsUntilMs }), [6001, 6011, 6021]);
  t.same(await status(failsUntilMs), ['a backup failed 4m ago: the disk is on fire', last('3d')]);
  t.same(await attemptsOf(dataDir, { fromMs: failsUntilMs, toMs: 101 * HOUR }), [6031]);
  t.same(await attemptsOf(dataDir, { fromMs: HOUR, toMs: 2 * HOUR }), [61], 'the clock was set back');
  t.same(await attemptsOf(dataDir, { fromMs: 2 * HOUR, toMs: 3 * HOUR, backups: { dir: '/new' } }), [121]);
  t.same(await attemptsOf(dataDir, { fromMs: 3 * HOUR, toMs: 99 * HOUR, backups: { intervalMs: 0 } }), []);
  await writeFile(join(dataDir, 'backups.json'), 'null');
  t.same(await attemptsOf(dataDir, { fromMs: 0, toMs: HOUR }), [10], 'a damaged record is reset');
});

await t.test('invalid flags are refused', async (t) => {
  const dataDir = join(home, 'none');
  await t.rejects(run('up', dataDir, '--backup-interval=12'), /add a unit/u);
  await t.rejects(run('up', dataDir, '--backup-interval=-1h'), /--backup-interval/u);
  await t.rejects(run('up', dataDir, '--backup-retention=0'), /--backup-retention/u);
  await t.rejects(run('backup', source, '--rotate', 'file'), /cannot be used with FILE/u);
  for (const [args, message] of [
    [['--format', 'tar', 'file'], /must be one of native, etcd/u],
    [['file', '--disable-auth'], /requires --format etcd/u],
    [['--format', 'etcd'], /usage: naru backup/u],
  ] as const)
    await t.rejects(run('backup', source, ...args), { name: 'UsageError', message });
  await t.rejects(run('backup', dataDir, '--rotate'), /no cluster found/u);
  t.notOk(existsSync(dataDir));
});
