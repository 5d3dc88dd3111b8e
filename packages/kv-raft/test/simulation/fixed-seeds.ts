import type { Test } from '@naru/testkit/tap';
import { Simulation, type SimulationReport } from './simulation.ts';

/** Runs seeds 1 to `count`, which throw if an invariant is violated. Asserts that there was enough work, and enough faults. */
export async function checkFixedSeeds(t: Test, count: number): Promise<readonly SimulationReport[]> {
  const reports: SimulationReport[] = [];
  for (let seed = 1; seed <= count; seed++) reports.push(await new Simulation({ seed }).run());
  const meanAbove = {
    acknowledged: 80,
    reads: 30,
    leases: 2,
    events: 80,
    restarts: 2,
    changes: 0.3,
    snapshotsRestored: 0,
    refused: 0,
  } as const;
  for (const name of Object.keys(meanAbove) as (keyof typeof meanAbove)[]) {
    const mean = reports.reduce((sum, report) => sum + report[name], 0) / count;
    t.ok(mean > meanAbove[name], `${name}: ${mean} per seed`);
  }
  return reports;
}
