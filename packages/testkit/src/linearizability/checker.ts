import { firstIndex } from '@naru/component/order';
import type { Model, Operation } from './operation.ts';
import { PrecedenceList } from './precedence-list.ts';
import { BitSet } from './bit-set.ts';

export interface CheckOptions {
  /** The search steps per partition after which the verdict is `undecided`. Default 5,000,000. */
  readonly stepsMax?: number;
}

export interface CheckResult<I, O> {
  /** `undecided` means that the search exceeded `stepsMax`. It must never be treated as a pass. */
  readonly verdict: 'linearizable' | 'violation' | 'undecided';
  readonly steps: number;
  /** For a violation, the partition and its shortest non-linearizable prefix. */
  readonly counterexample?: Counterexample<I, O>;
}

export interface Counterexample<I, O> {
  readonly partition: string;
  /** The operations of the prefix, sorted by call time. Outputs that arrived after the prefix are removed. */
  readonly operations: readonly Operation<I, O>[];
  /** The longest partial linearization of the prefix. It stops before the operation that cannot be linearized. */
  readonly longest: readonly Operation<I, O>[];
}

const STEPS_MAX = 5_000_000;

interface Search<I, O> {
  readonly verdict: CheckResult<I, O>['verdict'];
  readonly steps: number;
  readonly longest: readonly Operation<I, O>[];
}

/**
 * Checks that every partition of the history is linearizable (Herlihy and Wing), using Wing and Gong's algorithm with Lowe's
 * memoized configurations, as in Porcupine. Partitions must be independent objects (P-compositionality).
 */
export function checkLinearizability<S, I, O>(
  model: Model<S, I, O>,
  partitions: ReadonlyMap<string, readonly Operation<I, O>[]>,
  options: CheckOptions = {},
): CheckResult<I, O> {
  const stepsMax = options.stepsMax ?? STEPS_MAX;
  let steps = 0;
  let undecided = false;
  for (const [partition, operations] of partitions) {
    const found = search(model, operations, stepsMax);
    steps += found.steps;
    if (found.verdict === 'undecided') undecided = true;
    if (found.verdict !== 'violation') continue;
    return { verdict: 'violation', steps, counterexample: smallestPrefix(model, partition, operations, stepsMax) };
  }
  return { verdict: undecided ? 'undecided' : 'linearizable', steps };
}

/** The history as of `time`: later calls are dropped, and operations that return later become pending. */
function prefixUntil<I, O>(operations: readonly Operation<I, O>[], time: number): Operation<I, O>[] {
  return operations
    .filter((each) => each.call <= time)
    .map((each) => (each.return <= time ? each : { ...each, output: undefined, return: Infinity }));
}

/** Finds the shortest failing prefix by bisecting the return times. This works because linearizability is prefix-closed. */
function smallestPrefix<S, I, O>(
  model: Model<S, I, O>,
  partition: string,
  operations: readonly Operation<I, O>[],
  stepsMax: number,
): Counterexample<I, O> {
  const times = operations.map((each) => each.return).filter((each) => each !== Infinity);
  times.sort((a, b) => a - b);
  const prefixAt = (i: number): readonly Operation<I, O>[] => prefixUntil(operations, times[i] ?? Infinity);
  const isViolated = (i: number): boolean => search(model, prefixAt(i), stepsMax).verdict === 'violation';
  const prefix = prefixAt(firstIndex(0, times.length - 1, isViolated));
  const { longest } = search(model, prefix, stepsMax);
  return { partition, operations: prefix.toSorted((a, b) => a.call - b.call), longest };
}

interface Frame<S> {
  readonly state: S;
  /** The index of the operation that this frame linearized. */
  readonly index: number;
}

/**
 * Searches depth first for a linearization. The candidates are the operations that no unlinearized operation precedes: completed
 * ones in call order, then pending ones. Among pending operations with equal inputs only the earliest is tried, since it can
 * substitute for any of the others.
 */
function search<S, I, O>(
  model: Model<S, I, O>,
  operations: readonly Operation<I, O>[],
  stepsMax: number,
): Search<I, O> {
  const answered = operations.filter((each) => each.output !== undefined);
  const list = new PrecedenceList(answered);
  const pending = pendingClasses(operations);
  const ordered = [...list.operations, ...pending.operations];
  const linearized = new BitSet(ordered.length);
  const seen = new Set<string>();
  const stack: Frame<S>[] = [];
  let longest: number[] = [];
  let state = model.initial;
  let steps = 0;
  let after = -1;
  while (!list.isEmpty) {
    if (++steps > stepsMax) return { verdict: 'undecided', steps, longest: longest.map((i) => at(ordered, i)) };
    const index = list.nextCandidate(after) ?? pending.nextCandidate(after, list.firstReturn);
    if (index === undefined) {
      if (stack.length > longest.length) longest = stack.map((each) => each.index);
      const frame = stack.pop();
      if (frame === undefined) return { verdict: 'violation', steps, longest: longest.map((i) => at(ordered, i)) };
      ({ state } = frame);
      after = frame.index;
      linearized.flip(after);
      if (after < list.operations.length) list.restore(after);
      else pending.restore(after);
      continue;
    }
    after = index;
    const { input, output } = at(ordered, index);
    const next = model.step(state, input, output);
    // A pending operation that has no effect can be left out of the linearization.
    if (next === undefined || (next === state && output === undefined)) continue;
    linearized.flip(index);
    const configuration = `${linearized.key()}|${model.key(next)}`;
    if (seen.has(configuration)) {
      linearized.flip(index);
      continue;
    }
    seen.add(configuration);
    stack.push({ state, index });
    state = next;
    if (index < list.operations.length) list.remove(index);
    else pending.take(index);
    after = -1;
  }
  return { verdict: 'linearizable', steps, longest: stack.map((each) => at(ordered, each.index)) };
}

function at<T>(items: readonly T[], index: number): T {
  const item = items[index];
  if (item === undefined) throw new RangeError('no such operation');
  return item;
}

interface PendingClasses<I, O> {
  readonly operations: readonly Operation<I, O>[];
  nextCandidate(after: number, before: number): number | undefined;
  take(index: number): void;
  restore(index: number): void;
}

/** Groups the pending operations by equal input. Their indexes follow those of the completed operations. */
function pendingClasses<I, O>(all: readonly Operation<I, O>[]): PendingClasses<I, O> {
  const pending = all.filter(({ output }) => output === undefined).toSorted((a, b) => a.call - b.call);
  const groups = Map.groupBy(pending, ({ input }) => JSON.stringify(input));
  const operations = [...groups.values()].flat();
  const offset = all.length - operations.length;
  const classOf: number[] = [];
  const next: number[] = [];
  const ends: number[] = [];
  for (const group of groups.values()) {
    next.push(classOf.length);
    for (const _ of group) classOf.push(next.length - 1);
    ends.push(classOf.length);
  }
  return {
    operations,
    nextCandidate(after, before) {
      const first = after < offset ? 0 : (classOf[after - offset] ?? 0) + 1;
      for (let i = first; i < next.length; i++) {
        const candidate = next[i] ?? 0;
        if (candidate < (ends[i] ?? 0) && (operations[candidate]?.call ?? Infinity) <= before)
          return candidate + offset;
      }
      return undefined;
    },
    take(index) {
      const group = classOf[index - offset] ?? 0;
      next[group] = index - offset + 1;
    },
    restore(index) {
      next[classOf[index - offset] ?? 0] = index - offset;
    },
  };
}
