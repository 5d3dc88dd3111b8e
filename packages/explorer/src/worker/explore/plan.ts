/** Derives the trials from the calls of a fault-free run, merges the equivalent ones, and orders them. Pure. */
import { createHash } from 'node:crypto';
import type { Fault, FaultType } from '@naru/testing-core';
import { priorities, type Trial } from '../../explore/schedule.ts';
import { isEvent, isIncidental, isRead, isWrite, matches, type Call } from '../faults/fault.ts';
import { distinctReads, informerLists } from './distinct-reads.ts';

export interface PlanOptions {
  readonly calls: readonly Call[];
  /** Whether an object has this name in every run. */
  readonly isStable: (name: string) => boolean;
  readonly types: readonly FaultType[];
  readonly seed: number;
  readonly targets?: readonly string[] | undefined;
  /** As `2/4`. */
  readonly shard?: string | undefined;
  /** The signatures of the faults that other scenarios have tried. */
  readonly covered?: readonly string[] | undefined;
}

export interface Plan {
  readonly trials: readonly Trial[];
  readonly omitted: readonly { readonly reason: 'targets' | 'shard'; readonly replay: Fault }[];
}

/** From the types of fault that find most bugs to those that find fewest. */
const typesInOrder: readonly FaultType[] = [
  'restart',
  'stale-list',
  'fail-read',
  'refuse',
  'lose-response',
  'lag-watch',
  'expire-watch',
  'pause',
];

/** The same order for the faults of one type. */
const ranks = ['crash or stale state', 'create or delete', 'change', 'status', 'repetition'] as const;

interface Candidate {
  readonly fault: Fault;
  readonly rank: (typeof ranks)[number];
  /** Faults of one type and code are equivalent if they share this. Undefined for one that has no equivalent. */
  readonly like?: string | undefined;
}

type Placed = Candidate & Pick<Trial, 'signature'>;

const hashOf = (value: unknown): string => createHash('sha256').update(JSON.stringify(value)).digest('hex');
const isStatus = ({ subresource }: Call): boolean => subresource === 'status';
const isSameObject = (a: Call, b: Call): boolean => a.kind === b.kind && a.name === b.name;

/** Writes whose names differ only in an ordinal probably come from one loop. */
const loopOf = ({ effect, kind, name }: Call): string =>
  [effect, kind, ...name.split('-').filter((part) => Number.isNaN(Number(part)))].join(' ');

/** The events with which the user, and not the operator, has begun a step. There is one for each object that a process sees. */
function causesOf(calls: readonly Call[]): readonly Call[] {
  return Array.from(Map.groupBy(calls, ({ step }) => step).values()).flatMap((step) => {
    const reaction = step.findIndex(({ effect }) => effect !== undefined);
    const events = step.slice(0, reaction === -1 ? undefined : reaction).filter(isEvent);
    const byObject = Map.groupBy(events, ({ deployment, kind, name }) => `${deployment} ${kind}/${name}`);
    return Array.from(byObject.values()).flatMap((each) => each[0] ?? []);
  });
}

/** Finds the faults of one of the operator's processes. */
class Planner {
  readonly #calls: readonly Call[];
  readonly #isStable: PlanOptions['isStable'];
  /** The writes that have changed something. */
  readonly #changes: readonly Call[];
  readonly #changesBySite: ReadonlyMap<string, readonly Call[]>;
  readonly #changesByLoop: ReadonlyMap<string, readonly Call[]>;
  readonly #changesByStep: ReadonlyMap<number, readonly Call[]>;
  readonly #changesByRevision: ReadonlyMap<number | undefined, Call>;
  readonly #informerLists: ReadonlySet<Call>;
  /** By call, the number of changes that the operator has made before it. Requests are merged only if they share it. */
  readonly #changesBefore = new Map<Call, number>();
  /** By request, its repetitions in a step. */
  readonly #reads: ReadonlyMap<string, readonly Call[]>;
  /** By request and number of earlier changes, the reads that get a trial. */
  readonly #distinctReads = new Map<string, readonly Call[]>();
  readonly #steps: readonly number[];
  readonly #acceptsStale: boolean;
  readonly #causes: readonly Call[];
  /** By kind, the steps in which an object is deleted or changes more than once. */
  readonly #hidingSteps = new Map<string, number[]>();

  constructor({ calls, isStable }: PlanOptions, deployment: string | undefined) {
    const all = calls.filter(({ kind }) => !isIncidental(kind));
    const isOwn = (call: Call): boolean => call.deployment === deployment;
    this.#calls = all.filter(isOwn);
    this.#causes = causesOf(all).filter(isOwn);
    this.#isStable = isStable;
    this.#changes = this.#calls.filter(({ effect }) => effect !== undefined);
    this.#changesBySite = Map.groupBy(this.#changes, (each) => this.#siteOf(each));
    this.#changesByLoop = Map.groupBy(this.#changes, loopOf);
    this.#changesByStep = Map.groupBy(this.#changes, ({ step }) => step);
    this.#changesByRevision = new Map(this.#changes.map((each) => [each.revision, each]));
    this.#informerLists = informerLists(this.#calls);
    const reads = this.#calls.filter((each) => isRead(each) && !this.#informerLists.has(each));
    let count = 0;
    for (const call of this.#calls) this.#changesBefore.set(call, call.effect === undefined ? count : count++);
    this.#reads = Map.groupBy(reads, (each) => this.#requestOf(each));
    for (const [key, repetitions] of Map.groupBy(reads, (each) => this.#repetitionOf(each)))
      this.#distinctReads.set(key, distinctReads(repetitions));
    this.#steps = [...new Set(this.#calls.map(({ step }) => step))];
    this.#acceptsStale = calls.some((each) => isOwn(each) && each.acceptsStale);
    const histories = Map.groupBy(this.#calls.filter(isEvent), ({ step, kind, name }) => `${step} ${kind}/${name}`);
    for (const { length, 0: first } of histories.values())
      if (first !== undefined && (length > 1 || first.verb === 'DELETED'))
        this.#hidingSteps.set(first.kind, [...new Set(this.#hidingSteps.get(first.kind)).add(first.step)]);
  }

  /** Each fault at each call, with its position. */
  *candidates(): Generator<Placed> {
    const counts = new Map<string, number>();
    const count = (call: Call, trigger: object): number => {
      // A target with `*` matches the calls with a stable name too.
      const keys = new Set(['*', call.name].map((name) => JSON.stringify([trigger, call.step, targetOf(call, name)])));
      for (const key of keys) counts.set(key, (counts.get(key) ?? 0) + 1);
      return counts.get(JSON.stringify([trigger, call.step, this.#targetOf(call)])) ?? 1;
    };
    for (const call of this.#calls) {
      const any = count(call, { verb: isEvent(call) ? undefined : call.verb });
      const special = call.isConditional || call.verb === 'DELETED' ? count(call, { only: call.verb }) : any;
      const found = isEvent(call) ? this.#atEvent(call) : isWrite(call) ? this.#atWrite(call) : this.#atRead(call);
      for (const { fault, rank, like } of found) {
        const occurrence = fault.code === 409 || fault.event !== undefined ? special : any;
        const { deployment, step } = call;
        const placed = { ...fault, ...(deployment && { deployment }), target: this.#targetOf(call), step, occurrence };
        yield { fault: placed, rank, like, signature: this.#signatureOf(placed, call) };
      }
    }
  }

  /** The same for a fault at the same point of another scenario: the user's names are left out, and a step is named by its cause. */
  #signatureOf({ type, code, target = '', occurrence, ...fault }: Fault, call: Call): string {
    const causes = [fault.step, fault.restartStep ?? fault.releaseStep].map((step) =>
      this.#causes.findLast((each) => each.step === step),
    );
    const own = this.#causes.filter(({ step }) => step > 0).map(({ name }) => name);
    const name = own.reduce((text, each) => text.replace(`-${each}-`, '-*-'), `-${target.split('/')[1]}-`).slice(1, -1);
    const steps = causes.map((each) => (call.step === 0 ? 'start' : each && `${each.verb}:${each.kind}`));
    return [type, code, call.deployment, call.verb, targetOf(call, name), occurrence, ...steps]
      .filter(Boolean)
      .join(' ');
  }

  #targetOf(call: Call): string {
    return targetOf(call, this.#isStable(call.name) ? call.name : '*');
  }

  /** Requests with the same verb and target probably come from one place in the operator's code. */
  #siteOf(call: Call): string {
    return `${call.verb} ${this.#targetOf(call)}`;
  }

  #requestOf(call: Call): string {
    return `${call.step} ${this.#siteOf(call)} ${call.scope}`;
  }

  /** The same request, with no change by the operator in between. */
  #repetitionOf(call: Call): string {
    return `${this.#requestOf(call)} ${this.#changesBefore.get(call)}`;
  }

  *#atRead(call: Call): Generator<Candidate> {
    if (!isRead(call)) return;
    const fault = { type: 'fail-read', verb: call.verb as Fault['verb'] } as const;
    // One library lists for all of the operator's informers.
    if (this.#informerLists.has(call)) {
      yield { fault, rank: 'repetition', like: `informer ${this.#changesBefore.get(call)}` };
      return;
    }
    const key = this.#repetitionOf(call);
    const index = this.#distinctReads.get(key)?.indexOf(call) ?? -1;
    // The first read decides what is created, and the last one can undo the most.
    const reads = this.#reads.get(this.#requestOf(call)) ?? [];
    const isOuter = [reads[0], reads.at(-1)].some((each) => each !== undefined && this.#repetitionOf(each) === key);
    yield { fault, rank: isOuter && index <= 1 ? 'change' : 'status', like: `${key} ${Math.max(index, 0)}` };
  }

  *#atWrite(call: Call): Generator<Candidate> {
    const verb = call.verb as Fault['verb'];
    const inStep = (this.#changesBySite.get(this.#siteOf(call)) ?? []).filter(({ step }) => step === call.step);
    const rank = this.#rankOf(call, inStep);
    const like = `${this.#repetitionOf(call)} ${call.outcome} ${call.effect}`;
    // After a write that changes nothing, the objects are as after the one before it.
    const changesAfter = (this.#changesBefore.get(call) ?? 0) + (call.effect === undefined ? 0 : 1);
    const state = `${call.step} ${changesAfter}`;
    const isCrashPoint = rank === 'create or delete';
    yield { fault: { type: 'restart', verb }, rank: isCrashPoint ? 'crash or stale state' : rank, like: state };
    yield { fault: { type: 'pause', verb }, rank, like: state };
    yield { fault: { type: 'lose-response', verb }, rank, like };
    yield { fault: { type: 'refuse', code: 500, verb }, rank, like };
    if (call.isConditional) yield { fault: { type: 'refuse', code: 409, verb }, rank, like };
    // A client library either retries a 429, or reports it like the same request's 500.
    yield { fault: { type: 'refuse', code: 429, verb }, rank, like: call.subresource === 'eviction' ? like : '' };
    if (this.#acceptsStale) yield* this.#staleLists(call, rank);
  }

  #rankOf(call: Call, inStep: readonly Call[]): Candidate['rank'] {
    if (call.effect === undefined) return 'repetition';
    if (inStep.find(({ effect }) => effect === call.effect) !== call) return isStatus(call) ? 'repetition' : 'status';
    if (isStatus(call)) return 'status';
    const isNew = call.effect !== 'update' && this.#changesByLoop.get(loopOf(call))?.[0] === call;
    return isNew ? 'create or delete' : 'change';
  }

  /**
   * An operator that sees the state from before a write repeats it. That does damage if a later step has undone the write, or if it
   * creates an object with a new name. Otherwise the state from before the step's first change stands for it.
   */
  *#staleLists(call: Call, rank: Candidate['rank']): Generator<Candidate> {
    const changes = this.#changesByStep.get(call.step) ?? [];
    const isFirst = changes[0] === call;
    // From one stale state, the operator repeats its writes up to the next one that fails with a conflict.
    const conflicts = changes.slice(0, changes.indexOf(call)).filter(({ isConditional }) => isConditional).length;
    const isUndone = (later: Call): boolean =>
      later.step > call.step &&
      isSameObject(later, call) &&
      (later.verb === 'DELETED' || (later.effect !== undefined && !isStatus(later)));
    const undoneIn = call.effect === undefined || isStatus(call) ? undefined : this.#calls.find(isUndone)?.step;
    for (const restartStep of this.#steps.filter((step) => step >= call.step)) {
      const fault = { type: 'stale-list', verb: call.verb as Fault['verb'], restartStep } as const;
      const isDuplicate = restartStep === call.step && call.effect === 'create' && !this.#isStable(call.name);
      const like = `${call.step} ${restartStep}`;
      if (isFirst)
        yield { fault, rank: restartStep > call.step && call.step > 0 ? 'crash or stale state' : 'change', like };
      else if (isDuplicate) yield { fault, rank };
      else if (restartStep === undoneIn && call.effect === 'delete')
        yield { fault, rank: rank === 'create or delete' ? 'crash or stale state' : rank };
      else if (restartStep === undoneIn) yield { fault, rank: 'change', like: `${like} ${call.effect} ${conflicts}` };
      else yield { fault, rank: 'repetition', like };
    }
  }

  /** A watch fault holds back all later events of its kind, so most events of a step need no trial of their own. */
  *#atEvent(call: Call): Generator<Candidate> {
    const { step, kind } = call;
    const isDeletion = call.verb === 'DELETED';
    const position = isDeletion ? ({ event: 'DELETED' } as const) : {};
    const like = `${step} ${kind} ${isDeletion}`;
    const write = isDeletion ? undefined : this.#changesByRevision.get(call.revision);
    // A cache that lacks the operator's own write invites it to write again.
    const lag = write === undefined ? like : `${step} ${this.#siteOf(write)} ${this.#isLastOfSeveral(write)}`;
    const rank = write !== undefined && isStatus(write) ? 'status' : 'change';
    yield { fault: { type: 'lag-watch', ...position }, rank, like: lag };
    // An expiry differs from a lag only if it hides a state. A deletion that follows from the operator's reaction is not hidden
    // together with the events before it.
    const hiddenIn = this.#hidingSteps.get(kind) ?? [];
    const isOwnDeletion =
      isDeletion &&
      this.#changesByStep.get(step)?.some((each) => each.effect === 'delete' && each.kind === kind) === true;
    yield {
      fault: { type: 'expire-watch', ...position },
      rank: hiddenIn.includes(step) ? 'change' : 'repetition',
      like: `${hiddenIn.includes(step) ? step : hiddenIn[0]} ${kind} ${isOwnDeletion}`,
    };
    if (this.#canCoalesce(call))
      yield { fault: { type: 'expire-watch', ...position, releaseStep: step + 1 }, rank: 'create or delete' };
  }

  /** An operator that waits to see its first write of an object never makes the last one during a lag from the first. */
  #isLastOfSeveral(write: Call): boolean {
    const writes = (this.#changesBySite.get(this.#siteOf(write)) ?? []).filter(
      (each) => each.step === write.step && each.name === write.name,
    );
    return writes.length > 1 && writes.at(-1) === write;
  }

  /** Whether the user changes an existing object in this step and the next, and the second change works without the operator. */
  #canCoalesce(call: Call): boolean {
    const isNext = (each: Call): boolean => each.step === call.step + 1 && isSameObject(each, call);
    if (call.verb === 'ADDED' || !this.#causes.includes(call) || !this.#causes.some(isNext)) return false;
    return !(this.#changesByStep.get(call.step) ?? []).some((each) => isSameObject(each, call) && !isStatus(each));
  }
}

const targetOf = ({ kind, subresource }: Call, name: string): string =>
  subresource === '' ? `${kind}/${name}` : `${kind}/${name}/${subresource}`;

const byRank = (a: Candidate, b: Candidate): number => ranks.indexOf(a.rank) - ranks.indexOf(b.rank);

/** Of equivalent faults, keeps the earliest of the best rank. */
function merge(candidates: readonly Placed[]): readonly Placed[] {
  const keyOf = (each: Candidate): unknown =>
    each.like === undefined ? each : `${each.fault.type} ${each.fault.code} ${each.fault.deployment} ${each.like}`;
  return Array.from(Map.groupBy(candidates.toSorted(byRank), keyOf).values()).flatMap((each) => each[0] ?? []);
}

/** The types of fault and the Deployments take turns. Within a type and rank, the earliest comes first, or a seed decides. */
function ordered(candidates: readonly Placed[], seed: number): readonly Placed[] {
  const shuffled = candidates
    .map((candidate) => ({ candidate, key: seed === 0 ? '' : hashOf([seed, candidate.fault]) }))
    .toSorted((a, b) => byRank(a.candidate, b.candidate) || a.key.localeCompare(b.key))
    .map(({ candidate }) => candidate);
  const placeOf = ({ fault }: Candidate): number => typesInOrder.indexOf(fault.type);
  return Array.from(Map.groupBy(shuffled, ({ fault }) => `${fault.type} ${fault.code} ${fault.deployment}`).values())
    .flatMap((group) => group.map((candidate, turn) => ({ candidate, turn })))
    .toSorted((a, b) => a.turn - b.turn || placeOf(a.candidate) - placeOf(b.candidate))
    .map(({ candidate }) => candidate);
}

function isTargeted({ target = '' }: Fault, targets: PlanOptions['targets']): boolean {
  const parts = target.split('/');
  return (
    targets?.some((each) => each.split('/').every((part, i) => part === parts[i] || (i === 1 && part === '*'))) ?? true
  );
}

/** Each shard makes its own plan, whose order and occurrences vary with timing. So those do not decide the shard. */
function isInShard({ type, code, target, step }: Fault, shard = '1/1'): boolean {
  const [index = 1, count = 1] = shard.split('/').map(Number);
  return Number.parseInt(hashOf([type, code, target, step]).slice(0, 8), 16) % count === index - 1;
}

export function planTrials(options: PlanOptions): Plan {
  const { types, targets, shard, seed } = options;
  const all = [...new Set(options.calls.map(({ deployment }) => deployment))]
    .toSorted((a = '', b = '') => a.localeCompare(b))
    .flatMap((each) => [...new Planner(options, each).candidates()])
    .filter(({ fault }) => types.includes(fault.type));
  const { wanted = [], other = [] } = Object.groupBy(all, ({ fault }) =>
    isTargeted(fault, targets) ? 'wanted' : 'other',
  );
  const distinct = new Set(merge(wanted));
  const covered = new Set(options.covered);
  const priorityOf = (each: Placed): Trial['priority'] =>
    distinct.has(each) ? (covered.has(each.signature) ? 'covered' : 'new') : 'merged';
  const groups = Map.groupBy(wanted, priorityOf);
  const trials = priorities.flatMap((priority) =>
    ordered(groups.get(priority) ?? [], seed).map(({ fault, signature }) => ({ fault, signature, priority })),
  );
  const omitted = [
    ...merge(other).map(({ fault }) => ({ reason: 'targets', replay: fault }) as const),
    ...trials
      .filter(({ fault, priority }) => priority !== 'merged' && !isInShard(fault, shard))
      .map(({ fault }) => ({ reason: 'shard', replay: fault }) as const),
  ];
  return { trials: trials.filter(({ fault }) => isInShard(fault, shard)), omitted };
}

/** The write that follows a fault's trigger in the same step of the fault-free run. */
export function writeAfter(
  fault: Fault,
  { calls, isStable }: Pick<PlanOptions, 'calls' | 'isStable'>,
): Call | undefined {
  const trigger = calls.filter((each) => matches(fault, each))[(fault.occurrence ?? 1) - 1];
  if (trigger === undefined) return undefined;
  const next = calls
    .slice(calls.indexOf(trigger) + 1)
    .filter(({ deployment }) => deployment === trigger.deployment)
    .find((each) => each.step === trigger.step && isWrite(each) && !isIncidental(each.kind));
  return next === undefined || next.name === '' || isStable(next.name) ? next : { ...next, name: '*' };
}
