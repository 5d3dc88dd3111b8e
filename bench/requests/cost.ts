import type { ApiSystem } from '../apiserver/api-system.ts';
import type { Systems } from '../apiserver/loads.ts';
import { compareSides, none, type Side } from '../compare.ts';
import type { Row, RowSink } from '../row.ts';
import { ApiClient } from './client.ts';

export interface Work {
  readonly title: string;
  /** Operations in a round. */
  readonly count: number;
  /** Operations in flight. Default: 1. */
  readonly concurrency?: number;
  /** Whether to leave out the round that warms the servers up. */
  readonly isCold?: boolean;
  /** One operation. `turn` counts on through all rounds. */
  readonly run: (client: ApiClient, turn: number, system: ApiSystem) => Promise<unknown>;
}

/** Gives both systems the same work, and reports what an operation costs. */
export class Costs {
  readonly systems: Systems;
  readonly rounds: number;
  readonly #rows: RowSink;

  constructor(systems: Systems, rounds: number, rows: RowSink) {
    this.systems = systems;
    this.rounds = rounds;
    this.#rows = rows;
  }

  /** Prepares both systems. */
  async onBoth(prepare: (system: ApiSystem) => Promise<unknown>): Promise<void> {
    await Promise.all(Object.values(this.systems).map(prepare));
  }

  async measure({ title, count, concurrency = 1, isCold = false, run }: Work): Promise<void> {
    await using ours = new ApiClient(this.systems.ours.url);
    await using theirs = new ApiClient(this.systems.theirs.url);
    const clients = { ours, theirs };
    const turns = { ours: 0, theirs: 0 };
    const round = async (side: Side): Promise<Record<string, number>> => {
      const system = this.systems[side];
      const end = turns[side] + count;
      const worker = async (): Promise<void> => {
        while (turns[side] < end) await run(clients[side], turns[side]++, system);
      };
      const [cpu, storeCpu, startMs] = [await system.cpuSeconds(), await system.storeCpuSeconds(), performance.now()];
      await Promise.all(Array.from({ length: concurrency }, worker));
      return {
        wait: ((performance.now() - startMs) * concurrency) / count,
        cpu: (((await system.cpuSeconds()) - cpu) * 1000) / count,
        storeCpu: (((await system.storeCpuSeconds()) - storeCpu) * 1000) / count,
      };
    };
    if (!isCold) await compareSides(1, round);
    const figures = await compareSides(this.rounds, round);
    const row = (work: string, name: string): Row => ({ work, unit: 'ms', ...(figures[name] ?? none) });
    this.#rows.push(
      { ...row(`${title}: CPU`, 'cpu'), must: { kind: 'at most', ratio: 0.5 } },
      { ...row('  wait', 'wait'), must: { kind: 'at most', ratio: 1 } },
      row("  the store's CPU", 'storeCpu'),
    );
  }
}
