/** The observed state of the store, and its one-line description. Pure. */
import { listNames } from '../store-advice.ts';

export interface MemberView {
  readonly name: string;
  /** Whether the member responds to status requests. */
  readonly up: boolean;
  readonly leads: boolean;
  readonly term: number;
  /** The alarms that are raised for this member, if there are any. */
  readonly alarms?: readonly string[];
}

/** The outcome of probe writes through the API, measured during a disruption. */
export interface WritesView {
  readonly state: 'succeed' | 'wait' | 'fail';
  /** The longest time without a successful write since the disruption began. */
  readonly longestGapMs: number;
  /** The error message of the last write, if it failed. */
  readonly message?: string;
}

export interface StoreView {
  readonly members: readonly MemberView[];
  /** Undefined if there has been no disruption to measure. */
  readonly writes?: WritesView;
}

/** Write gaps shorter than this are not reported. */
const REPORTED_GAP_MS_MIN = 100;

function describeWrites({ state, longestGapMs, message }: WritesView): string {
  if (state === 'wait') return 'writes are blocked';
  if (state === 'fail') return `writes fail: ${message ?? 'no response'}`;
  return longestGapMs < REPORTED_GAP_MS_MIN
    ? 'writes succeed'
    : `writes succeed, longest gap ${(longestGapMs / 1000).toFixed(1)} s`;
}

/** The leader with the highest term. A partitioned member may still claim leadership in an older term. */
function leaderOf(members: readonly MemberView[]): MemberView | undefined {
  return members.filter(({ up, leads }) => up && leads).toSorted((a, b) => b.term - a.term)[0];
}

/** One line: `kv-3 is the leader (term 3) · kv-2 is down · writes succeed, longest gap 0.2 s`. */
export function describeStore({ members, writes }: StoreView): string {
  const leader = leaderOf(members);
  const down = members.filter(({ up }) => !up).map(({ name }) => name);
  return [
    leader === undefined ? 'the store has no leader' : `${leader.name} is the leader (term ${leader.term})`,
    down.length === 0
      ? `${members.length} of ${members.length} members are up`
      : `${listNames(down)} ${down.length === 1 ? 'is' : 'are'} down`,
    ...members.flatMap(({ name, alarms = [] }) => alarms.map((alarm) => `${name} has the ${alarm} alarm`)),
    ...(writes === undefined ? [] : [describeWrites(writes)]),
  ].join(' · ');
}

/** Turns store views into terminal lines: one per state change, and one with the measured write gap per disruption. Pure. */
export class StoreReport {
  #members: string | undefined;
  #trouble: string | undefined;
  /** Whether the next successful write should be reported. */
  #awaitsWrite = false;

  /** @returns the line to print, if any */
  next(view: StoreView): string | undefined {
    const { writes } = view;
    const members = describeStore({ members: view.members });
    const isFirst = this.#members === undefined;
    const hasChanged = members !== this.#members;
    this.#members = members;
    if (hasChanged && !isFirst) this.#awaitsWrite = true;
    if (writes !== undefined && writes.state !== 'succeed') {
      const trouble = describeStore(view);
      const isNew = trouble !== this.#trouble;
      this.#trouble = trouble;
      this.#awaitsWrite = true;
      return isNew ? trouble : undefined;
    }
    const hadTrouble = this.#trouble !== undefined;
    const hasLeader = view.members.some(({ up, leads }) => up && leads);
    if (writes !== undefined && hasLeader && this.#awaitsWrite) {
      this.#awaitsWrite = false;
      this.#trouble = undefined;
      return describeStore(view);
    }
    // No write probe is running or expected, for example after a follower has come back.
    if (writes === undefined && hasLeader && !hadTrouble && view.members.every(({ up }) => up))
      this.#awaitsWrite = false;
    return hasChanged ? members : undefined;
  }
}

/** Returns a callback that prints a timestamped line whenever the store's state changes. */
export function printStore(print: (line: string) => void): (view: StoreView) => void {
  const report = new StoreReport();
  return (view) => {
    const text = report.next(view);
    // A locale's format would load 4 MiB of ICU data.
    if (text !== undefined) print(`${new Date().toTimeString().slice(0, 8)} ${text}`);
  };
}
