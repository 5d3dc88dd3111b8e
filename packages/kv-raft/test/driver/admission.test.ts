import { silentLogger } from '@naru/component';
import { VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import type { MemberInfo } from '../../src/consensus.ts';
import { ABSENT_FOUNDER_WAIT_MS, Admission, LostLogError, type Applicant } from '../../src/driver/admission.ts';
import { awaitAdmission, JOIN_TIMEOUT_MS } from '../../src/driver/await-admission.ts';
import { emptyReport, type Discovery, type PeerReport } from '../../src/peer/discovery.ts';

const clusterId = 99n;
const member = (id: number, url = id): MemberInfo => ({
  id: BigInt(id),
  name: '',
  peerUrls: [`http://m${url}`],
  clientUrls: [],
  isLearner: false,
});
const voters = (count: number): MemberInfo[] => Array.from({ length: count }, (_, i) => member(i + 1));
const initialCluster = (count: number) => voters(count).map(({ id, peerUrls }) => ({ name: `m${id}`, peerUrls }));

/** The applicant is always m1. */
const ids = { clusterId, memberId: 1n };
const founder = (count = 3): Applicant => ({ state: 'new', ids, founderIds: voters(count).map(({ id }) => id) });
const joiner = (count = 3): Applicant => ({ state: 'existing', name: 'm1', initialCluster: initialCluster(count) });

const empty = (id: number): PeerReport => emptyReport({ clusterId, memberId: BigInt(id) });
const running = (id: number, fields: Partial<PeerReport> = {}): PeerReport => ({
  ...empty(id),
  phase: 'running',
  members: voters(3),
  lastEntry: { term: 2, index: 10 },
  ...fields,
});

/** The verdict when the same reports have come for a while. */
function outcome(applicant: Applicant, reports: readonly PeerReport[]): string {
  const admission = new Admission(applicant);
  try {
    admission.decide(reports, 0);
    return admission.decide(reports, ABSENT_FOUNDER_WAIT_MS).type;
  } catch (error) {
    if (error instanceof LostLogError) return 'refuse';
    throw error;
  }
}

await t.test('a member without a log starts only when its peers show that it is safe', (t) => {
  const seen = { participants: [1n] };
  const [two, four, five] = [{ members: voters(2) }, { members: voters(4) }, { members: voters(5) }];
  const cases: readonly (readonly [string, Applicant, readonly PeerReport[], string])[] = [
    ['no peer answers', founder(), [], 'wait'],
    ['a majority is empty', founder(), [empty(2)], 'bootstrap'],
    ['a peer has only bootstrapped', founder(), [running(2, { phase: 'new' })], 'bootstrap'],
    ['two of five are empty', founder(5), [empty(2)], 'wait'],
    ['one peer answers twice', founder(5), [empty(2), empty(2)], 'wait'],
    ['it reaches itself', founder(), [empty(1)], 'wait'],
    ['a peer of another cluster is empty', founder(), [{ ...empty(2), clusterId: 7n }], 'wait'],
    ['one peer is empty, the other has seen it', founder(), [empty(2), running(3, seen)], 'refuse'],
    ['one peer is empty, the other has history', founder(), [empty(2), running(3)], 'wait'],
    ['the only peer that answers may lag', founder(), [running(2)], 'wait'],
    ['the only peer that answers may lag', joiner(), [running(2)], 'wait'],
    ['one peer lags, the other has seen it', joiner(), [running(2), running(3, seen)], 'refuse'],
    ['it starts late for the first time', founder(), [running(2), running(3)], 'join'],
    ['it starts late for the first time', joiner(), [running(2), running(3)], 'join'],
    ['all peers are empty', joiner(), [empty(2), empty(3)], 'wait'],
    ['a membership change is pending', joiner(), [running(2), running(3, { isReconfiguring: true })], 'wait'],
    ['it is the second voter', joiner(2), [running(2, two)], 'join'],
    ['it is the second voter and was seen', joiner(2), [running(2, { ...two, ...seen })], 'refuse'],
    ['it is the fourth voter and one is down', joiner(4), [running(2, four), running(3, four)], 'join'],
    ['two of five answer', joiner(5), [running(2, five), running(3, five)], 'wait'],
  ];
  for (const [name, applicant, reports, expected] of cases)
    t.equal(outcome(applicant, reports), expected, `${applicant.state}: ${name}`);
  t.end();
});

await t.test('founders bootstrap at once when all have answered, and wait a moment for an absent one', (t) => {
  t.equal(new Admission(founder()).decide([empty(2), empty(3)], 0).type, 'bootstrap');
  const admission = new Admission(founder());
  t.equal(admission.decide([empty(2)], 500).type, 'wait');
  t.equal(admission.decide([empty(2)], 499 + ABSENT_FOUNDER_WAIT_MS).type, 'wait');
  t.equal(admission.decide([empty(2)], 500 + ABSENT_FOUNDER_WAIT_MS).type, 'bootstrap');
  t.end();
});

await t.test('a voter joins only when a majority without it has every entry that it might have acknowledged', (t) => {
  const admission = new Admission(joiner());
  const at = (id: number, term: number, index: number): PeerReport => running(id, { lastEntry: { term, index } });
  t.equal(admission.decide([at(2, 3, 20), at(3, 2, 25)], 0).type, 'wait');
  t.equal(admission.decide([at(2, 3, 30), at(3, 3, 19)], 1).type, 'wait');
  t.equal(admission.decide([at(2, 3, 40), at(3, 3, 20)], 2).type, 'join', 'later writes do not delay the join');
  t.end();
});

await t.test('a member that was added again at its old URL joins under the new ID, although a peer lags', (t) => {
  const members = [member(2), member(3), { ...member(7, 1), isLearner: true }];
  const [current, lagging] = [running(2, { members }), running(3, { participants: [1n] })];
  t.equal(outcome(joiner(), [lagging]), 'wait');
  t.strictSame(new Admission(joiner()).decide([lagging, current], 0), {
    type: 'join',
    ids: { memberId: 7n, clusterId },
  });
  t.throws(() => outcome(founder(), [current]), { message: /was removed .* --initial-cluster-state=existing/u });
  t.end();
});

await t.test('without answers a founder waits until it is stopped, and a joining member gives up', async (t) => {
  const clock = new VirtualClock(undefined, { settleTurns: 1 });
  const serving = new Set<PeerReport>();
  const discovery: Discovery = {
    fetchReport: () => Promise.resolve(undefined),
    serve(report) {
      serving.add(report);
      return Promise.resolve({ [Symbol.asyncDispose]: () => Promise.resolve(void serving.delete(report)) });
    },
  };
  const stop = new AbortController();
  const options = { name: 'm1', initialCluster: initialCluster(3), discovery, clock, logger: silentLogger() };
  const errors: unknown[] = [];
  const waits = [founder(), joiner()].map(async (applicant) => {
    await awaitAdmission({ ...options, applicant, signal: stop.signal }).catch((error: unknown) => errors.push(error));
  });
  await clock.advance(JOIN_TIMEOUT_MS - 1000);
  t.equal(errors.length, 0);
  t.equal(serving.size, 1, 'only the founder answers its peers');
  await clock.advance(JOIN_TIMEOUT_MS);
  t.match(errors, [{ message: /cannot fetch cluster info .* unreachable: http:\/\/m2,http:\/\/m3/u }]);
  t.equal(errors.length, 1);
  stop.abort(new Error('stopped'));
  await Promise.all(waits);
  t.equal(errors[1], stop.signal.reason);
  t.equal(serving.size, 0);
});
