// Backups in a restic repository, on process nodes. test/backups has PostgreSQL, workers, S3 and crashes.
import { globSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import t from '@naru/testkit/tap';
import { ProcessCluster, runProgram } from '@naru/testkit';
import { ensureRestic } from '../../scripts/programs.ts';

await ensureRestic();
const outside = t.testdir();
const [repository, credentials] = [join(outside, 'repository'), join(outside, 'credentials')];
const PASSWORD = 'correct-horse';
writeFileSync(credentials, `RESTIC_PASSWORD=${PASSWORD}\n`, { mode: 0o600 });
const source = [`--from=${repository}`, `--backup-credentials=${credentials}`];

await using cluster = await ProcessCluster.create();
const apply = async (...items: readonly object[]): Promise<unknown> =>
  await cluster.kubectlResult(['apply', '-f', '-'], {
    input: JSON.stringify({ apiVersion: 'v1', kind: 'List', items }),
  });
const claim = (name: string, annotations = {}): object => ({
  apiVersion: 'v1',
  kind: 'PersistentVolumeClaim',
  metadata: { name, annotations },
  spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Mi' } } },
});
const pod = (name: string, claims: readonly string[], command: readonly string[], more = {}): object => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name },
  spec: {
    terminationGracePeriodSeconds: 0,
    nodeSelector: { 'kubernetes.io/hostname': 'node-1' },
    containers: [
      {
        name,
        image: 'host',
        command,
        volumeMounts: claims.map((each) => ({ name: each, mountPath: `/${each}` })),
        ...more,
      },
    ],
    volumes: claims.map((each) => ({ name: each, persistentVolumeClaim: { claimName: each } })),
  },
});
async function pathOf(name: string, { dataDir } = cluster): Promise<string> {
  const volume = await cluster.kubectl('get', 'pvc', name, '-o=jsonpath={.spec.volumeName}');
  return globSync(join(dataDir, 'node-*', 'local-volumes', volume))[0] ?? '';
}
const restic = async (location: string, ...args: readonly string[]): Promise<string> =>
  (
    await runProgram('restic', ['--no-cache', `--repo=${location}`, ...args], {
      env: { ...process.env, RESTIC_PASSWORD: PASSWORD },
    })
  ).stdout;
const listed = async (): Promise<readonly string[]> =>
  (await cluster.naru('backup', '--list')).trim().split('\n').slice(1);

/** Each entry goes to the log first, and then to the table. */
const WRITER = `const { appendFileSync } = require('fs');
setInterval(() => ['log', 'table'].forEach((each) => appendFileSync(process.env.NARU_ROOT + '/' + each + '/file', 'x')), 2);
require('http').createServer((_, response) => response.end()).listen(8080, process.env.POD_IP);`;

await t.test('naru up creates the repository, and says once that its password is needed', async (t) => {
  const flags = ['--detach', `--port-base=${cluster.portBase}`, '--kv=1', '--apiservers=1', '--backup-retention=2'];
  t.match(await cluster.naruResult('up', ...flags, `--backup-to=${repository}`), { code: 2, stderr: /go together/u });
  const started = await cluster.naruResult(
    'up',
    ...flags,
    `--backup-to=${repository}`,
    `--backup-credentials=${credentials}`,
  );
  t.match(started, { code: 0, stderr: /nothing can be restored without it/u });
  t.match(
    await cluster.naru('backup', '--rotate'),
    /is complete\nchecked and pruned the repository/u,
    'without any volume',
  );
  await apply(
    ...['log', 'table', 'photos'].map((name) => claim(name)),
    claim('cache', { 'naru.dev/backup': 'false' }),
    pod('database', ['log', 'table'], [process.execPath, '-e', WRITER], {
      env: [{ name: 'POD_IP', valueFrom: { fieldRef: { fieldPath: 'status.podIP' } } }],
      readinessProbe: { httpGet: { port: 8080 }, periodSeconds: 1 },
    }),
    pod('gallery', ['photos', 'cache'], ['sleep', '600']),
  );
  await cluster.kubectl('wait', '--for=condition=Ready', 'pod', '--all', '--timeout=60s');
});

const sizeIn = async (name: string, of = cluster): Promise<number> =>
  readFileSync(join(await pathOf(name, of), 'file')).length;
let firstId = '';

await t.test('a backup pauses only the pods whose volumes change, and restic alone can read it', async (t) => {
  for (const name of ['photos', 'cache']) writeFileSync(join(await pathOf(name), 'file'), 'first');
  const output = await cluster.naru('backup', '--rotate');
  t.match(output, /^default\/log on node-1: .*, paused for \S+$/mu);
  t.match(output, /^default\/photos on node-1: 5 B, .* new$/mu);
  t.match(output, /is complete\n$/u);
  t.notMatch(output, /default\/cache/u);
  firstId = /^backup (\w+)/mu.exec(output)?.[1] ?? '';
  const volume = await cluster.kubectl('get', 'pvc', 'photos', '-o=jsonpath={.spec.volumeName}');
  t.equal(
    await restic(join(repository, 'volumes'), 'dump', '--tag=claim=default/photos', 'latest', `/${volume}/file`),
    'first',
  );
  t.match(await cluster.kubectl('get', 'pv', volume, '-o=yaml'), /naru.dev\/last-backup: "\d{4}-/u);
  t.match((await cluster.naruResult('status', '--check')).stderr, /last complete backup in \S+: \d+s ago, checked/u);
});

await t.test('a tar archive is taken with the same pause', async (t) => {
  const { stderr } = await cluster.naruResult('backup', join(outside, 'volumes.tar'), '--volumes');
  t.match(stderr, /^\S+, \S+: paused for \S+$/mu);
});

await t.test('hooks run around the copy, and a copy that may not pause long enough is not consistent', async (t) => {
  await cluster.kubectl('annotate', 'pvc', 'log', 'naru.dev/backup-pause-limit=1ms');
  const photos = await pathOf('photos');
  const hook = (phase: string, script: string): string =>
    `${phase}.hook.backup.velero.io/command=${JSON.stringify(['sh', '-c', script, photos])}`;
  // Later tests restore what the first hook writes, and not what the second does.
  await cluster.kubectl(
    'annotate',
    'pod',
    'gallery',
    hook('pre', 'printf second > "$0/file"'),
    hook('post', 'touch "$0/done"'),
  );
  const output = await cluster.naru('backup', '--rotate');
  t.match(output, /^default\/photos .* new, with hooks$/mu);
  t.same(readdirSync(photos), ['done', 'file']);
  t.match(output, /^default\/table .* new, not consistent: files changed, and a copy takes longer/mu);
  t.match((await listed()).at(-1), /complete .* default\/log,default\/table$/u);
  await cluster.kubectl('annotate', 'pvc', 'log', 'naru.dev/backup-pause-limit-');
});

await t.test('one claim returns to a chosen backup, but not under a pod, and keeps what it replaces', async (t) => {
  await t.rejects(cluster.naru('volume', 'restore', 'default/photos'), /pod default\/gallery uses the claim/u);
  await cluster.kubectl('delete', 'pod', 'gallery');
  await t.rejects(cluster.naru('volume', 'restore', 'default/photos', '--node=typo'), /node typo does not exist/u);
  await cluster.naru('volume', 'restore', 'default/photos', `--at=${firstId}`);
  const path = await pathOf('photos');
  t.same(
    [path, `${path}.before-restore`].map((each) => readFileSync(join(each, 'file'), 'utf8')),
    ['first', 'second'],
  );
});

await t.test('a claim that was deleted and created again gets its data, and moves with newer data', async (t) => {
  await cluster.kubectl('delete', 'pvc', 'photos');
  await apply(claim('photos'));
  await cluster.naru('volume', 'restore', 'default/photos');
  t.same(readdirSync(await pathOf('photos')), ['file']);
  writeFileSync(join(await pathOf('photos'), 'file'), ' and third', { flag: 'a' });
  t.match(
    await cluster.naru('volume', 'move', 'default/photos', 'node-2'),
    /its former data is kept in \S+ on node-1/u,
  );
  t.match(await pathOf('photos'), /node-2/u);
  t.equal(readFileSync(join(await pathOf('photos'), 'file'), 'utf8'), 'second and third');
  t.match(await cluster.kubectl('describe', 'pv'), /hostname in \[node-2\]/u);
});

await t.test('old backups are forgotten with their volumes, but a failed one displaces none', async (t) => {
  await cluster.naru('backup', '--rotate');
  const complete = await listed();
  t.same([complete.length, complete.join().includes(firstId)], [2, false]);
  const snapshots = JSON.parse(await restic(join(repository, 'volumes'), 'snapshots', '--json')) as readonly object[];
  t.equal(snapshots.length, 2 * 3);
  const path = await pathOf('photos');
  renameSync(path, `${path}.away`);
  await t.rejects(cluster.naru('backup', '--rotate'), /lacks some volumes:\n {2}default\/photos: \S+ is missing/u);
  renameSync(`${path}.away`, path);
  t.match(await listed(), [/ complete /u, / complete /u, / incomplete /u]);
});

await t.test('a repository that is missing is not created again, and retries keep the local backups', async (t) => {
  const local = readdirSync(join(cluster.dataDir, 'backups'));
  renameSync(repository, `${repository}.unmounted`);
  mkdirSync(repository);
  await t.rejects(cluster.naru('backup', '--rotate'), /the repository \S+: .*no such file/u);
  t.same([readdirSync(repository), readdirSync(join(cluster.dataDir, 'backups'))], [[], local]);
  t.match(await cluster.naruResult('status', '--check'), { code: 1, stderr: /a backup failed .*: the repository/u });
  renameSync(`${repository}.unmounted`, repository);
});

await t.test('an empty data directory gets the newest complete backup, whose volumes are of one moment', async (t) => {
  await using copy = await ProcessCluster.create();
  const wrong = join(outside, 'wrong');
  writeFileSync(wrong, 'RESTIC_PASSWORD=battery-staple');
  await t.rejects(copy.naru('restore', `--from=${repository}`, `--backup-credentials=${wrong}`), /wrong password/u);
  await t.rejects(copy.naru('restore', ...source, '--lost-nodes=node-1'), /not one of the other nodes/u);
  t.match(await copy.naruResult('restore', ...source, '--lost-nodes='), {
    code: 0,
    stderr: /is newer, but lacks some volumes/u,
  });
  const [log, table] = [await sizeIn('log', copy), await sizeIn('table', copy)];
  t.ok(table > 0 && [0, 1].includes(log - table), `the log has ${log} entries, and the table ${table}`);
  t.equal(await sizeIn('photos', copy), 'second and third'.length);
  t.same(readdirSync(await pathOf('cache', copy)), []);
});

await t.test('a rehearsal sends no backups to the repository', async (t) => {
  await using copy = await ProcessCluster.create();
  const [archive = ''] = globSync(join(cluster.dataDir, 'backups', '*.tar'));
  t.match(await copy.naruResult('restore', archive, '--force'), { code: 0, stderr: /This copy sends no backups to /u });
  await t.rejects(copy.naru('backup', '--list'), /name the repository with --from/u);
});

await t.test('a retained volume is backed up and restored after its claim is deleted', async (t) => {
  await cluster.kubectl('delete', 'pod', 'database');
  const volume = basename(await pathOf('log'));
  await cluster.kubectl('patch', 'pv', volume, '--patch={"spec": {"persistentVolumeReclaimPolicy": "Retain"}}');
  const size = await sizeIn('log');
  await cluster.kubectl('delete', 'pvc', 'log');
  await cluster.kubectl('wait', `pv/${volume}`, '--for=jsonpath={.status.phase}=Released');
  await cluster.naru('backup', '--rotate');
  await using copy = await ProcessCluster.create();
  await copy.naru('restore', ...source);
  t.equal(readFileSync(join(copy.dataDir, 'node-1', 'local-volumes', volume, 'file')).length, size);
});

await t.test('a damaged repository fails the check, and then keeps all its backups', async (t) => {
  const [pack = ''] = globSync(join(repository, 'volumes', 'data', '*', '*'));
  const damaged = readFileSync(pack).fill(0, 0, 16);
  renameSync(pack, join(outside, 'pack'));
  writeFileSync(pack, damaged);
  const file = join(cluster.dataDir, 'backups.json');
  writeFileSync(file, JSON.stringify({ ...(JSON.parse(readFileSync(file, 'utf8')) as object), lastCheck: undefined }));
  await t.rejects(cluster.naru('backup', '--rotate'), /restic check failed on \S+volumes/u);
  t.equal((await listed()).length, 4);
  const holders = await runProgram('grep', ['-rlI', PASSWORD, cluster.dataDir], { allowFailure: true });
  t.equal(holders.stdout, '', 'no file of the data directory has the password');
});
