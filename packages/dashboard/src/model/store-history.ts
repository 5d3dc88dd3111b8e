/** The recent states of the store's members and the probe writes, and the incidents among them. */
import type { MemberSample, WriteSample } from '../control-plane.ts';
import type {
  Durability,
  Incident,
  Interval,
  MemberState,
  MemberView,
  Milestone,
  ProcessView,
  Timeline,
  WriteSpan,
} from '../protocol.ts';

export const INCIDENTS_MAX = 10;
export const RECENT_MS = 60_000;
/** An incident's timeline starts this long before its first change. */
const LEAD_IN_MS = 500;
/** An incident ends after this long without a change, once writes succeed. */
const SETTLED_MS = 1_000;
/** Bounds the state changes of each member, and the writes. Older ones are dropped. */
const RECORDS_MAX = 4_000;
/** An incident that never settles is closed at this many milestones. */
const MILESTONES_MAX = 40;
/** Polls of different members are not simultaneous, so a small lag is normal under load. */
const CATCHING_UP_LAG = 200;

interface Member {
  readonly name: string;
  /** Undefined before the first sample. */
  state: MemberState | undefined;
  last: MemberSample['status'];
  lag: number;
  /** Set from a failure until the member has caught up: its commit index at the failure. */
  failedAtIndex: number | undefined;
  readonly changes: { readonly atMs: number; readonly state: MemberState; readonly term: number }[];
}

interface OpenIncident {
  readonly id: number;
  startMs: number;
  changedMs: number;
  readonly milestones: Milestone[];
}

const responds = (state: MemberState | undefined): boolean =>
  state !== undefined && state !== 'down' && state !== 'paused' && state !== 'starting';

function append<T>(records: T[], record: T): void {
  if (records.push(record) > RECORDS_MAX) records.shift();
}

export class StoreHistory {
  #members: ReadonlyMap<string, Member> = new Map();
  readonly #writes: WriteSpan[] = [];
  readonly #closed: Incident[] = [];
  #open: OpenIncident | undefined;
  #lastId = 0;
  #durability: Durability = { checked: 0, lost: 0 };
  #processes: readonly ProcessView[] = [];
  /** The highest commit index that any member has reported in the latest term. */
  #commit = { term: 0, index: 0 };
  #lastWrite: { readonly acknowledgedMs: number; readonly error: string | undefined } | undefined;

  constructor(members: readonly string[]) {
    this.setMembers(members);
  }

  /** Follows a change of the store's membership, and keeps the history of the members that remain. */
  setMembers(members: readonly string[]): void {
    this.#members = new Map(
      members.map((name) => [
        name,
        this.#members.get(name) ?? {
          name,
          state: undefined,
          last: undefined,
          lag: 0,
          failedAtIndex: undefined,
          changes: [],
        },
      ]),
    );
  }

  get durability(): Durability {
    return this.#durability;
  }

  /** When a write was last acknowledged (0 if never), and the error of the latest write. */
  get lastWrite(): { readonly acknowledgedMs: number; readonly error: string | undefined } | undefined {
    return this.#lastWrite;
  }

  /** Whether a majority of the members responds. A member that has not been polled yet counts as responding. */
  get hasQuorum(): boolean {
    const failed = [...this.#members.values()].filter(({ state }) => state !== undefined && !responds(state));
    return 2 * failed.length < this.#members.size;
  }

  get members(): MemberView[] {
    return [...this.#members.values()].map(({ name, state = 'starting', last, lag }) => ({
      name,
      state,
      term: last?.term ?? 0,
      commitIndex: last?.commitIndex ?? 0,
      lag: responds(state) ? lag : Math.max(0, this.#commit.index - (last?.appliedIndex ?? 0)),
      alarms: last?.alarms ?? [],
    }));
  }

  /** The process states tell a paused or starting member from one that is down. */
  setProcesses(processes: readonly ProcessView[], atMs: number): void {
    this.#processes = processes;
    for (const member of this.#members.values())
      if (member.state !== undefined && !responds(member.state))
        this.#setState(member, this.#silentState(member), atMs);
  }

  addMember({ name, atMs, status }: MemberSample): void {
    const member = this.#members.get(name);
    if (member === undefined) return;
    const { state: before, last } = member;
    const hadQuorum = this.hasQuorum;
    if (status === undefined) {
      if (responds(before)) this.#mark({ kind: 'failed', atMs, member: name, wasLeader: before === 'leader' });
      member.failedAtIndex ??= last?.commitIndex ?? 0;
      this.#setState(member, this.#silentState(member), atMs);
    } else {
      const { term, commitIndex, appliedIndex } = status;
      // A new leader's index is authoritative. It is lower than the last one if the store was restored from a backup.
      if (status.leader && (term > this.#commit.term || before !== 'leader'))
        this.#commit = { term, index: commitIndex };
      else if (term >= this.#commit.term) this.#commit.index = Math.max(this.#commit.index, commitIndex);
      member.last = status;
      member.lag = Math.max(0, this.#commit.index - appliedIndex);
      const state = stateOf(status, member, { hasLeader: this.#hasLeader });
      this.#setState(member, state, atMs);
      if (before !== undefined) this.#markProgress(member, { before, isNewTerm: term !== last?.term, atMs });
    }
    if (before === undefined || hadQuorum === this.hasQuorum) return;
    // An election proves that there was a quorum, even if the returning member is polled later.
    const proof = this.#open?.milestones.findLast(({ kind }) => kind === 'elected' || kind === 'quorumLost');
    if (hadQuorum) this.#mark({ kind: 'quorumLost', atMs });
    else this.#mark({ kind: 'quorumRestored', atMs: proof?.kind === 'elected' ? proof.atMs - 1 : atMs });
  }

  addWrite({ fromMs, toMs, error, checked, lost }: WriteSample): void {
    this.#durability = { checked: this.#durability.checked + checked, lost: this.#durability.lost + lost };
    const acknowledged = error === undefined;
    this.#lastWrite = { acknowledgedMs: acknowledged ? toMs : (this.#lastWrite?.acknowledgedMs ?? 0), error };
    const previous = this.#writes.at(-1);
    if (!acknowledged && previous?.acknowledged === false) this.#writes.splice(-1, 1, { ...previous, toMs });
    else append(this.#writes, { fromMs, toMs, acknowledged });
    const open = this.#open;
    if (open === undefined) return;
    // The first write after a gap needs a later one to read it back.
    const endsGap = previous?.acknowledged !== true || toMs - previous.toMs > LEAD_IN_MS;
    if (endsGap) open.changedMs = Math.max(open.changedMs, toMs);
    const isTransient = [...this.#members.values()].some(({ state }) => state === 'catchingUp');
    if (acknowledged && !isTransient && toMs - open.changedMs > SETTLED_MS) this.#close(open, toMs);
  }

  /** The incidents, oldest first. An incident that has ended is always the same object. */
  incidents(nowMs: number): Incident[] {
    return this.#open === undefined ? [...this.#closed] : [...this.#closed, this.#describe(this.#open, nowMs)];
  }

  /** @param writesFromMs leaves out the writes that ended earlier */
  timeline({ fromMs, toMs }: Interval, writesFromMs = fromMs): Timeline {
    const members = [...this.#members.values()].map(({ name, changes }) => ({
      name,
      spans: changes
        .map(({ atMs, state, term }, i) => ({
          state,
          term,
          fromMs: Math.max(fromMs, atMs),
          toMs: Math.min(toMs, changes[i + 1]?.atMs ?? toMs),
        }))
        .filter((span) => span.toMs > span.fromMs),
    }));
    return { fromMs, toMs, members, writes: this.#writes.filter((each) => each.toMs >= writesFromMs) };
  }

  #silentState({ name, state: own }: Member): MemberState {
    const state = this.#processes.find((each) => each.name === name)?.state;
    if (state === 'paused' || state === 'starting' || state === 'down') return state;
    // A process that was resumed or started keeps its state until it responds.
    return own === 'paused' || own === 'starting' ? own : 'down';
  }

  get #hasLeader(): boolean {
    return [...this.#members.values()].some(({ state }) => state === 'leader');
  }

  #setState(member: Member, state: MemberState, atMs: number): void {
    const term = member.last?.term ?? 0;
    const previous = member.changes.at(-1);
    member.state = state;
    if (previous?.state === state && (state !== 'leader' || previous.term === term)) return;
    append(member.changes, { atMs: Math.max(atMs, previous?.atMs ?? 0), state, term });
  }

  #markProgress(
    member: Member,
    { before, isNewTerm, atMs }: { readonly before: MemberState; readonly isNewTerm: boolean; readonly atMs: number },
  ): void {
    const { name, state, last, failedAtIndex } = member;
    const term = last?.term ?? 0;
    const isElecting = this.#open?.milestones.findLast(({ kind }) => kind.startsWith('elect'))?.kind === 'election';
    if (state === 'electing' && before !== 'electing' && !this.#hasLeader && !isElecting)
      this.#mark({ kind: 'election', atMs, member: name, term });
    if (state === 'leader' && (before !== 'leader' || isNewTerm))
      this.#mark({ kind: 'elected', atMs, member: name, term });
    if (failedAtIndex === undefined || state === 'electing' || state === 'catchingUp') return;
    member.failedAtIndex = undefined;
    // A member that was already down when the recording began has no known index.
    const entries = failedAtIndex === 0 ? 0 : Math.max(0, (last?.appliedIndex ?? 0) - failedAtIndex);
    this.#mark({ kind: 'caughtUp', atMs, member: name, entries });
  }

  #mark(milestone: Milestone): void {
    const { atMs } = milestone;
    if (this.#open !== undefined && this.#open.milestones.length >= MILESTONES_MAX) this.#close(this.#open, atMs);
    // A returning member's timeline includes its start.
    const changes = milestone.kind === 'caughtUp' ? this.#members.get(milestone.member)?.changes : undefined;
    const lastDown = changes?.findLastIndex(({ state }) => state === 'down' || state === 'paused') ?? -1;
    const startMs = Math.min(atMs, changes?.[lastDown + 1]?.atMs ?? atMs);
    this.#open ??= { id: ++this.#lastId, startMs, changedMs: atMs, milestones: [] };
    // A timeout reports a failure after the election that it caused.
    this.#open.startMs = Math.min(this.#open.startMs, startMs);
    this.#open.changedMs = Math.max(this.#open.changedMs, atMs);
    this.#open.milestones.push(milestone);
  }

  #close(open: OpenIncident, atMs: number): void {
    this.#open = undefined;
    if (this.#closed.push({ ...this.#describe(open, atMs), ongoing: false }) > INCIDENTS_MAX) this.#closed.shift();
  }

  #describe({ id, startMs, milestones }: OpenIncident, nowMs: number): Incident {
    const acknowledged = this.#writes.filter((each) => each.acknowledged).map(({ toMs }) => toMs);
    const inOrder = milestones.toSorted(byTime);
    const gaps = gapsOf(inOrder, acknowledged, nowMs);
    const ofGaps = gaps.flatMap(({ fromMs, toMs, ongoing }): Milestone[] => [
      { kind: 'lastWrite', atMs: fromMs },
      ...(ongoing ? [] : [{ kind: 'firstWrite', atMs: toMs } as const]),
    ]);
    const fromMs = Math.min(startMs, gaps[0]?.fromMs ?? startMs) - LEAD_IN_MS;
    return {
      id,
      startMs,
      ongoing: true,
      timeline: this.timeline({ fromMs, toMs: nowMs }),
      milestones: [...ofGaps, ...inOrder].toSorted(byTime),
      gaps,
      durability: this.#durability,
    };
  }
}

const byTime = (a: Milestone, b: Milestone): number => a.atMs - b.atMs;

/**
 * Each gap starts at the last write before its failure. It ends with the longest pause that began before the recovery: a write that
 * was committed just before the failure can be acknowledged after it, and a busy machine has later pauses with other causes.
 */
function gapsOf(milestones: readonly Milestone[], acknowledged: readonly number[], nowMs: number): Incident['gaps'] {
  // Writes do not depend on a follower. A leader can also step down without failing.
  const failures = milestones.filter(
    (each) => each.kind === 'quorumLost' || (each.kind === 'failed' && each.wasLeader),
  );
  const causes = failures.length > 0 ? failures : milestones.filter(({ kind }) => kind.startsWith('elect')).slice(0, 1);
  const recoveries = milestones.filter(({ kind }) => kind === 'elected' || kind === 'quorumRestored');
  const pauses = acknowledged.map((fromMs, i) => ({
    fromMs,
    toMs: acknowledged[i + 1] ?? nowMs,
    ongoing: i === acknowledged.length - 1,
  }));
  const gaps: typeof pauses = [];
  for (const { atMs } of causes) {
    const fromMs = acknowledged.findLast((each) => each <= atMs);
    if (fromMs === undefined || fromMs < (gaps.at(-1)?.toMs ?? 0)) continue;
    const recoveredMs = recoveries.find((each) => each.atMs >= atMs)?.atMs ?? Infinity;
    const longest = pauses
      .filter((each) => each.fromMs >= fromMs && each.fromMs <= recoveredMs)
      .reduce((a, b) => (b.toMs - b.fromMs > a.toMs - a.fromMs ? b : a));
    gaps.push({ ...longest, fromMs });
  }
  return gaps;
}

function stateOf(
  status: NonNullable<MemberSample['status']>,
  { lag, failedAtIndex }: Member,
  cluster: { readonly hasLeader: boolean },
): MemberState {
  if (status.leader) return 'leader';
  // A returning member has yet to hear from the existing leader.
  if (!status.hasLeader) return cluster.hasLeader && failedAtIndex !== undefined ? 'catchingUp' : 'electing';
  // A member that has just returned is catching up while it is behind at all.
  return status.isLearner || lag > (failedAtIndex === undefined ? CATCHING_UP_LAG : 0) ? 'catchingUp' : 'follower';
}
