import t from '@naru/testkit/tap';
import { INCIDENTS_MAX, StoreHistory } from '../src/model/store-history.ts';
import type { MemberSample } from '../src/index.ts';

type Status = NonNullable<MemberSample['status']>;

/** Three members, with kv-1 leading term 2 at index 100, and a write every 100 ms until 1000 ms. */
function stableStore() {
  const history = new StoreHistory(['kv-1', 'kv-2', 'kv-3']);
  const answer = (name: string, atMs: number, status: Partial<Status> = {}): void => {
    const { commitIndex = 100 } = status;
    const defaults = {
      leader: false,
      hasLeader: true,
      isLearner: false,
      term: 2,
      appliedIndex: commitIndex,
      alarms: [],
    };
    history.addMember({ name, atMs, status: { ...defaults, commitIndex, ...status } });
  };
  const silence = (name: string, atMs: number): void => history.addMember({ name, atMs, status: undefined });
  const write = (toMs: number, { error, lost = 0 }: { error?: string; lost?: number } = {}): void =>
    history.addWrite({ fromMs: toMs - 5, toMs, error, checked: error === undefined ? 1 : 0, lost });
  const writes = (fromMs: number, toMs: number): void => {
    for (let atMs = fromMs; atMs <= toMs; atMs += 100) write(atMs);
  };
  answer('kv-1', 0, { leader: true });
  answer('kv-2', 0);
  answer('kv-3', 0);
  writes(100, 1000);
  const milestones = (index: number, nowMs: number): string[] =>
    history.incidents(nowMs)[index]?.milestones.map(({ kind, atMs }) => `${kind} ${atMs}`) ?? [];
  return {
    history,
    answer,
    silence,
    write,
    writes,
    milestones,
    states: () => history.members.map(({ state }) => state),
  };
}

await t.test('a failover has its milestones in order, and the gap between two acknowledged writes', async (t) => {
  const { history, answer, silence, writes, milestones } = stableStore();
  t.strictSame(history.incidents(1000), [], 'a stable store has no incident');
  silence('kv-1', 1020);
  answer('kv-2', 1060, { hasLeader: false });
  answer('kv-3', 1065, { hasLeader: false });
  answer('kv-3', 1200, { leader: true, term: 3 });
  answer('kv-2', 1210, { term: 3 });
  writes(1250, 2500);
  t.strictSame(milestones(0, 9000), [
    'lastWrite 1000',
    'failed 1020',
    'election 1060',
    'elected 1200',
    'firstWrite 1250',
  ]);
  const [incident] = history.incidents(9000);
  t.match(incident, {
    ongoing: false,
    startMs: 1020,
    gaps: [{ fromMs: 1000, toMs: 1250, ongoing: false }],
    durability: { checked: 21, lost: 0 },
  });
  t.strictSame(
    incident?.timeline.members[2]?.spans.map(({ state, fromMs }) => `${state} ${fromMs}`),
    ['follower 500', 'electing 1065', 'leader 1200'],
  );
});

await t.test('the gap contains the failure and its outage, and no later pause', async (t) => {
  for (const [name, acknowledged, endMs] of [
    ['a longer pause follows', [1250, 1300, 2100], 1250],
    ['a committed write is acknowledged after the failure', [1030, 1250, 1300], 1250],
    ['writes succeed before a poll finds the new leader', [1150, 1190, 1230], 1150],
  ] as const) {
    const { answer, silence, write, milestones } = stableStore();
    silence('kv-1', 1020);
    answer('kv-3', 1200, { leader: true, term: 3 });
    for (const atMs of acknowledged) write(atMs);
    t.strictSame(
      milestones(0, 2200).filter((each) => each.includes('Write')),
      ['lastWrite 1000', `firstWrite ${endMs}`],
      name,
    );
  }
});

await t.test('each outage of an incident has its own gap', async (t) => {
  const { history, answer, silence, writes } = stableStore();
  silence('kv-1', 1020);
  answer('kv-3', 1200, { leader: true, term: 3 });
  writes(1250, 1550);
  silence('kv-3', 1600);
  t.strictSame(history.incidents(5000)[0]?.gaps, [
    { fromMs: 1000, toMs: 1250, ongoing: false },
    { fromMs: 1550, toMs: 5000, ongoing: true },
  ]);
});

await t.test('a paused leader, whose timeout is reported after the election, still starts the incident', async (t) => {
  const { history, answer, silence, writes, milestones, states } = stableStore();
  history.setProcesses([{ name: 'kv-1', role: 'kv', state: 'paused', commands: {} }], 1100);
  answer('kv-2', 1800, { leader: true, term: 3 });
  silence('kv-1', 1050);
  writes(2100, 3300);
  t.strictSame(milestones(0, 3300), ['lastWrite 1000', 'failed 1050', 'elected 1800', 'firstWrite 2100']);
  t.equal(history.incidents(3300)[0]?.startMs, 1050);
  t.strictSame(states(), ['paused', 'leader', 'follower']);
});

await t.test('a failed follower causes no gap, and catches up when it returns', async (t) => {
  const { history, answer, silence, writes, states } = stableStore();
  silence('kv-3', 1010);
  writes(1100, 3000);
  answer('kv-1', 3000, { leader: true, commitIndex: 150 });
  t.match(history.members[2], { state: 'down', lag: 50 });
  t.strictSame(history.incidents(3000)[0]?.gaps, []);
  answer('kv-3', 3100, { hasLeader: false });
  answer('kv-3', 3200, { commitIndex: 120 });
  t.strictSame(states(), ['leader', 'follower', 'catchingUp']);
  answer('kv-3', 3300, { commitIndex: 150 });
  t.match(history.incidents(3300)[1], {
    startMs: 3100,
    milestones: [{ kind: 'caughtUp', member: 'kv-3', entries: 50 }],
  });
});

await t.test('without quorum the gap grows, and lost writes are counted after the recovery', async (t) => {
  const { history, answer, silence, write, writes, milestones } = stableStore();
  silence('kv-1', 1010);
  silence('kv-2', 1020);
  for (let atMs = 2000; atMs <= 60_000; atMs += 200) write(atMs, { error: 'no quorum' });
  t.notOk(history.hasQuorum);
  t.match(history.incidents(60_000), [{ ongoing: true, gaps: [{ fromMs: 1000, toMs: 60_000, ongoing: true }] }]);
  t.equal(history.timeline({ fromMs: 1500, toMs: 60_000 }).writes.length, 1, 'failed writes are merged');
  answer('kv-3', 61_000, { leader: true, term: 3 });
  answer('kv-2', 61_100, { term: 3 });
  write(61_200, { lost: 2 });
  writes(61_300, 63_000);
  t.strictSame(milestones(0, 63_000).slice(3), [
    'quorumLost 1020',
    'quorumRestored 60999',
    'elected 61000',
    'caughtUp 61100',
    'firstWrite 61200',
  ]);
  t.match(history.incidents(63_000), [{ ongoing: false, durability: { lost: 2 } }]);
});

await t.test('a member that flaps forever leaves a bounded history', async (t) => {
  const { history, answer, silence, write } = stableStore();
  for (let atMs = 2000; atMs < 600_000; atMs += 100) {
    silence('kv-3', atMs);
    answer('kv-3', atMs + 50);
    write(atMs + 60);
  }
  t.equal(history.incidents(600_000).filter(({ ongoing }) => !ongoing).length, INCIDENTS_MAX);
  const { members, writes } = history.timeline({ fromMs: 0, toMs: 600_000 });
  t.strictSame([members[2]?.spans.length, writes.length], [4000, 4000]);
});

await t.test('a change of the membership keeps the state of the members that remain', async (t) => {
  const { history, answer } = stableStore();
  history.setMembers(['kv-1', 'kv-2', 'kv-4']);
  answer('kv-4', 1100);
  t.same(
    history.members.map(({ name, state }) => `${name} ${state}`),
    ['kv-1 leader', 'kv-2 follower', 'kv-4 follower'],
  );
});

await t.test('a late sample of a removed member is ignored', async (t) => {
  const history = new StoreHistory(['kv-1', 'kv-2']);
  history.setMembers(['kv-1']);
  const before = history.members;
  history.addMember({ name: 'kv-2', atMs: 100, status: undefined });
  t.same(history.members, before);
});
