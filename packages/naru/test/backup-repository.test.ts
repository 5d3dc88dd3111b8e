// The rules of backups in a repository that need no restic. test/e2e/backup-repository.test.ts runs it.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Pod } from '@naru/api';
import type { Client } from '@naru/client';
import t from '@naru/testkit/tap';
import { describeBackups, dueAtMs } from '../src/backups/backup-plan.ts';
import { chooseBackup, type Backup } from '../src/backups/repository/catalog.ts';
import { readCredentials } from '../src/backups/repository/credentials.ts';
import { groupByPods, type AnnotatedClaim } from '../src/backups/volume-hold.ts';
import { parseAt, parseRepositoryFlags } from '../src/cli/repository-flags.ts';

const [MINUTE, HOUR] = [60_000, 3_600_000];

await t.test('a credentials file gives restic what a shell would, and no error quotes it', async (t) => {
  const file = join(t.testdir(), 'credentials');
  const read = async (content: string | Buffer) => {
    writeFileSync(file, content);
    return await readCredentials(file);
  };
  const text = `\u{FEFF}# bucket\r\nexport RESTIC_PASSWORD='a #b$c' # mine\r\n\r\nAWS_ACCESS_KEY_ID=x/y+z=\r\n`;
  for (const encoding of ['utf8', 'utf16le'] as const)
    t.same(await read(Buffer.from(text, encoding)), { RESTIC_PASSWORD: 'a #b$c', AWS_ACCESS_KEY_ID: 'x/y+z=' });
  for (const [content, message] of [
    ['hunter2', /line 1 must have the form NAME=VALUE/u],
    ['RESTIC_PASSWORD=hunter2#x', /line 1: put the value in single quotes/u],
    ['RESTIC_PASSWORD="hunter2$x"', /single quotes/u],
    ['RESTIC_PASSWORD=a\nRESTIC_PASSWORD_COMMAND=hunter2', /line 2 sets neither/u],
    ['AWS_ACCESS_KEY_ID=hunter2\nRESTIC_PASSWORD=', /must set RESTIC_PASSWORD/u],
  ] as const) {
    const error = await read(content).then(String, String);
    t.match(error, message);
    t.notMatch(error, /hunter2/u);
  }
});

await t.test('a repository is named as for restic, but never with a password', (t) => {
  const parse = (from: string) => parseRepositoryFlags('from', { from, 'backup-credentials': undefined }, '/cwd');
  for (const each of ['s3:https://host:9000/bucket', 'sftp:me@host:/srv', 'sftp://me@host:2222//srv', '/mnt/a:b'])
    t.equal(parse(each).repository, each);
  t.equal(parse('local:disk').repository, '/cwd/disk');
  t.strictSame(parse(''), { repository: undefined, credentials: undefined });
  t.throws(() => parse('rest:https://me:secret@host/'), /^(?!.*secret).*must not contain a password/u);
  t.throws(() => parse('https://host/bucket'), /one of restic's prefixes/u);
  for (const each of ['yesterday', '2030-01-31', '2030-13-01T00:00', '12']) t.throws(() => parseAt(each), /--at must/u);
  t.end();
});

await t.test('a restore takes the newest usable backup, and never guesses the cluster', (t) => {
  const backup = (hour: number, isComplete: boolean, cluster = 'a'): Backup => {
    const started = `2030-01-01T0${hour}:00:00Z`;
    return { id: `0000000${hour}`, started, isComplete, cluster, host: 'h', schedule: 's', volumes: [] };
  };
  const backups = [backup(1, true), backup(2, true), backup(3, false)];
  const rule = { isUsable: ({ isComplete }: Backup) => isComplete, wanted: 'complete backup' };
  const choose = (at?: string, all = backups): string => chooseBackup(all, at, rule).id;
  t.same(
    [choose(), choose('00000003'), choose('2030-01-01T02:00:00Z'), choose('2030-01-01T03:59:00+02:00')],
    ['00000002', '00000003', '00000002', '00000001'],
  );
  t.throws(() => choose('2030-01-01T00:59Z'), /no complete backup from \S+ or earlier/u);
  t.throws(() => choose('0000000f'), /no backup 0000000f/u);
  t.throws(() => choose(undefined, [...backups, backup(4, true, 'b')]), /several clusters; choose one with --at ID/u);
  t.end();
});

await t.test('with a repository, only a complete backup there counts', (t) => {
  const settings = { intervalMs: 12 * HOUR, retention: 5, dir: '/b', target: { repository: '/r', credentials: '/c' } };
  const local = { id: '00000000', sinceMs: 0, lastSuccess: { timeMs: HOUR, file: '/b/f', bytes: 1 } };
  const uploaded = { ...local, lastUpload: { timeMs: HOUR, repository: '/r', id: '1' } };
  const moved = { ...local, lastUpload: { ...uploaded.lastUpload, repository: '/former' } };
  const failed = { ...uploaded, lastFailure: { timeMs: 2 * HOUR, message: 'node w is down' } };
  t.same(
    [local, moved, uploaded, failed].map((record) => dueAtMs(record, settings, 2 * HOUR)),
    [HOUR + 10 * MINUTE, HOUR + 10 * MINUTE, 13 * HOUR, 3 * HOUR],
  );
  const describe = (record: typeof local, nowMs: number) =>
    describeBackups(record, settings, nowMs).map(({ level, text }) => `${level}: ${text}`);
  t.same(describe(uploaded, 20 * HOUR), ['note: last complete backup in /r: 19h ago']);
  t.match(describe(uploaded, 26 * HOUR)[0], /^fault: a backup is overdue/u);
  t.match(describe(failed, 3 * HOUR)[0], /^fault: a backup failed 60m ago: node w is down/u);
  t.end();
});

await t.test('claims that share a pod, even through another claim, are copied together', async (t) => {
  const pod = (names: string, phase = 'Running'): Pod => ({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { namespace: 'n' },
    spec: {
      nodeName: 'node',
      containers: [],
      volumes: names.split(' ').map((name) => ({ name, persistentVolumeClaim: { claimName: name } })),
    },
    status: { phase },
  });
  const items = [pod('a b'), pod('c d other'), pod('b c'), pod('d e', 'Succeeded')];
  const client = { list: async () => await Promise.resolve({ items, metadata: {} }) } as unknown as Client;
  const claims = ['a', 'b', 'c', 'd', 'e'].map((name) => ({ name: `n/${name}` }) as AnnotatedClaim);
  t.same(
    (await groupByPods(client, claims)).map((group) => group.map(({ name }) => name).join()),
    ['n/a,n/b,n/c,n/d', 'n/e'],
  );
});
