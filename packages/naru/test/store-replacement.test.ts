// The record, the launch of a member, and the keeper, against a model of the store's membership.
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import type { Member } from '@naru/etcd';
import { eventually } from '@naru/testkit';
import { parseEtcdFlags } from '../src/cli/start-flags.ts';
import { prepareMember } from '../src/store/member-launch.ts';
import { findObstacle } from '../src/store/replacement-plan.ts';
import type { StoreState } from '../src/store/store-admin.ts';
import { composeCommands } from '../src/store/store-advice.ts';
import { StoreKeeper } from '../src/store/store-keeper.ts';
import { StoreRecord } from '../src/store/store-record.ts';
import type { StoreStatus } from '../src/store/store-status.ts';

const managed = (count: number) =>
  Array.from({ length: count }, (_, i) => ({ name: `kv-${i + 1}`, peerUrl: `https://kv-${i + 1}:2380` }));

/** A store whose answers to membership changes may be lost after the change was applied. */
class ModelStore {
  members: Member[];
  readonly down: Set<string>;
  readonly corrupt = new Set<string>();
  readonly changes: string[] = [];
  losesAnswers = false;

  constructor(count: number, down: readonly string[] = []) {
    this.down = new Set(down);
    this.members = managed(count).map(({ name, peerUrl }, i) => {
      return { id: BigInt(i + 1), name, peerUrls: [peerUrl], clientUrls: [], isLearner: false };
    });
  }

  get now(): StoreState {
    const up = this.members.filter(({ name }) => name !== '' && !this.down.has(name));
    const voters = (all: readonly Member[]): number => all.filter(({ isLearner }) => !isLearner).length;
    const hasLeader = 2 * voters(up) > voters(this.members);
    const statuses = up.map(({ name, id, isLearner }): StoreStatus => {
      const alarms = this.corrupt.has(name) ? (['CORRUPT'] as const) : [];
      return { member: name, id, clusterId: 1n, isLearner, hasLeader, leader: false, term: 1, revision: 1, alarms };
    });
    return { statuses, members: hasLeader ? this.members : undefined };
  }

  async statuses(): Promise<StoreStatus[]> {
    return await Promise.resolve([...this.now.statuses]);
  }

  async state(): Promise<StoreState> {
    return await Promise.resolve(this.now);
  }

  async addLearner(_: StoreState, peerUrl: string): Promise<void> {
    const id = BigInt(100 + this.changes.length);
    await this.#apply('add', [...this.members, { id, name: '', peerUrls: [peerUrl], clientUrls: [], isLearner: true }]);
  }

  async change(_: StoreState, change: 'remove' | 'promote', id: bigint): Promise<void> {
    const others = this.members.filter((each) => each.id !== id);
    const own = change === 'remove' ? [] : this.members.filter((each) => each.id === id);
    await this.#apply(change, [...others, ...own.map((each) => ({ ...each, isLearner: false }))]);
  }

  async start(name: string): Promise<void> {
    this.down.delete(name);
    this.members = this.members.map((each) => (each.peerUrls[0]?.includes(name) === true ? { ...each, name } : each));
    await Promise.resolve();
  }

  async #apply(change: string, members: Member[]): Promise<void> {
    this.changes.push(change);
    this.members = members;
    await (this.losesAnswers ? Promise.reject(new Error('etcdserver: request timed out')) : Promise.resolve());
  }
}

function setUp(t: Test, store: ModelStore) {
  const record = new StoreRecord({ recordDir: t.testdir() });
  const printed: string[] = [];
  const options = {
    members: managed(store.members.length),
    record,
    admin: store,
    commands: composeCommands,
    print: (text: string) => void printed.push(text),
    restart: async (name: string) => {
      await record.clearEmpty(name);
      await store.start(name);
    },
  };
  return { record, printed, newKeeper: () => new StoreKeeper(options) };
}

await t.test('members are replaced only while all other voters are healthy and enough of them remain', async (t) => {
  const cases: readonly (readonly [
    count: number,
    down: readonly string[],
    names: readonly string[],
    string | undefined,
  ])[] = [
    [3, ['kv-1'], ['kv-1'], undefined],
    [3, [], ['kv-1'], undefined],
    [2, [], ['kv-1'], undefined],
    [5, ['kv-1', 'kv-2'], ['kv-1', 'kv-2'], undefined],
    [5, ['kv-1', 'kv-2'], ['kv-1'], 'kv-2 is also down'],
    [3, ['kv-1'], ['kv-2'], 'kv-1 is also down'],
    [3, [], ['kv-1', 'kv-2'], 'a majority of the members must remain'],
    [3, ['kv-1', 'kv-2'], ['kv-1', 'kv-2'], 'the store has no quorum'],
    [1, [], ['kv-1'], 'no other member has the data'],
  ];
  for (const [count, down, names, obstacle] of cases)
    t.equal(
      findObstacle(names, managed(count), new ModelStore(count, down).now),
      obstacle,
      `${names.join()} of ${count}, down: ${down.join()}`,
    );
});

await t.test('while a member has the CORRUPT alarm, only that member can be replaced', async (t) => {
  const store = new ModelStore(3);
  store.corrupt.add('kv-3');
  t.equal(findObstacle(['kv-1'], managed(3), store.now), 'kv-3 has the CORRUPT alarm');
  t.equal(findObstacle(['kv-3'], managed(3), store.now), undefined);
});

for (const { name } of managed(3))
  await t.test(`a wiped ${name} is replaced automatically only once, and the others keep their IDs`, async (t) => {
    const store = new ModelStore(3);
    const { record, printed, newKeeper } = setUp(t, store);
    const others = store.members.filter((each) => each.name !== name);
    const keeper = newKeeper();
    for (const startMs of [0, 100_000]) {
      store.down.add(name);
      await record.markEmpty(name);
      for (let i = 0; i < 15; i++) await keeper.reconcile(startMs + i * 1000);
      t.strictSame(store.changes, ['remove', 'add', 'promote']);
    }
    t.strictSame(
      store.members.filter((each) => each.name !== name),
      others,
    );
    t.match(printed.at(-1), new RegExp(`replaced automatically only once[^]*member replace ${name}$`, 'u'));
  });

await t.test(
  "a joining member waits for another machine's learner, and removes it only if it stays silent",
  async (t) => {
    const [voter, abandoned, joining] = managed(3);
    if (voter === undefined || abandoned === undefined || joining === undefined) return t.fail();
    const store = new ModelStore(1);
    const keeperOf = (own: typeof voter, mayJoin = (): boolean => true) => {
      const record = new StoreRecord({ recordDir: join(t.testdirName, own.name) });
      const remoteMembers = managed(3).filter(({ name }) => name !== own.name);
      const restart = async (name: string): Promise<void> => {
        await record.clearEmpty(name);
        if (own === joining || store.changes.length > 1) await store.start(name);
      };
      const ports = { admin: store, commands: composeCommands, print: () => undefined, restart, mayJoin };
      const keeper = new StoreKeeper({ members: [own], remoteMembers, record, ...ports });
      const run = async (fromMs: number, toMs: number): Promise<void> => {
        for (let nowMs = fromMs; nowMs < toMs; nowMs += 1000) await keeper.reconcile(nowMs);
      };
      return { record, run };
    };
    t.testdir();
    let isListed = true;
    const [first, second] = [keeperOf(abandoned, () => isListed), keeperOf(joining)];
    await first.record.markEmpty(abandoned.name);
    await first.run(0, 5000);
    const interrupted = await first.record.replacement(abandoned.name);
    t.ok(interrupted?.initialCluster);

    await second.record.markEmpty(joining.name);
    await second.run(0, 10_000);
    t.strictSame(store.changes, ['add']);
    t.match((await second.record.replacement(joining.name))?.waitingFor, /learner kv-2 .*`naru member remove kv-2`/u);
    await second.run(10_000, 25_000);
    t.strictSame(store.changes, ['add', 'remove', 'add', 'promote']);

    isListed = false;
    await first.run(30_000, 35_000);
    t.equal(store.changes.length, 4, 'a machine that is no longer listed does not add itself again');
    isListed = true;
    await first.run(35_000, 36_000);
    t.equal((await first.record.replacement(abandoned.name))?.initialCluster, undefined, 'the join starts over');
    await first.run(36_000, 45_000);
    return t.same(
      store.members.map(({ name, isLearner }) => [name, isLearner]),
      [
        ['kv-1', false],
        ['kv-3', false],
        ['kv-2', false],
      ],
    );
  },
);

await t.test('the bootstrap is recorded once the store has a leader', async (t) => {
  const store = new ModelStore(3, ['kv-2', 'kv-3']);
  const { record, newKeeper } = setUp(t, store);
  t.equal(await record.state(), 'existing', 'a missing record does not permit a bootstrap');
  await record.initialize({ isNew: true });
  await newKeeper().reconcile(0);
  t.equal(await record.state(), 'new');
  await store.start('kv-2');
  await newKeeper().reconcile(0);
  await record.initialize({ isNew: true });
  t.equal(await record.state(), 'existing');
});

await t.test(
  'each change is made once, even if answers are lost and the keeper restarts after every step',
  async (t) => {
    const store = new ModelStore(3, ['kv-1']);
    store.losesAnswers = true;
    const { record, printed, newKeeper } = setUp(t, store);
    await record.markEmpty('kv-1');
    for (let i = 0; i < 10; i++) await newKeeper().reconcile(0);
    t.strictSame(store.changes, ['remove', 'add', 'promote']);
    t.strictSame(printed, [
      'kv-1 has lost its data; replacing it with a new member',
      'kv-1 has been replaced and is a voting member again',
    ]);
    t.equal(await record.replacement('kv-1'), undefined);
  },
);

await t.test('while another voter is down, the command is printed once and nothing changes', async (t) => {
  const store = new ModelStore(5, ['kv-1', 'kv-4']);
  const { record, printed, newKeeper } = setUp(t, store);
  const keeper = newKeeper();
  await record.markEmpty('kv-1');
  await keeper.reconcile(0);
  t.equal(printed.length, 0, 'the other member may still be starting');
  for (const nowMs of [11_000, 12_000]) await keeper.reconcile(nowMs);
  t.equal(printed.length, 1);
  t.match(printed[0], /kv-4 is also down[^]*docker compose exec naru naru member replace kv-1$/u);
  t.strictSame(store.changes, []);
});

await t.test('a member waits without a log, and its old files are set aside once per replacement', async (t) => {
  const dir = t.testdir();
  const record = new StoreRecord({ recordDir: join(dir, 'store') });
  const member = { name: 'kv-1', args: [`--data-dir=${dir}`, '--initial-cluster=old'] };
  const launch = async (signal = new AbortController().signal): Promise<readonly string[]> =>
    await prepareMember(member, record, { signal, onWait: () => undefined });
  const writeLog = (text: string): void => {
    mkdirSync(join(dir, 'member', 'wal'), { recursive: true });
    writeFileSync(join(dir, 'member', 'wal', '0.wal'), text);
  };
  await record.initialize({ isNew: true });
  t.strictSame(await launch(), [...member.args, '--initial-cluster-state=new']);
  await record.setState('existing');
  const stop = new AbortController();
  const stopped = launch(stop.signal);
  await eventually(() => record.isEmpty('kv-1'));
  stop.abort();
  await t.rejects(stopped, { name: 'AbortError' });
  t.notOk(record.isEmpty('kv-1'), 'a member that is stopped is not replaced');

  writeLog('old');
  const replacement = await record.requestReplacement('kv-1', 1n);
  t.strictSame(
    await launch(),
    [...member.args, '--initial-cluster-state=existing'],
    'its files stay until it is removed',
  );
  await record.updateReplacement('kv-1', { ...replacement, initialCluster: 'now' });
  t.strictSame(await launch(), [`--data-dir=${dir}`, '--initial-cluster-state=existing', '--initial-cluster=now']);
  t.notOk(existsSync(join(dir, 'member')));
  writeLog('new');
  await launch();
  const logs = readdirSync(dir)
    .filter((each) => each.startsWith('member'))
    .toSorted();
  t.strictSame(
    logs.map((each) => readFileSync(join(dir, each, 'wal', '0.wal'), 'utf8')),
    ['new', 'old'],
  );
});

await t.test('the flags for etcd are validated, and their paths made absolute', async (t) => {
  const none = {
    'etcd-servers': undefined,
    'etcd-cafile': undefined,
    'etcd-certfile': undefined,
    'etcd-keyfile': undefined,
  };
  const parse = (values: Partial<Parameters<typeof parseEtcdFlags>[0]>): unknown =>
    parseEtcdFlags({ ...none, ...values }, '/home');
  t.equal(parse({}), undefined);
  t.match(parse({ 'etcd-servers': ['https://a:2379/'], 'etcd-cafile': 'ca.crt' }), {
    servers: ['https://a:2379'],
    ca: '/home/ca.crt',
  });
  for (const url of ['a:2379', 'https://a:2379/v3', 'https://user:secret@a:2379', 'unix:///etcd.sock'])
    t.throws(() => parse({ 'etcd-servers': [url] }), /must be http:\/\/HOST:PORT/u, url);
  t.throws(() => parse({ 'etcd-cafile': 'ca.crt' }), /at least one URL/u);
  t.throws(() => parse({ 'etcd-servers': ['https://a:1'], 'etcd-certfile': 'c' }), /must be given together/u);
  t.throws(() => parse({ 'etcd-servers': ['http://a:1'], 'etcd-cafile': 'c' }), /must begin with https/u);
});
