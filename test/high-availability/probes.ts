import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { eventually } from '@naru/testkit';
import type { Machines } from '../containers/machines.ts';
import { streakOf, type Attempt, type Target } from './attempts.ts';

/** Enough requests to reach each of a few endpoints, over a longer time than a DNS or HTTP request's timeout. */
const STREAK = 50;

/** Where requests come from: a machine, or one of its network namespaces. */
export interface Origin {
  readonly machine: string;
  readonly namespace?: string;
}

/** Processes on the machines that send requests continuously, and their results. */
export class Probes implements AsyncDisposable {
  /** In the order in which they ended. */
  readonly attempts: Attempt[] = [];
  readonly #machines: Machines;
  readonly #acknowledged: Set<string>;
  readonly #targets = new Map<string, Target>();
  readonly #stops: (() => Promise<unknown>)[] = [];

  /** @param acknowledged receives the name of each object whose creation was acknowledged */
  constructor(machines: Machines, acknowledged: Set<string>) {
    this.#machines = machines;
    this.#acknowledged = acknowledged;
  }

  /** Resolves when each target has answered. */
  async add({ machine, namespace }: Origin, targets: Readonly<Record<string, Target>>): Promise<void> {
    for (const [name, target] of Object.entries(targets)) this.#targets.set(name, target);
    const enter = namespace === undefined ? [] : ['nsenter', `--net=/run/netns/${namespace}`];
    const main = join(import.meta.dirname, 'probe-main.ts');
    const child = this.#machines.spawn(machine, ...enter, process.execPath, main, JSON.stringify(targets));
    const closed = once(child, 'close');
    // The machine may have been powered off.
    child.stdin.on('error', () => undefined);
    this.#stops.push(async () => {
      child.stdin.end();
      await closed;
    });
    createInterface(child.stdout).on('line', (line) => {
      const attempt = JSON.parse(line) as Attempt;
      this.attempts.push(attempt);
      if (attempt.ok && targets[attempt.target]?.kind === 'write') this.#acknowledged.add(attempt.result);
    });
    for (const name of Object.keys(targets)) await this.#waitFor(name, (attempts) => streakOf(attempts).length > 0);
  }

  namesOf(kind: Target['kind']): readonly string[] {
    return [...this.#targets].filter(([, target]) => target.kind === kind).map(([name]) => name);
  }

  of(target: string): readonly Attempt[] {
    return this.attempts.filter((each) => each.target === target);
  }

  async #waitFor(target: string, condition: (attempts: readonly Attempt[]) => boolean): Promise<void> {
    await eventually(
      () => {
        const attempts = this.of(target);
        if (!condition(attempts)) throw new Error(`${target}: ${attempts.findLast(({ ok }) => !ok)?.result}`);
      },
      { deadlineMs: 90_000 },
    );
  }

  /** Waits until a request to each target that was sent after `sinceMs` has succeeded. */
  async answered(targets: readonly string[], sinceMs: number): Promise<void> {
    for (const name of targets)
      await this.#waitFor(name, (attempts) => attempts.some(({ ok, startMs }) => ok && startMs > sinceMs));
  }

  /** Waits until the targets answer all requests. */
  async steady(targets: readonly string[], sinceMs = 0): Promise<void> {
    for (const name of targets) await this.#waitFor(name, (attempts) => streakOf(attempts, sinceMs).length >= STREAK);
  }

  /** Waits for the pending requests. */
  async stop(): Promise<void> {
    await Promise.all(this.#stops.splice(0).map(async (stop) => await stop()));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }
}
