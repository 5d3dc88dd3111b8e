import { createHash } from 'node:crypto';
import { appendFileSync, globSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { backupCommand } from '../../src/backup-command.ts';
import { readStoppedCluster } from '../../src/backup/stopped-cluster.ts';
import { nodeDisk as disk } from '../../src/disk/node-disk.ts';
import { encodeCommand } from '../../src/driver/envelope.ts';
import { encodeConfChangeContext } from '../../src/driver/membership.ts';
import { encodeConfChange } from '../../src/raft/conf-change.ts';
import type { Entry } from '../../src/raft/message.ts';
import { CommandEncoder, type Command } from '../../src/state-machine/command.ts';
import { Wal } from '../../src/wal/wal.ts';
import { openWal } from '../wal/open-wal.ts';

const id = { instance: 0n, request: 0 };
const founding = [1n, 2n, 3n].map((memberId, i): Entry => {
  const member = { id: memberId, name: '', peerUrls: [`http://127.0.0.1:${i + 1}`], clientUrls: [], isLearner: false };
  const context = encodeConfChangeContext({ id, member });
  const data = encodeConfChange({ transition: 'auto', changes: [{ type: 'add-voter', id: memberId }], context });
  return { index: i + 1, term: 1, type: 'conf-change', data };
});

function put(key: string): Command {
  const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
  return { type: 'put', key, value: Buffer.from('v'), lease: 0n, ...flags };
}

type Log = readonly (readonly [term: number, command: Command])[];

/** Members of a cluster of three whose commit index covers none of their commands. */
async function membersWith(root: string, logs: readonly Log[], clusterIds = [9n, 9n, 9n]): Promise<string[]> {
  const dataDirs = logs.map((_, i) => join(root, `m${i + 1}`));
  for (const [i, log] of logs.entries()) {
    const directory = join(dataDirs[i] ?? '', 'member', 'wal');
    const wal = await Wal.create({ disk, directory }, { memberId: BigInt(i + 1), clusterId: clusterIds[i] ?? 0n });
    await wal.append({ entries: founding, hardState: { term: 3, vote: 0n, commit: founding.length } });
    for (const [n, [term, command]] of log.entries()) {
      const data = encodeCommand(id, new CommandEncoder().encode(command));
      await wal.append({ entries: [{ index: founding.length + 1 + n, term, type: 'normal', data }] });
    }
    await wal.close();
  }
  return dataDirs;
}

async function read(dataDirs: readonly string[]): Promise<{ readonly keys: string; readonly warnings: string }> {
  const { state, warnings } = await readStoppedCluster(dataDirs);
  using store = state.store;
  const keys: string[] = [];
  store.visit({ key: '', end: '\0' }, store.revision, ({ key }) => void keys.push(key));
  return { keys: keys.join(' '), warnings: warnings.join('\n') };
}

const filesOf = (dataDir: string, pattern: string): string[] => globSync(join(dataDir, 'member', pattern)).toSorted();

function damage(file = '', at = 20): void {
  writeFileSync(file, readFileSync(file).fill('X', at, at + 8));
}

await t.test(
  'a backup includes an entry beyond every commit index, whichever member lags or is lost',
  slow,
  async (t) => {
    for (const lagging of [0, 1, 2])
      for (const lost of [0, 1, 2]) {
        const logs = [0, 1, 2].map((i): Log => (i === lagging ? [] : [[2, put('acknowledged')]]));
        const dataDirs = await membersWith(t.testdir({}), logs);
        rmSync(dataDirs[lost] ?? '', { recursive: true });
        t.same(await read(dataDirs), { keys: 'acknowledged', warnings: `skipped ${dataDirs[lost]}: it has no log` });
      }
  },
);

await t.test("a later term outranks a deposed leader's longer log", async (t) => {
  const deposed = ['x', 'y', 'z'].map((key) => [2, put(key)] as const);
  const current: Log = [[3, put('acknowledged')]];
  t.same(await read(await membersWith(t.testdir({}), [deposed, current, current])), {
    keys: 'acknowledged',
    warnings: '',
  });
});

await t.test('a committed entry that the backup lacks is reported', async (t) => {
  const dataDirs = await membersWith(t.testdir({}), [[[2, put('split')]], [[3, put('a')]], [[3, put('a')]]]);
  const opened = await openWal({ disk, directory: join(dataDirs[0] ?? '', 'member', 'wal') });
  await opened.wal.append({ hardState: { term: 3, vote: 0n, commit: 4 } });
  await opened.wal.close();
  t.match(await read(dataDirs), { keys: 'a', warnings: /^the store has split: .*m1 has committed entry 4/u });
});

await t.test('damaged members are skipped, a minority is reported, and no file changes', async (t) => {
  const log: Log = [[2, put('a')]];
  const dataDirs = await membersWith(t.testdir({}), [log, log, log]);
  const logs = dataDirs.map((each) => filesOf(each, 'wal/*')[0] ?? '');
  damage(logs[0]);
  damage(logs[1], 120);
  appendFileSync(logs[2] ?? '', 'a torn tail');
  const fingerprint = (): unknown =>
    logs.map((each) => [statSync(each).mtimeMs, createHash('sha256').update(readFileSync(each)).digest('hex')]);
  const before = fingerprint();
  t.match(await read(dataDirs), { keys: 'a', warnings: /m1: .*corrupt.*\n.*m2: .*corrupt.*\nonly 1 of 3 members/u });
  t.same(fingerprint(), before);
  await t.rejects(read(dataDirs.slice(0, 2)), /no member has readable data\nskipped .*m1/u);
});

await t.test('a member with a CORRUPT alarm is the last resort', async (t) => {
  const log: Log = [[2, { type: 'alarm', activate: true, memberId: 1n, alarm: 'CORRUPT' }]];
  const dataDirs = await membersWith(t.testdir({}), [log, log, log]);
  t.match((await read(dataDirs)).warnings, /^skipped .*m1: it has a CORRUPT alarm$/u);
  t.match((await read(dataDirs.slice(0, 1))).warnings, /m1 has a CORRUPT alarm: its keys may be wrong/u);
});

await t.test('members of different clusters are refused', async (t) => {
  await t.rejects(read(await membersWith(t.testdir({}), [[], []], [8n, 9n])), /different clusters/u);
});

await t.test('invalid backup flags are refused', async (t) => {
  const refused = async (expected: RegExp, ...argv: readonly string[]): Promise<void> => {
    await t.rejects(
      backupCommand(argv, () => {}),
      expected,
    );
  };
  await refused(/must be the output file/u, '--data-dir=a');
  await refused(/either --data-dir or --snapshot/u, 'f');
  await refused(/either --data-dir or --snapshot/u, 'f', '--data-dir=a', '--snapshot=b');
  await refused(/require --format etcd/u, 'f', '--data-dir=a', '--bump-revision=1');
  await refused(/requires --snapshot/u, 'f', '--data-dir=a', '--skip-hash-check');
});
