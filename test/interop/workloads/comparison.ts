/** Runs a script in two clusters in lockstep, and compares them each time that they have settled. */
import { knownDifferences, LATE_SYNC, type KnownDifference } from './known-differences.ts';
import { ScriptRun, type Move } from './script-run.ts';
import type { Script } from './script.ts';
import { awaitsTimer } from './timers.ts';
import type { WatchedCluster } from './watched-cluster.ts';

/** Longer than the delay of one second with which controllers batch events, and than the scheduler's backoff. */
const QUIET_MS = 2000;
const RESYNC_AFTER_MS = 4000;
/** How long clusters that differ must stay unchanged, in case that one of them retries with a backoff. */
const DIFFERENT_MS = 20_000;
/** Longer than the pod garbage collector needs for a deleted node. */
const SETTLE_MS_MAX = 300_000;
const POLL_MS = 250;
/** Ends a rollout that would never be idle. */
const TICKS_MAX = 16;

interface Explained {
  readonly reason: string;
  readonly report: string;
}

export interface Outcome {
  /** The number of settled states that were equal. */
  readonly agreed: number;
  readonly known: readonly Explained[];
  /** The number of steps that ran. It is less than the script has if the clusters went different ways. */
  readonly steps: number;
  /** The first cluster's last state. */
  readonly lines: readonly string[];
  /** Set if a difference is not a known one. */
  readonly failure?: string;
}

class Divergence extends Error {
  readonly isExplained: boolean;

  constructor(message: string, { isExplained } = { isExplained: false }) {
    super(message);
    this.isExplained = isExplained;
  }
}

function without(lines: readonly string[], others: readonly string[]): readonly string[] {
  const rest = [...others];
  return lines.filter((line) => !rest.includes(line) || rest.splice(rest.indexOf(line), 1).length === 0);
}

const orders = <T>(items: readonly T[]): readonly (readonly T[])[] =>
  items.length === 0
    ? [[]]
    : items.flatMap((first, i) => orders(items.toSpliced(i, 1)).map((rest) => [first, ...rest]));

let runs = 0;

class Lockstep {
  agreed = 0;
  readonly known: Explained[] = [];
  readonly #runs: readonly ScriptRun[];
  readonly #ours: ScriptRun;
  readonly #upstream: ScriptRun;

  /** With one run, it only waits. */
  constructor(ours: ScriptRun, upstream = ours) {
    this.#runs = [...new Set([ours, upstream])];
    this.#ours = ours;
    this.#upstream = upstream;
  }

  async step(movesOf: (run: ScriptRun) => readonly Move[], ticks = TICKS_MAX): Promise<void> {
    const moves = this.#runs.map(movesOf);
    for (const i of moves[0]?.keys() ?? []) await this.#move(moves.map((each) => each[i]));
    for (let i = 0; i < ticks && this.#ours.nextTick() !== undefined; i++)
      await this.#move(this.#runs.map((run) => run.nextTick()));
  }

  async #move(moves: readonly (Move | undefined)[]): Promise<void> {
    const before = this.#upstream.objects;
    const previous = this.#upstream.describe();
    const explanation = (): KnownDifference | undefined => {
      const [ours, upstream, lines] = [this.#ours.objects, this.#upstream.objects, this.#differences().flat()];
      return knownDifferences.find(({ explains }) => explains({ before, ours, upstream, lines }));
    };
    await this.#make(moves);
    await this.#settle(() => this.#agrees(), RESYNC_AFTER_MS);
    if (this.#agrees()) {
      this.agreed++;
      return;
    }
    const report = this.#report(previous);
    // Only upstream gets this help, so it cannot hide an event that naru misses.
    await this.#upstream.resync();
    await this.#settle(() => this.#agrees() || explanation() !== undefined, DIFFERENT_MS);
    if (this.#agrees()) return void this.known.push({ reason: LATE_SYNC, report });
    const known = explanation();
    if (known === undefined) throw new Divergence(this.#report(previous));
    this.known.push({ reason: known.reason, report });
    // The clusters often meet again when the rollout is over.
    for (let i = 0; i < TICKS_MAX && this.#runs.some((run) => run.nextTick() !== undefined); i++) {
      await this.#make(this.#runs.map((run) => run.nextTick()));
      await this.#settle(() => this.#agrees(), RESYNC_AFTER_MS);
    }
    if (known.demands?.(this.#ours.objects, this.#upstream.objects) === false)
      throw new Divergence(this.#report(previous));
    if (!this.#agrees()) throw new Divergence(known.reason, { isExplained: true });
  }

  async #make(moves: readonly (Move | undefined)[]): Promise<void> {
    await Promise.all(this.#runs.map(async (run, i) => moves[i] && (await run.make(moves[i]))));
  }

  /** Waits until the clusters are quiet and as expected, or quiet for `patienceMs`. */
  async #settle(isExpected: () => boolean, patienceMs: number): Promise<void> {
    const { time } = this.#ours.cluster;
    for (const endMs = time.now() + SETTLE_MS_MAX; time.now() < endMs;) {
      await Promise.all([time.pass(POLL_MS), ...this.#runs.map(async (run) => await run.keepAlive())]);
      const quietMs = Math.min(...this.#runs.map(({ cluster, namespace }) => cluster.quietMs(namespace)));
      if (quietMs < QUIET_MS) continue;
      // A timer counts as a change, because what it starts can take another second.
      const waiting = this.#runs.filter(awaitsTimer);
      for (const { cluster, namespace } of waiting) cluster.touch(namespace);
      if (waiting.length === 0 && (quietMs >= patienceMs || isExpected())) return;
    }
    throw new Divergence(`the clusters did not settle\n${this.#report([])}`);
  }

  /** Upstream updates a DaemonSet's nodes in a random order, so those may be in any order that makes the clusters equal. */
  #agrees(): boolean {
    const [ours, wanted] = [this.#ours, this.#upstream.describe().join('\n')];
    const candidates = ours.script.kind === 'DaemonSet' ? orders(ours.nodeNames) : [ours.nodeNames];
    const order = candidates.find((each) => ours.describe(each).join('\n') === wanted);
    ours.nodeNames = order ?? ours.nodeNames;
    return order !== undefined;
  }

  #differences(): readonly [ours: readonly string[], upstream: readonly string[]] {
    const [ours, upstream] = [this.#ours.describe(), this.#upstream.describe()];
    return [without(ours, upstream), without(upstream, ours)];
  }

  #report(previous: readonly string[]): string {
    const [ours, upstream] = this.#differences();
    const both = without(this.#ours.describe(), ours);
    return Object.entries({ before: previous, both, ours, upstream })
      .flatMap(([title, lines]) => lines.map((line) => `${title.padEnd(9)}${line}`))
      .join('\n');
  }
}

/** Without `upstream`, it only runs the script. */
export async function compare(script: Script, ours: WatchedCluster, upstream?: WatchedCluster): Promise<Outcome> {
  const namespace = `script-${++runs}`;
  await using first = new ScriptRun(ours, script, namespace);
  await using second = upstream && new ScriptRun(upstream, script, namespace);
  const lockstep = new Lockstep(first, second);
  let steps = 0;
  const outcome = (): Outcome => ({ agreed: lockstep.agreed, known: lockstep.known, steps, lines: first.describe() });
  try {
    await lockstep.step((run) => run.setUp);
    for (const step of script.steps) {
      steps++;
      await lockstep.step((run) => run.movesOf(step), step.ticks);
    }
    return outcome();
  } catch (error) {
    if (!(error instanceof Divergence)) throw error;
    return { ...outcome(), ...(!error.isExplained && { failure: error.message }) };
  }
}
