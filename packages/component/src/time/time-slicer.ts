/**
 * Shares the one thread between long work and everything else. All long work together gets one slice of each turn of the event loop,
 * which is divided equally among priority levels, then among the flows of a level, and then among the requests of a flow.
 */

/** A short request takes several turns, and waits for one slice in each. */
const SLICE_MS_MIN = 2;
/** Up to this length, a slice lasts as long as the rest of the turn, so that short requests cannot starve long work. */
const SLICE_MS_MAX = 20;
/** How long a level, flow or request runs before the next one does. */
const QUANTUM_MS = 1;

/** Work in short steps. A step that yields a promise pauses the work until that resolves; it must not reject. */
export type Steps<T> = Generator<Promise<void> | undefined, T, undefined>;

/** The request that work is done for. */
export interface WorkOwner {
  /** The priority level and the flow. */
  flow(): readonly [string, string];
  /** Whether nobody waits for the result any more. */
  isGone(): boolean;
}

export class AbandonedWork extends Error {
  constructor() {
    super('the request ended before its response was complete');
  }
}

/** Runs one owner's work in time slices. @throws AbandonedWork once the owner is gone. */
export interface LongWork {
  run<T>(steps: Steps<T>): Promise<T>;
  /** Runs work that cannot be divided. */
  call<T>(step: () => T): Promise<T>;
}

interface Runnable {
  /** Runs at least one step, and more until `endMs`. @returns whether another step can run at once */
  advance(endMs: number): boolean;
}

/** Runs its members in rotation. */
class Group implements Runnable {
  readonly #members = new Map<string | Runnable, Runnable>();
  readonly #now: () => number;

  constructor(now: () => number) {
    this.#now = now;
  }

  get isEmpty(): boolean {
    return this.#members.size === 0;
  }

  add([key, ...rest]: readonly string[], task: Runnable): void {
    if (key === undefined) return void this.#members.set(task, task);
    const known = this.#members.get(key);
    const group = known instanceof Group ? known : new Group(this.#now);
    this.#members.set(key, group);
    group.add(rest, task);
  }

  advance(endMs: number): boolean {
    // The iteration also visits the members that are added again.
    for (const [key, member] of this.#members) {
      this.#members.delete(key);
      if (member.advance(Math.min(endMs, this.#now() + QUANTUM_MS))) this.#members.set(key, member);
      if (this.#now() >= endMs) break;
    }
    return !this.isEmpty;
  }
}

export class TimeSlicer {
  readonly #now: () => number;
  readonly #waiting: Group;
  /** The time that long work has taken in this turn. Undefined if none has run. */
  #spentMs: number | undefined;

  constructor(now: () => number) {
    this.#now = now;
    this.#waiting = new Group(now);
  }

  workOf(owner: WorkOwner): LongWork {
    return {
      run: async (steps) => await this.#run(owner, steps),
      call: async (step) => await this.#run(owner, { next: () => ({ done: true, value: step() }) }),
    };
  }

  async #run<T>(owner: WorkOwner, steps: Pick<Steps<T>, 'next'>): Promise<T> {
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const task: Runnable = {
      advance: (endMs) => {
        try {
          if (owner.isGone()) throw new AbandonedWork();
          let step = steps.next();
          for (; step.done !== true && step.value === undefined; step = steps.next())
            if (this.#now() >= endMs) return true;
          if (step.done === true) resolve(step.value);
          else void step.value?.then(() => this.#start(owner, task));
        } catch (error) {
          reject(error);
        }
        return false;
      },
    };
    this.#start(owner, task);
    return await promise;
  }

  /** Work starts at once if that takes nobody's time, so a small list costs no extra turn. */
  #start(owner: WorkOwner, task: Runnable): void {
    const leftMs = this.#waiting.isEmpty ? SLICE_MS_MIN - (this.#spentMs ?? 0) : 0;
    if (this.#spend(task, leftMs)) this.#waiting.add(owner.flow(), task);
  }

  /** @returns whether the work has more to do */
  #spend(work: Runnable, ms: number): boolean {
    const beganMs = this.#now();
    if (this.#spentMs === undefined) setImmediate(() => this.#runSlice(beganMs, work !== this.#waiting));
    const hasMore = ms <= 0 || work.advance(beganMs + ms);
    this.#spentMs = (this.#spentMs ?? 0) + this.#now() - beganMs;
    return hasMore;
  }

  /** `isSameTurn` is true after work that started at once, which has then used a part of this slice. */
  #runSlice(lastBeganMs: number, isSameTurn: boolean): void {
    const spentMs = this.#spentMs ?? 0;
    const sliceMs = Math.min(Math.max(this.#now() - lastBeganMs - spentMs, SLICE_MS_MIN), SLICE_MS_MAX);
    this.#spentMs = undefined;
    if (!this.#waiting.isEmpty) this.#spend(this.#waiting, sliceMs - (isSameTurn ? spentMs : 0));
  }
}
